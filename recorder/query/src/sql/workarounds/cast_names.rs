//! Lets a statement have expressions that differ only in a cast, such as `min(time)` and `min(time::date)`.
//!
//! DataFusion identifies the columns of a plan by names that leave casts out, and refuses two of one name. Such a statement is planned
//! again with each cast in a function that adds it to the name. Other statements keep the names of their columns.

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
use datafusion::sql::sqlparser::ast::{self, visit_expressions, visit_expressions_mut};

use crate::sql::{macros, names, statement_to_plan};

const NAME: &str = "named_cast";

/// Plans a statement as [`statement_to_plan`] does.
pub(crate) async fn plan_statement(
    state: &mut SessionState,
    mut statement: Statement,
) -> Result<LogicalPlan> {
    let has_casts = names::inner(&mut statement).is_some_and(|sql| has_casts(sql));
    let spare = has_casts.then(|| statement.clone());
    let error = match statement_to_plan(state, statement).await {
        Ok(plan) => return Ok(plan),
        Err(error) => error,
    };
    let Some(mut statement) = spare else { return Err(error) };
    names::inner(&mut statement).into_iter().for_each(name_casts);
    let signature = Signature::any(2, Volatility::Immutable);
    state.register_udf(Arc::new(ScalarUDF::from(NamedCast { signature })))?;
    // If the names were not the cause, the first error is the one in the user's terms.
    statement_to_plan(state, statement).await.map_err(|_| error)
}

/// The type or zone to which an expression converts its operand.
fn target_of(expr: &ast::Expr) -> Option<String> {
    match expr {
        ast::Expr::Cast { data_type, .. } => Some(data_type.to_string()),
        ast::Expr::AtTimeZone { time_zone, .. } => Some(time_zone.to_string()),
        _ => None,
    }
}

fn has_casts(statement: &ast::Statement) -> bool {
    let search = visit_expressions(statement, |expr| match target_of(expr) {
        Some(_) => ControlFlow::Break(()),
        None => ControlFlow::Continue(()),
    });
    search.is_break()
}

fn name_casts(statement: &mut ast::Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Some(target) = target_of(expr) {
            let cast = std::mem::replace(expr, ast::Expr::value(ast::Value::Null));
            let target = ast::Expr::value(ast::Value::SingleQuotedString(target));
            *expr = ast::Expr::Function(macros::call(NAME, [cast, target]));
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Stands for its first argument, until the optimiser puts that in its place. The second is the target of the cast.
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
