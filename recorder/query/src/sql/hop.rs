//! The scalar function `hop`, for grouping by hopping windows.
//!
//! A hopping window starts at each multiple of `step` since 1970, and lasts for `size`. The windows
//! may overlap, so the function returns a list.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, ListBuilder, TimestampNanosecondBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, TimestampNanosecondType};
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDFImpl, Signature, Volatility,
};

use crate::source::time_type;
use crate::sql::length;

pub(crate) const HOP: &str = "hop";

/// The most hopping windows that one time may be in.
const MAX_HOP_WINDOWS: i64 = 1000;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::any(3, Volatility::Immutable);
    registry.register_udf(Arc::new(Hop { signature }.into())).map(drop)
}

/// `hop(time, step, size)`: the starts of the hopping windows that contain a time.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Hop {
    signature: Signature,
}

impl ScalarUDFImpl for Hop {
    fn name(&self) -> &str {
        HOP
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::List(Field::new("item", time_type(), true).into()))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let step = positive_interval(&call.args[1]);
        let size = positive_interval(&call.args[2]);
        let (Some(step), Some(size)) = (step, size) else {
            return plan_err!(
                "hop needs two intervals after the time, such as hop(time, INTERVAL '10 seconds', INTERVAL '1 minute')"
            );
        };
        if size / step > MAX_HOP_WINDOWS {
            return plan_err!(
                "a time may be in {MAX_HOP_WINDOWS} windows of hop at most, not in {}",
                size / step
            );
        }
        if !matches!(call.args[0].data_type(), DataType::Timestamp(..)) {
            return plan_err!(
                "hop needs a time first, such as hop(time, INTERVAL '10 seconds', INTERVAL '1 minute')"
            );
        }

        let times = cast(&call.args[0].to_array(call.number_rows)?, &time_type())?;
        let times = times.as_primitive::<TimestampNanosecondType>();
        let mut windows =
            ListBuilder::new(TimestampNanosecondBuilder::new().with_data_type(time_type()));
        for time in times {
            if let Some(time) = time {
                for start in window_starts(time, step, size) {
                    windows.values().append_value(start);
                }
            }
            windows.append(time.is_some());
        }
        Ok(ColumnarValue::Array(Arc::new(windows.finish())))
    }
}

/// The nanoseconds of an argument, if it is a constant interval of a fixed, positive length.
fn positive_interval(argument: &ColumnarValue) -> Option<i64> {
    match argument {
        ColumnarValue::Scalar(value) => length(value).filter(|length| *length > 0),
        ColumnarValue::Array(_) => None,
    }
}

/// The starts of the windows that contain a time. Those that would overflow are skipped.
fn window_starts(time: i64, step: i64, size: i64) -> impl Iterator<Item = i64> {
    let first = time.saturating_sub(size).div_euclid(step) + 1;
    let last = time.div_euclid(step);
    (first..=last).filter_map(move |window| window.checked_mul(step))
}
