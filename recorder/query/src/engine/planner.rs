//! From a statement whose names are resolved to its logical plan.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::{DataFusionError, TableReference};
use datafusion::execution::SessionState;
use datafusion::execution::context::SQLOptions;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;

use super::shared::Shared;
use crate::error::{QueryError, verb};
use crate::source::{Catalog, TableSource};
use crate::sql::pattern::{self, PatternTable};
use crate::sql::wide::Bundles;
use crate::sql::{Provider, decimals, lists, names, show_columns, syntax, workarounds};

/// What is known of one statement before it is planned.
pub(super) struct StatementPlanner<'a> {
    pub shared: &'a Shared,
    pub catalog: &'a Catalog,
    pub sql: &'a str,
    /// The names of all visible tables.
    pub known: &'a [String],
    pub listed_schema: &'a str,
    /// The tables that the statement may read or list.
    pub tables: &'a [Arc<dyn TableSource>],
    pub patterns: &'a [PatternTable],
    /// The hidden columns that the statement names.
    pub hidden: &'a HashSet<String>,
    pub has_lists: bool,
    pub has_decimals: bool,
    /// Whether its result has lists in place of their JSON text.
    pub wants_lists: bool,
}

impl StatementPlanner<'_> {
    /// Plans the statement in a session that has no tables yet.
    pub async fn plan(
        &self,
        state: &mut SessionState,
        mut statement: Statement,
        bundles: &Bundles,
    ) -> Result<LogicalPlan, QueryError> {
        let failed = |error| self.failed(error);
        self.register_tables(state, bundles).map_err(failed)?;
        let decimals =
            names::inner(&mut statement).and_then(|sql| decimals::prepare(sql, self.has_decimals));
        if self.has_lists {
            lists::accept_text(state).map_err(failed)?;
            names::inner(&mut statement).into_iter().for_each(lists::wrap_operands);
        }
        // IMPORTANT: this comes after the macros and the other additions to the syntax, since it refuses what the planner lacks.
        let findings = syntax::prepare(&mut statement, state)?;
        self.check_tables(state, &statement)?;
        if let Some(sql) = names::inner(&mut statement) {
            crate::sql::settle_frames(sql)?;
            show_columns::escape_table(sql);
            workarounds::merge_join_keys(sql, state, self.hidden).map_err(failed)?;
            workarounds::rename_sort_keys(sql, state);
            workarounds::mark_result_columns(sql);
            workarounds::mark_distinct_keys(sql);
        }

        let mut logical = workarounds::plan_statement(state, statement).await.map_err(failed)?;
        logical = workarounds::resolve_result_columns(logical).map_err(failed)?;
        logical = workarounds::resolve_distinct_keys(logical).map_err(failed)?;
        logical = workarounds::compute_set_keys_first(logical).map_err(failed)?;
        logical = findings.complete(logical, state).map_err(failed)?;
        logical = workarounds::limit_inner_offsets(logical).map_err(failed)?;
        logical = workarounds::compute_with_signed_ranks(logical).map_err(failed)?;
        if !self.patterns.is_empty() {
            pattern::check_scan_count(&logical).map_err(failed)?;
        }
        SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false)
            .verify_plan(&logical)
            .map_err(|_| read_only(self.sql))?;
        if let Some(origin) = decimals {
            logical = decimals::coerce(logical, origin).map_err(failed)?;
        }
        if self.wants_lists {
            logical = lists::with_lists(logical).map_err(failed)?;
        }
        Ok(logical)
    }

    fn register_tables(
        &self,
        state: &SessionState,
        bundles: &Bundles,
    ) -> Result<(), DataFusionError> {
        for table in self.tables {
            let provider = Provider::bundled(table.clone(), self.hidden, bundles);
            let schema = state.schema_for_ref(TableReference::bare(table.name()))?;
            schema.register_table(table.name().to_owned(), Arc::new(provider))?;
        }
        for table in self.patterns {
            let schema = state.schema_for_ref(TableReference::bare(table.pattern.as_str()))?;
            schema.register_table(table.pattern.clone(), table.view(self.hidden, bundles)?)?;
        }
        Ok(())
    }

    /// Fails for a table that does not exist, and for a listing that would lack the tables of some groups.
    fn check_tables(&self, state: &SessionState, statement: &Statement) -> Result<(), QueryError> {
        let references = state.resolve_table_references(statement);
        for reference in references.map_err(|error| self.failed(error))? {
            let written = written(&reference);
            if written.starts_with("information_schema.") {
                self.catalog.require_all().map_err(|error| self.shared.failed(error))?;
                continue;
            }
            let is_table = !state.table_functions().contains_key(reference.table());
            let is_in_schema = reference.schema() == Some(self.listed_schema);
            let name = if is_in_schema { reference.table() } else { written.as_str() };
            if is_table && !self.has_table(name) {
                return Err(QueryError::unknown_table(&written, self.known.to_vec()));
            }
        }
        Ok(())
    }

    fn has_table(&self, name: &str) -> bool {
        let patterns = self.patterns.iter().map(|table| &table.pattern);
        self.known.iter().chain(patterns).any(|table| table == name)
    }

    fn failed(&self, error: DataFusionError) -> QueryError {
        QueryError::from_datafusion(error, self.sql, self.known, self.shared.memory.bytes)
    }
}

fn written(reference: &TableReference) -> String {
    let parts = [reference.catalog(), reference.schema(), Some(reference.table())];
    parts.into_iter().flatten().collect::<Vec<_>>().join(".")
}

pub(super) fn read_only(sql: &str) -> QueryError {
    let verb = verb(sql);
    // No SHOW modifies anything, so "read-only" would be the wrong reason.
    if verb == "SHOW" {
        let hint = "SQL shows TABLES, DATABASES, COLUMNS and FUNCTIONS; \
                    for MEASUREMENTS, SERIES, TAG KEYS and the like, use InfluxQL";
        return QueryError::Plan(format!("this SHOW is not supported in SQL\n  hint: {hint}"));
    }
    QueryError::ReadOnly(verb)
}
