//! `to_char` of a duration with a pattern is refused. DataFusion ignores the pattern, and returns
//! `0 days 1 hours 30 mins …`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, Result, plan_err};
use datafusion::functions::datetime::to_char::ToCharFunc;
use datafusion::logical_expr::{Expr, ExprSchemable};

use crate::sql::limits::unbounded;
use crate::sql::temporal::literals::text_of;
use crate::sql::temporal::patterns::OF_DURATIONS;

/// Fails for any constant pattern but the names of the formats that DataFusion has for durations.
pub(super) fn check(expr: &Expr, schema: &DFSchema) -> Result<()> {
    if let Expr::ScalarFunction(call) = expr
        && unbounded(&call.func).inner().is::<ToCharFunc>()
        && let [value, pattern] = &call.args[..]
        && text_of(pattern).is_some_and(|text| !OF_DURATIONS.contains(&text))
        && matches!(value.get_type(schema), Ok(DataType::Duration(_)))
    {
        return plan_err!(
            "to_char takes no pattern for a duration\n  \
             hint: below 24 hours, write to_char(to_timestamp(0) + duration, 'HH24:MI:SS')"
        );
    }
    Ok(())
}
