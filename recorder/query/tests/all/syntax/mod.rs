//! Each clause, modifier and operator that the parser accepts is executed, or refused by name.

mod asof;
mod clauses;
mod messages;
mod operators;
mod refusals;
mod windows;

use serde_json::Value as Json;
use tidewire_query::Engine;

use crate::common::{error_message, pumps, run_sql};

/// This precedes each statement that mentions `orders`. `n` numbers them, and one has no price.
const TABLES: &str = "WITH orders (n, book, side, price, lots) AS (VALUES \
    (1, 'x', 'bid', 2.5, 10), \
    (2, 'y', 'ask', 4.0, 20), \
    (3, 'x', 'ask', 1.5, 30), \
    (4, 'y', 'bid', NULL, 20), \
    (5, 'x', 'bid', 8.0, 10))";

/// An engine on [`pumps`].
struct Session {
    engine: Engine,
    _folder: tempfile::TempDir,
}

impl Session {
    fn new() -> Self {
        let folder = pumps();
        Self { engine: Engine::open(folder.path()).unwrap(), _folder: folder }
    }

    /// The result with commas between the cells and spaces between the rows. NULL is a dash.
    #[track_caller]
    fn result(&self, sql: &str) -> String {
        let sql = with_tables(sql);
        let table = run_sql(&self.engine, &sql);
        let rows = table.rows().map(|row| row.iter().map(cell).collect::<Vec<_>>().join(","));
        rows.collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn assert_results(&self, cases: &[(&str, &str)]) {
        for (sql, expected) in cases {
            assert_eq!(self.result(sql), *expected, "{sql}");
        }
    }

    /// Each statement must fail with a message that has the given text, and no debug text.
    #[track_caller]
    fn assert_errors(&self, cases: &[(&str, &str)]) {
        for (sql, part) in cases {
            let error = error_message(&self.engine, &with_tables(sql));
            assert!(error.contains(part), "{sql}\n{error}");
            assert_readable(sql, &error);
        }
    }
}

/// Asserts that a message has no trace of Rust's debug output or of DataFusion's internals.
#[track_caller]
fn assert_readable(sql: &str, error: &str) {
    for debug in
        [" { ", "Some(", "::", "Internal", "bug", "Error during", "OneOf", "Arrow error", "Syntax("]
    {
        assert!(!error.contains(debug), "{sql}\n{error}");
    }
}

fn with_tables(sql: &str) -> String {
    if sql.contains("orders") { format!("{TABLES} {sql}") } else { sql.to_owned() }
}

fn cell(value: &Json) -> String {
    match value {
        Json::Null => "-".to_owned(),
        Json::String(text) => text.clone(),
        Json::Number(number) if number.is_f64() => number.as_f64().unwrap().to_string(),
        other => other.to_string(),
    }
}
