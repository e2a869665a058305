//! Parsing a statement, with limits on its length and on the depth and size of its tree.
//!
//! The parser limits brackets only. It reads `a OR b OR c` in a loop, into a tree as deep as the row is long, and all that comes
//! later recurses over that tree.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::common::{not_impl_err, plan_err};
use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use datafusion::sql::parser::{DFParserBuilder, Statement};
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, GroupByWithModifier, Ident, Query, Select, SelectItem,
    SetExpr, TableFactor, VisitMut, VisitorMut,
};
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::Tokenizer;

use super::dialect::BoundedDialect;
use super::nesting::{MAX_NESTING, is_too_deep};
use crate::error::QueryError;
use crate::sql::{names, syntax};

const MAX_STATEMENT_BYTES: usize = 1 << 20;

/// Operators and calls above each other. A row of ANDs or ORs is balanced first.
const MAX_EXPRESSION_DEPTH: usize = 256;

/// Tables, subqueries and branches of UNION. A common table expression counts with all of its own, each time it is used.
pub(crate) const MAX_RELATIONS: usize = 1000;

/// `[]` after a type, or `[1]` after a value.
const MAX_SUBSCRIPTS: usize = 32;

/// Nodes of all expressions. The planner writes some operands twice, such as that of BETWEEN: these count twice.
const MAX_NODES: usize = 500_000;

/// Combinations of CUBE, ROLLUP and GROUPING SETS in one GROUP BY.
const MAX_GROUPING_SETS: usize = 1024;

/// Columns of one SELECT that are not plain names. DataFusion plans them in quadratic time, and cannot be cancelled meanwhile.
pub(crate) const MAX_COMPUTED_COLUMNS: usize = 2048;

/// Must be called on a thread with [`STACK_BYTES`](super::STACK_BYTES).
pub(crate) fn parse(state: &SessionState, sql: &str) -> Result<Statement, DataFusionError> {
    let refuse = |what: String| DataFusionError::External(Box::new(QueryError::Plan(what)));
    if sql.len() > MAX_STATEMENT_BYTES {
        let what =
            format!("the statement has {} bytes, {MAX_STATEMENT_BYTES} are allowed", sql.len());
        return Err(refuse(what));
    }
    if subscripts(sql) > MAX_SUBSCRIPTS {
        return Err(refuse(format!(
            "the statement has more than {MAX_SUBSCRIPTS} subscripts in a row"
        )));
    }
    let dialect = BoundedDialect::for_statement(sql);
    let tokens =
        Tokenizer::new(&dialect, sql).tokenize_with_location().map_err(ParserError::from)?;
    if is_too_deep(&tokens) {
        return Err(refuse(format!(
            "the statement nests more than {MAX_NESTING} brackets, types or keywords"
        )));
    }
    let tokens =
        syntax::tokens::translate(tokens).map_err(|it| DataFusionError::External(Box::new(it)))?;
    let depth = state.config().options().sql_parser.recursion_limit;
    let parser = DFParserBuilder::new(tokens).with_dialect(&dialect).with_recursion_limit(depth);
    let statements = parser.build()?.parse_statements();
    if dialect.is_exhausted() {
        return Err(refuse(format!(
            "the statement nests more than {depth} expressions, or has an error deep in them"
        )));
    }
    let mut statements = statements?;
    if statements.len() > 1 {
        return not_impl_err!("The context currently only supports a single SQL statement");
    }
    let Some(mut statement) = statements.pop_front() else {
        return plan_err!("No SQL statements were provided in the query string");
    };
    match names::inner(&mut statement).map(|sql| sql.visit(&mut Limits::default())) {
        Some(ControlFlow::Break(what)) => Err(refuse(what)),
        _ => Ok(statement),
    }
}

/// The longest row of `[…]` that hold digits or nothing. Types nest this way, and no visitor sees into them.
fn subscripts(sql: &str) -> usize {
    let is_between = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_whitespace();
    let (mut longest, mut brackets) = (0, 0);
    for byte in sql.bytes().filter(|byte| !is_between(byte)) {
        brackets =
            if byte == b"[]"[brackets % 2] { brackets + 1 } else { usize::from(byte == b'[') };
        longest = longest.max(brackets / 2);
    }
    longest
}

#[derive(Default)]
struct Limits {
    /// For each open expression, how often the planner writes what is in it.
    copies: Vec<usize>,
    nodes: usize,
    relations: usize,
    /// `nodes` and `relations` where each open query began.
    queries: Vec<(usize, usize)>,
    /// The open queries' common table expressions that are still to be visited, the last one first.
    pending: Vec<Vec<String>>,
    /// Nodes and relations of those that were visited.
    common_tables: HashMap<String, (usize, usize)>,
}

impl Limits {
    fn add(&mut self, nodes: usize, relations: usize) -> ControlFlow<String> {
        let copies = self.copies.last().copied().unwrap_or(1);
        self.nodes = self.nodes.saturating_add(nodes.saturating_mul(copies));
        self.relations = self.relations.saturating_add(relations.saturating_mul(copies));
        if self.relations > MAX_RELATIONS {
            return ControlFlow::Break(format!(
                "the statement has more than {MAX_RELATIONS} tables, subqueries and UNION branches: split it"
            ));
        }
        if self.nodes > MAX_NODES {
            return ControlFlow::Break(format!(
                "the statement's expressions have more than {MAX_NODES} nodes: split it, or nest them less"
            ));
        }
        ControlFlow::Continue(())
    }
}

impl VisitorMut for Limits {
    type Break = String;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<String> {
        self.queries.push((self.nodes, self.relations));
        let tables = query.with.iter().flat_map(|with| &with.cte_tables).rev();
        self.pending.push(tables.map(|table| table.alias.name.value.to_lowercase()).collect());
        let (mut open, mut branches) = (vec![&*query.body], 0);
        while let Some(body) = open.pop() {
            if let SetExpr::SetOperation { left, right, .. } = body {
                open.extend([&**left, &**right]);
                branches += 1;
            }
        }
        self.add(0, branches)
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<String> {
        self.pending.pop();
        let (nodes, relations) = self.queries.pop().unwrap_or_default();
        // The common table expressions of a query are visited before all else in it.
        if let Some(name) = self.pending.last_mut().and_then(Vec::pop) {
            let known = self.common_tables.entry(name).or_default();
            *known = (known.0.max(self.nodes - nodes), known.1.max(self.relations - relations));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<String> {
        let is_computed = |item: &&SelectItem| match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
                !matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
            }
            _ => false,
        };
        if select.projection.iter().filter(is_computed).count() > MAX_COMPUTED_COLUMNS {
            return ControlFlow::Break(format!(
                "a SELECT computes more than {MAX_COMPUTED_COLUMNS} columns: split it, or use InfluxQL's `mean(*)`"
            ));
        }
        let GroupByExpr::Expressions(groups, modifiers) = &select.group_by else {
            return ControlFlow::Continue(());
        };
        let sets = match modifiers.first() {
            Some(GroupByWithModifier::Cube) => 1 << groups.len().min(31),
            Some(GroupByWithModifier::Rollup) => groups.len() + 1,
            _ => groups.iter().map(grouping_sets).fold(1, usize::saturating_mul),
        };
        if sets > MAX_GROUPING_SETS {
            return ControlFlow::Break(format!(
                "GROUP BY makes more than {MAX_GROUPING_SETS} grouping sets: name those that you need with GROUPING SETS"
            ));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<String> {
        let name = match factor {
            TableFactor::Table { name, .. } => name.0.last().and_then(|part| part.as_ident()),
            _ => None,
        };
        let known = name.and_then(|name| self.common_tables.get(&name.value.to_lowercase()));
        let (nodes, relations) = known.copied().unwrap_or_default();
        self.add(nodes, relations + 1)
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<String> {
        if self.copies.len() == MAX_EXPRESSION_DEPTH {
            return ControlFlow::Break(format!(
                "an expression has more than {MAX_EXPRESSION_DEPTH} nested operators: put parts of it in brackets"
            ));
        }
        balance(expr);
        self.add(1, 0)?;
        let above = self.copies.last().copied().unwrap_or(1);
        self.copies.push(above.saturating_mul(if is_rewritten(expr) { 2 } else { 1 }));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<String> {
        self.copies.pop();
        ControlFlow::Continue(())
    }
}

fn grouping_sets(group: &Expr) -> usize {
    match group {
        Expr::Cube(columns) => 1 << columns.len().min(31),
        Expr::Rollup(columns) => columns.len() + 1,
        Expr::GroupingSets(sets) => sets.len(),
        _ => 1,
    }
}

/// Whether the planner turns it into something that has its operands twice.
fn is_rewritten(expr: &Expr) -> bool {
    match expr {
        Expr::Between { .. } => true,
        Expr::Function(call) => {
            let name = call.name.0.last().and_then(|part| part.as_ident());
            let is = |known: &&str| name.is_some_and(|name| name.value.eq_ignore_ascii_case(known));
            ["coalesce", "nvl", "ifnull"].iter().any(is)
        }
        _ => false,
    }
}

/// Rows with fewer operands keep their shape.
const MIN_BALANCED: usize = 32;

/// Rebuilds a long row of ANDs, or of ORs, as a balanced tree. ORs that compare one column with constants become an IN list.
fn balance(expr: &mut Expr) {
    let Expr::BinaryOp { op: op @ (BinaryOperator::And | BinaryOperator::Or), .. } = expr else {
        return;
    };
    let op = op.clone();
    let (mut left_edge, mut length) = (&*expr, 1);
    while let Expr::BinaryOp { left, op: own, .. } = left_edge
        && *own == op
    {
        (left_edge, length) = (left, length + 1);
    }
    if length < MIN_BALANCED {
        return;
    }
    let (mut rest, mut operands) =
        (std::mem::replace(expr, Expr::Identifier(Ident::new(""))), Vec::new());
    for _ in 1..length {
        let Expr::BinaryOp { left, right, .. } = rest else { break };
        operands.push(*right);
        rest = *left;
    }
    operands.push(rest);
    operands.reverse();
    if let Some(list) = in_list(&op, &operands) {
        *expr = list;
        return;
    }
    while operands.len() > 1 {
        let (mut level, mut pairs) = (Vec::new(), operands.into_iter());
        while let Some(left) = pairs.next() {
            level.push(match pairs.next() {
                Some(right) => {
                    Expr::BinaryOp { left: left.into(), op: op.clone(), right: right.into() }
                }
                None => left,
            });
        }
        operands = level;
    }
    if let Some(root) = operands.pop() {
        *expr = root;
    }
}

/// `a IN (1, 2)` for `a = 1 OR a = 2`, and `a NOT IN (1, 2)` for `a <> 1 AND a <> 2`. The optimiser takes quadratic time for this.
fn in_list(op: &BinaryOperator, operands: &[Expr]) -> Option<Expr> {
    let negated = *op == BinaryOperator::And;
    let comparison = if negated { BinaryOperator::NotEq } else { BinaryOperator::Eq };
    let (mut column, mut kind, mut list) = (None, None, Vec::new());
    for mut operand in operands {
        while let Expr::Nested(inner) = operand {
            operand = inner;
        }
        let Expr::BinaryOp { left, op, right } = operand else { return None };
        let (Expr::Identifier(_) | Expr::CompoundIdentifier(_), Expr::Value(value)) =
            (&**left, &**right)
        else {
            return None;
        };
        // A list has one type for all its values.
        let own = std::mem::discriminant(&value.value);
        if *op != comparison
            || *column.get_or_insert(left) != left
            || *kind.get_or_insert(own) != own
        {
            return None;
        }
        list.push((**right).clone());
    }
    Some(Expr::InList { expr: column?.clone(), list, negated })
}
