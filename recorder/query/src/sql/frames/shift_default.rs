//! `lag` and `lead` with a default that is no constant, such as `lag(price, 1, price)`.
//!
//! DataFusion takes only a constant there. So the call is planned as
//! `CASE WHEN lag(true, 1) IS NULL THEN price ELSE lag(price, 1) END`, under its original name.

use std::sync::Arc;

use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction, WindowFunctionParams};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawWindowExpr};
use datafusion::logical_expr::{Expr, WindowFunctionDefinition, lit, when};

use crate::sql::walk::WalkDyn;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let functions = [registry.udwf("lag")?.into(), registry.udwf("lead")?.into()];
    registry.register_expr_planner(Arc::new(ShiftDefault { functions }))
}

#[derive(Debug)]
struct ShiftDefault {
    functions: [WindowFunctionDefinition; 2],
}

impl ExprPlanner for ShiftDefault {
    fn plan_window(&self, call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        if !self.functions.contains(&call.func_def) {
            return Ok(PlannerResult::Original(call));
        }
        let name = call.func_def.name();
        if call.args.get(1).is_some_and(Expr::any_column_refs) {
            return plan_err!("{name} needs a constant offset, such as {name}(value, 2)");
        }
        let [value, offset, default] = &call.args[..] else {
            return Ok(PlannerResult::Original(call));
        };
        if !default.any_column_refs() {
            return Ok(PlannerResult::Original(call));
        }

        // The arguments and the window are copied, so nested calls would grow exponentially.
        let keys = call.order_by.iter().map(|key| &key.expr);
        for operand in [value, offset].into_iter().chain(&call.partition_by).chain(keys) {
            if operand.exists_dyn(|expr| Ok(can_nest(expr)))? {
                return plan_err!(
                    "{name} with a column as its default cannot contain a subquery: write coalesce({name}(value) OVER (…), default)"
                );
            }
        }

        let shifted = with_arguments(&call, vec![value.clone(), offset.clone()]);
        // `other_row` is NULL only if no row is at the offset. A NULL value must not get the
        // default.
        let other_row = match call.null_treatment {
            Some(NullTreatment::IgnoreNulls) => shifted.clone(),
            _ => with_arguments(&call, vec![lit(true), offset.clone()]),
        };
        let result = when(other_row.is_null(), default.clone()).otherwise(shifted)?;
        let written = with_arguments(&call, call.args.clone()).schema_name().to_string();
        Ok(PlannerResult::Planned(result.alias(written)))
    }
}

/// Whether an expression is a window function, or a subquery, which may contain one.
fn can_nest(expr: &Expr) -> bool {
    matches!(
        expr,
        Expr::WindowFunction(_)
            | Expr::ScalarSubquery(_)
            | Expr::Exists(_)
            | Expr::InSubquery(_)
            | Expr::SetComparison(_)
    )
}

fn with_arguments(call: &RawWindowExpr, args: Vec<Expr>) -> Expr {
    let params = WindowFunctionParams {
        args,
        partition_by: call.partition_by.clone(),
        order_by: call.order_by.clone(),
        window_frame: call.window_frame.clone(),
        filter: call.filter.clone(),
        null_treatment: call.null_treatment,
        distinct: call.distinct,
    };
    Expr::from(WindowFunction { fun: call.func_def.clone(), params })
}
