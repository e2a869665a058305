//! Lets a statement have expressions that differ only in a cast, such as `min(time)` and
//! `min(time::date)`.
//!
//! DataFusion identifies the columns of a plan by names that it derives from their expressions, and
//! refuses two of one name. But these names leave out casts and brackets, as in `(a - b) / 2`, and
//! different subqueries may get the same one. This file calls all three *nameless parts*.
//!
//! If the usual plan of such a statement fails or confuses two columns, it is planned again. Each
//! cast and bracket is then wrapped in a function that adds it to the name, and each selected
//! subquery gets an alias. Other statements keep the names of their columns.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, internal_err};
use datafusion::execution::SessionState;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, LogicalPlan, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility,
};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, GroupByExpr, Ident, Query, Select, SelectItem, SetExpr, Visitor, VisitorMut,
};

use super::inspect::{columns_of, has_node};
use super::types::project_as;
use crate::sql::syntax::nodes::{folded, take};
use crate::sql::walk::{self, visit_expressions, visit_expressions_mut};
use crate::sql::{macros, names, statement_to_plan};

const NAME: &str = "named_cast";

/// Takes the place of the target in a call that stands for brackets.
const BRACKETS: &str = "()";

/// Plans a statement as [`statement_to_plan`] does, and once more if its nameless parts need names.
pub(super) async fn plan_statement(
    state: &mut SessionState,
    mut statement: Statement,
) -> Result<LogicalPlan> {
    let Some(sql) = names::syntax_tree(&mut statement).filter(|sql| has_nameless_parts(sql)) else {
        return statement_to_plan(state, statement).await;
    };

    let has_misread_sort_key = walk::visit(&*sql, &mut CastAliasSearch).is_break();
    let usual = statement_to_plan(state, statement.clone()).await;
    if let Ok(plan) = &usual
        && !has_misread_sort_key
        && !has_node(plan, has_duplicate_key_names)?
    {
        return usual;
    }

    if let Some(sql) = names::syntax_tree(&mut statement) {
        name_parts(sql);
    }
    let signature = Signature::any(2, Volatility::Immutable);
    state.register_udf(Arc::new(ScalarUDF::from(NamedCast { signature })))?;
    match (usual, statement_to_plan(state, statement).await) {
        (Ok(usual), Ok(named)) => with_names_of(&usual, named),
        // If the names were not the cause, the first error is the one in the user's terms.
        (Err(error), Err(_)) => Err(error),
        (_, named) => named,
    }
}

/// Gives the result of a plan the names that another plan of the same statement has. Programs read
/// the columns by them.
pub(super) fn with_names_of(usual: &LogicalPlan, plan: LogicalPlan) -> Result<LogicalPlan> {
    if plan.schema().field_names() == usual.schema().field_names() {
        return Ok(plan);
    }
    let columns = columns_of(&plan);
    project_as(columns, usual.schema(), Arc::new(plan))
}

/// DataFusion accepts the keys `time` and `time::date`, but its rules then take one for the other.
fn has_duplicate_key_names(node: &LogicalPlan) -> bool {
    let LogicalPlan::Aggregate(aggregate) = node else { return false };
    let names = aggregate.schema.field_names();
    let distinct_names: HashSet<&String> = names.iter().collect();
    distinct_names.len() < names.len()
}

/// Finds a sort key that computes with an alias, if a cast of a column with that name is selected
/// too. The planner takes one for the other.
struct CastAliasSearch;

impl Visitor for CastAliasSearch {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let SetExpr::Select(select) = &*query.body else { return ControlFlow::Continue(()) };
        if matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty()) {
            return ControlFlow::Continue(());
        }

        let mut aliases = HashSet::new();
        let mut cast_columns = HashSet::new();
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                aliases.insert(folded(alias));
            }
            if let SelectItem::ExprWithAlias { expr, .. } | SelectItem::UnnamedExpr(expr) = item {
                cast_columns.extend(cast_column(expr).map(folded));
            }
        }

        visit_expressions(&query.order_by, |part| match part {
            ast::Expr::Identifier(name)
                if aliases.contains(&folded(name)) && cast_columns.contains(&folded(name)) =>
            {
                ControlFlow::Break(())
            }
            _ => ControlFlow::Continue(()),
        })
    }
}

/// The name of the column that an expression converts, and does nothing else with.
fn cast_column(expr: &ast::Expr) -> Option<&Ident> {
    let mut operand = expr;
    let mut is_cast = false;
    loop {
        match operand {
            ast::Expr::Nested(inner) => operand = inner,
            ast::Expr::Cast { expr: inner, .. }
            | ast::Expr::AtTimeZone { timestamp: inner, .. } => {
                operand = inner;
                is_cast = true;
            }
            ast::Expr::Identifier(name) if is_cast => return Some(name),
            ast::Expr::CompoundIdentifier(parts) if is_cast => return parts.last(),
            _ => return None,
        }
    }
}

/// The type or zone to which an expression converts its operand.
fn cast_target(expr: &ast::Expr) -> Option<String> {
    match expr {
        ast::Expr::Cast { data_type, .. } => Some(data_type.to_string()),
        ast::Expr::AtTimeZone { time_zone, .. } => Some(time_zone.to_string()),
        _ => None,
    }
}

fn arithmetic_operands(expr: &ast::Expr) -> Option<[&ast::Expr; 2]> {
    use ast::BinaryOperator::{Divide, Minus, Modulo, Multiply, Plus};
    match expr {
        ast::Expr::BinaryOp { left, op: Plus | Minus | Multiply | Divide | Modulo, right } => {
            Some([left, right])
        }
        _ => None,
    }
}

fn is_bracketed(operand: &ast::Expr) -> bool {
    matches!(operand, ast::Expr::Nested(inner) if arithmetic_operands(inner).is_some())
}

fn has_nameless_parts(statement: &ast::Statement) -> bool {
    let search = visit_expressions(statement, |expr| {
        let has_brackets = arithmetic_operands(expr)
            .is_some_and(|operands| operands.into_iter().any(is_bracketed));
        if has_brackets || cast_target(expr).is_some() || matches!(expr, ast::Expr::Subquery(_)) {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    search.is_break()
}

fn name_parts(statement: &mut ast::Statement) {
    let _ = walk::visit_mut(statement, &mut SubqueryNamer);
    name_casts_and_brackets(statement);
}

/// Names a selected subquery by its position. DataFusion names it by its column, which is often
/// `count(*)` more than once.
struct SubqueryNamer;

impl VisitorMut for SubqueryNamer {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for (index, item) in select.projection.iter_mut().enumerate() {
            if let SelectItem::UnnamedExpr(expr @ ast::Expr::Subquery(_)) = item {
                let alias = Ident::with_quote('"', format!("subquery {}", index + 1));
                *item = SelectItem::ExprWithAlias { expr: take(expr), alias };
            }
        }
        ControlFlow::Continue(())
    }
}

fn name_casts_and_brackets(statement: &mut ast::Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Some(target) = cast_target(expr) {
            wrap_in_named_cast(expr, target);
        } else if arithmetic_operands(expr).is_some()
            && let ast::Expr::BinaryOp { left, op: _, right } = expr
        {
            for operand in [left, right].into_iter().filter(|operand| is_bracketed(operand)) {
                wrap_in_named_cast(operand, BRACKETS.to_owned());
            }
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Replaces an expression by `named_cast(expr, 'target')`.
fn wrap_in_named_cast(expr: &mut ast::Expr, target: String) {
    let target = ast::Expr::value(ast::Value::SingleQuotedString(target));
    *expr = ast::Expr::Function(macros::call(NAME, [take(expr), target]));
}

/// Stands for its first argument, until the optimiser puts that in its place. The second is the
/// target of the cast.
#[derive(Debug, PartialEq, Eq, Hash)]
struct NamedCast {
    signature: Signature,
}

impl ScalarUDFImpl for NamedCast {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        match args {
            [value, Expr::Literal(target, _)] if target.try_as_str() == Some(Some(BRACKETS)) => {
                Ok(format!("({})", value.schema_name()))
            }
            [cast, Expr::Literal(target, _)] => {
                Ok(format!("CAST({} AS {target})", cast.schema_name()))
            }
            _ => internal_err!("{NAME} takes a value and a text"),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        Ok(call.arg_fields[0].clone())
    }

    fn simplify(&self, mut args: Vec<Expr>, _: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(ExprSimplifyResult::Simplified(args.swap_remove(0)))
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        Ok(call.args.swap_remove(0))
    }
}
