//! Translates syntax that DataFusion lacks into syntax that it has, before names are resolved.
//!
//! That covers `ASOF JOIN`, `FROM` without `SELECT`, `locf` without OVER, lateral `unnest`, and the
//! functions of [`macros`].

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Query, SelectFlavor,
    SelectItem, SetExpr, Statement, TableFactor, TableWithJoins, VisitorMut,
    WildcardAdditionalOptions, WindowSpec, WindowType,
};

use super::walk;
use crate::error::QueryError;
use crate::sql::series::FILL_FUNCTIONS;
use crate::sql::{lists, macros, syntax};

/// The functions that take `IGNORE NULLS`.
const PICK_A_VALUE: [&str; 7] =
    ["first", "last", "first_value", "last_value", "nth_value", "lag", "lead"];

/// Rewrites a statement in place. Fails for an `ASOF JOIN` without a valid condition, and for a
/// wrong call of a macro.
pub(crate) fn translate(statement: &mut Statement) -> Result<(), QueryError> {
    match walk::visit_mut(statement, &mut SyntaxRewriter) {
        ControlFlow::Break(error) => Err(QueryError::Plan(error.to_string())),
        ControlFlow::Continue(()) => Ok(()),
    }
}

/// The error is boxed because each of the many generated functions of a visitor passes it on.
type RewriteError = Box<dyn std::error::Error>;

struct SyntaxRewriter;

impl VisitorMut for SyntaxRewriter {
    type Break = RewriteError;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<RewriteError> {
        lists::lateral_unnest(query);
        rewrite_selects(&mut query.body)
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<RewriteError> {
        match factor {
            TableFactor::NestedJoin { table_with_joins, .. } => rewrite_joins(table_with_joins),
            _ => ControlFlow::Continue(()),
        }
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<RewriteError> {
        if let Expr::Function(call) = expr {
            reclaim_null_treatment(call);
            match macros::expand(call) {
                Ok(Some(expanded)) => *expr = expanded,
                Ok(None) => {}
                Err(error) => return ControlFlow::Break(error.into()),
            }
        }
        if let Expr::Function(call) = expr
            && is_fill_call(call)
        {
            // The planner takes it only as a window function. `series::expand_aggregates` adds the
            // order later.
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

/// The parser takes the clause in `last_value(abs(x) IGNORE NULLS)` for one of `abs`.
fn reclaim_null_treatment(call: &mut Function) {
    if call.null_treatment.is_some() || macros::name_among(call, &PICK_A_VALUE).is_none() {
        return;
    }
    let FunctionArguments::List(list) = &mut call.args else { return };
    let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(argument))) = list.args.last_mut() else {
        return;
    };
    let mut last = argument;
    while let Expr::BinaryOp { right: operand, .. } | Expr::UnaryOp { expr: operand, .. } = last {
        last = operand;
    }
    if let Expr::Function(inner) = last
        && macros::name_among(inner, &PICK_A_VALUE).is_none()
    {
        call.null_treatment = inner.null_treatment.take();
    }
}

/// Whether a call fills gaps between the query's buckets.
fn is_fill_call(call: &Function) -> bool {
    call.over.is_none() && macros::name_among(call, &FILL_FUNCTIONS).is_some()
}

fn rewrite_selects(body: &mut SetExpr) -> ControlFlow<RewriteError> {
    match body {
        SetExpr::Select(select) => {
            if select.flavor == SelectFlavor::FromFirstNoSelect {
                select.flavor = SelectFlavor::FromFirst;
                select.projection.push(SelectItem::Wildcard(WildcardAdditionalOptions::default()));
            }
            select.projection.iter_mut().for_each(keep_written_name);
            select.from.iter_mut().try_for_each(rewrite_joins)
        }
        SetExpr::SetOperation { left, right, .. } => {
            rewrite_selects(left)?;
            rewrite_selects(right)
        }
        _ => ControlFlow::Continue(()),
    }
}

fn rewrite_joins(tables: &mut TableWithJoins) -> ControlFlow<RewriteError> {
    match tables.joins.iter_mut().try_for_each(syntax::asof::translate) {
        Ok(()) => ControlFlow::Continue(()),
        Err(error) => ControlFlow::Break(error.into()),
    }
}

/// Gives a call that is about to be rewritten its text as an alias. Otherwise the result's column
/// would be named after the rewritten call.
fn keep_written_name(item: &mut SelectItem) {
    if let SelectItem::UnnamedExpr(expr) = item
        && let Expr::Function(call) = &*expr
        && (is_fill_call(call)
            || macros::is_aggregate(call)
            || macros::is_operator(call)
            || macros::has_named_options(call))
    {
        let alias = Ident::with_quote('"', expr.to_string());
        *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
    }
}
