//! From SQL text to a logical plan.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;

use super::planner::{StatementPlanner, read_only};
use super::shared::Shared;
use crate::error::QueryError;
use crate::output::Table;
use crate::rollup::UseRollups;
use crate::source::lists::list_type;
use crate::source::shards::Attempt;
use crate::source::{Catalog, ReadScope, TableSource};
use crate::sql::names::{Resolved, TableColumns};
use crate::sql::pattern::PatternTable;
use crate::sql::wide::{self, Aliases, Bundles};
use crate::sql::{limits, lists, names, rewrite, show_databases, show_tables, syntax, temporal};

/// How a plan has the columns of wide tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Columns {
    Single,
    /// Its result has to go through [`wide::unpack`].
    Bundled,
}

/// A statement before any row is read.
pub(super) enum Planned {
    /// The result of `SHOW TABLES` or `SHOW DATABASES`, which needs no plan.
    Table(Table),
    Plan(Box<Plan>),
}

pub(super) struct Plan {
    pub context: SessionContext,
    pub logical: LogicalPlan,
    /// The names that its result has yet to get.
    pub aliases: Aliases,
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
        columns: Columns,
    ) -> Result<Planned, QueryError> {
        let catalog = Arc::new(self.catalog(scope, attempt)?);
        let planned = self.plan_in(catalog.clone(), sql, scope, columns).await;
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
        columns: Columns,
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
                SqlStatement::ShowDatabases { .. } => {
                    require_all()?;
                    return Ok(Planned::Table(show_databases(catalog.databases())));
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
        let opened = tables.clone();
        tables.retain(|table| {
            let is_named = used.iter().any(|name| name == table.name());
            is_named || patterns.iter().any(|pattern| pattern.includes(table.name()))
        });
        let has_lists = has_column(&tables, may_be_list);
        let planner = StatementPlanner {
            shared: self,
            catalog: &catalog,
            sql,
            known: &known,
            listed_schema: &listed_schema,
            tables: &opened,
            patterns: &patterns,
            hidden: &hidden,
            has_lists,
            has_decimals: has_column(&tables, |field| field.data_type().is_decimal()),
            wants_lists,
        };
        let mut bundled = None;
        let mut aliases = Aliases::default();
        if columns == Columns::Bundled
            && let Some((bundles, narrow, set_aside)) = wide::choose_bundles(&statement, &tables)
        {
            let mut own = sessions.start_in(&listed_schema, scope.time_range()).map_err(failed)?;
            // An error comes again below, where it cannot mention a bundle.
            let planned = planner.plan(&mut own, narrow, &bundles).await;
            bundled = planned.ok().filter(wide::keeps_meaning);
            if bundled.is_some() {
                state = own;
                if !matches!(bundled, Some(LogicalPlan::Explain(_) | LogicalPlan::Analyze(_))) {
                    aliases = set_aside;
                }
            }
        }
        let logical = match bundled {
            Some(logical) => logical,
            None => planner.plan(&mut state, statement, &Bundles::default()).await?,
        };
        notes.extend(wide::note_on_width(&logical));
        let context = SessionContext::new_with_state(state);
        if catalog.has_rollups() {
            context.add_optimizer_rule(Arc::new(UseRollups(catalog.clone())));
        }
        Ok(Planned::Plan(Box::new(Plan {
            context,
            logical,
            aliases,
            catalog,
            tables,
            used,
            known,
            notes,
            has_lists,
        })))
    }
}

fn has_column(tables: &[Arc<dyn TableSource>], test: fn(&FieldRef) -> bool) -> bool {
    tables.iter().any(|table| table.schema().fields().iter().any(test))
}

/// Only sequences and arrays spread over columns become lists of a topic.
fn may_be_list(field: &FieldRef) -> bool {
    list_type(field).is_some() || field.name().ends_with(']')
}
