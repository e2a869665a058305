//! Makes `to_date` return the day that is written in a text.
//!
//! DataFusion takes the day in UTC if the text has an offset. With a format, a time before 1970 is
//! rounded up to the next day.

use std::sync::Arc;

use chrono::NaiveDate;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, Date32Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Date32Type};
use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::datetime::to_date;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::corrected_scalar::{ScalarCorrection, corrected_scalar};
use crate::sql::temporal::time_text::dates_of;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(corrected_scalar(to_date(), WrittenDay))?;
    Ok(())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct WrittenDay;

impl ScalarCorrection for WrittenDay {
    fn invoke(builtin: &ScalarUDF, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if !call.args.iter().all(|argument| argument.data_type().is_string()) {
            return builtin.invoke_with_args(call);
        }

        let rows = call.number_rows;
        let mut texts = Vec::new();
        for argument in &call.args {
            texts.push(cast(&argument.to_array(rows)?, &DataType::Utf8)?);
        }
        let [times, formats @ ..] = &texts[..] else { return builtin.invoke_with_args(call) };
        if formats.is_empty() {
            // Cut each text down to its date, so that no offset can move it.
            call.args = vec![ColumnarValue::Array(Arc::new(dates_of(times.as_string())))];
            return builtin.invoke_with_args(call);
        }

        // DataFusion's function still runs first. It reports the texts that fit no format, and
        // reads formats without a day, such as `%s`.
        let builtin_result = builtin.invoke_with_args(call)?.into_array(rows)?;
        let builtin_days = builtin_result.as_primitive::<Date32Type>();
        let days = builtin_days.iter().enumerate().map(|(row, builtin_day)| {
            let fallback = builtin_day?;
            Some(written_day(times, formats, row).unwrap_or(fallback))
        });
        Ok(ColumnarValue::Array(Arc::new(days.collect::<Date32Array>())))
    }
}

/// The date in a row's text, in days since 1970, by the first format that fits.
fn written_day(times: &ArrayRef, formats: &[ArrayRef], row: usize) -> Option<i32> {
    let time = times.as_string::<i32>().value(row);
    let given = formats.iter().filter(|formats| formats.is_valid(row));
    let mut dates =
        given.map(|formats| NaiveDate::parse_from_str(time, formats.as_string::<i32>().value(row)));
    dates.find_map(Result::ok).map(Date32Type::from_naive_date)
}
