//! Continuous queries: the time windows of a statement, and the rows of some of them.
//!
//! A window is complete once no more rows can arrive for it. Its rows then equal those of the same statement over the whole recording,
//! because the same plan computes them from the time range of those windows.

mod range;
mod windows;

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, TimeUnit, TimestampNanosecondType};

use datafusion::logical_expr::LogicalPlan;
use serde_json::Value;

pub(crate) use range::narrow;
use windows::{PlanWindows, is_key, is_own_time};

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
    pub(crate) fn of(sql: &str, plan: &LogicalPlan, names: &[String]) -> Result<Self, QueryError> {
        let no = |why: &str| QueryError::Plan(why.to_owned());
        let mut found = PlanWindows::default();
        plan.apply_with_subqueries(|node| found.node(node))
            .map_err(|error| no(&error.to_string()))?;
        if let Some(why) = found.unsupported {
            return Err(no(&why));
        }
        let is_time =
            |kind: &DataType| matches!(kind, DataType::Timestamp(TimeUnit::Nanosecond, Some(_)));
        let schema = plan.schema();
        let times =
            || (0..schema.fields().len()).filter(|at| is_time(schema.field(*at).data_type()));
        // Prefer the window to the time of a row in it.
        // Other times, such as `now()`, may come before it.
        let own_times = || times().filter(|at| is_own_time(plan, *at));
        let time = own_times().find(|at| is_key(plan, *at)).or_else(|| own_times().next());
        let time = time.or_else(|| times().next());
        let time = time.ok_or_else(|| {
            no("a continuous query needs the time of its rows: select it, too, such as date_bin(INTERVAL '1 minute', time) AS time")
        })?;
        if !is_own_time(plan, time) {
            return Err(no(
                "the time of a row must be where its window begins, or that of the sample: select it as it is, such as date_bin(INTERVAL '1 minute', time) AS time",
            ));
        }
        if found.groups && found.size.is_none() && found.pause.is_none() {
            return Err(no(
                "a continuous query cannot have unbounded groups: also group by a time window, such as date_bin(INTERVAL '1 minute', time)",
            ));
        }
        let known = |name: String| found.aliases.get(&name).cloned().unwrap_or(name);
        let table = found
            .of_time
            .map(known)
            .or(found.first)
            .ok_or_else(|| no("it reads no topic or table"))?;
        let others = |at: &usize| *at != time;
        let columns = (0..names.len()).filter(others);
        let keys = columns.clone().map(|at| {
            let is_text = |kind: &DataType| {
                matches!(kind, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
            };
            if found.groups { is_key(plan, at) } else { is_text(schema.field(at).data_type()) }
        });
        Ok(Self {
            sql: sql.to_owned(),
            table,
            size: found.size.unwrap_or(0),
            pause: found.pause,
            keys: keys.collect(),
            columns: columns.map(|at| names[at].clone()).collect(),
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

    /// The rows of a result in time order. Rows of incomplete windows have no time, and are skipped.
    pub(crate) fn rows(&self, answer: &Table) -> Vec<TimedRow> {
        let times = answer.batches().iter().flat_map(|batch| {
            let times = cast(batch.column(self.time), &time_type()).ok();
            let times = times.map(|times| times.as_primitive::<TimestampNanosecondType>().clone());
            (0..batch.num_rows()).map(move |row| {
                times.as_ref().filter(|times| times.is_valid(row)).map(|times| times.value(row))
            })
        });
        let rows = times.zip(answer.float_rows()).filter_map(|(time, mut values)| {
            values.remove(self.time);
            Some(TimedRow { time: time?, values })
        });
        let mut rows: Vec<TimedRow> = rows.collect();
        rows.sort_by_key(|row| row.time);
        rows
    }
}
