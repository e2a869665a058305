//! Turns the samples of a topic into the rows that are forecast.
//!
//! Samples are sorted into series by their keys. Those of a fast series are averaged into one row
//! for each interval of event time, while a slow series keeps its samples as they are. The rows go
//! to a [`RowConsumer`], such as the series' forecasters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_stream::Extractor;

use crate::arrivals::MAX_CLOCK_SKEW_NS;
use crate::fields::{LeftOutNotice, growing_extractor};
use crate::forecast::rows::RowConsumer;
use crate::machines::Machines;
use crate::series_id::{SeriesId, qualified_field};
use crate::{DetectError, DetectStats};

/// Limits the forecast fields, summed over all series.
const MAX_FIELDS: usize = 2000;

/// The series of one topic or table.
pub(crate) struct TopicSeries<T> {
    pub name: Arc<str>,
    extractor: Extractor,
    machines: Machines,
    left_out: LeftOutNotice,
    /// The length of the intervals that are averaged over.
    interval_ns: i64,
    /// What a new series starts with.
    empty: T,
    pub series: BTreeMap<SeriesId, AveragedSeries<T>>,
}

pub(crate) struct AveragedSeries<T> {
    pub rows: T,
    /// For each field, the values since the last row.
    sums: Vec<FieldSum>,
    /// The last sample's time.
    last: i64,
}

#[derive(Clone, Copy, Default)]
struct FieldSum {
    total: f64,
    count: u32,
}

impl<T: RowConsumer> TopicSeries<T> {
    pub fn new(
        name: &str,
        ty: &TypeHandle,
        fields: &[String],
        every_ms: i64,
        empty: T,
    ) -> Result<Self, DetectError> {
        Ok(Self {
            name: name.into(),
            extractor: growing_extractor(ty, fields)?,
            machines: Machines::default(),
            left_out: LeftOutNotice::default(),
            interval_ns: every_ms.max(1).saturating_mul(1_000_000),
            empty,
            series: BTreeMap::new(),
        })
    }

    /// The names of a series' fields.
    pub fn fields(&self, id: &SeriesId) -> Vec<String> {
        let fields = self.extractor.fields().iter();
        fields.map(|field| qualified_field(&id.group, field).into_owned()).collect()
    }

    /// Takes a sample, and returns its series if it completes a row.
    ///
    /// A sample far ahead of the clock `now` is dropped. `total_fields` counts the fields of all
    /// series of all topics.
    pub fn push(
        &mut self,
        sample: &Sample,
        now: i64,
        total_fields: &mut usize,
        stats: &DetectStats,
    ) -> Option<SeriesId> {
        let completed = self.add_to_series(sample, now, total_fields, stats);
        self.left_out.update(&self.name, &self.extractor);
        completed
    }

    fn add_to_series(
        &mut self,
        sample: &Sample,
        now: i64,
        total_fields: &mut usize,
        stats: &DetectStats,
    ) -> Option<SeriesId> {
        stats.samples.fetch_add(1, Relaxed);
        if sample.info.state != InstanceState::Alive {
            return None;
        }
        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return None;
        };

        if !row.concerned {
            return None;
        }
        let key = self.machines.of_row(&sample.info, &row);
        if *total_fields >= MAX_FIELDS && !self.series.contains_key(&key) {
            return None;
        }

        let time = sample.info.source_time;
        let is_ahead = time.saturating_sub(now) > MAX_CLOCK_SKEW_NS;
        if is_ahead || self.series.get(&key).is_some_and(|series| time < series.last) {
            stats.late.fetch_add(1, Relaxed);
            return None;
        }

        let series = self.series.entry(key.clone()).or_insert_with(|| AveragedSeries {
            rows: self.empty.clone(),
            sums: Vec::new(),
            last: time,
        });
        series.widen(row.values.len(), total_fields);
        let completes_row = series.add(time, row.values, self.interval_ns);
        completes_row.then_some(key)
    }
}

impl<T: RowConsumer> AveragedSeries<T> {
    /// Adds the fields that a sample is the first to have, unless all series together have reached
    /// the limit.
    fn widen(&mut self, fields: usize, total_fields: &mut usize) {
        if fields <= self.sums.len() || *total_fields >= MAX_FIELDS {
            return;
        }
        *total_fields += fields - self.sums.len();
        self.sums.resize(fields, FieldSum::default());
        if *total_fields >= MAX_FIELDS {
            tracing::warn!(
                "there are more than {MAX_FIELDS} fields in all series: the others are not forecast"
            );
        }
    }

    /// Takes the values of a sample. Returns whether they end an interval or are a row themselves.
    fn add(&mut self, time: i64, values: &[f64], interval_ns: i64) -> bool {
        let previous = self.last;
        self.last = time;

        // Samples that are nearly an interval apart, or more, are not averaged.
        let is_slow = time.saturating_sub(previous) >= interval_ns / 10 * 9;
        if is_slow {
            self.emit_row(previous);
            self.accumulate(values);
            self.emit_row(time);
            return true;
        }

        let begins_interval = time.div_euclid(interval_ns) != previous.div_euclid(interval_ns);
        if begins_interval {
            // An average has the time at which its interval ends.
            self.emit_row(time - time.rem_euclid(interval_ns));
        }
        self.accumulate(values);
        begins_interval
    }

    fn accumulate(&mut self, values: &[f64]) {
        for (sum, value) in self.sums.iter_mut().zip(values) {
            if value.is_finite() {
                sum.total += value;
                sum.count += 1;
            }
        }
    }

    /// Turns the accumulated values, if there are any, into a row. A field without one is NaN.
    fn emit_row(&mut self, time: i64) {
        if self.sums.iter().any(|sum| sum.count > 0) {
            let means = self.sums.iter().map(|sum| sum.total / f64::from(sum.count)).collect();
            self.sums.fill(FieldSum::default());
            self.rows.push(time, means);
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_forecast::Zone;
    use tidewire_idl::{Encoding, Guid, SampleInfo, TypeSupport, Value, encode};
    use tidewire_types::line::{Cell, Row, Scalar};

    use super::*;
    use crate::forecast::rows::Forecasters;

    /// The next value of each field, after one payload a second.
    fn next_values(ty: &TypeHandle, payloads: impl Iterator<Item = Vec<u8>>) -> Vec<(String, f64)> {
        let empty = Forecasters::new(1, Zone::default());
        let mut topic = TopicSeries::new("plant", ty, &[], 1000, empty).unwrap();
        let mut total_fields = 0;
        for (sequence, payload) in (1..).zip(payloads) {
            let time = sequence as i64 * 1_000_000_000;
            let info = SampleInfo {
                source_time: time,
                reception_time: time,
                writer: Guid([1; 16]),
                sequence,
                key: Default::default(),
                state: InstanceState::Alive,
                point: "hall".into(),
            };
            let sample = Sample { info, payload: payload.into() };
            topic.push(&sample, i64::MAX, &mut total_fields, &DetectStats::default());
        }
        let key = topic.series.keys().next().unwrap().clone();
        let names = topic.fields(&key);
        let fields = &mut topic.series.get_mut(&key).unwrap().rows.fields;
        let values =
            fields.iter_mut().map(|it| it.forecast().unwrap().prediction.values[0].round());
        names.into_iter().zip(values).collect()
    }

    #[test]
    fn the_fields_of_lines_are_forecast_as_they_appear() {
        let lines = (0..60).map(|row| {
            let mut fields = vec![Cell { name: "bar".into(), value: Scalar::Number(3.0) }];
            if row >= 40 {
                fields.push(Cell { name: "celsius".into(), value: Scalar::Number(70.0) });
            }
            let mut payload = Vec::new();
            Row { point: "hall".into(), tags: "kiln=a".into(), fields }
                .encode(Encoding::default(), &mut payload);
            payload
        });
        let expected = [("kiln=a/bar".to_owned(), 3.0), ("kiln=a/celsius".to_owned(), 70.0)];
        assert_eq!(next_values(&Row::descriptor(), lines), expected);
    }

    #[test]
    fn joints_are_forecast_by_name_and_their_stamp_is_not() {
        let ty = tidewire_types::registry().get("sensor_msgs/msg/JointState").unwrap();
        let joints = serde_json::json!({"name": ["hip", "knee"], "effort": [4, 9]});
        let value = Value::from_json(&ty, &joints).unwrap();
        let payload = encode(&ty, &value, Encoding::default()).unwrap();
        let expected = [("effort[hip]".to_owned(), 4.0), ("effort[knee]".to_owned(), 9.0)];
        assert_eq!(next_values(&ty, std::iter::repeat_n(payload, 20)), expected);
    }
}
