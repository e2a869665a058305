//! Finds the times at which a statement's groups and conditions can change.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, cast};

use crate::source::time_type;
use crate::sql::SECOND;
use crate::sql::series::bucket::bucket_type;
use crate::sql::series::keys::buckets;
use crate::sql::series::plans::intern;
use crate::sql::series::range::{in_any_zone, no_time};
use crate::sql::series::sweep::Grid;

#[derive(Default)]
pub(super) struct TimeUse {
    /// Each has its origin beside it, which may be NULL.
    pub grids: Vec<(Grid, Expr)>,
    /// Some use of the time is not understood. Most such borders are on whole minutes.
    pub is_irregular: bool,
}

impl TimeUse {
    pub fn add(&mut self, expr: &Expr, time: &Expr, schema: &DFSchema) -> Result<()> {
        expr.apply(|part| {
            if let Some((stride, binned, origin)) = buckets(part).or_else(|| calendar_part(part))
                && in_any_zone(binned) == time
                && !origin.as_ref().is_some_and(Expr::any_column_refs)
            {
                self.add_grid(stride, bucket_type(&binned.get_type(schema)?), origin);
            } else if part == time {
                self.is_irregular = true;
                self.add_grid(seconds(60), time_type(), None);
            } else {
                return Ok(TreeNodeRecursion::Continue);
            }
            Ok(TreeNodeRecursion::Jump)
        })?;
        Ok(())
    }

    fn add_grid(&mut self, stride: ScalarValue, zoned: DataType, origin: Option<Expr>) {
        let origin =
            origin.map_or_else(no_time, |origin| cast(cast(origin, zoned.clone()), time_type()));
        intern(&mut self.grids, (Grid { stride, time_type: zoned }, origin));
    }
}

fn seconds(count: i64) -> ScalarValue {
    ScalarValue::new_interval_mdn(0, 0, count * SECOND)
}

/// As [`buckets`], for those within which a part of the date or the clock stays the same.
fn calendar_part(expr: &Expr) -> Option<(ScalarValue, &Expr, Option<Expr>)> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let ("date_part", [Expr::Literal(part, _), time]) = (call.name(), &call.args[..]) else {
        return None;
    };
    let length = match &*part.try_as_str()??.to_lowercase() {
        "minute" => 60,
        "hour" => 3600,
        "day" | "dow" | "isodow" | "doy" | "week" | "month" | "quarter" | "year" | "isoyear" => {
            86_400
        }
        _ => return None,
    };
    Some((seconds(length), time, None))
}
