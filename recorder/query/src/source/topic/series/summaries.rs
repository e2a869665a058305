//! Converts the statistics of a topic's block to InfluxQL summaries, which replace its rows.

use tidewire_idl::cdr::ColumnType;
use tidewire_influxql::{SourceError, Summary, Value};
use tidewire_store::{Chunk, Stats};

use super::float::shortest_decimal;
use crate::source::summary::MAX_EXACT_INTEGER;
use crate::source::topic::context::TopicContext;
use crate::source::topic::schema::TopicColumn;

/// Returns a summary of each column, if the statistics cover exactly the rows that InfluxQL sees.
pub(super) fn summaries(
    topic: &TopicContext,
    block: &Chunk,
    columns: impl Iterator<Item = usize>,
) -> Result<Option<Vec<Summary>>, SourceError> {
    let header = block.header();
    let has_present_type = std::sync::Arc::ptr_eq(&topic.layout.meta, block.topic());
    if header.stats.is_empty() || !has_present_type || !block.is_whole() {
        return Ok(None);
    }

    let stats = block.stats();
    let values = &topic.layout.values;
    let summary = |column: usize| {
        let TopicColumn::Value(value) = topic.layout.sources[column] else { return None };
        // A column that only earlier types had may have the name of a present member, but those
        // statistics are not its own.
        if value >= topic.layout.decoder.as_ref()?.columns().len() {
            return None;
        }
        let column = values.get(value).filter(|column| !column.is_decimal())?;
        let (_, stats) = stats.iter().find(|(name, _)| *name == column.name)?;
        if stats.count != header.alive {
            return None;
        }
        exact_summary(header.min_time, column.ty, stats)
    };
    let Some(summaries) = columns.map(summary).collect::<Option<Vec<_>>>() else {
        return Ok(None);
    };

    // Of several samples at one instant only the last one counts.
    let every_sample_counts =
        header.alive == header.count && block.times()?.is_sorted_by(|a, b| a < b);
    Ok(every_sample_counts.then_some(summaries))
}

/// The statistics are floats. Returns `None` if a sum of integers may have been rounded, or a sum
/// of floats is not finite.
fn exact_summary(time: i64, ty: ColumnType, stats: &Stats) -> Option<Summary> {
    let magnitude = stats.min.abs().max(stats.max.abs());
    let value: fn(f64) -> Value = match ty {
        ColumnType::I64 => |value| Value::Integer(value as i64),
        ColumnType::U64 => |value| Value::Unsigned(value as u64),
        ColumnType::F32 => |value| Value::Float(shortest_decimal(value as f32)),
        ColumnType::F64 => Value::Float,
        _ => return None,
    };
    let (is_exact, sum) = match ty {
        ColumnType::F32 | ColumnType::F64 => (stats.sum.is_finite(), Value::Float(stats.sum)),
        _ => (magnitude * f64::from(stats.count) <= MAX_EXACT_INTEGER, value(stats.sum)),
    };
    is_exact.then(|| Summary {
        count: stats.count.into(),
        sum,
        min: (time, value(stats.min)),
        max: (time, value(stats.max)),
        first: (time, Value::Null),
        last: (time, Value::Null),
        sketch: None,
    })
}
