//! InfluxQL results as tables.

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

/// All series in one table, with their tags first. With several measurements, a column for these precedes the tags.
pub(super) fn table(answer: &QueryResult, notes: Vec<String>) -> Result<Table, QueryError> {
    let series = &answer.series;
    let zone = answer.zone.as_ref().and_then(|zone| zone.iana_name()).unwrap_or("UTC");
    let mut columns: Vec<(String, ArrayRef)> = Vec::new();
    if series.iter().any(|one| one.name != series[0].name) {
        let name = |series: &Series| series.name.clone().unwrap_or_default();
        columns.push(("measurement".into(), repeated(series, name)));
    }
    match series.first() {
        Some(first) => {
            for (at, (tag, _)) in first.tags.iter().enumerate() {
                columns.push((tag.clone(), repeated(series, |series| series.tags[at].1.clone())));
            }
            for (at, name) in first.columns.iter().enumerate() {
                let rows = series.iter().flat_map(Series::rows);
                let values: Vec<&Value> = rows.map(|row| &row[at]).collect();
                columns.push((name.clone(), array(&values, zone)));
            }
        }
        // An empty result has no known columns.
        None => columns.push(("time".into(), array(&[], zone))),
    }
    let (names, arrays): (Vec<String>, Vec<ArrayRef>) = columns.into_iter().unzip();
    let fields = names.iter().zip(&arrays);
    let fields = fields.map(|(name, array)| Field::new(name, array.data_type().clone(), true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let batch = RecordBatch::try_new(schema.clone(), arrays)
        .map_err(|error| QueryError::Plan(error.to_string()))?;
    Ok(Table::new(schema, vec![batch], names, notes))
}

/// One string for each series, repeated for its rows.
fn repeated(series: &[Series], text: impl Fn(&Series) -> String) -> ArrayRef {
    let texts = series.iter().flat_map(|one| std::iter::repeat_n(text(one), one.rows().len()));
    Arc::new(texts.map(Some).collect::<StringArray>())
}

/// A column of the narrowest type that holds all values.
fn array(values: &[&Value], zone: &str) -> ArrayRef {
    let all = |is: fn(&Value) -> bool| values.iter().all(|value| value.is_null() || is(value));
    let whole = |value: &&Value| match value {
        Value::Integer(value) => Some(*value),
        Value::Unsigned(value) => i64::try_from(*value).ok(),
        _ => None,
    };
    if all(|value| matches!(value, Value::Time(_))) {
        let time = |value: &&Value| match value {
            Value::Time(ns) => Some(*ns),
            _ => None,
        };
        let times: TimestampNanosecondArray = values.iter().map(time).collect();
        return Arc::new(times.with_timezone(zone));
    }
    if all(|value| matches!(value, Value::Unsigned(_))) {
        let value = |value: &&Value| match value {
            Value::Unsigned(value) => Some(*value),
            _ => None,
        };
        return Arc::new(values.iter().map(value).collect::<UInt64Array>());
    }
    if values.iter().all(|value| value.is_null() || whole(value).is_some()) {
        return Arc::new(values.iter().map(whole).collect::<Int64Array>());
    }
    if all(|value| value.as_f64().is_some()) {
        return Arc::new(values.iter().map(|value| value.as_f64()).collect::<Float64Array>());
    }
    if all(|value| matches!(value, Value::Boolean(_))) {
        let value = |value: &&Value| match value {
            Value::Boolean(value) => Some(*value),
            _ => None,
        };
        return Arc::new(values.iter().map(value).collect::<BooleanArray>());
    }
    let text = |value: &&Value| match value {
        Value::Null => None,
        Value::Text(text) => Some(text.to_string()),
        Value::Float(value) => Some(value.to_string()),
        Value::Integer(value) | Value::Time(value) => Some(value.to_string()),
        Value::Unsigned(value) => Some(value.to_string()),
        Value::Boolean(value) => Some(value.to_string()),
    };
    Arc::new(values.iter().map(text).collect::<StringArray>())
}
