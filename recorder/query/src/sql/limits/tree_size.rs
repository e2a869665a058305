//! Limits the depth and size of a statement's syntax tree.
//!
//! The parser limits brackets only. It reads `a OR b OR c` in a loop, into a tree as deep as the
//! chain is long, and all that comes later recurses over that tree. The size is counted as it will
//! be in the plan, where common table expressions and some operands are copied.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, GroupByWithModifier, Query, Select, SelectItem, SetExpr, Statement,
    TableFactor, VisitorMut,
};

use super::balance::balance;
use crate::sql::walk;

/// The most operators and calls above each other. A chain of ANDs or ORs is balanced first.
const MAX_EXPRESSION_DEPTH: usize = 256;

/// The most tables, subqueries and branches of UNION. A common table expression counts with all of
/// its own, each time it is used.
pub(crate) const MAX_RELATIONS: usize = 1000;

/// The most nodes in all expressions. The planner writes some operands twice, such as that of
/// BETWEEN: these count twice.
const MAX_NODES: usize = 500_000;

/// The most combinations of CUBE, ROLLUP and GROUPING SETS in one GROUP BY.
const MAX_GROUPING_SETS: usize = 1024;

/// The most columns of one SELECT that are not plain names. DataFusion plans them in quadratic
/// time, and cannot be cancelled meanwhile.
pub(crate) const MAX_COMPUTED_COLUMNS: usize = 2048;

/// The limit that a statement exceeds.
#[derive(Debug, thiserror::Error)]
pub(super) enum TreeTooLarge {
    #[error(
        "the statement has more than {MAX_RELATIONS} tables, subqueries and UNION branches: split it"
    )]
    Relations,
    #[error(
        "the statement's expressions have more than {MAX_NODES} nodes: split it, or nest them less"
    )]
    Nodes,
    #[error(
        "a SELECT computes more than {MAX_COMPUTED_COLUMNS} columns: split it, or use InfluxQL's `mean(*)`"
    )]
    ComputedColumns,
    #[error(
        "GROUP BY makes more than {MAX_GROUPING_SETS} grouping sets: name those that you need with GROUPING SETS"
    )]
    GroupingSets,
    #[error(
        "an expression has more than {MAX_EXPRESSION_DEPTH} nested operators: put parts of it in brackets"
    )]
    Depth,
}

/// Checks the limits. Each long chain of ANDs or ORs is balanced before the check descends into it.
pub(super) fn balance_and_check(statement: &mut Statement) -> Result<(), TreeTooLarge> {
    match walk::visit_mut(statement, &mut TreeMeter::default()) {
        ControlFlow::Break(error) => Err(error),
        ControlFlow::Continue(()) => Ok(()),
    }
}

#[derive(Clone, Copy, Default)]
struct TreeSize {
    nodes: usize,
    relations: usize,
}

/// A query that the visitor has entered and not yet left.
#[derive(Default)]
struct OpenQuery {
    size_before: TreeSize,
    /// The names of its common table expressions that are still to be visited, the next one last.
    pending_tables: Vec<String>,
}

#[derive(Default)]
struct TreeMeter {
    size: TreeSize,
    /// For each open expression, how often the planner writes what is in it.
    copies: Vec<usize>,
    queries: Vec<OpenQuery>,
    /// The sizes of the common table expressions so far. If several share a name, the largest
    /// counts.
    common_tables: HashMap<String, TreeSize>,
}

impl TreeMeter {
    fn add(&mut self, part: TreeSize) -> ControlFlow<TreeTooLarge> {
        let copies = self.copies.last().copied().unwrap_or(1);
        let size = &mut self.size;
        size.nodes = size.nodes.saturating_add(part.nodes.saturating_mul(copies));
        size.relations = size.relations.saturating_add(part.relations.saturating_mul(copies));
        if size.relations > MAX_RELATIONS {
            return ControlFlow::Break(TreeTooLarge::Relations);
        }
        if size.nodes > MAX_NODES {
            return ControlFlow::Break(TreeTooLarge::Nodes);
        }
        ControlFlow::Continue(())
    }
}

impl VisitorMut for TreeMeter {
    type Break = TreeTooLarge;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<TreeTooLarge> {
        let tables = query.with.iter().flat_map(|with| &with.cte_tables).rev();
        let pending_tables = tables.map(|table| table.alias.name.value.to_lowercase()).collect();
        self.queries.push(OpenQuery { size_before: self.size, pending_tables });
        self.add(TreeSize { nodes: 0, relations: count_set_operations(&query.body) })
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<TreeTooLarge> {
        let before = self.queries.pop().unwrap_or_default().size_before;
        // The common table expressions of a query are visited before all else in it. So while the
        // outer query has one pending, that is the query which has just ended.
        if let Some(outer) = self.queries.last_mut()
            && let Some(name) = outer.pending_tables.pop()
        {
            let table = self.common_tables.entry(name).or_default();
            table.nodes = table.nodes.max(self.size.nodes - before.nodes);
            table.relations = table.relations.max(self.size.relations - before.relations);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<TreeTooLarge> {
        if select.projection.iter().filter(|item| is_computed(item)).count() > MAX_COMPUTED_COLUMNS
        {
            return ControlFlow::Break(TreeTooLarge::ComputedColumns);
        }
        if count_grouping_sets(&select.group_by) > MAX_GROUPING_SETS {
            return ControlFlow::Break(TreeTooLarge::GroupingSets);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<TreeTooLarge> {
        let name = match factor {
            TableFactor::Table { name, .. } => name.0.last().and_then(|part| part.as_ident()),
            _ => None,
        };
        let known = name.and_then(|name| self.common_tables.get(&name.value.to_lowercase()));
        let TreeSize { nodes, relations } = known.copied().unwrap_or_default();
        self.add(TreeSize { nodes, relations: relations + 1 })
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<TreeTooLarge> {
        if self.copies.len() == MAX_EXPRESSION_DEPTH {
            return ControlFlow::Break(TreeTooLarge::Depth);
        }
        balance(expr);
        self.add(TreeSize { nodes: 1, relations: 0 })?;
        let above = self.copies.last().copied().unwrap_or(1);
        self.copies.push(above.saturating_mul(if copies_operands(expr) { 2 } else { 1 }));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<TreeTooLarge> {
        self.copies.pop();
        ControlFlow::Continue(())
    }
}

/// Counts `UNION` and its like without recursion, since their depth has not been checked yet.
fn count_set_operations(body: &SetExpr) -> usize {
    let mut count = 0;
    let mut unvisited = vec![body];
    while let Some(body) = unvisited.pop() {
        if let SetExpr::SetOperation { left, right, .. } = body {
            unvisited.extend([&**left, &**right]);
            count += 1;
        }
    }
    count
}

fn is_computed(item: &SelectItem) -> bool {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
            !matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
        }
        _ => false,
    }
}

fn count_grouping_sets(group_by: &GroupByExpr) -> usize {
    let GroupByExpr::Expressions(groups, modifiers) = group_by else { return 1 };
    match modifiers.first() {
        Some(GroupByWithModifier::Cube) => sets_of_cube(groups.len()),
        Some(GroupByWithModifier::Rollup) => groups.len() + 1,
        _ => groups.iter().map(sets_of_group).fold(1, usize::saturating_mul),
    }
}

/// A cube has every subset of its columns. The count is capped so that the shift cannot overflow.
fn sets_of_cube(columns: usize) -> usize {
    1 << columns.min(31)
}

fn sets_of_group(group: &Expr) -> usize {
    match group {
        Expr::Cube(columns) => sets_of_cube(columns.len()),
        Expr::Rollup(columns) => columns.len() + 1,
        Expr::GroupingSets(sets) => sets.len(),
        _ => 1,
    }
}

/// Whether the planner turns it into something that has its operands twice.
fn copies_operands(expr: &Expr) -> bool {
    match expr {
        Expr::Between { .. } => true,
        Expr::Function(call) => {
            let name = call.name.0.last().and_then(|part| part.as_ident());
            let is_named =
                |known: &&str| name.is_some_and(|name| name.value.eq_ignore_ascii_case(known));
            ["coalesce", "nvl", "ifnull"].iter().any(is_named)
        }
        _ => false,
    }
}
