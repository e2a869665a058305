//! Invalid queries and their messages.

use crate::support::{NOW, Plant, options};
use tidewire_flux::{Options, Request};

#[test]
fn errors_name_the_position_and_a_remedy() {
    let plant = Plant::new();
    let all = "from(bucket: \"plant\") |> range(start: -1h)";
    for (text, message) in [
        ("", "line 1, column 1: this query returns no tables; end it with a query"),
        ("x = 1", "returns no tables"),
        ("from(bucket: \"plant\"", "line 1, column 21: expected `)`, found the end"),
        ("from(bucket \"plant\")", "line 1, column 13: expected `)`, found the string \"plant\""),
        (
            "from(bucket: 'plant')",
            "line 1, column 14: unexpected `'`; strings are written in \"…\"",
        ),
        ("from(bucket: \"plant)", "line 1, column 14: unterminated string"),
        ("a = 1h2x", "line 1, column 5: `1h2x` is not a duration; the units are ns"),
        ("a = 2024-13-01", "line 1, column 5: `2024-13-01` is not a time"),
        ("a = 99999999999999999999", "is too large"),
        ("a = \"a\" =~ /(/", "line 1, column 12: invalid regular expression"),
        ("a = \"\\q\"", "line 1, column 6: invalid escape sequence"),
        ("a = \"${1", "`${` is not closed"),
        ("from(bucket: \"plant\")", "line 1, column 1: cannot submit unbounded read to \"plant\""),
        (
            "from(bucket: \"plant\") |> range()",
            "line 1, column 26: `range` needs the argument `start`",
        ),
        ("from(bucket: \"plant\") |> range(start: now())", "cannot query an empty range"),
        (
            "from(bucket: 5) |> range(start: -1h)",
            "`bucket` must be a string, not a value of type int",
        ),
        (
            "from(host: \"h\", bucket: \"plant\")",
            "line 1, column 12: `from` has no argument `host` here",
        ),
        ("from(bucket: \"\") |> range(start: -1h)", "the bucket has no name"),
        (
            "from(bucket: \"plant/none\") |> range(start: -1h)",
            "could not find bucket \"plant/none\"",
        ),
        ("from(bucket: \"none\") |> range(start: -1h)", "could not find bucket \"none\""),
    ] {
        let error = plant.error(text);
        assert!(error.contains(message), "{text}: {error}");
    }
    for (text, message) in [
        (
            "|> jion()",
            "line 2, column 4: `jion` is not known here; for what is missing there are InfluxQL",
        ),
        ("|> mean", "`|>` must be followed by a function call"),
        ("|> mean(columns: [\"a\"])", "line 2, column 18: `mean` has no argument `columns` here"),
        (
            "|> mean(column: \"a\")",
            "there is no column `a`; there are: _start, _stop, _time, _value",
        ),
        ("|> mean()", "line 2, column 4: unsupported input type for mean aggregate: bool"),
        ("|> aggregateWindow(every: 1m, fn: mean)", "unsupported input type for mean aggregate"),
        ("|> aggregateWindow(every: 0s, fn: mean)", "needs a positive window length"),
        (
            "|> aggregateWindow(every: 1m, fn: 5)",
            "a function is expected here, not a value of type int",
        ),
        ("|> window(every: 1mo2h)", "needs a positive window length"),
        ("|> filter(fn: (r) => r._value)", "is not a boolean"),
        ("|> filter(fn: (x) => true)", "the argument `x` is missing"),
        ("|> filter(fn: (r) => r._time > 5)", "`>` cannot be applied to a value of type time and"),
        ("|> map(fn: (r) => ({v: r._value + 1}))", "cannot be applied to"),
        ("|> map(fn: (r) => r._value)", "`map` expects an object"),
        ("|> limit(n: -1)", "`n` must be an integer"),
        ("|> rename(columns: {a: \"b\"})", "there is no column `a`"),
        ("|> rename(columns: {_value: \"_time\"})", "two columns would be called `_time`"),
        (
            "|> range(start: -1m)\n|> range(start: -1m)",
            "line 2, column 4: `range` is allowed only once",
        ),
        ("|> yield()\nbuckets()", "line 3, column 1: there are two results called `_result`"),
        ("|> pivot(rowKey: [], columnKey: [\"a\"], valueColumn: \"b\")", "`pivot` needs columns"),
        ("|> difference()", "holds values of type"),
    ] {
        let error = plant.error(&format!("{all}\n{text}"));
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
        ("from(bucket: \"a\")", "application/vnd.flux"),
        ("{}", "`query` is missing"),
        (r#"{"query": "x", "type": "influxql"}"#, "there is no query type `influxql`"),
        (r#"{"query": "x", "dialect": {"delimiter": ";;"}}"#, "is not one character"),
        (r#"{"query": "x", "dialect": {"annotations": ["colour"]}}"#, "unknown variant `colour`"),
        (r#"{"query": "x", "now": "soon"}"#, "`now` is not a time"),
    ] {
        let error = Request::read(json.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(message), "{json}: {error}");
    }
    let given = r#"{"query": "x", "extern": {"body": [{"type": "VariableAssignment", "id": {"name": "a"}, "init": {"type": "PipeExpression"}}]}}"#;
    let request = Request::read(given.as_bytes()).unwrap();
    let error = Plant::new().execute(&request, &options()).unwrap_err();
    assert!(
        error.to_string().starts_with("in `extern`: a PipeExpression cannot be given"),
        "{error}"
    );
}

#[test]
fn a_result_that_has_begun_ends_with_its_error() {
    let text =
        "from(bucket: \"plant\") |> range(start: -1h) |> filter(fn: (r) => r._field == \"level\")
        from(bucket: \"none\") |> range(start: -1h) |> yield(name: \"none\")";
    let result = Plant::new().execute(&Request::new(text), &options()).unwrap();
    let end = "\r\n\r\n,error,reference\r\n,\"could not find bucket \"\"none\"\"; ";
    assert!(result.contains(end), "{result}");
}

#[test]
fn nothing_outgrows_its_limits() {
    let plant = Plant::new();
    let all = "from(bucket: \"plant\") |> range(start: 0)";
    let turns = format!("{all} |> filter(fn: (r) => r._field == \"turns\")");
    let small = Options { now: NOW, most_rows: 1000, most_bytes: 100_000, ..Options::default() };
    let double = "|> map(fn: (r) => ({r with t: r.t + r.t}))".repeat(40);
    let deep = format!("{}1{}", "(".repeat(100_000), ")".repeat(100_000));
    let sums = "1+".repeat(50_000) + "1";
    let functions: String =
        (1..60).map(|i| format!("f{i} = (x) => f{}(x: x) + f{}(x: x)\n", i - 1, i - 1)).collect();
    for text in [
        format!(
            "{all} |> filter(fn: (r) => r._field == \"flow\") |> aggregateWindow(every: 1s, fn: mean)"
        ),
        format!("{turns} |> window(every: 1s, createEmpty: true)"),
        format!("{turns} |> window(every: 1s, period: 1000000s)"),
        format!("{turns} |> map(fn: (r) => ({{t: \"some text\"}})) {double}"),
        format!("x = {deep}"),
        format!("x = {sums}"),
        format!(
            "f0 = (x) => x + x\n{functions}{turns} |> map(fn: (r) => ({{v: f59(x: r._value)}}))"
        ),
        format!("{turns} {}", "|> limit(n: 1)".repeat(1000)),
        "a = 1\n".repeat(5000),
        " ".repeat(1 << 20),
    ] {
        let error = plant.execute(&Request::new(&text), &small);
        assert!(error.is_err(), "{}", text.chars().take(200).collect::<String>());
    }
    // Many conditions are fine.
    let sites = "r.site == \"a\" or ".repeat(3000);
    let text = format!("{turns} |> filter(fn: (r) => {sites} r.site == \"oslo\") |> count()");
    assert!(plant.execute(&Request::new(text), &small).unwrap().contains(",4,turns,pump"));
}
