//! Tests the messages of invalid statements, and the limits on the size of a result.

use crate::support::{Database, Server};
use tidewire_influxql::{Options, Parameters, parse, parse_with, run};

#[test]
fn syntax_errors_name_position_and_remedy() {
    for (text, message) in [
        // A token is missing or out of place.
        ("", "line 1, column 1: there is no statement; write one, such as SHOW MEASUREMENTS"),
        (
            "SELEC v FROM m",
            "line 1, column 1: expected a statement, found `SELEC`; there are SELECT, SHOW, CREATE, ALTER, DROP, DELETE and UPDATE",
        ),
        (
            "SELECT v\nFROM 'm'",
            "line 2, column 6: expected a measurement, found the string 'm'; names are written in double quotes",
        ),
        (
            "SELECT name FROM m",
            "line 1, column 8: expected a field, a function or a value, found `name`; `name` is a keyword: for a \
             name write \"name\"",
        ),
        (
            "SELECT v FROM m WHERE",
            "line 1, column 22: expected a field, a function or a value, found the end",
        ),
        (
            "SELECT v = 5 FROM m",
            "line 1, column 8: `v = 5` is a condition, not a column; conditions belong after WHERE",
        ),
        // A literal is invalid.
        (
            "SELECT v FROM m WHERE host = 'a",
            "line 1, column 30: this ' is not closed; close it in the same line; write \\' for one inside and \\n \
             for a line feed",
        ),
        (
            "SELECT v FROM m WHERE host =~ /(/",
            "line 1, column 31: invalid regular expression: unclosed group",
        ),
        (
            "SELECT max(v) FROM m GROUP BY time(5x)",
            "line 1, column 36: `5x` is neither a number nor a duration; durations are integers with a unit: \
             500ms, 10s, 1h30m; names that begin with a digit need double quotes",
        ),
        // A clause asks for something that does not exist.
        (
            "SELECT v FROM m ORDER BY v",
            "line 1, column 26: rows can only be ordered by time; write ORDER BY time DESC; for the greatest \
             values there is top()",
        ),
        (
            "SELECT v FROM m tz('Berlin')",
            "line 1, column 20: there is no time zone 'Berlin'; write a name such as 'Europe/Berlin'; this \
             machine's are in /usr/share/zoneinfo",
        ),
        (
            "SELECT v INTO w FROM m",
            "line 1, column 10: SELECT … INTO is not supported; write the result's points back yourself",
        ),
        (
            "SELECT v FROM m WHERE a = $b",
            "line 1, column 27: `$b` has no value; give the query's parameters with it",
        ),
    ] {
        assert_eq!(parse(text).unwrap_err().to_string(), message, "{text}");
    }

    // Parameters are an object of plain values.
    let parameters: Parameters = r#"{"b": 5}"#.parse().unwrap();
    assert!(parse_with("SELECT v FROM m WHERE a = $b", &parameters).is_ok());
    assert!(r#"{"b": []}"#.parse::<Parameters>().is_err());
    assert!("5".parse::<Parameters>().is_err());
}

/// A database in memory with 60 rows of one pump, a second apart, whose flow counts from 0.
fn pump_server() -> Server {
    let mut server = Server::with_small_chunks();
    let lines: String =
        (0..60).map(|i| format!("pump,site=oslo flow={i},state=\"on\" {i}000000000\n")).collect();
    server.write("autogen", &lines, "n");
    server
}

#[test]
fn what_does_not_fit_together_has_a_remedy() {
    for (text, message) in [
        // A function is unknown, or does not fit its arguments or the other columns.
        ("SELECT maen(flow) FROM pump", "there is no function maen(); did you mean mean()?"),
        (
            "SELECT mean(flow), site FROM pump",
            "fields and tags cannot be combined with aggregate functions; give each field a function, or group by \
             the tag",
        ),
        (
            "SELECT mean(state) FROM pump",
            "mean() expects numbers, and state::string is a string; count(), distinct(), first(), last() and \
             mode() take any field",
        ),
        // A condition on time is invalid.
        (
            "SELECT flow FROM pump WHERE site = 'oslo' OR time > 5",
            "`site = 'oslo' OR time > 5` combines a time condition with OR; times can only be joined by AND; send two \
             queries for two ranges",
        ),
        (
            "SELECT flow FROM pump WHERE time > 'yesterday'",
            "`time > 'yesterday'` compares a time with something else; write time > now() - 1h, time >= \
             '2024-06-01 12:00:00' or time < 1717200000000ms",
        ),
        // The source is invalid.
        ("SELECT flow FROM own.pump", "there is no retention policy `own`; there are: autogen"),
        (
            "SELECT flow FROM a..pump, b..pump",
            "the statement reads two databases, `a` and `b`; send a separate query to each of them",
        ),
        // The range is too long, or its date lacks quotes.
        (
            "SELECT max(flow) FROM pump WHERE time > 0 AND time < 10000d GROUP BY time(1s)",
            "the result would have more than 1000 rows; select a shorter time, a longer interval in GROUP BY \
             time(…) or fewer series",
        ),
        (
            "SELECT flow FROM pump WHERE time >= 2024-06-01",
            "`2024 - 6 - 1` without quotes is a subtraction; put the date in quotes: time >= '2024-06-01'",
        ),
        // `run` only reads.
        (
            "DELETE FROM pump WHERE flow = 5",
            "this statement modifies data; send it to a server that accepts writes",
        ),
    ] {
        let view = pump_server().snapshot();
        let options = Options { most_rows: 1000, ..Options::default() };

        let error = run(&parse(text).unwrap()[0], &view, &options).unwrap_err();

        assert_eq!(error.to_string(), message, "{text}");
    }
}

#[test]
fn a_statement_that_fails_leaves_the_others_alone() {
    let text = "SELECT max(flow) FROM pump; SELECT maximum(flow) FROM pump; SHOW MEASUREMENTS";

    let (status, response) = pump_server().query_with_epoch(text, "s");

    assert_eq!(status, 200);
    assert_eq!(response["results"][0]["series"][0]["values"], serde_json::json!([[59, 59]]));
    assert!(response["results"][1]["error"].as_str().unwrap().contains("maximum()"));
    assert_eq!(response["results"][2]["statement_id"], 2);
    assert_eq!(response["results"][2]["series"][0]["name"], "measurements");
}

#[test]
fn results_beyond_the_limit_are_refused() {
    let view = pump_server().snapshot();

    // The limits also apply to what a statement holds on the way to a small result.
    let options = Options { most_rows: 50, ..Options::default() };
    for (text, fits) in [
        ("SELECT flow FROM pump", false),
        ("SELECT flow FROM pump LIMIT 50", true),
        ("SELECT mean(x) FROM (SELECT flow AS x FROM pump)", false),
        ("SELECT cumulative_sum(flow) FROM pump LIMIT 5", false),
        ("SELECT top(flow, 55) FROM pump", false),
        ("SELECT count(distinct(flow)) FROM pump", false),
        ("SELECT count(flow) FROM pump WHERE time < 1h GROUP BY time(1s) fill(none)", false),
        ("SELECT mean(flow), median(flow) FROM pump", true),
    ] {
        assert_eq!(run(&parse(text).unwrap()[0], &view, &options).is_ok(), fits, "{text}");
    }

    let options = Options { most_bytes: 1000, ..Options::default() };
    for (text, fits) in [
        ("SELECT * FROM pump", false),
        ("SELECT * FROM pump LIMIT 3", true),
        ("SELECT flow FROM pump GROUP BY * LIMIT 3", true),
        ("SELECT mean(x) FROM (SELECT flow AS x FROM pump)", false),
        ("SELECT mean(flow) FROM pump", true),
        // Each series holds the names of the columns.
        (&format!("SELECT last(flow) AS {} FROM pump GROUP BY *", "x".repeat(1000)), false),
    ] {
        let response = run(&parse(text).unwrap()[0], &view, &options);
        assert_eq!(response.is_ok(), fits, "{text}");
        assert!(fits || response.unwrap_err().to_string().contains("more than 1000 bytes"));
    }
}
