//! Turns the samples of a topic into the series that are forecast.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_forecast::{ForecastOptions, Grid, GridForecaster, Zone};
use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_stream::Extractor;

use crate::fields::{LeftOutNotice, growing_extractor};
use crate::online::MAX_CLOCK_SKEW_NS;
use crate::{DetectError, DetectStats, point};

/// Limits the forecast fields, summed over all series.
const MAX_FIELDS: usize = 2000;

/// The grid of a long series is checked once in this many rows.
const GRID_CHECK_ROWS: usize = 64;

/// A collection point, and the key of an instance.
pub(crate) type Key = (Arc<str>, Arc<str>);

/// What takes the averaged rows of a series.
pub(crate) trait Rows: Clone {
    fn push(&mut self, time: i64, values: Vec<f64>);
}

/// The series of one topic or table.
pub(crate) struct Topic<T> {
    pub name: Arc<str>,
    extractor: Extractor,
    left_out: LeftOutNotice,
    every: i64,
    /// What a new series starts with.
    empty: T,
    pub series: BTreeMap<Key, Series<T>>,
}

pub(crate) struct Series<T> {
    pub rows: T,
    /// Sums and counts of the samples since the last row.
    sums: Vec<(f64, u32)>,
    /// The last sample's time.
    last: i64,
}

impl<T: Rows> Topic<T> {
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
            left_out: LeftOutNotice::default(),
            every: every_ms.max(1).saturating_mul(1_000_000),
            empty,
            series: BTreeMap::new(),
        })
    }

    /// The names of a series' fields.
    pub fn fields(&self, (_, group): &Key) -> Vec<String> {
        let name = |name: &String| match group.is_empty() {
            true => name.clone(),
            false => format!("{group}/{name}"),
        };
        self.extractor.fields().iter().map(name).collect()
    }

    /// Takes a sample. Returns the key of its series if it completes a row.
    pub fn push(
        &mut self,
        sample: &Sample,
        now: i64,
        watched: &mut usize,
        stats: &DetectStats,
    ) -> Option<Key> {
        let completed = self.add_to_series(sample, now, watched, stats);
        self.left_out.update(&self.name, &self.extractor);
        completed
    }

    fn add_to_series(
        &mut self,
        sample: &Sample,
        now: i64,
        watched: &mut usize,
        stats: &DetectStats,
    ) -> Option<Key> {
        stats.samples.fetch_add(1, Relaxed);
        if sample.info.state != InstanceState::Alive {
            return None;
        }
        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return None;
        };
        let key = (Arc::from(point::of_sample(&sample.info, row.point)), Arc::from(row.group));
        if !row.concerned {
            return None;
        }
        if *watched >= MAX_FIELDS && !self.series.contains_key(&key) {
            return None;
        }
        let time = sample.info.source_time;
        let is_ahead = time.saturating_sub(now) > MAX_CLOCK_SKEW_NS;
        if is_ahead || self.series.get(&key).is_some_and(|series| time < series.last) {
            stats.late.fetch_add(1, Relaxed);
            return None;
        }
        let series = self.series.entry(key.clone()).or_insert_with(|| Series {
            rows: self.empty.clone(),
            sums: Vec::new(),
            last: time,
        });
        series.widen(row.values.len(), watched);
        // Slow topics are not averaged. An average has the time at which its interval ends.
        let last = std::mem::replace(&mut series.last, time);
        let is_slow = time.saturating_sub(last) >= self.every / 10 * 9;
        let is_over = time.div_euclid(self.every) != last.div_euclid(self.every);
        if is_slow {
            series.close(last);
        } else if is_over {
            series.close(time - time.rem_euclid(self.every));
        }
        for ((sum, count), value) in series.sums.iter_mut().zip(row.values) {
            if value.is_finite() {
                (*sum, *count) = (*sum + value, *count + 1);
            }
        }
        if is_slow {
            series.close(time);
        }
        (is_slow || is_over).then_some(key)
    }
}

impl<T: Rows> Series<T> {
    /// Adds the fields that a sample is the first to have, unless all series together have reached the limit.
    fn widen(&mut self, fields: usize, watched: &mut usize) {
        if fields <= self.sums.len() || *watched >= MAX_FIELDS {
            return;
        }
        *watched += fields - self.sums.len();
        self.sums.resize(fields, (0.0, 0));
        if *watched >= MAX_FIELDS {
            tracing::warn!(
                "there are more than {MAX_FIELDS} fields in all series: the others are not forecast"
            );
        }
    }

    /// Turns the accumulated samples into a row.
    fn close(&mut self, time: i64) {
        if self.sums.iter().any(|(_, count)| *count > 0) {
            let means = self.sums.iter_mut().map(std::mem::take);
            self.rows.push(time, means.map(|(sum, count)| sum / f64::from(count)).collect());
        }
    }
}

/// The last rows of a series.
#[derive(Clone)]
pub(crate) struct Recent {
    rows: VecDeque<(i64, Vec<f64>)>,
    limit: usize,
}

impl Recent {
    pub fn new(limit: usize) -> Self {
        Self { rows: VecDeque::new(), limit }
    }

    /// Their grid. `None` without two different times.
    pub fn grid(&self) -> Option<Grid> {
        let mut times: Vec<i64> = self.rows.iter().map(|(time, _)| *time).collect();
        times.dedup();
        (times.len() > 1).then(|| Grid::fit(&times))
    }

    /// The number of fields. Rows only get longer.
    fn width(&self) -> usize {
        self.rows.back().map_or(0, |(_, values)| values.len())
    }

    /// The values of a field, which is NaN in the rows before its first.
    pub fn column(&self, field: usize) -> impl Iterator<Item = (i64, f64)> {
        let rows = self.rows.iter();
        rows.map(move |(time, values)| (*time, values.get(field).copied().unwrap_or(f64::NAN)))
    }
}

impl Rows for Recent {
    fn push(&mut self, time: i64, values: Vec<f64>) {
        if self.rows.len() == self.limit {
            self.rows.pop_front();
        }
        self.rows.push_back((time, values));
    }
}

/// The forecasters of a series' fields, on a grid that follows from its rows so far.
#[derive(Clone)]
pub(crate) struct Forecasters {
    options: ForecastOptions,
    zone: Zone,
    recent: Recent,
    /// The number of rows so far.
    count: usize,
    grid: Option<Grid>,
    /// Empty until there is a grid.
    pub fields: Vec<GridForecaster>,
}

impl Forecasters {
    pub fn new(steps: usize, zone: Zone) -> Self {
        let options = ForecastOptions { steps, ..ForecastOptions::default() };
        let recent = Recent::new(Grid::FIT_ROWS);
        Self { options, zone, recent, count: 0, grid: None, fields: Vec::new() }
    }

    /// Starts again from the recent rows if they have another grid. Once that would lose history,
    /// the rate must have changed by half.
    pub fn check_grid(&mut self) {
        let Some(grid) = self.recent.grid() else { return };
        let is_good = |old: Grid| match self.count <= Grid::FIT_ROWS {
            true => old.agrees_with(&grid),
            false => {
                old.step().abs_diff(grid.step()) <= old.step().min(grid.step()).unsigned_abs() / 2
            }
        };
        if self.grid.is_some_and(is_good) {
            return;
        }
        self.grid = Some(grid);
        self.fields.clear();
        self.add_missing_fields();
    }

    /// Starts a forecaster from the recent rows for each field that has none.
    fn add_missing_fields(&mut self) {
        let Some(grid) = self.grid else { return };
        for field in self.fields.len()..self.recent.width() {
            let mut forecaster = GridForecaster::new(self.options, grid, self.zone.clone());
            self.recent.column(field).for_each(|(time, value)| forecaster.push(time, value));
            self.fields.push(forecaster);
        }
    }
}

impl Rows for Forecasters {
    fn push(&mut self, time: i64, values: Vec<f64>) {
        self.fields.iter_mut().zip(&values).for_each(|(field, value)| field.push(time, *value));
        self.recent.push(time, values);
        self.add_missing_fields();
        self.count += 1;
        let is_due = match self.count <= Grid::FIT_ROWS {
            true => self.count < 16 || self.count.is_power_of_two(),
            false => self.count.is_multiple_of(GRID_CHECK_ROWS),
        };
        if is_due || self.grid.is_none() {
            self.check_grid();
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_idl::{Encoding, Guid, SampleInfo, TypeSupport, Value, encode};
    use tidewire_types::line::{Cell, Row, Scalar};

    use super::*;

    /// The next value of each field, after one payload a second.
    fn next_values(ty: &TypeHandle, payloads: impl Iterator<Item = Vec<u8>>) -> Vec<(String, f64)> {
        let empty = Forecasters::new(1, Zone::default());
        let mut topic = Topic::new("plant", ty, &[], 1000, empty).unwrap();
        let mut watched = 0;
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
            topic.push(&sample, i64::MAX, &mut watched, &DetectStats::default());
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
