//! Each test here shows a fault of plain DataFusion that a module of `src/sql/workarounds`
//! corrects.
//!
//! A test that fails after an upgrade means that the fault is gone: delete the test and the module
//! that it names.

mod aggregates;
mod plans;
mod relational;
mod show_columns;
mod spill_deadlock;
mod types;

use datafusion::arrow::util::display::array_value_to_string;
use datafusion::prelude::SessionContext;

/// The result of a statement in plain DataFusion: commas between the cells, and spaces between the
/// rows.
fn plain_datafusion(sql: &str) -> datafusion::error::Result<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let batches =
        runtime.block_on(async { SessionContext::new().sql(sql).await?.collect().await })?;
    let mut rows = Vec::new();

    for batch in &batches {
        for row in 0..batch.num_rows() {
            let cells = batch.columns().iter().map(|column| array_value_to_string(column, row));
            rows.push(cells.collect::<Result<Vec<_>, _>>()?.join(","));
        }
    }

    Ok(rows.join(" "))
}

/// Fails if plain DataFusion has the right result of a statement.
#[track_caller]
fn assert_still_needed(module: &str, sql: &str, expected: &str) {
    let found = plain_datafusion(sql).unwrap_or_else(|error| panic!("{sql} failed: {error}"));
    assert_ne!(found, expected, "DataFusion has the right result now: delete workarounds/{module}");
}
