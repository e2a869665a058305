//! Turns the samples of a topic into the series that are forecast.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_forecast::{ForecastOptions, Grid, GridForecaster, Zone};
use tidewire_idl::{InstanceState, Sample, TypeHandle, TypeSupport};
use tidewire_stream::Extractor;
use tidewire_types::line::Row;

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
        if ty.name == Row::TYPE_NAME && fields.is_empty() {
            return Err(DetectError::Lines { topic: name.into() });
        }
        Ok(Self {
            name: name.into(),
            extractor: crate::fields::extractor(ty, fields)?,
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
        stats.samples.fetch_add(1, Relaxed);
        if sample.info.state != InstanceState::Alive {
            return None;
        }
        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return None;
        };
        let count = row.values.len();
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
        let series = self.series.entry(key.clone()).or_insert_with(|| {
            *watched += count;
            if *watched >= MAX_FIELDS {
                tracing::warn!(
                    "there are more than {MAX_FIELDS} fields in all series: the others are not forecast"
                );
            }
            Series { rows: self.empty.clone(), sums: vec![(0.0, 0); count], last: time }
        });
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

    pub fn column(&self, field: usize) -> impl Iterator<Item = (i64, f64)> {
        self.rows.iter().map(move |(time, values)| (*time, values[field]))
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
        let replay = |field: usize| {
            let mut forecaster = GridForecaster::new(self.options, grid, self.zone.clone());
            self.recent.column(field).for_each(|(time, value)| forecaster.push(time, value));
            forecaster
        };
        self.fields = (0..self.recent.rows[0].1.len()).map(replay).collect();
        self.grid = Some(grid);
    }
}

impl Rows for Forecasters {
    fn push(&mut self, time: i64, values: Vec<f64>) {
        self.fields.iter_mut().zip(&values).for_each(|(field, value)| field.push(time, *value));
        self.recent.push(time, values);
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
