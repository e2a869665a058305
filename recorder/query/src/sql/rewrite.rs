//! Rewrites syntax that DataFusion lacks: `ASOF JOIN`, `locf` without OVER, lateral `unnest`, and the functions of [`macros`].

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Function, Ident, JoinConstraint, JoinOperator, ObjectName, Query, Select,
    SelectItem, SetExpr, Statement, VisitMut, VisitorMut, WindowSpec, WindowType,
};

use crate::error::QueryError;
use crate::sql::asof::ASOF;
use crate::sql::series::FILL_FUNCTIONS;
use crate::sql::{lists, macros};

/// Rewrites a statement in place. Fails for an `ASOF JOIN` without a valid condition.
pub(crate) fn translate(statement: &mut Statement) -> Result<(), QueryError> {
    match statement.visit(&mut Rewriter) {
        ControlFlow::Break(why) => Err(QueryError::Plan(why)),
        ControlFlow::Continue(()) => Ok(()),
    }
}

struct Rewriter;

impl VisitorMut for Rewriter {
    type Break = String;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<String> {
        lists::lateral_unnest(query);
        joins(&mut query.body)
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<String> {
        if let Expr::Function(call) = expr {
            match macros::expand(call) {
                Ok(Some(expanded)) => *expr = expanded,
                Ok(None) => {}
                Err(why) => return ControlFlow::Break(why),
            }
        }
        if let Expr::Function(call) = expr
            && is_fill_call(call)
        {
            // `series::fill` adds the order.
            call.over = Some(WindowType::WindowSpec(WindowSpec {
                window_name: None,
                partition_by: Vec::new(),
                order_by: Vec::new(),
                window_frame: None,
            }));
        }
        ControlFlow::Continue(())
    }
}

/// Whether a call fills gaps between the query's buckets.
fn is_fill_call(call: &Function) -> bool {
    call.over.is_none() && macros::name_among(call, &FILL_FUNCTIONS).is_some()
}

fn joins(body: &mut SetExpr) -> ControlFlow<String> {
    match body {
        SetExpr::Select(select) => {
            select.projection.iter_mut().for_each(named);
            joins_of(select)
        }
        SetExpr::SetOperation { left, right, .. } => {
            joins(left)?;
            joins(right)
        }
        _ => ControlFlow::Continue(()),
    }
}

/// Names such a column as it was written.
fn named(item: &mut SelectItem) {
    if let SelectItem::UnnamedExpr(expr) = item
        && let Expr::Function(call) = &*expr
        && (is_fill_call(call) || macros::is_aggregate(call))
    {
        let alias = Ident::with_quote('"', expr.to_string());
        *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
    }
}

/// An ASOF JOIN becomes a LEFT JOIN that calls a function of its condition, which `asof` finds in the plan.
fn joins_of(select: &mut Select) -> ControlFlow<String> {
    for join in select.from.iter_mut().flat_map(|table| &mut table.joins) {
        let JoinOperator::AsOf { match_condition, constraint } = &join.join_operator else {
            continue;
        };
        let condition = Expr::Function(macros::call(ASOF, [match_condition.clone()]));
        let on = match constraint {
            JoinConstraint::On(on) => Some(on.clone()),
            JoinConstraint::Using(columns) => match equal(match_condition, columns) {
                Some(on) => Some(on),
                None => {
                    return ControlFlow::Break(
                        "USING needs the names of both tables in MATCH_CONDITION: (a.time >= b.time)".into(),
                    );
                }
            },
            JoinConstraint::None => None,
            JoinConstraint::Natural => {
                return ControlFlow::Break("ASOF JOIN cannot be NATURAL".into());
            }
        };
        let on = on.into_iter().fold(condition, both);
        join.join_operator = JoinOperator::LeftOuter(JoinConstraint::On(on));
    }
    ControlFlow::Continue(())
}

fn both(one: Expr, other: Expr) -> Expr {
    macros::binary(one, BinaryOperator::And, other)
}

/// `a.pump = b.pump` for USING (pump), with the tables of the condition.
fn equal(condition: &Expr, columns: &[ObjectName]) -> Option<Expr> {
    let (one, other) = match condition {
        Expr::Nested(inner) => return equal(inner, columns),
        Expr::BinaryOp { left, op: BinaryOperator::And, .. } => return equal(left, columns),
        Expr::BinaryOp { left, right, .. } => (table(left)?, table(right)?),
        _ => return None,
    };
    let equal = columns.iter().map(|column| {
        let own = |table: &[Ident]| {
            let column = column.0.iter().filter_map(|part| part.as_ident()).cloned();
            Box::new(Expr::CompoundIdentifier(table.iter().cloned().chain(column).collect()))
        };
        Expr::BinaryOp { left: own(one), op: BinaryOperator::Eq, right: own(other) }
    });
    equal.reduce(both)
}

fn table(column: &Expr) -> Option<&[Ident]> {
    match column {
        Expr::CompoundIdentifier(parts) => parts.split_last().map(|(_, table)| table),
        _ => None,
    }
}
