//! From SQL text to a logical plan.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::TableReference;
use datafusion::execution::context::{SQLOptions, SessionContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;

use super::shared::Shared;
use crate::error::{QueryError, verb};
use crate::output::Table;
use crate::rollup::UseRollups;
use crate::source::lists::list_type;
use crate::source::shards::Attempt;
use crate::source::{Catalog, ReadScope, TableSource};
use crate::sql::names::{Resolved, TableColumns};
use crate::sql::pattern::{self, PatternTable};
use crate::sql::{
    Provider, decimals, limits, lists, names, rewrite, show_columns, show_tables, syntax, temporal,
    wide, workarounds,
};

/// A statement before any row is read.
pub(super) enum Planned {
    /// The result of `SHOW TABLES`, which needs no plan.
    Table(Table),
    Plan(Box<Plan>),
}

pub(super) struct Plan {
    pub context: SessionContext,
    pub logical: LogicalPlan,
    pub catalog: Arc<Catalog>,
    /// The tables that it reads, and the names and patterns by which it does.
    pub tables: Vec<Arc<dyn TableSource>>,
    pub used: Vec<String>,
    /// The names of all visible tables, for error messages.
    pub known: Arc<[String]>,
    pub notes: Vec<String>,
    /// Whether the plan needs [`lists::plan`].
    pub has_lists: bool,
}

impl Plan {
    /// The first pattern that it has in place of a table's name.
    pub(super) fn pattern(&self) -> Option<&String> {
        self.used.iter().find(|name| !self.known.contains(name))
    }
}

impl Shared {
    pub(super) async fn plan(
        &self,
        sql: &str,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Planned, QueryError> {
        let catalog = Arc::new(self.catalog(scope, attempt)?);
        let planned = self.plan_in(catalog.clone(), sql, scope).await;
        if let Err(QueryError::UnknownTable { .. } | QueryError::UnknownColumn { .. }) = planned {
            // A group that was not asked may have it.
            catalog.require_all().map_err(|error| self.failed(error))?;
        }
        planned
    }

    async fn plan_in(
        &self,
        catalog: Arc<Catalog>,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<Planned, QueryError> {
        let require_all = || catalog.require_all().map_err(|error| self.failed(error));
        let all = self.names.of(&catalog);
        let known = all.names.clone();
        let failed = |error| QueryError::from_datafusion(error, sql, &known, self.memory.bytes);

        let sessions = self.sessions().map_err(failed)?;
        let listed_schema = names::listed_schema(&known, scope);
        let mut state = sessions.start_in(&listed_schema, scope.time_range()).map_err(failed)?;
        let mut statement = limits::parse(&state, sql).map_err(failed)?;
        syntax::check_statement(&mut statement)?;
        match &statement {
            Statement::Statement(ast) => match **ast {
                SqlStatement::ShowTables { .. } => {
                    require_all()?;
                    let table =
                        show_tables(&catalog.tables()).map_err(|error| self.failed(error))?;
                    return Ok(Planned::Table(table.with_damaged(catalog.diagnostics.damaged())));
                }
                SqlStatement::ExplainTable { .. } | SqlStatement::ShowColumns { .. } => {
                    require_all()?
                }
                SqlStatement::Query(_)
                | SqlStatement::Explain { .. }
                | SqlStatement::ShowFunctions { .. } => {}
                _ => return Err(read_only(sql)),
            },
            Statement::Explain(_) => {}
            _ => return Err(read_only(sql)),
        }

        let (mut wants_lists, mut notes) = (false, Vec::new());
        if let Some(sql) = names::inner(&mut statement) {
            names::unqualify_functions(sql);
            rewrite::translate(sql)?;
            temporal::prepare(sql)?;
            wants_lists = lists::wants_lists(sql, &mut notes)?;
        }
        let mentioned = names::mentioned(&mut statement, &known);
        let mut tables =
            all.open(&catalog, |name| mentioned.as_ref().is_none_or(|it| it.contains(name)));
        let mut patterns = Vec::new();
        for pattern in names::patterns(&mut statement, &known) {
            // Any group may have a topic that matches.
            require_all()?;
            patterns.push(PatternTable::new(pattern, &tables, &catalog)?);
        }
        let mut table_names = Cow::Borrowed(&known[..]);
        for table in &patterns {
            table_names.to_mut().push(table.pattern.clone());
        }
        let columns_of = |name: &str| {
            if let Some(table) = patterns.iter().find(|table| table.pattern == name) {
                return Some(table.columns());
            }
            let table = tables.iter().find(|table| table.name() == name)?;
            Some(TableColumns { visible: table.schema(), all: table.scan_schema() })
        };
        let Resolved { used, hidden, notes: of_names } =
            names::resolve(&mut statement, &table_names, &listed_schema, columns_of);
        notes.extend(of_names);
        for table in &tables {
            let (name, provider) =
                (TableReference::bare(table.name()), Provider::new(table.clone(), &hidden));
            let schema = state.schema_for_ref(name).map_err(failed)?;
            schema.register_table(table.name().to_owned(), Arc::new(provider)).map_err(failed)?;
        }
        for table in &patterns {
            let name = TableReference::bare(table.pattern.as_str());
            let schema = state.schema_for_ref(name).map_err(failed)?;
            let view = table.view(&hidden).map_err(failed)?;
            schema.register_table(table.pattern.clone(), view).map_err(failed)?;
        }
        tables.retain(|table| {
            let is_named = used.iter().any(|name| name == table.name());
            is_named || patterns.iter().any(|pattern| pattern.includes(table.name()))
        });
        // Only sequences and arrays spread over columns become lists of a topic.
        let is_list = |field: &FieldRef| list_type(field).is_some() || field.name().ends_with(']');
        let has_lists = tables.iter().any(|table| table.schema().fields().iter().any(is_list));
        let is_decimal = |field: &FieldRef| field.data_type().is_decimal();
        let has_decimals =
            tables.iter().any(|table| table.schema().fields().iter().any(is_decimal));
        let decimals =
            names::inner(&mut statement).and_then(|sql| decimals::prepare(sql, has_decimals));
        if has_lists {
            lists::accept_text(&mut state).map_err(failed)?;
            names::inner(&mut statement).into_iter().for_each(lists::wrap_operands);
        }
        // IMPORTANT: this comes after the macros and the other additions to the syntax, since it refuses what the planner lacks.
        let findings = syntax::prepare(&mut statement, &state)?;
        for reference in state.resolve_table_references(&statement).map_err(failed)? {
            let written = written(&reference);
            if written.starts_with("information_schema.") {
                require_all()?;
                continue;
            }
            let is_table = !state.table_functions().contains_key(reference.table());
            let is_in_schema = reference.schema() == Some(listed_schema.as_str());
            let name = if is_in_schema { reference.table() } else { written.as_str() };
            if is_table && !table_names.iter().any(|table| table == name) {
                return Err(QueryError::unknown_table(&written, known.to_vec()));
            }
        }

        names::inner(&mut statement).map(crate::sql::settle_frames).transpose()?;
        names::inner(&mut statement).into_iter().for_each(show_columns::escape_table);
        if let Some(sql) = names::inner(&mut statement) {
            workarounds::merge_join_keys(sql, &state, &hidden).map_err(failed)?;
            workarounds::rename_sort_keys(sql, &state);
            workarounds::mark_result_columns(sql);
            workarounds::mark_distinct_keys(sql);
        }
        let mut logical =
            wide::plan_statement(&mut state, statement, &tables).await.map_err(failed)?;
        logical = workarounds::resolve_result_columns(logical).map_err(failed)?;
        logical = workarounds::resolve_distinct_keys(logical).map_err(failed)?;
        logical = workarounds::compute_set_keys_first(logical).map_err(failed)?;
        logical = findings.complete(logical, &state).map_err(failed)?;
        logical = workarounds::limit_inner_offsets(logical).map_err(failed)?;
        logical = workarounds::compute_with_signed_ranks(logical).map_err(failed)?;
        if !patterns.is_empty() {
            pattern::check_scan_count(&logical).map_err(failed)?;
        }
        SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false)
            .verify_plan(&logical)
            .map_err(|_| read_only(sql))?;
        if let Some(origin) = decimals {
            logical = decimals::coerce(logical, origin).map_err(failed)?;
        }
        if wants_lists {
            logical = lists::with_lists(logical).map_err(failed)?;
        }
        let context = SessionContext::new_with_state(state);
        if catalog.has_rollups() {
            context.add_optimizer_rule(Arc::new(UseRollups(catalog.clone())));
        }
        Ok(Planned::Plan(Box::new(Plan {
            context,
            logical,
            catalog,
            tables,
            used,
            known,
            notes,
            has_lists,
        })))
    }
}

fn written(reference: &TableReference) -> String {
    let parts = [reference.catalog(), reference.schema(), Some(reference.table())];
    parts.into_iter().flatten().collect::<Vec<_>>().join(".")
}

fn read_only(sql: &str) -> QueryError {
    QueryError::ReadOnly(verb(sql))
}
