//! Tests that Flux queries give the results of InfluxDB 2, worked out for a few rows.
//!
//! `Plant::new()` has these values, at seconds after 2024-01-01T00:00:00Z. `now()` is at 00:10:00.
//!
//! | series                    | seconds        | fields                                |
//! |---------------------------|----------------|---------------------------------------|
//! | `pump,site=oslo`          | 0, 30, 60, 200 | `flow` 1.5, 2.5, 4.5, 3.5             |
//! |                           |                | `turns` 10, 20, 40, 30                |
//! |                           |                | `on` true, true, false, true          |
//! |                           | 0, 30, 200     | `state` `warm`, `warm`, `hot, "red"`  |
//! | `pump,site=bergen,line=b` | 10, 70         | `flow` 10, 30                         |
//! | `tank`                    | 5, 65          | `level` 7, 9                          |
//!
//! `query` runs a whole query, and `pipe` applies steps to the first four minutes. Both return CSV
//! without the date 2024-01-01 and without the default name of the result.

use crate::support::{Plant, options};
use serde_json::{Value as Json, json};
use tidewire_flux::Request;

/// Compares line by line, ignoring the indentation of `expected`.
#[track_caller]
fn assert_csv(result: &str, expected: &str) {
    let expected: Vec<&str> = expected.trim().lines().map(str::trim).collect();
    assert_eq!(result.lines().collect::<Vec<&str>>(), expected);
}

#[test]
fn annotated_csv_is_as_clients_read_it() {
    let result = Plant::new().annotated(
        r#"from(bucket: "plant")
            |> range(start: 2024-01-01T00:00:00Z, stop: 2024-01-01T00:04:00Z)
            |> filter(fn: (r) => r["_measurement"] == "pump" and r.site == "oslo")
            |> filter(fn: (r) => r._field == "flow" or r._field == "state" or r._field == "on")
            |> limit(n: 2)"#,
    );

    let expected = "\
#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,dateTime:RFC3339,double,string,string,string
#group,false,false,true,true,false,false,true,true,true
#default,_result,,,,,,,,
,result,table,_start,_stop,_time,_value,_field,_measurement,site
,,0,2024-01-01T00:00:00Z,2024-01-01T00:04:00Z,2024-01-01T00:00:00Z,1.5,flow,pump,oslo
,,0,2024-01-01T00:00:00Z,2024-01-01T00:04:00Z,2024-01-01T00:00:30Z,2.5,flow,pump,oslo

#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,dateTime:RFC3339,boolean,string,string,string
#group,false,false,true,true,false,false,true,true,true
#default,_result,,,,,,,,
,result,table,_start,_stop,_time,_value,_field,_measurement,site
,,1,2024-01-01T00:00:00Z,2024-01-01T00:04:00Z,2024-01-01T00:00:00Z,true,on,pump,oslo
,,1,2024-01-01T00:00:00Z,2024-01-01T00:04:00Z,2024-01-01T00:00:30Z,true,on,pump,oslo

#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,dateTime:RFC3339,string,string,string,string
#group,false,false,true,true,false,false,true,true,true
#default,_result,,,,,,,,
,result,table,_start,_stop,_time,_value,_field,_measurement,site
,,2,2024-01-01T00:00:00Z,2024-01-01T00:04:00Z,2024-01-01T00:00:00Z,warm,state,pump,oslo
,,2,2024-01-01T00:00:00Z,2024-01-01T00:04:00Z,2024-01-01T00:00:30Z,warm,state,pump,oslo

";
    assert_eq!(result, expected.replace('\n', "\r\n"));
}

#[test]
fn series_come_in_order_and_each_field_has_its_table() {
    let plant = Plant::new();
    assert_csv(
        &plant.pipe(r#"|> filter(fn: (r) => r._field != "turns") |> last()"#),
        r#"table,_start,_stop,_time,_value,_field,_measurement,line,site
         0,00:00:00Z,00:04:00Z,00:01:10Z,30,flow,pump,b,bergen

         table,_start,_stop,_time,_value,_field,_measurement,site
         1,00:00:00Z,00:04:00Z,00:03:20Z,3.5,flow,pump,oslo

         table,_start,_stop,_time,_value,_field,_measurement,site
         2,00:00:00Z,00:04:00Z,00:03:20Z,true,on,pump,oslo

         table,_start,_stop,_time,_value,_field,_measurement,site
         3,00:00:00Z,00:04:00Z,00:03:20Z,"hot, ""red""",state,pump,oslo

         table,_start,_stop,_time,_value,_field,_measurement
         4,00:00:00Z,00:04:00Z,00:01:05Z,9,level,tank"#,
    );
}

#[test]
fn filters_see_tags_fields_and_values() {
    let plant = Plant::new();
    let count = |filter: &str| {
        let result =
            plant.pipe(&format!(r#"|> filter(fn: (r) => {filter}) |> keep(columns: ["_time"])"#));
        result.lines().filter(|line| line.starts_with(char::is_numeric)).count()
    };

    for (filter, rows) in [
        // Simple comparisons of names and values.
        (r#"r._measurement == "pump""#, 17),
        (r#"r._measurement =~ /^p/ and r._field == "flow""#, 6),
        (r#"r._field == "flow" and r._value > 2.5"#, 4),
        (r#"r._field == "flow" and r._value >= 3"#, 4),
        (r#"r._field == "flow" and not r._value > 2.5"#, 2),
        (r#"r._field == "turns" and r._value < 21 and r._value != 10"#, 1),
        (r#"r._field == "state" and r._value =~ /red/"#, 1),
        (r#"r._value == "warm""#, 2),
        ("r._value == true", 3),
        // A tag that is missing is an empty string for simple comparisons, and nothing for others.
        (r#"r.line != "b" and r._field == "flow""#, 4),
        (r#"not r.line == "b" and r._field == "flow""#, 0),
        ("exists r.line", 2),
        (r#"not exists r.line and r._field == "flow""#, 4),
        ("r.line == \"\"", 0),
        // Compound expressions.
        (r#"(r.site == "oslo" or r.site == "bergen") and r._field == "flow""#, 6),
        (r#"r._field == "flow" and r._value + 1.0 > 5.0"#, 3),
        (r#"r._field == "flow" and r._time < 2024-01-01T00:00:30Z"#, 2),
        (r#"contains(value: r.site, set: ["oslo", "rome"]) and r._field == "flow""#, 4),
        (r#"r._field == "flow" and (if r.site == "oslo" then r._value > 4.0 else false)"#, 1),
        // Filters that nothing passes.
        (r#"r.nothing == "x""#, 0),
        ("false", 0),
    ] {
        assert_eq!(count(filter), rows, "{filter}");
    }
}

#[test]
fn windows_of_storage() {
    let plant = Plant::new();
    let flow = r#"|> filter(fn: (r) => r._field == "flow" and r.site == "oslo")"#;
    assert_csv(
        &plant.pipe(&format!("{flow} |> aggregateWindow(every: 1m, fn: mean)")),
        "table,_start,_stop,_time,_value,_field,_measurement,site
         0,00:00:00Z,00:04:00Z,00:01:00Z,2,flow,pump,oslo
         0,00:00:00Z,00:04:00Z,00:02:00Z,4.5,flow,pump,oslo
         0,00:00:00Z,00:04:00Z,00:03:00Z,,flow,pump,oslo
         0,00:00:00Z,00:04:00Z,00:04:00Z,3.5,flow,pump,oslo",
    );

    // The first window and the last one are cut off by the range.
    let from = r#"from(bucket: "plant") |> range(start: 2024-01-01T00:00:20Z, stop: 2024-01-01T00:03:30Z)"#;
    assert_csv(
        &plant.query(&format!(
            "{from} {flow} |> aggregateWindow(every: 1m, fn: max, createEmpty: false)"
        )),
        "table,_start,_stop,_time,_value,_field,_measurement,site
         0,00:00:20Z,00:03:30Z,00:01:00Z,2.5,flow,pump,oslo
         0,00:00:20Z,00:03:30Z,00:02:00Z,4.5,flow,pump,oslo
         0,00:00:20Z,00:03:30Z,00:03:30Z,3.5,flow,pump,oslo",
    );

    assert_csv(
        &plant.query(&format!(
            r#"{from} {flow} |> aggregateWindow(every: 1m, fn: count, timeSrc: "_start")"#
        )),
        "table,_start,_stop,_time,_value,_field,_measurement,site
         0,00:00:20Z,00:03:30Z,00:00:20Z,1,flow,pump,oslo
         0,00:00:20Z,00:03:30Z,00:01:00Z,1,flow,pump,oslo
         0,00:00:20Z,00:03:30Z,00:02:00Z,0,flow,pump,oslo
         0,00:00:20Z,00:03:30Z,00:03:00Z,1,flow,pump,oslo",
    );

    // An aggregate that InfluxDB's storage does not compute has its columns in another order.
    assert_csv(
        &plant.pipe(&format!("{flow} |> aggregateWindow(every: 2m, fn: median)")),
        "table,_start,_stop,_field,_measurement,site,_value,_time
         0,00:00:00Z,00:04:00Z,flow,pump,oslo,2.5,00:02:00Z
         0,00:00:00Z,00:04:00Z,flow,pump,oslo,3.5,00:04:00Z",
    );
}

#[test]
fn the_same_windows_come_from_rows_in_memory() {
    let plant = Plant::new();
    // A filter that storage cannot do makes all that follows work on rows.
    let in_storage = r#"|> filter(fn: (r) => r._measurement == "pump" and r._field == "flow")"#;
    let on_rows = format!("{in_storage} |> filter(fn: (r) => r._value * 1.0 > 0.0)");
    let functions = ["mean", "sum", "count", "min", "max", "first", "last", "median", "spread"];

    for function in functions {
        for rest in [
            "every: 1m",
            "every: 45s, createEmpty: false",
            "every: 1m, offset: 10s",
            "every: 1m, offset: -5s",
        ] {
            let windows = format!(
                r#"|> aggregateWindow(fn: {function}, {rest}) |> drop(columns: ["line"])
                |> sort(columns: ["_time"]) |> map(fn: (r) => ({{t: r._time, v: r._value, s: r.site}}))"#
            );
            let from_storage = plant.pipe(&format!("{in_storage} {windows}"));
            let from_rows = plant.pipe(&format!("{on_rows} {windows}"));
            assert_eq!(from_storage, from_rows, "{function}, {rest}");
            assert!(from_storage.lines().count() > 4, "{from_storage}");
        }
    }

    // The same holds without windows.
    for function in functions {
        let rest =
            format!("|> {function}() |> map(fn: (r) => ({{t: r._time, v: r._value, s: r.site}}))");
        assert_eq!(
            plant.pipe(&format!("{in_storage} {rest}")),
            plant.pipe(&format!("{on_rows} {rest}")),
            "{function}"
        );
    }
}

#[test]
fn windows_are_tables() {
    let plant = Plant::new();
    let flow = r#"|> filter(fn: (r) => r._field == "flow" and r.site == "oslo")"#;
    assert_csv(
        &plant.pipe(&format!("{flow} |> window(every: 1m) |> first()")),
        "table,_start,_stop,_time,_value,_field,_measurement,site
         0,00:00:00Z,00:01:00Z,00:00:00Z,1.5,flow,pump,oslo
         1,00:01:00Z,00:02:00Z,00:01:00Z,4.5,flow,pump,oslo
         2,00:03:00Z,00:04:00Z,00:03:20Z,3.5,flow,pump,oslo",
    );

    // This is the long form of `aggregateWindow()`.
    assert_csv(
        &plant.pipe(&format!(
            r#"{flow} |> window(every: 2m) |> mean() |> duplicate(column: "_stop", as: "_time")
             |> window(every: inf)"#
        )),
        "table,_start,_stop,_field,_measurement,site,_value,_time
         0,00:00:00Z,00:04:00Z,flow,pump,oslo,2.8333333333333335,00:02:00Z
         0,00:00:00Z,00:04:00Z,flow,pump,oslo,3.5,00:04:00Z",
    );

    // Overlapping windows: each row is in two of them.
    assert_csv(
        &plant.pipe(&format!("{flow} |> window(every: 2m, period: 4m) |> count()")),
        "table,_start,_stop,_field,_measurement,site,_value
         0,00:00:00Z,00:02:00Z,flow,pump,oslo,3
         1,00:00:00Z,00:04:00Z,flow,pump,oslo,4
         2,00:02:00Z,00:04:00Z,flow,pump,oslo,1",
    );

    // Months follow the calendar.
    let month = r#"from(bucket: "plant") |> range(start: 2023-12-15T00:00:00Z, stop: 2024-02-10T00:00:00Z)"#;
    let months = plant.query(&format!(
        r#"{month} {flow} |> aggregateWindow(every: 1mo, fn: count) |> keep(columns: ["_time", "_value"])"#
    ));
    assert_csv(
        &months,
        "table,_time,_value\n0,00:00:00Z,0\n0,2024-02-01T00:00:00Z,4\n0,2024-02-10T00:00:00Z,0",
    );
}

#[test]
fn groups() {
    let plant = Plant::new();
    let flow = r#"|> filter(fn: (r) => r._field == "flow")"#;
    assert_csv(
        &plant.pipe(&format!(r#"{flow} |> group(columns: ["site"]) |> mean()"#)),
        "table,_start,_stop,site,_value
         0,00:00:00Z,00:04:00Z,bergen,20
         1,00:00:00Z,00:04:00Z,oslo,3",
    );

    assert_csv(
        &plant.pipe(&format!(r#"{flow} |> group(columns: ["site", "_field"]) |> sum()"#)),
        "table,_start,_stop,_value,_field,site
         0,00:00:00Z,00:04:00Z,40,flow,bergen
         1,00:00:00Z,00:04:00Z,12,flow,oslo",
    );

    assert_csv(
        &plant.pipe(&format!("{flow} |> group() |> max()")),
        "table,_start,_stop,_time,_value,_field,_measurement,line,site
         0,00:00:00Z,00:04:00Z,00:01:10Z,30,flow,pump,b,bergen",
    );

    assert_csv(
        &plant.pipe(&format!(
            r#"{flow} |> group(columns: ["_time", "_value", "site"], mode: "except") |> count()"#
        )),
        "table,_start,_stop,_field,_measurement,line,_value
         0,00:00:00Z,00:04:00Z,flow,pump,b,2

         table,_start,_stop,_field,_measurement,_value
         1,00:00:00Z,00:04:00Z,flow,pump,4",
    );

    // Fields of different types cannot share a table.
    let result = plant.error(
        r#"from(bucket: "plant") |> range(start: 2024-01-01) |> filter(fn: (r) => r.site == "oslo") |> group()"#,
    );
    assert!(result.contains("the column `_value` would hold both float and bool"), "{result}");
}

#[test]
fn groups_are_joined_while_reading_or_afterwards() {
    let plant = Plant::new();
    // The second field has no rows that pass, but it keeps them from being joined at once.
    let one_field = r#"|> filter(fn: (r) => r._field == "flow")"#;
    let two_fields =
        r#"|> filter(fn: (r) => r._field == "flow" or r._field == "level" and r.site == "x")"#;

    for group in ["", r#"columns: ["site"]"#, r#"columns: ["line", "_measurement"]"#] {
        for then in [
            "count()",
            "mean()",
            "median()",
            "spread()",
            "aggregateWindow(every: 1m, fn: mean)",
            "aggregateWindow(every: 50s, fn: median, createEmpty: false)",
            "aggregateWindow(every: 1m, fn: count)",
            "max()",
        ] {
            let rest = format!("|> group({group}) |> {then}");
            let result = plant.pipe(&format!("{one_field} {rest}"));
            assert_eq!(result, plant.pipe(&format!("{two_fields} {rest}")), "{rest}");
            assert!(result.lines().count() > 1, "{result}");
        }
    }
}

#[test]
fn fields_become_columns() {
    let plant = Plant::new();
    let pivot = r#"|> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#;
    assert_csv(
        &plant.pipe(&format!(r#"|> filter(fn: (r) => r.site == "oslo") {pivot}"#)),
        r#"table,_start,_stop,_time,_measurement,site,flow,on,state,turns
         0,00:00:00Z,00:04:00Z,00:00:00Z,pump,oslo,1.5,true,warm,10
         0,00:00:00Z,00:04:00Z,00:00:30Z,pump,oslo,2.5,true,warm,20
         0,00:00:00Z,00:04:00Z,00:01:00Z,pump,oslo,4.5,false,,40
         0,00:00:00Z,00:04:00Z,00:03:20Z,pump,oslo,3.5,true,"hot, ""red""",30"#,
    );

    // Rows that only a later field has come at the end.
    let plant = Plant::of("a x=1 1\na y=2 0\na x=3,y=4 2\na y=5 1\n");
    assert_csv(
        &plant.pipe(r#"|> pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#),
        "table,_start,_stop,_time,_measurement,x,y
         0,00:00:00Z,00:04:00Z,00:00:01Z,a,1,5
         0,00:00:00Z,00:04:00Z,00:00:02Z,a,3,4
         0,00:00:00Z,00:04:00Z,00:00:00Z,a,,2",
    );
}

#[test]
fn rows_are_calculated_sorted_and_cut() {
    let plant = Plant::new();
    let turns = r#"|> filter(fn: (r) => r._field == "turns")"#;
    let keep = r#"|> keep(columns: ["_time", "_value"])"#;
    for (steps, expected) in [
        // Sorting and cutting.
        (
            r#"|> sort(columns: ["_value"], desc: true) |> limit(n: 2)"#,
            "table,_time,_value\n0,00:01:00Z,40\n0,00:03:20Z,30",
        ),
        ("|> top(n: 1)", "table,_time,_value\n0,00:01:00Z,40"),
        ("|> tail(n: 2, offset: 1)", "table,_time,_value\n0,00:00:30Z,20\n0,00:01:00Z,40"),
        // Calculations from row to row.
        ("|> difference()", "table,_time,_value\n0,00:00:30Z,10\n0,00:01:00Z,20\n0,00:03:20Z,-10"),
        (
            "|> derivative(unit: 1m, nonNegative: true)",
            "table,_time,_value\n0,00:00:30Z,20\n0,00:01:00Z,40\n0,00:03:20Z,",
        ),
        (
            r#"|> cumulativeSum() |> rename(columns: {_value: "sum"}) |> limit(n: 2)"#,
            "table,_time,sum\n0,00:00:00Z,10\n0,00:00:30Z,30",
        ),
        // Calculations within a row.
        (
            r#"|> map(fn: (r) => ({r with half: float(v: r._value) / 2.0, text: "${r._value} turns"})) |> tail(n: 1)"#,
            "table,_time,_value,half,text\n0,00:03:20Z,30,15,30 turns",
        ),
        (
            r#"|> map(fn: (r) => ({_value: if r._value > 25 then "fast" else "slow"})) |> distinct()"#,
            "table,_value\n0,slow\n0,fast",
        ),
        (
            r#"|> toString() |> set(key: "unit", value: "1") |> first()"#,
            "table,_time,_value,unit\n0,00:00:00Z,10,1",
        ),
        // Statistics.
        ("|> quantile(q: 0.75)", "table,_value\n0,35"),
        (r#"|> quantile(q: 0.75, method: "exact_mean")"#, "table,_value\n0,32.5"),
        (r#"|> quantile(q: 0.5, method: "exact_selector")"#, "table,_time,_value\n0,00:00:30Z,20"),
        (r#"|> stddev(mode: "population")"#, "table,_value\n0,11.180339887498947"),
        ("|> limit(n: 1) |> stddev()", "table,_value\n0,NaN"),
    ] {
        assert_eq!(plant.pipe(&format!("{turns} {keep} {steps}")), expected, "{steps}");
    }

    // The third minute has no row, and is filled from the second.
    let filled = r#"|> aggregateWindow(every: 1m, fn: last) |> fill(usePrevious: true) |> keep(columns: ["_value"])"#;
    assert_csv(&plant.pipe(&format!("{turns} {filled}")), "table,_value\n0,20\n0,40\n0,40\n0,30");
}

#[test]
fn queries_have_variables_functions_and_several_results() {
    let plant = Plant::new();
    assert_csv(
        &plant.query(
            r#"import "influxdata/influxdb/schema"
             option v = {timeRangeStart: -10m, timeRangeStop: now(), windowPeriod: 5m}
             site = "oslo" // a comment
             data = (field, tables=<-) => tables |> filter(fn: (r) => r._field == field and r.site == site)
             all = from(bucket: "plant") |> range(start: v.timeRangeStart, stop: v.timeRangeStop)
             all |> data(field: "flow") |> schema.fieldsAsCols() |> last(column: "flow") |> yield(name: "flow")
             all |> data(field: "turns")
                 |> aggregateWindow(every: v.windowPeriod, fn: (column, tables=<-) => tables |> quantile(q: 1.0, column: column))
                 |> yield(name: "turns")"#,
        ),
        "table,_start,_stop,_time,_measurement,site,flow
         flow,0,00:00:00Z,00:10:00Z,00:03:20Z,pump,oslo,3.5

         table,_start,_stop,_field,_measurement,site,_value,_time
         turns,0,00:00:00Z,00:10:00Z,turns,pump,oslo,40,00:05:00Z
         turns,0,00:00:00Z,00:10:00Z,turns,pump,oslo,,00:10:00Z",
    );
}

#[test]
fn a_query_can_set_now() {
    let count = r#"from(bucket: "plant/autogen") |> range(start: -1m) |> filter(fn: (r) => r._field == "turns")
        |> count() |> keep(columns: ["_start", "_value"])"#;
    let text = format!("option now = () => 2024-01-01T00:01:30Z\n{count}");
    assert_csv(&Plant::new().query(&text), "table,_start,_value\n0,00:00:30Z,2");
}

/// The syntax tree of `option name = value`.
fn option_statement(name: &str, value: Json) -> Json {
    json!({
        "type": "OptionStatement",
        "assignment": {
            "type": "VariableAssignment",
            "id": {"type": "Identifier", "name": name},
            "init": value,
        },
    })
}

#[test]
fn clients_give_variables_as_a_syntax_tree() {
    let ten_minutes_ago = json!({
        "type": "UnaryExpression",
        "operator": "-",
        "argument": {
            "type": "DurationLiteral",
            "values": [{"magnitude": 600_000_000u64, "unit": "us"}],
        },
    });
    let sites = json!({
        "type": "ArrayExpression",
        "elements": [{"type": "StringLiteral", "value": "oslo"}],
    });
    let stop_now = json!({
        "type": "ObjectExpression",
        "properties": [{
            "type": "Property",
            "key": {"type": "Identifier", "name": "stop"},
            "value": {"type": "CallExpression", "callee": {"type": "Identifier", "name": "now"}},
        }],
    });
    let ignored_statement = json!({
        "type": "OptionStatement",
        "assignment": {"type": "MemberAssignment", "member": {}, "init": {}},
    });
    let json = json!({
        "query": r#"from(bucket: bucket) |> range(start: since, stop: v.stop)
            |> filter(fn: (r) => r._field == "flow" and r._value > least and contains(value: r.site, set: sites))
            |> keep(columns: ["_value"])"#,
        "type": "flux",
        "extern": {"imports": [], "body": [
            option_statement("bucket", json!({"type": "StringLiteral", "value": "plant"})),
            option_statement("since", ten_minutes_ago),
            option_statement("least", json!({"type": "FloatLiteral", "value": 2.5})),
            option_statement("sites", sites),
            option_statement("v", stop_now),
            ignored_statement,
        ]},
    });

    let request = Request::read(json.to_string().as_bytes()).unwrap();
    let result = Plant::new().execute(&request, &options()).unwrap();

    assert_eq!(result, ",result,table,_value\r\n,_result,0,4.5\r\n,_result,0,3.5\r\n\r\n");
}

#[test]
fn schema_functions_list_what_exists() {
    let plant = Plant::new();
    let listed_by = |call: &str| {
        let text = format!("import \"influxdata/influxdb/schema\"\nschema.{call}");
        let result = plant.query(&text);
        let values = result.lines().skip(1).map(|line| line.split_once(',').unwrap().1);
        values.collect::<Vec<&str>>().join(" ")
    };

    for (call, values) in [
        (r#"measurements(bucket: "plant")"#, "pump tank"),
        (r#"tagKeys(bucket: "plant")"#, "_start _stop _measurement line site _field"),
        (
            r#"measurementTagKeys(bucket: "plant", measurement: "tank")"#,
            "_start _stop _measurement _field",
        ),
        (r#"tagValues(bucket: "plant", tag: "site")"#, "bergen oslo"),
        (r#"measurementTagValues(bucket: "plant", measurement: "pump", tag: "line")"#, "b"),
        (r#"fieldKeys(bucket: "plant")"#, "flow level on state turns"),
        (r#"measurementFieldKeys(bucket: "plant", measurement: "tank")"#, "level"),
        // A predicate or a start narrows the list.
        (r#"tagValues(bucket: "plant", tag: "site", predicate: (r) => r._field == "on")"#, "oslo"),
        (r#"tagValues(bucket: "plant", tag: "site", predicate: (r) => r.line == "b")"#, "bergen"),
        (r#"fieldKeys(bucket: "plant", predicate: (r) => r.line == "b")"#, "flow"),
        (r#"tagValues(bucket: "plant", tag: "site", start: -1m)"#, ""),
        (r#"measurements(bucket: "plant", start: 2024-01-01T00:03:00Z)"#, "pump"),
    ] {
        assert_eq!(listed_by(call), values, "{call}");
    }

    assert_csv(
        &plant.query("buckets()"),
        "table,name,id,organizationID,retentionPolicy,retentionPeriod\n0,plant,plant,tidewire,autogen,0",
    );
}

#[test]
fn a_result_without_rows_is_empty() {
    let plant = Plant::new();
    let none = r#"from(bucket: "plant") |> range(start: -1m)"#;
    assert_eq!(plant.annotated(none), "\r\n");
    assert_eq!(
        plant.annotated(&format!("{none} |> aggregateWindow(every: 10s, fn: mean)")),
        "\r\n"
    );
}

#[test]
fn windows_follow_the_clocks_of_a_location() {
    // Hourly rows cover 25 to 27 October 2025 in Berlin, where the 26th has 25 hours.
    // Their times are seconds since 2024.
    let line = |hour: i64| format!("a v=1 {}\n", 57_276_000 + hour * 3600);
    let plant = Plant::of(&(0..73).map(line).collect::<String>());
    let query = |option: &str, window: &str| {
        format!(
            "import \"timezone\"\n{option}\nfrom(bucket: \"plant\")
                |> range(start: 2025-10-24T22:00:00Z, stop: 2025-10-27T23:00:00Z)
                |> aggregateWindow({window}, fn: sum) |> keep(columns: [\"_value\"])"
        )
    };
    let sums = |option, window| {
        let result = plant.query(&query(option, window));
        let values = result.lines().filter_map(|line| line.rsplit(',').next()?.parse().ok());
        values.collect::<Vec<u32>>()
    };

    let berlin = r#"option location = timezone.location(name: "Europe/Berlin")"#;
    assert_eq!(sums(berlin, "every: 1d"), [24, 25, 24]);
    assert_eq!(sums(berlin, "every: 8h, offset: 6h"), [6, 8, 8, 9, 8, 8, 8, 8, 8, 2]);
    assert_eq!(sums(berlin, "every: 1h"), [1; 73]);

    // An argument overrides the option, and a location can be a fixed offset or a record.
    assert_eq!(sums(berlin, "every: 1d, location: timezone.utc"), [2, 24, 24, 23]);
    assert_eq!(sums("", "every: 1d, location: timezone.fixed(offset: 2h)"), [24, 24, 24, 1]);
    assert_eq!(
        sums(r#"option location = {zone: "Europe/Berlin", offset: 0h}"#, "every: 1d"),
        [24, 25, 24]
    );

    let error = plant.error(&query(&berlin.replace("Berlin", "Berln"), "every: 1d"));
    assert!(error.contains(r#"no time zone "Europe/Berln""#), "{error}");
}
