//! Converts an MQTT payload in line protocol to a row for each line.
//!
//! The measurement is the table, unless the topic's route names one. A line also gets the tags of
//! the route, but its own override them.

use tidewire_line::non_numbers::line_without;

use super::quality::{Quality, status_text};
use super::rows::RowEmitter;
use super::{Fields, to_json};
use crate::Reject;
use crate::line::{LineMap, TimedLine, to_scalar};
use crate::mqtt::mapping::{PayloadLayout, QualityRule};
use crate::mqtt::pattern::Route;
use crate::mqtt::stats::BrokerStats;

/// Emits the valid lines, and notes the invalid ones in `rows`.
///
/// # Errors
/// The message has too many rows.
pub(super) fn decode(
    text: &str,
    route: &Route<'_>,
    layout: &PayloadLayout,
    line_map: &LineMap,
    rows: &mut RowEmitter<'_>,
) -> Result<(), Reject> {
    for (number, bytes) in (1..).zip(tidewire_line::lines(text.as_bytes())) {
        match line_map.read(bytes) {
            Ok(None) => {}
            Ok(Some(line)) => emit_line(line, route, layout, rows)?,
            Err(Reject { reason, text }) => {
                let repaired = line_without(&String::from_utf8_lossy(bytes)).unwrap_or_default();
                if let Ok(Some(line)) = line_map.read(repaired.as_bytes()) {
                    rows.stats.add_non_number(rows.topic);
                    emit_line(line, route, layout, rows)?;
                } else {
                    rows.reject(Reject::new(reason, format!("line {number}: {text}")));
                }
            }
        }
    }
    Ok(())
}

fn emit_line(
    TimedLine { line, time }: TimedLine<'_>,
    route: &Route<'_>,
    layout: &PayloadLayout,
    rows: &mut RowEmitter<'_>,
) -> Result<(), Reject> {
    let table = if route.table.is_empty() { &line.measurement } else { &route.table };
    for (name, value) in &line.tags {
        rows.report_replaced_tag(table, name, value, &route.tags);
    }

    // Among tags with one name, the first counts.
    let line_tags = line.tags.iter().map(|(name, value)| (&**name, &**value));
    let tags = line_tags.chain(route.tags.iter().copied()).collect();

    let fields = line.fields.iter().map(|(name, value)| (name.as_ref().into(), to_scalar(value)));
    let fields = apply_quality(fields.collect(), layout, rows.stats);
    rows.put(table, tags, fields, time)
}

/// If the mapping names one of the fields as the quality, that applies to all the others. The field
/// itself stays as it is, and comes first.
fn apply_quality<'a>(
    mut fields: Fields<'a>,
    layout: &PayloadLayout,
    stats: &BrokerStats,
) -> Fields<'a> {
    let QualityRule::Given(codes) = &layout.quality else { return fields };
    let status_index =
        fields.iter().position(|(name, _)| codes.members.iter().any(|member| member == name));
    let Some(status_index) = status_index else { return fields };

    let (status_name, status_value) = fields.remove(status_index);
    let status = to_json(&status_value);
    let quality = Quality::from_mapping(codes, &status_name, &status)
        .unwrap_or_else(|| Quality::Uncertain(status_text(&status)));

    let mut qualified = vec![(status_name, status_value)];
    for (name, value) in fields {
        quality.add_fields(name, Some(value), &mut qualified, stats);
    }
    qualified
}
