//! Lets window functions such as `forecast` take their time argument from `ORDER BY`.

use datafusion::logical_expr::Expr;
use datafusion::logical_expr::function::WindowFunctionSimplification;

use super::temporal::clock::is_timestamp;

/// A rewrite of `f(value) OVER (ORDER BY time)` into `f(value, time) OVER (ORDER BY time)`. It
/// applies if the first key is an ascending timestamp, and no argument is a timestamp yet.
pub(super) fn pass_order_time() -> WindowFunctionSimplification {
    Box::new(|mut call, context| {
        let is_time = |expr: &Expr| context.get_data_type(expr).is_ok_and(|ty| is_timestamp(&ty));
        let params = &mut call.params;
        if let Some(key) = params.order_by.first()
            && key.asc
            && is_time(&key.expr)
            && !params.args.is_empty()
            && !params.args.iter().any(is_time)
        {
            params.args.insert(1, key.expr.clone());
        }
        Ok(Expr::from(call))
    })
}
