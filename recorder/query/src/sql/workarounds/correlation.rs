//! Makes `corr` precise. With GROUP BY, DataFusion's `corr` subtracts sums of squares, which leaves
//! no digits for times or for prices a tick apart.
//!
//! Recorders of other releases exchange those sums under the name `corr`. So the function stays as
//! it is, and a call becomes a quotient of `regr_sxy`, `regr_sxx` and `regr_syy`, whose states are
//! the same in all releases.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::expr_fn::{nullif, sqrt};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawAggregateExpr};
use datafusion::logical_expr::{AggregateUDF, Expr, lit, when};

use crate::sql::walk::WalkDyn;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_expr_planner(Arc::new(CorrelationPlanner {
        builtin: registry.udaf("corr")?,
        products: registry.udaf("regr_sxy")?,
        squares_x: registry.udaf("regr_sxx")?,
        squares_y: registry.udaf("regr_syy")?,
    }))
}

/// Plans `corr(y, x)` as `regr_sxy / sqrt(regr_sxx * regr_syy)`.
#[derive(Debug)]
struct CorrelationPlanner {
    builtin: Arc<AggregateUDF>,
    products: Arc<AggregateUDF>,
    squares_x: Arc<AggregateUDF>,
    squares_y: Arc<AggregateUDF>,
}

impl CorrelationPlanner {
    /// Whether an expression has an expanded call, also in a subquery.
    fn contains_expanded_call(&self, expr: &Expr) -> Result<bool> {
        expr.exists_dyn(|expr| {
            let subquery = match expr {
                Expr::AggregateFunction(call) => return Ok(call.func == self.products),
                Expr::ScalarSubquery(subquery) => subquery,
                Expr::Exists(test) => &test.subquery,
                Expr::InSubquery(test) => &test.subquery,
                Expr::SetComparison(test) => &test.subquery,
                _ => return Ok(false),
            };

            let mut is_found = false;
            subquery.subquery.apply_dyn(|node| {
                for expr in node.expressions() {
                    is_found = is_found || self.contains_expanded_call(&expr)?;
                }
                Ok(TreeNodeRecursion::Continue)
            })?;
            Ok(is_found)
        })
    }
}

impl ExprPlanner for CorrelationPlanner {
    fn plan_aggregate(&self, call: RawAggregateExpr) -> Result<PlannerResult<RawAggregateExpr>> {
        if call.func != self.builtin || call.args.len() != 2 {
            return Ok(PlannerResult::Original(call));
        }

        // The arguments are copied, so nested calls would grow exponentially.
        let keys = call.order_by.iter().map(|key| &key.expr);
        for operand in call.args.iter().chain(call.filter.as_deref()).chain(keys) {
            if self.contains_expanded_call(operand)? {
                return plan_err!("corr cannot contain another corr: use a subquery in FROM");
            }
        }

        let with_same_arguments = |function: &Arc<AggregateUDF>| {
            Expr::AggregateFunction(AggregateFunction::new_udf(
                function.clone(),
                call.args.clone(),
                call.distinct,
                call.filter.clone(),
                call.order_by.clone(),
                call.null_treatment,
            ))
        };
        let divisor = root_of_product(
            with_same_arguments(&self.squares_x),
            with_same_arguments(&self.squares_y),
        )?;
        let correlation = with_same_arguments(&self.products) / nullif(divisor, lit(0.0));
        let name = with_same_arguments(&self.builtin).schema_name().to_string();
        Ok(PlannerResult::Planned(correlation.alias(name)))
    }
}

fn root_of_product(squares_x: Expr, squares_y: Expr) -> Result<Expr> {
    // A single root gives a correlation of exactly 1 for equal variables, but its argument can
    // overflow. Two roots are the fallback.
    let product = squares_x.clone() * squares_y.clone();
    let roots = sqrt(squares_x) * sqrt(squares_y);
    when(product.clone().lt(lit(f64::INFINITY)), sqrt(product))
        // Dividing by infinity would give 0, which says that the variables are unrelated.
        .when(roots.clone().eq(lit(f64::INFINITY)), lit(f64::NAN))
        .otherwise(roots)
}
