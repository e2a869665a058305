//! Tests the messages of invalid Flux queries, and the limits on a query's size.
//!
//! `Plant::new()` is the bucket `plant` in memory. It has a few rows of the measurements `pump` and
//! `tank`, with fields of every type.

use crate::support::{NOW, Plant, options};
use tidewire_flux::{Options, Request};

/// Whole queries, each with a part of its error message.
const INVALID_QUERIES: &[(&str, &str)] = &[
    // The query has no result.
    ("", "line 1, column 1: this query returns no tables; end it with a query"),
    ("x = 1", "returns no tables"),
    // The syntax or a literal is invalid.
    (r#"from(bucket: "plant""#, "line 1, column 21: expected `)`, found the end"),
    (r#"from(bucket "plant")"#, r#"line 1, column 13: expected `)`, found the string "plant""#),
    ("from(bucket: 'plant')", r#"line 1, column 14: unexpected `'`; strings are written in "…""#),
    (r#"from(bucket: "plant)"#, "line 1, column 14: unterminated string"),
    ("a = 1h2x", "line 1, column 5: `1h2x` is not a duration; the units are ns"),
    ("a = 2024-13-01", "line 1, column 5: `2024-13-01` is not a time"),
    ("a = 99999999999999999999", "is too large"),
    (r#"a = "a" =~ /(/"#, "line 1, column 12: invalid regular expression"),
    ("a = \"\\q\"", "line 1, column 6: invalid escape sequence"),
    ("a = \"${1", "`${` is not closed"),
    // The range is missing or empty.
    (r#"from(bucket: "plant")"#, r#"line 1, column 1: cannot submit unbounded read to "plant""#),
    (
        r#"from(bucket: "plant") |> range()"#,
        "line 1, column 26: `range` needs the argument `start`",
    ),
    (r#"from(bucket: "plant") |> range(start: now())"#, "cannot query an empty range"),
    // The bucket is invalid or unknown.
    ("from(bucket: 5) |> range(start: -1h)", "`bucket` must be a string, not a value of type int"),
    (
        r#"from(host: "h", bucket: "plant")"#,
        "line 1, column 12: `from` has no argument `host` here",
    ),
    (r#"from(bucket: "") |> range(start: -1h)"#, "the bucket has no name"),
    (r#"from(bucket: "plant/none") |> range(start: -1h)"#, r#"could not find bucket "plant/none""#),
    (r#"from(bucket: "none") |> range(start: -1h)"#, r#"could not find bucket "none""#),
];

/// Steps that follow a valid first line, each with a part of its error message.
const INVALID_STEPS: &[(&str, &str)] = &[
    // A function, an argument or a column does not exist.
    (
        "|> jion()",
        "line 2, column 4: `jion` is not known here; for what is missing there are InfluxQL",
    ),
    ("|> mean", "`|>` must be followed by a function call"),
    (r#"|> mean(columns: ["a"])"#, "line 2, column 18: `mean` has no argument `columns` here"),
    (r#"|> mean(column: "a")"#, "there is no column `a`; there are: _start, _stop, _time, _value"),
    // An aggregate or a window cannot be computed.
    ("|> mean()", "line 2, column 4: unsupported input type for mean aggregate: bool"),
    ("|> aggregateWindow(every: 1m, fn: mean)", "unsupported input type for mean aggregate"),
    ("|> aggregateWindow(every: 0s, fn: mean)", "needs a positive window length"),
    (
        "|> aggregateWindow(every: 1m, fn: 5)",
        "a function is expected here, not a value of type int",
    ),
    ("|> window(every: 1mo2h)", "needs a positive window length"),
    // A function of a row has the wrong parameters or types.
    ("|> filter(fn: (r) => r._value)", "is not a boolean"),
    ("|> filter(fn: (x) => true)", "the argument `x` is missing"),
    ("|> filter(fn: (r) => r._time > 5)", "`>` cannot be applied to a value of type time and"),
    ("|> map(fn: (r) => ({v: r._value + 1}))", "cannot be applied to"),
    ("|> map(fn: (r) => r._value)", "`map` expects an object"),
    // A step does not fit its tables or the rest of the query.
    ("|> limit(n: -1)", "`n` must be an integer"),
    (r#"|> rename(columns: {a: "b"})"#, "there is no column `a`"),
    (r#"|> rename(columns: {_value: "_time"})"#, "two columns would be called `_time`"),
    (
        "|> range(start: -1m)\n|> range(start: -1m)",
        "line 2, column 4: `range` is allowed only once",
    ),
    ("|> yield()\nbuckets()", "line 3, column 1: there are two results called `_result`"),
    (r#"|> pivot(rowKey: [], columnKey: ["a"], valueColumn: "b")"#, "`pivot` needs columns"),
    ("|> difference()", "holds values of type"),
];

#[test]
fn errors_name_the_position_and_a_remedy() {
    let plant = Plant::new();

    for (text, message) in INVALID_QUERIES {
        let error = plant.error(text);
        assert!(error.contains(message), "{text}: {error}");
    }

    let from = r#"from(bucket: "plant") |> range(start: -1h)"#;
    for (text, message) in INVALID_STEPS {
        let error = plant.error(&format!("{from}\n{text}"));
        assert!(error.contains(message), "{text}: {error}");
    }

    let imported = plant.error("import \"date\"\ndate.truncate(t: now(), unit: 1d)");
    assert!(
        imported.starts_with("line 2, column 5: `date.truncate` is not known here"),
        "{imported}"
    );
}

#[test]
fn a_column_of_the_group_key_cannot_change_from_row_to_row() {
    let plant = Plant::of("tank level=7 5\ntank level=9 65\n");
    let grouped = r#"from(bucket: "plant") |> range(start: -1h) |> group(columns: ["_value"])"#;

    for function in ["difference", "derivative", "cumulativeSum"] {
        let error = plant.error(&format!("{grouped} |> {function}()"));
        assert!(error.contains("`_value` is in the group key"), "{function}: {error}");
    }
}

#[test]
fn requests_are_json_with_a_text() {
    for (json, message) in [
        (r#"from(bucket: "a")"#, "application/vnd.flux"),
        ("{}", "`query` is missing"),
        (r#"{"query": "x", "type": "influxql"}"#, "there is no query type `influxql`"),
        (r#"{"query": "x", "dialect": {"delimiter": ";;"}}"#, "is not one character"),
        (r#"{"query": "x", "dialect": {"annotations": ["colour"]}}"#, "unknown variant `colour`"),
        (r#"{"query": "x", "now": "soon"}"#, "`now` is not a time"),
    ] {
        let error = Request::read(json.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(message), "{json}: {error}");
    }

    // `extern` may define values, but no pipelines.
    let with_pipeline = r#"{"query": "x", "extern": {"body": [{"type": "VariableAssignment", "id": {"name": "a"}, "init": {"type": "PipeExpression"}}]}}"#;
    let request = Request::read(with_pipeline.as_bytes()).unwrap();
    let error = Plant::new().execute(&request, &options()).unwrap_err();
    assert!(
        error.to_string().starts_with("in `extern`: a PipeExpression cannot be given"),
        "{error}"
    );
}

#[test]
fn a_result_that_has_begun_ends_with_its_error() {
    let text = r#"from(bucket: "plant") |> range(start: -1h) |> filter(fn: (r) => r._field == "level")
        from(bucket: "none") |> range(start: -1h) |> yield(name: "none")"#;

    let result = Plant::new().execute(&Request::new(text), &options()).unwrap();

    let end = "\r\n\r\n,error,reference\r\n,\"could not find bucket \"\"none\"\"; ";
    assert!(result.contains(end), "{result}");
}

#[test]
fn nothing_outgrows_its_limits() {
    let plant = Plant::new();
    let from = r#"from(bucket: "plant") |> range(start: 0)"#;
    let turns = format!(r#"{from} |> filter(fn: (r) => r._field == "turns")"#);
    let tight_limits =
        Options { now: NOW, most_rows: 1000, most_bytes: 100_000, ..Options::default() };
    let doublings = "|> map(fn: (r) => ({r with t: r.t + r.t}))".repeat(40);
    let deep = format!("{}1{}", "(".repeat(100_000), ")".repeat(100_000));
    let sums = "1+".repeat(50_000) + "1";
    let functions: String =
        (1..60).map(|i| format!("f{i} = (x) => f{}(x: x) + f{}(x: x)\n", i - 1, i - 1)).collect();

    for text in [
        // The result has too many windows, or strings that double forty times.
        format!(
            r#"{from} |> filter(fn: (r) => r._field == "flow") |> aggregateWindow(every: 1s, fn: mean)"#
        ),
        format!("{turns} |> window(every: 1s, createEmpty: true)"),
        format!("{turns} |> window(every: 1s, period: 1000000s)"),
        format!(r#"{turns} |> map(fn: (r) => ({{t: "some text"}})) {doublings}"#),
        // An expression is too deep, or takes exponential work.
        format!("x = {deep}"),
        format!("x = {sums}"),
        format!(
            "f0 = (x) => x + x\n{functions}{turns} |> map(fn: (r) => ({{v: f59(x: r._value)}}))"
        ),
        // The text has too many steps, statements or bytes.
        format!("{turns} {}", "|> limit(n: 1)".repeat(1000)),
        "a = 1\n".repeat(5000),
        " ".repeat(1 << 20),
    ] {
        let result = plant.execute(&Request::new(&text), &tight_limits);
        assert!(result.is_err(), "{}", text.chars().take(200).collect::<String>());
    }

    // Many conditions are fine.
    let sites = r#"r.site == "a" or "#.repeat(3000);
    let text = format!(r#"{turns} |> filter(fn: (r) => {sites} r.site == "oslo") |> count()"#);
    assert!(plant.execute(&Request::new(text), &tight_limits).unwrap().contains(",4,turns,pump"));
}
