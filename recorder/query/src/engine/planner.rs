//! From a statement whose names are resolved to its logical plan.
//!
//! DataFusion's planner does the work. The steps before it adapt the syntax tree, and those after
//! it repair the plan, wherever DataFusion alone would be wrong or lacks a feature
//! (docs/decisions/0037-sql-right-or-refused.md). Some come in pairs: one marks a place in the
//! tree, and the other resolves the mark in the plan.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::{DataFusionError, TableReference};
use datafusion::execution::SessionState;
use datafusion::execution::context::SQLOptions;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;

use super::state::EngineState;
use crate::error::{QueryError, verb};
use crate::source::{Catalog, TableSource};
use crate::sql::pattern::{self, PatternTable};
use crate::sql::wide::Bundles;
use crate::sql::{SourceProvider, decimals, lists, names, show_columns, syntax, workarounds};

/// What is known of one statement before it is planned.
pub(super) struct StatementPlanner<'a> {
    pub engine: &'a EngineState,
    pub catalog: &'a Catalog,
    pub sql: &'a str,
    /// The names of all visible tables.
    pub known_tables: &'a [String],
    /// The schema in which listings show the tables. A statement may put it before their names.
    pub listed_schema: &'a str,
    /// The tables that the statement may read or list.
    pub tables: &'a [Arc<dyn TableSource>],
    /// The names with wildcards in FROM, each of which reads several topics as one table.
    pub patterns: &'a [PatternTable],
    /// The hidden columns that the statement names.
    pub hidden: &'a HashSet<String>,
    /// Whether a table that the statement reads may have a column of lists.
    pub has_lists: bool,
    /// Whether such a table has a column of decimals.
    pub has_decimals: bool,
    /// Whether its result has lists in place of their JSON text.
    pub wants_lists: bool,
}

impl StatementPlanner<'_> {
    /// Plans the statement in a session that has no tables yet.
    pub async fn plan(
        &self,
        session: &mut SessionState,
        mut statement: Statement,
        bundles: &Bundles,
    ) -> Result<LogicalPlan, QueryError> {
        let failed = |error| self.query_error(error);
        self.register_tables(session, bundles).map_err(failed)?;

        let decimal_origin = names::syntax_tree(&mut statement)
            .and_then(|ast| decimals::prepare(ast, self.has_decimals));
        if self.has_lists {
            lists::accept_text(session).map_err(failed)?;
            if let Some(ast) = names::syntax_tree(&mut statement) {
                lists::wrap_operands(ast);
            }
        }
        // IMPORTANT: this comes after the macros and the other additions to the syntax, since it
        // refuses what the planner lacks.
        let findings = syntax::prepare(&mut statement, session)?;
        self.check_tables(session, &statement)?;
        self.adapt_syntax(&mut statement, session)?;

        let mut logical = workarounds::plan_statement(session, statement).await.map_err(failed)?;
        logical = workarounds::resolve_result_columns(logical).map_err(failed)?;
        logical = workarounds::resolve_distinct_keys(logical).map_err(failed)?;
        logical = workarounds::compute_set_keys_first(logical).map_err(failed)?;
        logical = findings.complete(logical, session).map_err(failed)?;
        logical = workarounds::limit_inner_offsets(logical).map_err(failed)?;
        logical = workarounds::compute_with_signed_ranks(logical).map_err(failed)?;
        self.check_plan(&logical)?;

        if let Some(origin) = decimal_origin {
            logical = decimals::coerce(logical, origin).map_err(failed)?;
        }
        if self.wants_lists {
            logical = lists::with_lists(logical).map_err(failed)?;
        }
        Ok(logical)
    }

    fn adapt_syntax(
        &self,
        statement: &mut Statement,
        session: &SessionState,
    ) -> Result<(), QueryError> {
        let Some(ast) = names::syntax_tree(statement) else { return Ok(()) };
        crate::sql::settle_frames(ast)?;
        show_columns::escape_table(ast);
        workarounds::merge_join_keys(ast, session, self.hidden)
            .map_err(|error| self.query_error(error))?;
        workarounds::rename_sort_keys(ast, session);
        workarounds::mark_result_columns(ast);
        workarounds::mark_distinct_keys(ast);
        Ok(())
    }

    /// Rejects a plan whose patterns need too many scans, and one that would modify anything.
    fn check_plan(&self, logical: &LogicalPlan) -> Result<(), QueryError> {
        if !self.patterns.is_empty() {
            pattern::check_scan_count(logical).map_err(|error| self.query_error(error))?;
        }
        SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false)
            .verify_plan(logical)
            .map_err(|_| read_only(self.sql))
    }

    fn register_tables(
        &self,
        session: &SessionState,
        bundles: &Bundles,
    ) -> Result<(), DataFusionError> {
        for table in self.tables {
            let provider = SourceProvider::bundled(table.clone(), self.hidden, bundles);
            let schema = session.schema_for_ref(TableReference::bare(table.name()))?;
            schema.register_table(table.name().to_owned(), Arc::new(provider))?;
        }
        for table in self.patterns {
            let schema = session.schema_for_ref(TableReference::bare(table.pattern.as_str()))?;
            schema.register_table(table.pattern.clone(), table.view(self.hidden, bundles)?)?;
        }
        Ok(())
    }

    /// Fails for a table that does not exist, and for a listing that would lack the tables of some
    /// groups.
    fn check_tables(
        &self,
        session: &SessionState,
        statement: &Statement,
    ) -> Result<(), QueryError> {
        let references = session.resolve_table_references(statement);
        for reference in references.map_err(|error| self.query_error(error))? {
            let dotted_name = dotted_name(&reference);
            if dotted_name.starts_with("information_schema.") {
                self.catalog.require_all().map_err(|error| self.engine.store_error(error))?;
                continue;
            }

            let is_table = !session.table_functions().contains_key(reference.table());
            let is_in_schema = reference.schema() == Some(self.listed_schema);
            let name = if is_in_schema { reference.table() } else { dotted_name.as_str() };
            if is_table && !self.has_table(name) {
                return Err(QueryError::unknown_table(&dotted_name, self.known_tables.to_vec()));
            }
        }
        Ok(())
    }

    fn has_table(&self, name: &str) -> bool {
        let patterns = self.patterns.iter().map(|table| &table.pattern);
        self.known_tables.iter().chain(patterns).any(|table| table == name)
    }

    fn query_error(&self, error: DataFusionError) -> QueryError {
        QueryError::from_datafusion(error, self.sql, self.known_tables, self.engine.memory.bytes)
    }
}

fn dotted_name(reference: &TableReference) -> String {
    let parts = [reference.catalog(), reference.schema(), Some(reference.table())];
    parts.into_iter().flatten().collect::<Vec<_>>().join(".")
}

/// The error for a kind of statement that the engine does not run.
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
