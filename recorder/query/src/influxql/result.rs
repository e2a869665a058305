//! Converts the result of an InfluxQL statement, a list of series whose values each have their own
//! type, into one [`Table`] of Arrow columns.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Float64Array, Int64Array, RecordBatch, StringArray,
    TimestampNanosecondArray, UInt64Array,
};
use datafusion::arrow::datatypes::{Field, Schema};
use tidewire_influxql::Value;
use tidewire_influxql::result::{QueryResult, Series};

use crate::error::QueryError;
use crate::output::Table;

/// The result of `SHOW DATABASES`.
pub(super) fn database_list(catalog: &tidewire_store::tables::Catalog) -> QueryResult {
    Series::list("databases", "name", catalog.databases.keys().cloned()).into()
}

/// All series in one table, with their tags first. With several measurements, a column for these
/// precedes the tags.
pub(super) fn to_table(result: &QueryResult, notes: Vec<String>) -> Result<Table, QueryError> {
    let zone = result.zone.as_ref().and_then(|zone| zone.iana_name()).unwrap_or("UTC");
    let (names, arrays): (Vec<String>, Vec<ArrayRef>) =
        named_columns(&result.series, zone).into_iter().unzip();

    let fields = names.iter().zip(&arrays);
    let fields = fields.map(|(name, array)| Field::new(name, array.data_type().clone(), true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let batch = RecordBatch::try_new(schema.clone(), arrays)
        .map_err(|error| QueryError::Plan(error.to_string()))?;
    Ok(Table::new(schema, vec![batch], names, notes))
}

fn named_columns(series: &[Series], zone: &str) -> Vec<(String, ArrayRef)> {
    let Some(first) = series.first() else {
        // An empty result has no known columns.
        return vec![("time".into(), to_array(&[], zone))];
    };

    let mut columns = Vec::new();
    if series.iter().any(|other| other.name != first.name) {
        let names = repeated(series, |series| series.name.clone().unwrap_or_default());
        columns.push(("measurement".into(), names));
    }
    // All series of a result have the same tags and columns.
    for (index, (tag, _)) in first.tags.iter().enumerate() {
        columns.push((tag.clone(), repeated(series, |series| series.tags[index].1.clone())));
    }
    for (index, name) in first.columns.iter().enumerate() {
        let rows = series.iter().flat_map(Series::rows);
        let values: Vec<&Value> = rows.map(|row| &row[index]).collect();
        columns.push((name.clone(), to_array(&values, zone)));
    }
    columns
}

/// One string for each series, repeated for its rows.
fn repeated(series: &[Series], text: impl Fn(&Series) -> String) -> ArrayRef {
    let texts =
        series.iter().flat_map(|series| std::iter::repeat_n(text(series), series.rows().len()));
    Arc::new(texts.map(Some).collect::<StringArray>())
}

/// A column of the narrowest type that holds all values. Mixed types become strings.
fn to_array(values: &[&Value], zone: &str) -> ArrayRef {
    if let Some(times) = convert_all(values, as_time) {
        return Arc::new(TimestampNanosecondArray::from_iter(times).with_timezone(zone));
    }
    if let Some(numbers) = convert_all(values, as_unsigned) {
        return Arc::new(UInt64Array::from_iter(numbers));
    }
    if let Some(numbers) = convert_all(values, as_signed) {
        return Arc::new(Int64Array::from_iter(numbers));
    }
    if let Some(numbers) = convert_all(values, Value::as_f64) {
        return Arc::new(Float64Array::from_iter(numbers));
    }
    if let Some(booleans) = convert_all(values, as_boolean) {
        return Arc::new(BooleanArray::from_iter(booleans));
    }
    Arc::new(values.iter().copied().map(to_text).collect::<StringArray>())
}

/// The converted values, if `convert` accepts all that are not null.
fn convert_all<T>(
    values: &[&Value],
    convert: impl Fn(&Value) -> Option<T>,
) -> Option<impl Iterator<Item = Option<T>>> {
    let accepts_all = values.iter().all(|value| value.is_null() || convert(value).is_some());
    accepts_all.then(|| values.iter().copied().map(convert))
}

fn as_time(value: &Value) -> Option<i64> {
    if let Value::Time(ns) = value { Some(*ns) } else { None }
}

fn as_unsigned(value: &Value) -> Option<u64> {
    if let Value::Unsigned(value) = value { Some(*value) } else { None }
}

fn as_signed(value: &Value) -> Option<i64> {
    match value {
        Value::Integer(value) => Some(*value),
        Value::Unsigned(value) => i64::try_from(*value).ok(),
        _ => None,
    }
}

fn as_boolean(value: &Value) -> Option<bool> {
    if let Value::Boolean(value) = value { Some(*value) } else { None }
}

fn to_text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::Text(text) => Some(text.to_string()),
        Value::Float(value) => Some(value.to_string()),
        Value::Integer(value) | Value::Time(value) => Some(value.to_string()),
        Value::Unsigned(value) => Some(value.to_string()),
        Value::Boolean(value) => Some(value.to_string()),
    }
}
