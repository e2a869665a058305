//! Runs a SQL statement: plans it, completes the plan for Tidewire's additions to SQL, and starts
//! the stream of its rows, on this recorder or in its cluster.
//!
//! A statement can start again for as long as the caller has seen none of its rows. Where that may
//! be needed, the start of the result is held back.

use std::cell::OnceCell;
use std::path::Path;
use std::sync::Arc;

use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::LogicalPlan;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::plan::{ColumnLayout, PlannedStatement, SqlPlan};
use super::state::{EngineState, Retries};
use crate::error::QueryError;
use crate::output::Table;
use crate::rollup::UseRollups;
use crate::source::shards::Attempt;
use crate::source::{
    Catalog, ColumnRole, Diagnostics, OpenEnds, ReadScope, SeriesFindings, TableSource, TimeRange,
};
use crate::sql::limits::Restart;
use crate::sql::{
    asof, batch_bytes, buffer_start, column_names, decimals, events, limits, lists, series, wide,
};
use crate::{continuous, distributed};

pub(super) enum StartedQuery {
    /// The statement needed no plan, and this is its whole result.
    Table(Table),
    Running(Execution),
}

/// A query whose rows are being computed.
pub(super) struct Execution {
    pub stream: SendableRecordBatchStream,
    /// The names of the stream's columns as the user sees them.
    pub column_names: Vec<String>,
    /// The notes for the user that are known before the first row.
    pub notes: Vec<String>,
    pub diagnostics: Arc<Diagnostics>,
    tables: Vec<Arc<dyn TableSource>>,
    /// The names of all visible tables. These and the memory limit go into error messages.
    known_tables: Arc<[String]>,
    memory_limit: usize,
}

impl Execution {
    /// The tags of the tables that it reads.
    pub fn tags(&self) -> Vec<String> {
        let mut tags: Vec<String> =
            self.tables.iter().flat_map(|table| table.columns_with(ColumnRole::Tag)).collect();
        tags.dedup();
        tags
    }

    /// The notes that are known only after the last row.
    pub fn last_notes(&self) -> Vec<String> {
        let mut notes = self.diagnostics.warnings();
        notes.retain(|note| !self.notes.contains(note));
        notes.extend(self.tables.iter().filter_map(|table| table.warning()));
        notes
    }

    pub fn error(&self, error: DataFusionError, sql: &str) -> QueryError {
        QueryError::from_datafusion(error, sql, &self.known_tables, self.memory_limit)
    }
}

impl EngineState {
    /// Runs a statement and collects its result. The future is boxed for the same reason as that
    /// of [`Self::plan`].
    pub(super) fn collect<'a>(
        &'a self,
        sql: &'a str,
        scope: &'a ReadScope,
    ) -> BoxFuture<'a, Result<Table, QueryError>> {
        Box::pin(async move { Ok(self.collect_with_open_ends(sql, scope).await?.0) })
    }

    /// Also returns the readings whose successors will change the totals of a continuous query.
    pub(super) async fn collect_with_open_ends(
        &self,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<(Table, OpenEnds), QueryError> {
        let mut execution = match self.run(sql, scope).await? {
            StartedQuery::Table(table) => return Ok((table, OpenEnds::default())),
            StartedQuery::Running(execution) => execution,
        };

        let schema = execution.stream.schema();
        let mut batches = Vec::new();
        // Collected rows count against the memory limit.
        let reservation = self.memory.reserve("collected result");
        loop {
            match execution.stream.try_next().await {
                Ok(Some(batch)) => {
                    reservation
                        .try_grow(batch_bytes(&batch))
                        .map_err(|error| execution.error(error, sql))?;
                    batches.push(batch);
                }
                Ok(None) => break,
                Err(error) => return Err(execution.error(error, sql)),
            }
        }

        let notes = [execution.notes.clone(), execution.last_notes()].concat();
        let table = Table::new(schema, batches, execution.column_names, notes);
        let open_ends = execution.diagnostics.open_ends().clone();
        Ok((table.with_missing(execution.diagnostics.missing_data()), open_ends))
    }

    /// Starts a statement, and starts it again as long as another attempt may succeed.
    pub(super) async fn run(
        &self,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<StartedQuery, QueryError> {
        let mut retries = Retries::new(&self.pool);
        let mut known = SeriesFindings::default();
        loop {
            let attempt = retries.begin_attempt();
            match self.run_once(sql, scope, attempt, known).await {
                // The rows have shown that a total has followed the wrong series. Each finding can
                // be new only once, so this ends.
                Ok(StartedQuery::Running(execution))
                    if known.union(execution.diagnostics.findings()) != known =>
                {
                    known = known.union(execution.diagnostics.findings());
                    retries.reset_attempts();
                }
                Ok(outcome) => return Ok(outcome),
                Err(error) => retries.retry_or_fail(error)?,
            }
        }
    }

    async fn run_once(
        &self,
        sql: &str,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
        findings: SeriesFindings,
    ) -> Result<StartedQuery, QueryError> {
        let SqlPlan {
            context,
            logical,
            aliases,
            catalog,
            tables,
            used_names,
            known_tables,
            mut notes,
            has_lists,
        } = match self.plan(sql, scope, attempt, ColumnLayout::Bundled).await? {
            PlannedStatement::Table(table) => return Ok(StartedQuery::Table(table)),
            PlannedStatement::Plan(plan) => *plan,
        };
        reject_unbound_parameters(sql, &logical)?;
        let memory_limit = self.memory.bytes;
        let failed = |error| QueryError::from_datafusion(error, sql, &known_tables, memory_limit);

        // Only the scope of a continuous query has a time range.
        let mut plan = match scope.time_range() {
            Some(range) => continuous::restrict_to_range(logical, range).map_err(failed)?,
            None => logical,
        };
        if let Some(until) = scope.end() {
            let earlier = TimeRange { from: i64::MIN, until, ..TimeRange::default() };
            plan = continuous::restrict_to_range(plan, &earlier).map_err(failed)?;
        }
        let (plan, has_totals) =
            plan_series_functions(plan, &context, &catalog, scope, &self.dir, findings)
                .map_err(failed)?;
        let plan = plan_lists_and_orderings(plan, &tables, has_lists).map_err(failed)?;

        // The plan may carry the columns of a wide table in bundles, which the user must not see.
        let bundled_schema = Arc::clone(plan.schema());
        let columns = wide::unbundled_schema(&bundled_schema).map_err(failed)?;
        let columns = aliases.restore(columns).map_err(failed)?;
        let column_names = column_names(&columns, &used_names, &tables);

        let is_explain = matches!(plan, LogicalPlan::Explain(_));
        let mut stream = self.start_stream(context, plan, &catalog).await.map_err(failed)?;
        let may_lose_files = catalog.store().borrows() || catalog.session().is_some();
        // Only its rows show whether a total has followed the right series, and what notes it has.
        if may_lose_files || has_totals {
            stream = buffer_start(stream).await.map_err(failed)?;
        }
        let stream = wide::unpack(stream, &bundled_schema).map_err(failed)?;
        let stream = decimals::check_digits(stream);

        // `EXPLAIN` shows an error of planning as its result, so it has to fail here to be retried.
        if is_explain && attempt.was_interrupted() && attempt.next().is_some() {
            return Err(QueryError::Plan("the groups have changed".to_owned()));
        }
        let diagnostics = catalog.diagnostics.clone();
        notes.extend(diagnostics.warnings());
        Ok(StartedQuery::Running(Execution {
            stream,
            column_names,
            notes,
            diagnostics,
            tables,
            known_tables,
            memory_limit,
        }))
    }

    /// Executes a plan in the groups of a sharded cluster, with peers that have the same rows, or
    /// alone.
    async fn start_stream(
        &self,
        context: SessionContext,
        plan: LogicalPlan,
        catalog: &Catalog,
    ) -> Result<SendableRecordBatchStream, DataFusionError> {
        // A join that meets wide rows may ask to start again with smaller batches.
        let restart = Restart::allow(&context);
        let stream = match (catalog.session(), self.coordinator.get()) {
            (Some(session), _) => distributed::run_in_groups(&context, &plan, session).await?,
            (None, Some(coordinator)) => coordinator.run(&context, &plan).await?,
            (None, None) => limits::execute(&context, &plan).await?,
        };
        Ok(restart.follow(stream, context, plan))
    }
}

fn reject_unbound_parameters(sql: &str, plan: &LogicalPlan) -> Result<(), QueryError> {
    // A look at the text saves most statements the walk over their plan.
    if sql.contains(['$', '?'])
        && let Ok(names) = plan.get_parameter_names()
        && let Some(name) = names.into_iter().min()
    {
        return Err(QueryError::Plan(format!(
            "the parameter {name} has no value: Flight SQL and Python take parameters, elsewhere write the value itself"
        )));
    }
    Ok(())
}

/// Plans totals and gap filling. Also returns whether the plan has totals.
fn plan_series_functions(
    plan: LogicalPlan,
    session: &SessionContext,
    catalog: &Arc<Catalog>,
    scope: &ReadScope,
    dir: &Path,
    findings: SeriesFindings,
) -> Result<(LogicalPlan, bool), DataFusionError> {
    let context = series::PlanContext {
        session,
        diagnostics: &catalog.diagnostics,
        expired: &UseRollups(catalog.clone()),
        is_continuous: scope.time_range().is_some(),
        findings,
        dir,
        descriptions: OnceCell::new(),
        has_totals: false.into(),
    };
    let plan = series::expand_aggregates(plan, &context)?;
    Ok((plan, context.has_totals.get()))
}

/// Plans the operations on lists, the order of events that share a time, and ASOF joins.
fn plan_lists_and_orderings(
    mut plan: LogicalPlan,
    tables: &[Arc<dyn TableSource>],
    has_lists: bool,
) -> Result<LogicalPlan, DataFusionError> {
    if has_lists {
        plan = lists::plan(plan)?;
    }
    let has_events = tables.iter().any(|table| table.arrival_column().is_some());
    if has_events {
        plan = events::order_ties(plan)?;
    }
    asof::join(plan)
}
