//! Finds the times at which a statement's groups and conditions can change.
//!
//! A total must be cut at those times, so that each piece belongs to one group. They are described
//! as *grids* of buckets: `date_bin(INTERVAL '1 hour', time)` and `date_part('hour', time)` both
//! change only on an hourly grid.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, cast};

use crate::source::time_type;
use crate::sql::SECOND;
use crate::sql::series::bucket::bucket_type;
use crate::sql::series::keys::Bucketing;
use crate::sql::series::plans::intern;
use crate::sql::series::range::null_time;
use crate::sql::series::sweep::Grid;
use crate::sql::walk::WalkDyn;

const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

#[derive(Default)]
pub(super) struct TimeUse {
    /// Each grid with its origin, a time at which a bucket begins. NULL means the default origin.
    pub grids: Vec<(Grid, Expr)>,
    /// Some use of the time is not understood, so the grids may miss a change.
    pub is_irregular: bool,
}

impl TimeUse {
    /// Adds a grid for each use of `time` in an expression.
    pub fn add(&mut self, expr: &Expr, time: &Expr, schema: &DFSchema) -> Result<()> {
        expr.apply_dyn(|part| {
            if let Some(bucketing) = Bucketing::parse(part).or_else(|| calendar_part(part))
                && bucketing.divides(time)
            {
                let zoned_type = bucket_type(&bucketing.time.get_type(schema)?);
                self.add_grid(bucketing.stride, zoned_type, bucketing.origin);
                return Ok(TreeNodeRecursion::Jump);
            }
            if part == time {
                // The borders of this use are unknown, but most are on whole minutes.
                self.is_irregular = true;
                self.add_grid(ScalarValue::new_interval_mdn(0, 0, MINUTE), time_type(), None);
                return Ok(TreeNodeRecursion::Jump);
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(())
    }

    fn add_grid(&mut self, stride: ScalarValue, zoned_type: DataType, origin: Option<Expr>) {
        // The first cast reads an origin that is a string in the zone of the buckets.
        let origin = origin
            .map_or_else(null_time, |origin| cast(cast(origin, zoned_type.clone()), time_type()));
        intern(&mut self.grids, (Grid { stride, time_type: zoned_type }, origin));
    }
}

/// For a call of `date_part`, buckets within which its result stays the same.
fn calendar_part(expr: &Expr) -> Option<Bucketing<'_>> {
    let Expr::ScalarFunction(call) = expr else { return None };
    let ("date_part", [Expr::Literal(part, _), time]) = (call.name(), &call.args[..]) else {
        return None;
    };
    let length = match &*part.try_as_str()??.to_lowercase() {
        "minute" => MINUTE,
        "hour" => HOUR,
        "day" | "dow" | "isodow" | "doy" | "week" | "month" | "quarter" | "year" | "isoyear" => DAY,
        _ => return None,
    };
    Some(Bucketing::by_nanoseconds(length, time))
}
