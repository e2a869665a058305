//! From a logical plan to rows.

use std::sync::Arc;

use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use futures::TryStreamExt;

use super::plan::{Columns, Plan, Planned};
use super::shared::Shared;
use crate::error::QueryError;
use crate::output::Table;
use crate::rollup::UseRollups;
use crate::source::shards::Attempt;
use crate::source::{Diagnostics, OpenEnds, ReadScope, Role, TableSource};
use crate::sql::limits::Restart;
use crate::sql::{
    asof, batch_bytes, buffer_start, column_names, decimals, events, limits, lists, series, wide,
};
use crate::{continuous, distributed};

/// How often a query starts again after a file has moved or its recorder has failed.
pub(super) const MAX_RETRIES: usize = 3;

pub(super) enum Outcome {
    Table(Table),
    Running(Execution),
}

/// A query whose rows are being computed.
pub(super) struct Execution {
    pub stream: SendableRecordBatchStream,
    pub names: Vec<String>,
    pub notes: Vec<String>,
    pub diagnostics: Arc<Diagnostics>,
    tables: Vec<Arc<dyn TableSource>>,
    known: Arc<[String]>,
    memory: usize,
}

impl Execution {
    /// The tags of the tables that it reads.
    pub fn tags(&self) -> Vec<String> {
        let mut tags: Vec<String> =
            self.tables.iter().flat_map(|it| it.columns_with(Role::Tag)).collect();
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
        QueryError::from_datafusion(error, sql, &self.known, self.memory)
    }
}

impl Shared {
    /// Runs a statement and collects its result.
    pub(super) async fn collect(&self, sql: &str, scope: &ReadScope) -> Result<Table, QueryError> {
        Ok(self.collect_with_open_ends(sql, scope).await?.0)
    }

    pub(super) async fn collect_with_open_ends(
        &self,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<(Table, OpenEnds), QueryError> {
        let mut running = match self.run(sql, scope).await? {
            Outcome::Table(table) => return Ok((table, OpenEnds::default())),
            Outcome::Running(running) => running,
        };
        let schema = running.stream.schema();
        let mut batches = Vec::new();
        // Collected rows count against the memory limit.
        let kept = self.memory.reserve("collected result");
        loop {
            match running.stream.try_next().await {
                Ok(Some(batch)) => {
                    kept.try_grow(batch_bytes(&batch))
                        .map_err(|error| running.error(error, sql))?;
                    batches.push(batch);
                }
                Ok(None) => break,
                Err(error) => return Err(running.error(error, sql)),
            }
        }
        let notes = [running.notes.clone(), running.last_notes()].concat();
        let table = Table::new(schema, batches, running.names, notes);
        let open_ends = running.diagnostics.open_ends().clone();
        Ok((table.with_damaged(running.diagnostics.damaged()), open_ends))
    }

    /// Runs a statement. It retries if a remote file became unavailable, since other recorders have replicas.
    pub(super) async fn run(&self, sql: &str, scope: &ReadScope) -> Result<Outcome, QueryError> {
        let (mut attempt, mut retries) = (Attempt::first(), 0);
        let mut has_interleaved_sources = false;
        loop {
            let lost = self.pool.lost_files();
            match self.attempt(sql, scope, &attempt, has_interleaved_sources).await {
                // The second plan takes the doubtful fields for series, and so cannot report this again.
                Ok(Outcome::Running(it))
                    if it.diagnostics.has_interleaved_sources() && !has_interleaved_sources =>
                {
                    has_interleaved_sources = true;
                    attempt = Attempt::first();
                }
                Err(_) if let Some(next) = attempt.next() => attempt = next,
                Err(_) if self.pool.lost_files() != lost && retries < MAX_RETRIES => retries += 1,
                result => return result,
            }
        }
    }

    async fn attempt(
        &self,
        sql: &str,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
        has_interleaved_sources: bool,
    ) -> Result<Outcome, QueryError> {
        let Plan { context, logical, aliases, catalog, tables, used, known, mut notes, has_lists } =
            match self.plan(sql, scope, attempt, Columns::Bundled).await? {
                Planned::Table(table) => return Ok(Outcome::Table(table)),
                Planned::Plan(plan) => *plan,
            };
        if sql.contains(['$', '?'])
            && let Some(name) =
                logical.get_parameter_names().ok().and_then(|all| all.into_iter().min())
        {
            return Err(QueryError::Plan(format!(
                "the parameter {name} has no value: Flight SQL and Python take parameters, elsewhere write the value itself"
            )));
        }
        let memory = self.memory.bytes;
        let failed = |error| QueryError::from_datafusion(error, sql, &known, memory);
        let plan = match scope.time_range() {
            Some(range) => continuous::narrow(logical, range).map_err(failed)?,
            None => logical,
        };
        let (plan, may_find_sources) = {
            let totals = series::PlanContext {
                session: &context,
                diagnostics: &catalog.diagnostics,
                expired: &UseRollups(catalog.clone()),
                is_continuous: scope.time_range().is_some(),
                has_interleaved_sources,
                may_find_sources: false.into(),
            };
            (series::fill(plan, &totals), totals.may_find_sources.get())
        };
        let plan = plan.and_then(|plan| if has_lists { lists::plan(plan) } else { Ok(plan) });
        let plan = plan.map_err(failed)?;
        let has_events = tables.iter().any(|table| table.arrival_column().is_some());
        let plan = if has_events { events::order_ties(plan) } else { Ok(plan) };
        let plan = plan.and_then(asof::join).map_err(failed)?;
        let planned = Arc::clone(plan.schema());
        let columns = wide::unbundled_schema(&planned).map_err(failed)?;
        let columns = aliases.restore(columns).map_err(failed)?;
        let names = column_names(&columns, &used, &tables);
        let restart = Restart::allow(&context);
        let is_explain = matches!(plan, LogicalPlan::Explain(_));
        let stream = match (catalog.session(), self.coordinator.get()) {
            (Some(session), _) => distributed::run_in_groups(&context, &plan, session).await,
            (None, Some(coordinator)) => coordinator.run(&context, &plan).await,
            (None, None) => limits::execute(&context, &plan).await,
        };
        let may_lose_files = catalog.store().borrows() || catalog.session().is_some();
        let stream = match stream.map(|stream| restart.follow(stream, context, plan)) {
            Ok(stream) if may_lose_files || may_find_sources => buffer_start(stream).await,
            other => other,
        };
        let stream = stream.and_then(|stream| wide::unpack(stream, &planned));
        let stream = decimals::check_digits(stream.map_err(failed)?);
        // `EXPLAIN` shows an error of planning as its result.
        if is_explain && attempt.was_interrupted() && attempt.next().is_some() {
            return Err(QueryError::Plan("the groups have changed".to_owned()));
        }
        let diagnostics = catalog.diagnostics.clone();
        notes.extend(diagnostics.warnings());
        Ok(Outcome::Running(Execution { stream, names, notes, diagnostics, tables, known, memory }))
    }
}
