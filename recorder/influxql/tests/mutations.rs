//! Tests that no text makes the parser or the executor panic. Valid statements are mutated at
//! random, and those that still parse are run on a small database in memory.

use crate::mutate::Rng;
use crate::support::{Database, Server};
use tidewire_influxql::{Options, parse, run};

/// The valid statements that are mutated.
const SEEDS: [&str; 11] = [
    "SELECT max(v), mean(w) + 1 FROM m WHERE time > -9223372036854775807 AND time < 99 GROUP BY time(3ns, 1ns), a \
     fill(linear) ORDER BY time DESC LIMIT 5 OFFSET 2",
    "SELECT moving_average(difference(sum(v)), 3), cumulative_sum(count(w)) FROM m WHERE time >= 0 AND time < 20 \
     GROUP BY time(4ns), b fill(previous) tz('Europe/Berlin')",
    "SELECT percentile(x, 50), n FROM (SELECT v % 7 AS x, w AS n, b FROM m WHERE v != 3 OR b = 'y1') WHERE n > 2 \
     GROUP BY b, /a/ SLIMIT 1 SOFFSET 1",
    "SELECT integral(load, 1m), stddev(lifts), mode(load) FROM crane, /ro/ WHERE lifts & 1 = 0 GROUP BY *",
    "SELECT mean(\"load\") FROM \"autogen\".\"crane\" WHERE (\"quay\"::tag = 'east' OR quay =~ /^w.*/) AND \
     time >= 1717200600000ms GROUP BY time(5m, -1m), \"unit\"::tag fill(null) ORDER BY time ASC limit 3 \
     slimit 2 tz('Europe/Berlin')",
    "SELECT top(m, id, 2) AS best, -v + 2 * (w - 1.5e3) / 7 % 3 FROM (SELECT max(speed) AS m FROM db..robot \
     GROUP BY id), /^x.y$/ WHERE a != 'it\\'s' -- the end",
    "SHOW TAG VALUES ON db FROM \"m\" WITH KEY IN (a, \"b\") WHERE time > now() - 12h LIMIT 5 OFFSET 1",
    "SHOW MEASUREMENTS WITH MEASUREMENT =~ /(?i)cp/; SHOW FIELD KEYS; SHOW SERIES FROM a, b",
    "DELETE FROM x WHERE time < '2024-01-01' /* all */; DROP SERIES WHERE a = ''",
    "CREATE DATABASE d WITH DURATION 30d REPLICATION 1 NAME own; CREATE RETENTION POLICY p ON d DURATION INF",
    "SELECT derivative(mean(*), 10s), count(distinct(v)) FROM m GROUP BY *, /a|b/ fill(previous)",
];

/// The pieces of syntax that a mutation may insert.
const INSERTIONS: [&str; 36] = [
    "SELECT ",
    " FROM ",
    " WHERE ",
    " GROUP BY ",
    " AND ",
    " OR ",
    "(",
    ")",
    "((((((((",
    "'",
    "\"",
    "/",
    "\\",
    "=~",
    "!~",
    "::",
    "::tag",
    ".",
    "..",
    "*",
    "-",
    "--",
    "/*",
    "*/",
    "$x",
    "5m",
    "1e",
    "9999999999999999999",
    "99999999999w",
    "µ",
    "é",
    "\u{0}",
    "\n",
    " fill(",
    "time(",
    ";",
];

/// A mutation makes fewer edits than this.
const EDIT_LIMIT: usize = 5;

/// A database with the measurements and fields that the statements read.
fn filled_server() -> Server {
    let rows_per_chunk = 5;
    let mut server = Server::with_summaries(rows_per_chunk);
    let mut lines = String::new();
    for i in 0..40 {
        let time = 1_717_200_600 + i * 25;
        lines +=
            &format!("crane,quay=east,unit=c{} load={i}.5,lifts={i}i {time}000000000\n", i % 3);
        lines += &format!("robot,id=r{} speed={i},on=t,text=\"a{i}\" {time}000000001\n", i % 4);
        lines += &format!("m,a=x,b=y{} v={i}i,w={i} {}\n", i % 2, i - 20);
    }
    server.write("autogen", &lines, "n");
    server
}

#[test]
fn mutated_statements_are_read_or_refused() {
    let mut accepted = 0;
    let mut refused = 0;
    let data = filled_server().snapshot();
    let options = Options { most_rows: 5000, ..Options::default() };

    for (index, seed) in SEEDS.iter().enumerate() {
        assert!(parse(seed).is_ok(), "{seed}: {}", parse(seed).unwrap_err());
        for round in 0..1500 {
            let mut rng = Rng((index * 100_000 + round) as u64);
            let text = rng.mutate(seed, EDIT_LIMIT, &INSERTIONS);
            match parse(&text) {
                Ok(statements) => {
                    accepted += 1;
                    for statement in statements {
                        // An error is fine here; only a panic is not.
                        let _ = run(&statement, &data, &options);
                    }
                }
                Err(error) => {
                    refused += 1;
                    // The position of the error has to lie within the text.
                    let line = text.split('\n').nth(error.line - 1).unwrap_or_default();
                    assert!(error.column <= line.chars().count() + 1, "{text:?}\n{error}");
                }
            }
        }
    }

    // The mutations have produced enough of both.
    assert!(accepted > 500 && refused > 2000, "{accepted} {refused}");
}

#[test]
fn deep_and_long_statements_are_refused_or_executed() {
    // Nesting that could overflow the stack is refused.
    let deep = |open: &str, close: &str| {
        format!("SELECT {}v{} FROM m", open.repeat(100_000), close.repeat(100_000))
    };
    for text in [deep("(", ")"), deep("abs(", ")"), deep("-", ""), deep("v + ", "")] {
        assert!(parse(&text).is_err());
    }
    let subqueries = format!("SELECT v FROM {}m", "(SELECT v FROM ".repeat(10_000));
    assert!(parse(&subqueries).is_err());

    // A long chain of alternatives is not nesting.
    let many = "host = 'a' OR ".repeat(20_000);
    let statements = parse(&format!("SELECT v FROM m WHERE {many} host = 'b'")).unwrap();
    let data = filled_server().snapshot();
    assert!(run(&statements[0], &data, &Options::default()).is_ok());
}
