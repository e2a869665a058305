//! Joins another topic of a machine to the rows of a model's own topic, in training and detection.
//!
//! Such a topic is a *companion*, as the commands are to the odometry. Each row gets the companion's
//! last values up to its own time.

use std::collections::{HashMap, VecDeque};

use tidewire_qos::names::ros_topic;

use crate::series_id::SeriesId;

/// The name of a companion's field among those of a model, as in `/cmd_vel:linear.x`.
pub(crate) fn joined_name(topic: &str, field: &str) -> String {
    format!("{}:{field}", ros_topic(topic).unwrap_or(topic))
}

/// The samples of one companion that rows may still ask for.
pub(crate) struct CompanionValues {
    fields: usize,
    is_per_machine: bool,
    /// The samples of each machine with their times, oldest first.
    series: HashMap<SeriesId, VecDeque<(i64, Vec<f64>)>>,
    samples: usize,
}

impl CompanionValues {
    /// Unless it `is_per_machine`, all samples are those of one machine, whoever has written them.
    pub fn new(fields: usize, is_per_machine: bool) -> Self {
        Self { fields, is_per_machine, series: HashMap::new(), samples: 0 }
    }

    fn key(&self, id: &SeriesId) -> SeriesId {
        if self.is_per_machine { id.clone() } else { SeriesId::new("", "") }
    }

    /// Takes a sample, in which NaN leaves a field as it was. At most `max_samples` are kept.
    pub fn push(&mut self, id: &SeriesId, time: i64, values: &[f64], max_samples: usize) {
        if self.samples >= max_samples {
            self.make_room();
        }
        let key = self.key(id);
        let samples = self.series.entry(key).or_default();
        let mut merged =
            samples.back().map_or(vec![f64::NAN; self.fields], |(_, last)| last.clone());
        for (field, value) in merged.iter_mut().zip(values).filter(|(_, value)| !value.is_nan()) {
            *field = *value;
        }

        // After a clock was set back, the samples from its future would never be passed.
        let kept = samples.partition_point(|(earlier, _)| *earlier <= time);
        self.samples -= samples.drain(kept..).count();
        samples.push_back((time, merged));
        self.samples += 1;
    }

    /// Drops the older half of the samples of the machine that has most, since no row asks for them.
    fn make_room(&mut self) {
        if let Some(samples) = self.series.values_mut().max_by_key(|samples| samples.len()) {
            self.samples -= samples.drain(..samples.len().div_ceil(2)).count();
        }
        self.series.retain(|_, samples| !samples.is_empty());
    }

    /// The time of a machine's last sample.
    pub fn newest(&self, id: &SeriesId) -> Option<i64> {
        self.series.get(&self.key(id))?.back().map(|(time, _)| *time)
    }

    /// Appends the values that a machine had at a time to `row`, and forgets the earlier ones. They
    /// are NaN before its first sample.
    pub fn append_to(&mut self, row: &mut Vec<f64>, id: &SeriesId, time: i64) {
        let key = self.key(id);
        let end = row.len() + self.fields;
        if let Some(samples) = self.series.get_mut(&key) {
            let passed = samples.partition_point(|(earlier, _)| *earlier <= time);
            if passed > 0 {
                self.samples -= samples.drain(..passed - 1).count();
                row.extend(&samples[0].1);
            }
        }
        row.resize(end, f64::NAN);
    }
}
