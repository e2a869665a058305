//! Continuous queries: the time windows of a statement, and the rows of some of them.
//!
//! A window is complete once no more rows can arrive for it. Its rows then equal those of the same
//! statement over the whole recording, because the same plan computes them from the time range of
//! those windows.

mod columns;
mod range;
mod windows;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::TimestampNanosecondType;
use datafusion::logical_expr::LogicalPlan;
use serde_json::Value;

use columns::{is_key, is_text, time_column};
pub(crate) use range::restrict_to_range;
use windows::PlanWindows;

use crate::error::QueryError;
use crate::output::Table;
use crate::source::time_type;

/// A statement that is evaluated repeatedly, with its time windows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContinuousQuery {
    pub sql: String,
    /// The topic or table whose time is divided into windows.
    pub table: String,
    /// The window length in ns; 0 without windows.
    pub size: i64,
    /// The gap that ends a session window, in ns.
    pub pause: Option<i64>,
    /// The result's column names, except the time.
    pub columns: Vec<String>,
    /// Which of the columns identify a row among those of one time.
    pub keys: Vec<bool>,
    /// The index of the time column.
    time: usize,
}

/// A result row of a continuous query.
#[derive(Clone, Debug, PartialEq)]
pub struct TimedRow {
    /// The start of its window.
    pub time: i64,
    /// The other columns, in order; null where there is no value.
    pub values: Vec<Value>,
}

impl ContinuousQuery {
    /// Checks that a plan can be evaluated window by window. `names` are those of its columns.
    pub(crate) fn from_plan(
        sql: &str,
        plan: &LogicalPlan,
        names: &[String],
    ) -> Result<Self, QueryError> {
        let windows =
            PlanWindows::find(plan).map_err(|error| QueryError::Plan(error.to_string()))?;
        if let Some(feature) = &windows.unsupported {
            return Err(QueryError::Plan(feature.to_string()));
        }
        let time = time_column(plan)?;
        if windows.has_groups && windows.size.is_none() && windows.pause.is_none() {
            return Err(QueryError::Plan(
                "a continuous query cannot have unbounded groups: also group by a time window, such as date_bin(INTERVAL '1 minute', time)".into(),
            ));
        }
        let Some(table) = windows.table() else {
            return Err(QueryError::Plan("it reads no topic or table".into()));
        };

        // Without groups, the strings of a row are taken to identify it, as tags do.
        let identifies_row = if windows.has_groups { is_key } else { is_text };
        let columns = (0..names.len()).filter(|column| *column != time);
        Ok(Self {
            sql: sql.to_owned(),
            table: table.clone(),
            size: windows.size.unwrap_or(0),
            pause: windows.pause,
            keys: columns.clone().map(|column| identifies_row(plan, column)).collect(),
            columns: columns.map(|column| names[column].clone()).collect(),
            time,
        })
    }

    /// A query with these columns, each with whether it is a key. For tests.
    #[doc(hidden)]
    pub fn of_columns(columns: &[(&str, bool)]) -> Self {
        Self {
            sql: String::new(),
            table: String::new(),
            size: 0,
            pause: None,
            columns: columns.iter().map(|(name, _)| (*name).to_owned()).collect(),
            keys: columns.iter().map(|(_, key)| *key).collect(),
            time: 0,
        }
    }

    /// The rows of a result in time order. Rows of incomplete windows have no time, and are
    /// skipped.
    pub(crate) fn rows(&self, result: &Table) -> Vec<TimedRow> {
        let times = result.batches().iter().flat_map(|batch| nanoseconds(batch.column(self.time)));
        let mut rows = Vec::new();
        for (time, mut values) in times.zip(result.float_rows()) {
            let Some(time) = time else { continue };
            values.remove(self.time);
            rows.push(TimedRow { time, values });
        }
        rows.sort_by_key(|row| row.time);
        rows
    }
}

/// The times in a column. If it cannot be cast to times, no row has one.
fn nanoseconds(column: &ArrayRef) -> Vec<Option<i64>> {
    match cast(column, &time_type()) {
        Ok(times) => times.as_primitive::<TimestampNanosecondType>().iter().collect(),
        Err(_) => vec![None; column.len()],
    }
}
