//! From SQL text to a logical plan: parses a statement, rejects it if it writes, opens its tables,
//! resolves its names, and passes it to the [`StatementPlanner`].
//!
//! A *pattern* is a name with wildcards in FROM, which reads all matching topics as one table. A
//! *bundle* is one struct column that stands for many columns of a wide table, which DataFusion
//! would be slow to plan one by one (docs/decisions/0043-bundles.md).
//!
//! In a sharded cluster, a catalog may not have asked every replica group for its tables.
//! `require_all` does so, wherever the answer depends on all names.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::execution::SessionState;
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;
use futures::future::BoxFuture;

use super::planner::{StatementPlanner, read_only};
use super::state::EngineState;
use crate::error::QueryError;
use crate::output::Table;
use crate::rollup::UseRollups;
use crate::source::lists::list_type;
use crate::source::shards::Attempt;
use crate::source::{Catalog, ReadScope, TableSource};
use crate::sql::names::{ResolvedNames, TableColumns};
use crate::sql::pattern::PatternTable;
use crate::sql::wide::{self, Aliases, Bundles};
use crate::sql::{limits, lists, names, rewrite, show_databases, show_tables, syntax, temporal};

/// How a plan has the columns of wide tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnLayout {
    /// Each column stands for itself.
    Single,
    /// The plan may have bundles, so its result has to go through [`wide::unpack`].
    Bundled,
}

/// A statement before any row is read.
pub(super) enum PlannedStatement {
    /// The result of `SHOW TABLES` or `SHOW DATABASES`, which needs no plan.
    Table(Table),
    Plan(Box<SqlPlan>),
}

/// A logical plan, and what running it needs.
pub(super) struct SqlPlan {
    pub context: SessionContext,
    pub logical: LogicalPlan,
    /// The aliases that were set aside for bundling. The result has yet to get them.
    pub aliases: Aliases,
    pub catalog: Arc<Catalog>,
    /// The tables that the statement reads.
    pub tables: Vec<Arc<dyn TableSource>>,
    /// The names and patterns by which it reads them.
    pub used_names: Vec<String>,
    /// The names of all visible tables, for error messages.
    pub known_tables: Arc<[String]>,
    pub notes: Vec<String>,
    /// Whether the plan needs [`lists::plan`].
    pub has_lists: bool,
}

impl SqlPlan {
    /// The first pattern that it has in place of a table's name.
    pub(super) fn pattern(&self) -> Option<&String> {
        self.used_names.iter().find(|name| !self.known_tables.contains(name))
    }
}

impl EngineState {
    /// Plans a statement. The future is boxed because an `async fn`, with all that it awaits, is
    /// compiled again in each crate that polls it.
    pub(super) fn plan<'a>(
        &'a self,
        sql: &'a str,
        scope: &'a ReadScope,
        attempt: &'a Arc<Attempt>,
        columns: ColumnLayout,
    ) -> BoxFuture<'a, Result<PlannedStatement, QueryError>> {
        Box::pin(async move {
            let catalog = Arc::new(self.catalog(scope, attempt)?);
            let planned = self.plan_in(catalog.clone(), sql, scope, columns).await;
            if let Err(QueryError::UnknownTable { .. } | QueryError::UnknownColumn { .. }) = planned
            {
                // A group that was not asked may have it.
                catalog.require_all().map_err(|error| self.store_error(error))?;
            }
            planned
        })
    }

    async fn plan_in(
        &self,
        catalog: Arc<Catalog>,
        sql: &str,
        scope: &ReadScope,
        columns: ColumnLayout,
    ) -> Result<PlannedStatement, QueryError> {
        let sql_names = self.names.of(&catalog);
        let known_tables = sql_names.names.clone();
        let failed =
            |error| QueryError::from_datafusion(error, sql, &known_tables, self.memory.bytes);

        let sessions = self.sessions().map_err(failed)?;
        let listed_schema = names::listed_schema(&known_tables, scope);
        let start_session =
            || sessions.start_in(&listed_schema, scope.time_range()).map_err(failed);
        let session = start_session()?;
        let mut statement = limits::parse(&session, sql).map_err(failed)?;
        syntax::check_statement(&mut statement)?;
        if let Some(listing) = self.admit(&statement, sql, &catalog)? {
            return Ok(PlannedStatement::Table(listing));
        }

        let mut notes = Vec::new();
        let wants_lists = translate_dialect(&mut statement, &mut notes)?;

        // Which tables the statement reads is known only once its names are resolved, and that
        // needs the columns of all that it may mean.
        let mentioned = names::mentioned(&mut statement, &known_tables);
        let opened = sql_names
            .open(&catalog, |name| mentioned.as_ref().is_none_or(|names| names.contains(name)));
        let patterns = self.open_patterns(&mut statement, &known_tables, &opened, &catalog)?;
        let resolved =
            resolve_names(&mut statement, &known_tables, &listed_schema, &opened, &patterns);
        notes.extend(resolved.notes);
        let tables = tables_in_use(&opened, &resolved.used, &patterns);

        let has_lists = has_column(&tables, may_be_list);
        let planner = StatementPlanner {
            engine: self,
            catalog: &catalog,
            sql,
            known_tables: &known_tables,
            listed_schema: &listed_schema,
            tables: &opened,
            patterns: &patterns,
            hidden: &resolved.hidden,
            has_lists,
            has_decimals: has_column(&tables, |field| field.data_type().is_decimal()),
            wants_lists,
        };
        let bundled = match columns {
            ColumnLayout::Bundled => {
                plan_with_bundles(&planner, &statement, &tables, start_session).await?
            }
            ColumnLayout::Single => None,
        };
        let SessionPlan { session, logical, aliases } = match bundled {
            Some(plan) => plan,
            None => plan_without_bundles(&planner, statement, session).await?,
        };
        notes.extend(wide::note_on_width(&logical));
        if has_lists {
            notes.extend(lists::note_on_order(&logical));
        }

        let context = SessionContext::new_with_state(session);
        if catalog.has_rollups() {
            context.add_optimizer_rule(Arc::new(UseRollups(catalog.clone())));
        }
        Ok(PlannedStatement::Plan(Box::new(SqlPlan {
            context,
            logical,
            aliases,
            catalog,
            tables,
            used_names: resolved.used,
            known_tables,
            notes,
            has_lists,
        })))
    }

    /// Rejects a statement that does more than read. Returns the result of one that needs no plan.
    fn admit(
        &self,
        statement: &Statement,
        sql: &str,
        catalog: &Catalog,
    ) -> Result<Option<Table>, QueryError> {
        let ast = match statement {
            Statement::Statement(ast) => &**ast,
            Statement::Explain(_) => return Ok(None),
            _ => return Err(read_only(sql)),
        };
        let failed = |error| self.store_error(error);
        match ast {
            SqlStatement::ShowTables { .. } => {
                catalog.require_all().map_err(failed)?;
                let table = show_tables(&catalog.tables()).map_err(failed)?;
                Ok(Some(table.with_missing(catalog.diagnostics.missing_data())))
            }
            SqlStatement::ShowDatabases { .. } => {
                catalog.require_all().map_err(failed)?;
                Ok(Some(show_databases(catalog.databases())))
            }
            SqlStatement::ExplainTable { .. } | SqlStatement::ShowColumns { .. } => {
                catalog.require_all().map_err(failed)?;
                Ok(None)
            }
            SqlStatement::Query(_)
            | SqlStatement::Explain { .. }
            | SqlStatement::ShowFunctions { .. } => Ok(None),
            _ => Err(read_only(sql)),
        }
    }

    fn open_patterns(
        &self,
        statement: &mut Statement,
        known_tables: &[String],
        opened: &[Arc<dyn TableSource>],
        catalog: &Catalog,
    ) -> Result<Vec<PatternTable>, QueryError> {
        let mut patterns = Vec::new();
        for pattern in names::patterns(statement, known_tables) {
            // Any group may have a topic that matches.
            catalog.require_all().map_err(|error| self.store_error(error))?;
            patterns.push(PatternTable::new(pattern, opened, catalog)?);
        }
        Ok(patterns)
    }
}

/// Applies the rewrites that need no table. Returns whether the statement asks for lists in place
/// of their JSON text.
fn translate_dialect(
    statement: &mut Statement,
    notes: &mut Vec<String>,
) -> Result<bool, QueryError> {
    let Some(ast) = names::syntax_tree(statement) else { return Ok(false) };
    names::unqualify_functions(ast);
    rewrite::translate(ast)?;
    temporal::prepare(ast)?;
    lists::wants_lists(ast, notes)
}

/// Replaces the names of tables and columns with the exact ones. A pattern counts as a table.
fn resolve_names(
    statement: &mut Statement,
    known_tables: &[String],
    listed_schema: &str,
    opened: &[Arc<dyn TableSource>],
    patterns: &[PatternTable],
) -> ResolvedNames {
    let mut table_names = Cow::Borrowed(known_tables);
    for table in patterns {
        table_names.to_mut().push(table.pattern.clone());
    }
    let columns_of = |name: &str| {
        if let Some(table) = patterns.iter().find(|table| table.pattern == name) {
            return Some(table.columns());
        }
        let table = opened.iter().find(|table| table.name() == name)?;
        Some(TableColumns { visible: table.schema(), all: table.scan_schema() })
    };
    names::resolve(statement, &table_names, listed_schema, columns_of)
}

fn tables_in_use(
    opened: &[Arc<dyn TableSource>],
    used_names: &[String],
    patterns: &[PatternTable],
) -> Vec<Arc<dyn TableSource>> {
    let mut tables = opened.to_vec();
    tables.retain(|table| {
        let is_named = used_names.iter().any(|name| name == table.name());
        is_named || patterns.iter().any(|pattern| pattern.includes(table.name()))
    });
    tables
}

/// A logical plan with the session in which its tables are registered.
struct SessionPlan {
    session: SessionState,
    logical: LogicalPlan,
    aliases: Aliases,
}

/// Returns `None` if there is nothing to bundle, or if the statement does not work with bundles. It
/// uses a session of its own, so that the caller's stays empty for a plan without them.
async fn plan_with_bundles(
    planner: &StatementPlanner<'_>,
    statement: &Statement,
    tables: &[Arc<dyn TableSource>],
    start_session: impl FnOnce() -> Result<SessionState, QueryError>,
) -> Result<Option<SessionPlan>, QueryError> {
    let Some((bundles, bundled_statement, aliases)) = wide::choose_bundles(statement, tables)
    else {
        return Ok(None);
    };
    let mut session = start_session()?;
    let logical = match planner.plan(&mut session, bundled_statement, &bundles).await {
        Ok(logical) if wide::keeps_meaning(&logical) => logical,
        // An error comes again in the plan without bundles, where it cannot mention one.
        _ => return Ok(None),
    };

    // The result of EXPLAIN does not have the statement's columns.
    let is_explain = matches!(logical, LogicalPlan::Explain(_) | LogicalPlan::Analyze(_));
    let aliases = if is_explain { Aliases::default() } else { aliases };
    Ok(Some(SessionPlan { session, logical, aliases }))
}

async fn plan_without_bundles(
    planner: &StatementPlanner<'_>,
    statement: Statement,
    mut session: SessionState,
) -> Result<SessionPlan, QueryError> {
    let logical = planner.plan(&mut session, statement, &Bundles::default()).await?;
    Ok(SessionPlan { session, logical, aliases: Aliases::default() })
}

fn has_column(tables: &[Arc<dyn TableSource>], test: fn(&FieldRef) -> bool) -> bool {
    tables.iter().any(|table| table.schema().fields().iter().any(test))
}

/// Only sequences and arrays spread over columns become lists of a topic.
fn may_be_list(field: &FieldRef) -> bool {
    list_type(field).is_some() || field.name().ends_with(']')
}
