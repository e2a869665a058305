//! The methods of [`Engine`] for continuous queries. Such a query is checked once, and then
//! evaluated for one time range after the other as rows arrive.

use super::Engine;
use super::plan::{ColumnLayout, PlannedStatement};
use super::state::EngineState;
use crate::continuous::{ContinuousQuery, TimedRow};
use crate::error::QueryError;
use crate::source::shards::Attempt;
use crate::source::{OpenEnds, ReadScope, TimeRange};
use crate::sql::column_names;

impl Engine {
    /// Prepares a continuous query.
    ///
    /// # Errors
    /// The statement is invalid, or cannot be evaluated window by window.
    pub fn continuous(&self, sql: &str) -> Result<ContinuousQuery, QueryError> {
        let state = self.state.clone();
        let sql = sql.to_owned();
        self.block_on(async move { prepare(&state, &sql).await })
    }

    /// The rows of a continuous query in time order, for the times from `from` up to but not
    /// including `until`. Other tables than its own are read from `back` nanoseconds earlier.
    pub fn run_continuous(
        &self,
        query: &ContinuousQuery,
        from: i64,
        until: i64,
        back: i64,
    ) -> Result<Vec<TimedRow>, QueryError> {
        let (mut rows, _) = self.run_continuous_with_open_ends(query, from, until, back)?;

        // A value holds until the range ends, but a window begins only once the table's time has
        // reached it.
        let table = tidewire_text::quote_identifier(&query.table);
        let newest =
            self.sql_blocking(&format!("SELECT CAST(max(time) AS BIGINT) AS newest FROM {table}"))?;
        if let Some(newest) = newest.value(0, "newest").and_then(|time| time.as_i64()) {
            let has_windows = query.size != 0;
            rows.retain(|row| !has_windows || row.time <= newest);
        }
        Ok(rows)
    }

    /// Works like [`Self::run_continuous`], and also returns the readings whose successors will
    /// change the query's totals. The windows may go beyond the table's last row.
    #[doc(hidden)]
    pub fn run_continuous_with_open_ends(
        &self,
        query: &ContinuousQuery,
        from: i64,
        until: i64,
        back: i64,
    ) -> Result<(Vec<TimedRow>, OpenEnds), QueryError> {
        let scope =
            ReadScope::all().during(TimeRange { from, until, back, table: query.table.clone() });
        let state = self.state.clone();
        let sql = query.sql.clone();
        let (result, open_ends) =
            self.block_on(async move { state.collect_with_open_ends(&sql, &scope).await })?;
        Ok((query.rows(&result.whole()?), open_ends))
    }
}

async fn prepare(state: &EngineState, sql: &str) -> Result<ContinuousQuery, QueryError> {
    let planned =
        state.plan(sql, &ReadScope::all(), &Attempt::only(), ColumnLayout::Single).await?;
    let PlannedStatement::Plan(plan) = planned else {
        return Err(QueryError::Plan("only SELECT can be a continuous query".into()));
    };
    // A window is complete when the time of one table has passed its end.
    if let Some(pattern) = plan.pattern() {
        return Err(QueryError::Plan(format!(
            "a continuous query cannot read the pattern \"{pattern}\": name one topic"
        )));
    }
    let names = column_names(plan.logical.schema(), &plan.used_names, &plan.tables);
    ContinuousQuery::from_plan(sql, &plan.logical, &names)
}
