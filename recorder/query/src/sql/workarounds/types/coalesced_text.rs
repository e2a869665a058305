//! Lets `coalesce` read a string as the time or the date that stands beside it, as `CASE` does.
//! DataFusion finds no common type.
//!
//! It fails while it plans the statement, before any rule could add a cast. So a statement that
//! fails is planned again with a lenient *stand-in* under the name `coalesce`, which [`restore`]
//! then replaces by the real function and the casts.

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, internal_err};
use datafusion::functions::core::coalesce;
use datafusion::logical_expr::{Expr, ExprSchemable, cast};

use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::time_text::complete_literal;

/// Stands for `coalesce` while a statement is planned.
pub(super) static STAND_IN: Kernel =
    Kernel::new("coalesce", "at least one value", call_types, never_computed);

/// Puts `coalesce` in the place of its stand-in.
pub(super) fn restore(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let Some(arguments) = STAND_IN.arguments_of(&expr) else { return Ok(Transformed::no(expr)) };
    let result_type = expr.get_type(schema)?;
    let mut arguments = arguments.to_vec();
    for argument in &mut arguments {
        if result_type.is_temporal() && argument.get_type(schema)?.is_string() {
            complete_literal(argument);
            *argument = cast(std::mem::take(argument), result_type.clone());
        }
    }

    let call = coalesce().call(arguments);
    // The stand-in accepts any types. This lets the real function report those that do not fit.
    call.get_type(schema)?;
    Ok(Transformed::yes(call))
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let temporal = types.iter().find(|ty| ty.is_temporal());
    let read_as = |ty: &DataType| match temporal {
        Some(temporal) if ty.is_string() => temporal.clone(),
        _ => ty.clone(),
    };
    let read_types: Vec<DataType> = types.iter().map(read_as).collect();
    let common = coalesce().coerce_types(&read_types).unwrap_or(read_types);
    let result = common.first()?.clone();
    Some(CallTypes::new(common, result))
}

fn never_computed(_: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    internal_err!("the stand-in of coalesce was not replaced")
}
