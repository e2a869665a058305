//! Reads the rows that a model is trained on from a recording, for both kinds of model.
//!
//! A model learns normal operation. If the options name a topic on which faults were announced, the
//! rows during those faults are left out.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use tidewire_idl::{TypeHandle, TypeSupport};
use tidewire_replay::{Selection, Source};
use tidewire_stream::{Extractor, Row, SeriesKey, StreamError};
use tidewire_types::event::FaultTruth;
use tidewire_types::line;

use crate::machines::Machines;
use crate::recording::Recording;
use crate::{DetectError, TrainOptions, point};

/// The time after an excluded fault that is excluded too, while its effects fade.
const FAULT_AFTERMATH_NS: i64 = 2_000_000_000;

/// Passes on the chosen rows in order of time, without those of known faults. Returns the number of
/// samples that did not decode.
pub(crate) fn read_healthy_rows(
    recording: &mut Recording<'_>,
    source: Source,
    extractor: &mut Extractor,
    options: &TrainOptions,
    mut visit: impl FnMut(SeriesKey, Row),
) -> Result<u64, DetectError> {
    let topic = source.name();
    let faults = match &options.exclude_faults {
        Some(truth_topic) => read_faults(recording, truth_topic)?,
        None => Vec::new(),
    };

    // The store selects a topic's points. The rows of a table may also be chosen by their tags, so
    // they are filtered here.
    let filters_rows = matches!(source, Source::Table(_)) && !options.points.is_empty();
    let points = (!options.points.is_empty() && !filters_rows).then(|| options.points.clone());
    let is_wanted = |name: &str| options.points.iter().any(|wanted| wanted == name);
    let selection =
        Selection { sources: vec![source], points, start: options.start, end: options.end };

    let mut undecodable = 0;
    let mut machines = Machines::default();
    recording.for_each_sample(&selection, |sample| {
        let Ok(row) = extractor.read(&sample.payload) else {
            undecodable += 1;
            return;
        };
        let point = point::of_sample(&sample.info, row.point);
        let time = sample.info.source_time;
        let is_chosen = !filters_rows || point::is_chosen(&point, row.group, is_wanted);
        if row.concerned && is_chosen && !faults.iter().any(|fault| fault.covers(&point, time)) {
            let machine = machines.of_row(&sample.info, &row);
            let key = SeriesKey::new(&topic, &machine.point, &machine.group);
            visit(key, Row { time, sequence: sample.info.sequence, values: row.values.to_vec() });
        }
    })?;
    Ok(undecodable)
}

/// An extractor for the chosen fields of a topic or table, or for all if none is chosen.
/// `for_topic` makes that of a topic.
pub(crate) fn source_extractor(
    recording: &mut Recording<'_>,
    source: &Source,
    fields: &[String],
    for_topic: fn(&TypeHandle, &[String]) -> Result<Extractor, StreamError>,
) -> Result<Extractor, DetectError> {
    match source {
        Source::Topic(topic) => Ok(for_topic(&recording.type_for_fields(topic, fields)?, fields)?),
        Source::Table(table) => {
            let fields = recording.table_fields(table, fields)?;
            Ok(Extractor::new(&line::Row::descriptor(), Some(&fields))?)
        }
    }
}

/// A time in which the rows of a collection point are not learned.
struct ExcludedFault {
    point: String,
    times: RangeInclusive<i64>,
}

impl ExcludedFault {
    fn covers(&self, point: &str, time: i64) -> bool {
        self.point == point && self.times.contains(&time)
    }
}

/// Reads the faults that were announced on a topic. One whose end was not recorded never ends.
fn read_faults(
    recording: &mut Recording<'_>,
    topic: &str,
) -> Result<Vec<ExcludedFault>, DetectError> {
    let sources = vec![recording.find(topic, None)?.clone()];
    let mut faults = BTreeMap::new();
    recording.for_each_sample(&Selection { sources, ..Selection::default() }, |sample| {
        // Anything else on the topic has nothing to exclude.
        let Ok(fault) = FaultTruth::decode(&sample.payload) else { return };
        let point = point::of_sample(&sample.info, Some(&fault.point)).into_owned();
        // Each run of a simulator counts its faults anew, so the start is part of the key.
        let key = (point.clone(), fault.topic, fault.kind, fault.id, fault.start_ns);

        // The announcement of a start has no end yet; the update at its end has both.
        if fault.end_ns > 0 {
            let times = fault.start_ns..=fault.end_ns.saturating_add(FAULT_AFTERMATH_NS);
            faults.insert(key, ExcludedFault { point, times });
        } else {
            faults.entry(key).or_insert(ExcludedFault { point, times: fault.start_ns..=i64::MAX });
        }
    })?;
    Ok(faults.into_values().collect())
}
