//! Scalar functions that users know from DuckDB, and that DataFusion lacks.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, StringBuilder};
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::{Result, exec_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::regex::compile_regex;

use super::kernel::{CallTypes, Kernel};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for kernel in [&IS_INFINITE, &EXTRACT] {
        registry.register_udf(Arc::new(kernel.function()))?;
    }
    Ok(())
}

static IS_INFINITE: Kernel = Kernel::new("isinf", "a number", is_infinite_types, is_infinite);

fn is_infinite_types(types: &[DataType]) -> Option<CallTypes> {
    let is_number = matches!(types, [ty] if ty.is_numeric() || ty.is_null());
    is_number.then(|| CallTypes::new([DataType::Float64], DataType::Boolean))
}

fn is_infinite(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let numbers = arrays[0].as_primitive::<Float64Type>();
    Ok(Arc::new(BooleanArray::from_unary(numbers, f64::is_infinite)))
}

static EXTRACT: Kernel = Kernel::new(
    "regexp_extract",
    "a text, a pattern and perhaps the number of a group, as in regexp_extract(line, 'E([0-9]+)', 1)",
    extract_types,
    extract,
);

fn extract_types(types: &[DataType]) -> Option<CallTypes> {
    let is_text = |ty: &DataType| match ty {
        DataType::Dictionary(_, values) => values.is_string(),
        _ => ty.is_string() || ty.is_null(),
    };
    let [text, pattern, group @ ..] = types else { return None };
    let has_valid_group =
        group.len() <= 1 && group.iter().all(|ty| ty.is_integer() || ty.is_null());
    let arguments = [DataType::Utf8, DataType::Utf8, DataType::Int64];
    (is_text(text) && is_text(pattern) && has_valid_group)
        .then(|| CallTypes::new(&arguments[..types.len()], DataType::Utf8))
}

/// The first match, or one of its groups. Without a match the text is empty, as in DuckDB.
fn extract(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let texts = arrays[0].as_string::<i32>();
    let patterns = arrays[1].as_string::<i32>();
    let groups = arrays.get(2).map(|groups| groups.as_primitive::<Int64Type>());
    let mut groups = groups.map(|groups| groups.iter());

    let mut matches = StringBuilder::new();
    let mut compiled = None;
    for (text, pattern) in texts.iter().zip(patterns) {
        let group = groups.as_mut().map_or(Some(0), |groups| groups.next().flatten());
        let (Some(text), Some(pattern), Some(group)) = (text, pattern, group) else {
            matches.append_null();
            continue;
        };
        // The pattern is mostly the same in all rows.
        let regex = match &mut compiled {
            Some((known, regex)) if *known == pattern => regex,
            other => &mut other.insert((pattern, compile_regex(pattern, None)?)).1,
        };
        let Some(group) = usize::try_from(group).ok().filter(|group| *group < regex.captures_len())
        else {
            return exec_err!("the pattern '{pattern}' of regexp_extract has no group {group}");
        };
        let found = regex.captures(text).and_then(|captures| captures.get(group));
        matches.append_value(found.map_or("", |found| found.as_str()));
    }
    Ok(Arc::new(matches.finish()))
}
