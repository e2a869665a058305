//! Adds the *companions* of a topic to its training rows: further topics of the same machines.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_models::relations::{Companion, TimedRow};

use crate::companion_values::CompanionValues;
use crate::fields::{growing_extractor, warn_left_out};
use crate::recording::Recording;
use crate::series_id::SeriesId;
use crate::training_input::{read_healthy_rows, source_extractor};
use crate::{DetectError, TrainError, TrainOptions};

/// Appends the values of the topic `name` to the rows of each machine. Of its fields, the `wanted`
/// ones are read, or else all measurements.
pub(crate) fn join(
    recording: &mut Recording<'_>,
    name: &str,
    wanted: &[String],
    options: &TrainOptions,
    machines: &mut BTreeMap<SeriesId, Vec<TimedRow>>,
) -> Result<Companion, TrainError> {
    let source = recording.find(name, None)?.clone();
    let topic = source.name();
    let mut extractor = source_extractor(recording, &source, wanted, growing_extractor)?;
    // Another node writes this topic, and its last sample may be from before the chosen range.
    let options = TrainOptions { points: Vec::new(), start: None, ..options.clone() };
    let mut samples = Vec::new();
    let skipped = read_healthy_rows(recording, source, &mut extractor, &options, |key, row| {
        samples.push((SeriesId::new(&key.point, &key.group), row));
    })?;
    warn_left_out(&topic, extractor.left_out());
    if samples.is_empty() {
        let dir = recording.reader.dir().into();
        return Err(DetectError::NothingToLearn { dir, topic, skipped }.into());
    }

    let writers: BTreeSet<&SeriesId> = samples.iter().map(|(id, _)| id).collect();
    let is_per_machine = writers.iter().any(|id| machines.contains_key(id));
    let has_keys = writers.len() > 1 && writers.iter().any(|id| !id.group.is_empty());
    if !is_per_machine && (has_keys || overlap_in_time(machines)) {
        return Err(TrainError::UnmatchedMachines { topic });
    }
    if !is_per_machine && writers.len() > 1 {
        tracing::warn!(topic, "its {} writers are all taken for the one machine", writers.len());
    }

    let fields = extractor.fields().to_vec();
    let mut values = CompanionValues::new(fields.len(), is_per_machine);
    for (id, row) in &samples {
        values.push(id, row.time, &row.values, usize::MAX);
    }
    let mut all_rows: Vec<(&SeriesId, &mut TimedRow)> = machines
        .iter_mut()
        .flat_map(|(id, rows)| rows.iter_mut().map(move |row| (id, row)))
        .collect();
    // A node that was restarted is a new series, and takes later values of the same companion.
    all_rows.sort_by_key(|(_, (time, _))| *time);
    for (id, (time, row)) in all_rows {
        values.append_to(row, id, *time);
    }
    Ok(Companion { topic, type_name: extractor.type_name().into(), fields, is_per_machine })
}

/// Whether two series are those of different machines, and not of a node before and after a restart.
fn overlap_in_time(machines: &BTreeMap<SeriesId, Vec<TimedRow>>) -> bool {
    let spans = machines.values().filter_map(|rows| Some((rows.first()?.0, rows.last()?.0)));
    let mut spans: Vec<(i64, i64)> = spans.collect();
    spans.sort_unstable();
    spans.windows(2).any(|pair| pair[1].0 < pair[0].1)
}
