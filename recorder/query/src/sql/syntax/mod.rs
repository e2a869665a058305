//! Makes sure that every clause and modifier of a statement is executed, or refused by name.
//!
//! The parser accepts the syntax of many databases, and DataFusion's planner drops some of it
//! without a word. So each node is taken apart here, just before planning. A field is either left
//! to the planner, translated into something that the planner executes, or refused.
//!
//! IMPORTANT: the pattern that accepts a node has no `..`, and its match has no `_` arm. A new
//! field or variant of the syntax tree then fails to compile until someone has read what the
//! planner does with it. `field: _` says that the planner executes the field, or that it only
//! records how the statement was spelled.

pub(super) mod asof;
mod call;
mod expr;
mod findings;
mod hexadecimal;
mod marks;
pub(super) mod nodes;
mod operator;
pub(super) mod precedence;
mod query;
mod refusal;
mod rows;
mod sample;
mod select;
mod select_list;
mod statement;
mod subquery_order;
mod table;
mod text_pattern;
pub(super) mod tokens;
mod types;
mod window;

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::execution::SessionState;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Query, Select, SetExpr, TableFactor, ValueWithSpan, VisitorMut,
};

use crate::error::QueryError;
use crate::sql::names;
use crate::sql::walk;
use findings::SyntaxFindings;
pub(super) use refusal::external;
use refusal::{Checked, refuse_if};
pub(crate) use statement::check as check_statement;
use window::NamedWindows;

/// Each use of a named window copies its expressions, after the statement's own size has been
/// checked.
const MAX_NODES_WITH_COPIES: usize = 4_000_000;

/// A named window that uses itself would be copied into itself for ever.
const MAX_NESTED_WINDOW_CALLS: usize = 4;

/// Registers the parts of the check that run within the planner.
///
/// IMPORTANT: call this after all functions are registered, so that the check of window calls sees
/// them as the functions' own planners have left them.
pub(super) fn register(state: &mut SessionState) -> datafusion::error::Result<()> {
    state.register_relation_planner(Arc::new(sample::SamplePlanner))?;
    state.register_expr_planner(Arc::new(hexadecimal::ComparedBytes))?;
    state.register_expr_planner(Arc::new(call::WindowModifiers))
}

/// Checks and translates a statement for the planner. Its plan must then go through
/// [`SyntaxFindings::complete`].
pub(crate) fn prepare(statement: &mut Statement, state: &SessionState) -> Checked<SyntaxFindings> {
    let mut checker = SyntaxChecker {
        state,
        findings: SyntaxFindings::default(),
        windows: Vec::new(),
        open_queries: 0,
        open_window_calls: 0,
        has_common_tables: false,
        nodes: 0,
    };
    if let Some(statement) = names::syntax_tree(statement)
        && let ControlFlow::Break(error) = walk::visit_mut(statement, &mut checker)
    {
        return Err(*error);
    }

    let findings = checker.findings;
    // The planner reads `count(table.*)` as `count(*)`, which also counts the rows without a match.
    refuse_if(
        findings.counts_rows_of_table && findings.has_outer_join,
        "count(table.*) with an outer join",
        "count a column that is never NULL, such as count(b.time)",
    )?;
    Ok(findings)
}

/// Visits the syntax tree, and passes each node to the module for its kind. A node is *open* while
/// the visitor is within it.
struct SyntaxChecker<'a> {
    state: &'a SessionState,
    findings: SyntaxFindings,
    /// The `WINDOW` clause of each open query and `SELECT`.
    windows: Vec<NamedWindows>,
    open_queries: usize,
    open_window_calls: usize,
    has_common_tables: bool,
    /// The expressions that have been visited, including the copies of named windows.
    nodes: usize,
}

impl SyntaxChecker<'_> {
    fn enter_query(&mut self, query: &mut Query) -> Checked {
        self.open_queries += 1;
        self.has_common_tables |= query.with.is_some();
        // `ORDER BY` belongs to the query, but sees the windows of its `SELECT`.
        let definitions = if let SetExpr::Select(select) = &*query.body {
            select.named_window.clone()
        } else {
            Vec::new()
        };
        self.windows.push(NamedWindows::new(definitions)?);
        query::check(query, self.open_queries == 1, &mut self.findings)
    }

    fn enter_select(&mut self, select: &mut Select) -> Checked {
        self.windows.push(NamedWindows::new(std::mem::take(&mut select.named_window))?);
        let replaced_before = self.findings.replaced_columns.len();
        select::check(select, &mut self.findings)?;
        // A common table expression that nothing reads is not in the plan, so its columns cannot be
        // looked up there.
        if self.has_common_tables && self.open_queries > 1 {
            self.findings.replaced_columns.truncate(replaced_before);
        }
        Ok(())
    }

    fn enter_expr(&mut self, expr: &mut Expr) -> Checked {
        self.nodes += 1;
        if self.nodes > MAX_NODES_WITH_COPIES {
            return Err(QueryError::Plan(format!(
                "the statement's expressions have more than {MAX_NODES_WITH_COPIES} nodes with its named windows: split it"
            )));
        }

        let Expr::Function(function) = expr else { return expr::check(expr) };
        if let Some(over) = &mut function.over {
            self.open_window_calls += 1;
            refuse_if(
                self.open_window_calls > MAX_NESTED_WINDOW_CALLS,
                "a window function within another",
                "compute the inner one in a subquery in FROM",
            )?;
            self.windows.last().unwrap_or(&NamedWindows::default()).inline(over)?;
        }
        call::check(function, self.state, &mut self.findings)
    }
}

/// The error is boxed because each of the many generated functions of a visitor passes it on.
type VisitFlow = ControlFlow<Box<QueryError>>;

fn flow(checked: Checked) -> VisitFlow {
    match checked {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) => ControlFlow::Break(Box::new(error)),
    }
}

impl VisitorMut for SyntaxChecker<'_> {
    type Break = Box<QueryError>;

    fn pre_visit_query(&mut self, query: &mut Query) -> VisitFlow {
        flow(self.enter_query(query))
    }

    fn post_visit_query(&mut self, _: &mut Query) -> VisitFlow {
        self.open_queries -= 1;
        self.windows.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> VisitFlow {
        flow(self.enter_select(select))
    }

    fn post_visit_select(&mut self, _: &mut Select) -> VisitFlow {
        self.windows.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> VisitFlow {
        flow(table::check(factor, &mut self.findings))
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> VisitFlow {
        flow(self.enter_expr(expr))
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> VisitFlow {
        if matches!(expr, Expr::Function(function) if function.over.is_some()) {
            self.open_window_calls -= 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_value(&mut self, value: &mut ValueWithSpan) -> VisitFlow {
        flow(expr::check_value(value))
    }
}
