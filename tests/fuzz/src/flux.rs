//! Fuzzes the parser and the interpreter of Flux, which reads its data by InfluxQL statements.

use tidewire_flux::{FluxError, Request, execute};
use tidewire_influxql::result::{QueryResult, Series};
use tidewire_influxql::statement::{Listing, Statement};
use tidewire_influxql::{Options, QueryError, run as ask_influxql};

use crate::influxql::Pumps;
use crate::memory::bounded;

/// A Flux query, bare or in its JSON request, returns a result or an error with a position.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let request = match Request::read(data) {
        Ok(request) => request,
        Err(error) => {
            assert!(!error.to_string().is_empty());
            Request::new(&*text)
        }
    };

    let pumps = Pumps::new();
    let options =
        Options { now: 60_000_000_000, most_rows: 2000, most_bytes: 1 << 20, ..Options::default() };
    let mut ask = |statement: &Statement, _: &str| -> Result<QueryResult, QueryError> {
        assert!(!statement.is_change(), "a query is read-only");
        match statement {
            Statement::Show(show) if show.what == Listing::Databases => {
                Ok(Series::list("databases", "name", ["plant".to_owned()]).into())
            }
            _ => ask_influxql(statement, &pumps, &options),
        }
    };

    bounded(data.len(), || {
        if let Err(FluxError::Invalid { line: line @ 1.., column, message, .. }) =
            execute(&request, &options, &mut ask, &mut Vec::new())
        {
            let line = request.text().split('\n').nth(line - 1).unwrap_or_default();
            assert!(column <= line.chars().count() + 1, "{column}: {message}");
        }
    });
}

pub const WORDS: &[&str] = &[
    "from(bucket: \"plant\")",
    " |> range(start: 0, stop: 60)",
    " |> filter(fn: (r) => ",
    "r._value",
    "r[\"site\"]",
    " == \"oslo\"",
    " =~ /o/",
    " and ",
    " or ",
    "not ",
    "exists ",
    "if ",
    " then ",
    " else ",
    " |> aggregateWindow(every: 7s, fn: mean)",
    " |> window(every: 1mo, period: 2mo)",
    " |> window(every: inf)",
    " |> group(columns: [\"site\"])",
    " |> pivot(rowKey: [\"_time\"], columnKey: [\"_field\"], valueColumn: \"_value\")",
    " |> map(fn: (r) => ({r with x: r._value}))",
    " |> quantile(q: 0.9)",
    " |> derivative()",
    " |> last()",
    " |> yield(name: \"a\")",
    "(tables=<-) => tables",
    "${",
    "\"",
    "/",
    "((((((((",
    "{{{{{{{{",
    "1677-09-21T00:12:43.145224193Z",
    "9223372036854775807",
    "99999y",
    "1ns",
    "-",
    "//",
    "\n",
];

pub fn seeds() -> Vec<Vec<u8>> {
    [
        "import \"influxdata/influxdb/schema\"\noption v = {start: -1m, stop: now()}\n\
         data = from(bucket: \"plant\") |> range(start: v.start, stop: v.stop)\n\
         data |> filter(fn: (r) => r._measurement == \"pump\" and r._field == \"flow\" and r.site != \"oslo\")\n\
         |> aggregateWindow(every: 10s, fn: mean, createEmpty: false) |> yield(name: \"mean\")\n\
         data |> schema.fieldsAsCols() |> sort(columns: [\"flow\"], desc: true) |> limit(n: 3, offset: 1)",
        "from(bucket: \"plant\") |> range(start: 0, stop: 60) |> filter(fn: (r) => r._field == \"flow\" or \
         r._field == \"turns\" and not r._value > 5) |> toFloat() |> group(columns: [\"site\", \"_field\"]) \
         |> window(every: 20s, period: 30s, offset: -3s, createEmpty: true) |> median() \
         |> duplicate(column: \"_stop\", as: \"_time\") |> window(every: inf) |> difference(nonNegative: true)",
        "f = (x, y=2.0) => { z = x * y return z + 1.0 }\n\
         from(bucket: \"plant\") |> range(start: 0, stop: 60) |> filter(fn: (r) => r._field == \"flow\") \
         |> map(fn: (r) => ({r with _value: f(x: r._value), text: \"${r.site} ${string(v: r._time)}\"})) \
         |> distinct(column: \"text\") |> keep(fn: (column) => column =~ /^_/) |> rename(columns: {_value: \"v\"})",
        "import \"influxdata/influxdb/schema\"\nschema.tagValues(bucket: \"plant\", tag: \"site\", start: 0, \
         predicate: (r) => r._field == \"flow\" and contains(value: r.site, set: [\"oslo\", \"rome\"]))",
        "import \"influxdata/influxdb/v1\"\nv1.tagKeys(bucket: \"plant\", start: 0) |> yield(name: \"keys\")\nbuckets()",
        "from(bucket: \"plant/autogen\") |> range(start: 1970-01-01, stop: 1970-01-02T00:00:00+01:00) \
         |> group() |> count() |> set(key: \"a\", value: \"b\") |> drop(columns: [\"_start\"])",
        r#"{"query": "from(bucket: b) |> range(start: -1m) |> last()", "dialect": {"annotations": ["datatype", "group", "default"], "delimiter": ";"}, "extern": {"body": [{"type": "OptionStatement", "assignment": {"type": "VariableAssignment", "id": {"name": "b"}, "init": {"type": "StringLiteral", "value": "plant"}}}]}}"#,
    ]
    .iter()
    .map(|text| text.as_bytes().to_vec())
    .collect()
}
