//! In groups, DataFusion's `corr` subtracts sums of squares, which leaves no digits for times or for prices a tick apart.
//!
//! Recorders of other releases exchange those sums under the name `corr`. So the function stays as it is, and a call becomes a
//! quotient of `regr_sxy`, `regr_sxx` and `regr_syy`, whose states are the same in all releases.

use std::sync::Arc;

use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::expr_fn::{nullif, sqrt};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawAggregateExpr};
use datafusion::logical_expr::{AggregateUDF, Expr, lit, when};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_expr_planner(Arc::new(Correlation {
        builtin: registry.udaf("corr")?,
        products: registry.udaf("regr_sxy")?,
        squares_x: registry.udaf("regr_sxx")?,
        squares_y: registry.udaf("regr_syy")?,
    }))
}

#[derive(Debug)]
struct Correlation {
    builtin: Arc<AggregateUDF>,
    products: Arc<AggregateUDF>,
    squares_x: Arc<AggregateUDF>,
    squares_y: Arc<AggregateUDF>,
}

impl Correlation {
    /// Whether an expression has an expanded call, also in a subquery.
    fn is_in(&self, expr: &Expr) -> Result<bool> {
        expr.exists(|expr| {
            let subquery = match expr {
                Expr::AggregateFunction(call) => return Ok(call.func == self.products),
                Expr::ScalarSubquery(it) => it,
                Expr::Exists(it) => &it.subquery,
                Expr::InSubquery(it) => &it.subquery,
                Expr::SetComparison(it) => &it.subquery,
                _ => return Ok(false),
            };
            let mut is_found = false;
            subquery.subquery.apply(|node| {
                for expr in node.expressions() {
                    is_found = is_found || self.is_in(&expr)?;
                }
                Ok(TreeNodeRecursion::Continue)
            })?;
            Ok(is_found)
        })
    }
}

impl ExprPlanner for Correlation {
    fn plan_aggregate(&self, call: RawAggregateExpr) -> Result<PlannerResult<RawAggregateExpr>> {
        if call.func != self.builtin || call.args.len() != 2 {
            return Ok(PlannerResult::Original(call));
        }
        // The arguments are copied, so nested calls would grow exponentially.
        let keys = call.order_by.iter().map(|key| &key.expr);
        for operand in call.args.iter().chain(call.filter.as_deref()).chain(keys) {
            if self.is_in(operand)? {
                return plan_err!("corr cannot contain another corr: use a subquery in FROM");
            }
        }
        let of_arguments = |function: &Arc<AggregateUDF>| {
            Expr::AggregateFunction(AggregateFunction::new_udf(
                function.clone(),
                call.args.clone(),
                call.distinct,
                call.filter.clone(),
                call.order_by.clone(),
                call.null_treatment,
            ))
        };
        let squares_x = of_arguments(&self.squares_x);
        let squares_y = of_arguments(&self.squares_y);
        // One root gives exactly 1 for equal variables, but its argument can overflow.
        let product = squares_x.clone() * squares_y.clone();
        let roots = sqrt(squares_x) * sqrt(squares_y);
        let divisor = when(product.clone().lt(lit(f64::INFINITY)), sqrt(product))
            // The quotient would be 0, which says that the variables are unrelated.
            .when(roots.clone().eq(lit(f64::INFINITY)), lit(f64::NAN))
            .otherwise(roots)?;
        let correlation = of_arguments(&self.products) / nullif(divisor, lit(0.0));
        let name = of_arguments(&self.builtin).schema_name().to_string();
        Ok(PlannerResult::Planned(correlation.alias(name)))
    }
}
