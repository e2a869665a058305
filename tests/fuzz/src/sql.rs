//! Fuzzes the rewriting of SQL: of its parameters, tokens, syntax tree and plans.
//!
//! Statements are explained and not run, because a valid one may take any time. The engine plans on
//! threads of its own, so only the limit on single allocations applies.

use std::sync::Arc;

use tidewire_query::arrow::array::{ArrayRef, RecordBatch, StringArray};
use tidewire_query::arrow::util::display::array_value_to_string;
use tidewire_query::outline::Outline;
use tidewire_query::{QueryError, Table, bind_parameters, parameter_names};

use crate::fixtures::RECORDING;

/// The engine survives a panic on its threads, and reports it with these words.
const PANIC_MESSAGE: &str = "the query stopped without a result";

/// A statement gets a plan or an error. A syntax error points into the statement.
pub fn plan(data: &[u8]) {
    let statement = String::from_utf8_lossy(data);
    let _ = parameter_names(&statement);
    let _ = Outline::of_sql(&statement);

    // `EXPLAIN ANALYZE` would run the statement.
    if statement.to_uppercase().contains("ANALYZE") {
        return;
    }
    let explain = format!("EXPLAIN {statement}");
    let Err(error) = execute(&explain) else { return };

    let message = error.to_string();
    assert!(!message.is_empty() && !message.starts_with(PANIC_MESSAGE), "{message}");
    if let QueryError::Syntax { line: line @ 1.., column, .. } = error {
        let text = explain.split('\n').nth(line as usize - 1).expect("the error's line exists");
        assert!(column as usize <= text.chars().count() + 1, "{message}");
    }
}

/// Any text that is bound to a parameter comes back unchanged: no rewrite takes it for SQL.
pub fn bind(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let column: ArrayRef = Arc::new(StringArray::from(vec![&*text]));
    let values = RecordBatch::try_from_iter([("text", column)]).expect("it has a column");
    let statement = bind_parameters("SELECT $text AS bound", &values).expect("it has a value");

    let table = execute(&statement).unwrap_or_else(|error| panic!("{statement}: {error}"));
    let result = &table.batches()[0];
    assert_eq!((result.num_rows(), result.num_columns()), (1, 1), "{statement}");
    assert_eq!(array_value_to_string(result.column(0), 0).expect("it is text"), text);
}

fn execute(statement: &str) -> Result<Table, QueryError> {
    RECORDING.with(|recording| recording.engine.sql_blocking(statement))
}

pub const WORDS: &[&str] = &[
    "SELECT ",
    " FROM pump",
    " WHERE ",
    " GROUP BY ALL",
    " ORDER BY ",
    " UNION ALL ",
    " ASOF JOIN tank ",
    " USING (site)",
    " OVER ()",
    "DISTINCT ",
    "INTERVAL '1 month'",
    " AT TIME ZONE 'Europe/Berlin'",
    "::DECIMAL(38, 9)",
    "unnest(",
    "flow",
    "total",
    "time",
    "NULL",
    "9223372036854775807",
    "[0]",
    "$1",
    "?",
    "'",
    "\"",
    "\\",
    "--",
    "/*",
    "µ",
    "\n",
];

/// Each statement goes through other rewrites.
const STATEMENTS: &[&str] = &[
    "SELECT topic, point, avg(celsius) FROM \"plant/*\" GROUP BY ALL ORDER BY ALL",
    "FROM pump SELECT Site, * WHERE (flow, turns) > (1, 2) LIMIT 2 OFFSET 1",
    "SELECT flow - level FROM pump p ASOF LEFT JOIN tank t ON p.site = t.site AND p.time >= t.time",
    "SELECT * FROM pump FULL JOIN tank USING (site, time) ORDER BY site",
    "SELECT time_bucket_gapfill(INTERVAL '1 second', time), time_weighted_avg(flow) FROM pump \
     WHERE time >= '1970-01-01' AND time < '1970-01-01 00:00:09' GROUP BY 1",
    "SELECT date_bin(INTERVAL '1 hour', time), increase(turns), last(note) FROM pump GROUP BY 1",
    "SELECT avg(flow) OVER (PARTITION BY site ORDER BY time RANGE INTERVAL '5 minutes' PRECEDING) \
     FROM pump",
    "SELECT extract(epoch FROM time + INTERVAL '02:30:00'), round(level::DECIMAL(9, 2) * 1.5, 1) \
     FROM tank",
    "WITH t AS (SELECT site, sum(DISTINCT turns) AS n FROM pump GROUP BY ROLLUP (site))\n\
     SELECT n FROM t WHERE site IN (SELECT site FROM tank) UNION SELECT unnest([1, 2])",
];

pub fn seeds() -> Vec<Vec<u8>> {
    for statement in STATEMENTS {
        execute(&format!("EXPLAIN {statement}")).expect(statement);
    }
    STATEMENTS.iter().copied().map(Vec::from).collect()
}

/// These values for a parameter look like SQL.
pub fn values() -> Vec<Vec<u8>> {
    ["it's", "', 1 --", "\\'; FROM pump", "''$text ?", "2026-05-01 12:00"].map(Vec::from).into()
}
