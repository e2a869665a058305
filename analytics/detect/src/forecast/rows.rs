//! What becomes of the averaged rows of one series: [`RowBuffer`] only keeps them, and
//! [`Forecasters`] forecasts each of their fields.
//!
//! A forecaster needs a *grid*: evenly spaced times that fit the rows. The grid is estimated from
//! the rows themselves, so the forecasters start again when the estimate changes.

use std::collections::VecDeque;

use tidewire_forecast::{ForecastOptions, Grid, GridForecaster, Zone};

/// The grid is checked at every row up to this many, and then whenever their number has doubled.
const FIRST_ROWS: usize = 16;
/// Once the buffer is full, the grid is checked once in this many rows.
const GRID_CHECK_ROWS: usize = 64;

/// Takes the averaged rows of a series, in time order.
pub(crate) trait RowConsumer: Clone {
    fn push(&mut self, time: i64, values: Vec<f64>);
}

/// The last rows of a series.
#[derive(Clone)]
pub(crate) struct RowBuffer {
    rows: VecDeque<(i64, Vec<f64>)>,
    limit: usize,
}

impl RowBuffer {
    pub fn new(limit: usize) -> Self {
        Self { rows: VecDeque::new(), limit }
    }

    /// The grid that fits the rows, or `None` without two different times.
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

impl RowConsumer for RowBuffer {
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
    recent: RowBuffer,
    /// The number of rows so far.
    count: usize,
    grid: Option<Grid>,
    /// One forecaster for each field. There are none until there is a grid.
    pub fields: Vec<GridForecaster>,
}

impl Forecasters {
    pub fn new(steps: usize, zone: Zone) -> Self {
        let options = ForecastOptions { steps, ..ForecastOptions::default() };
        let recent = RowBuffer::new(Grid::FIT_ROWS);
        Self { options, zone, recent, count: 0, grid: None, fields: Vec::new() }
    }

    /// Starts again from the recent rows if they no longer fit the grid.
    pub fn check_grid(&mut self) {
        let Some(grid) = self.recent.grid() else { return };
        if self.grid.is_some_and(|old| self.may_keep_grid(old, grid)) {
            return;
        }
        self.grid = Some(grid);
        self.fields.clear();
        self.add_missing_fields();
    }

    /// Whether the buffer still has every row, so that starting again loses nothing.
    fn has_all_rows(&self) -> bool {
        self.count <= Grid::FIT_ROWS
    }

    fn may_keep_grid(&self, old: Grid, new: Grid) -> bool {
        if self.has_all_rows() {
            return old.agrees_with(&new);
        }
        // Starting again would lose history, so the rate must have changed by half.
        let shorter_step = old.step().min(new.step()).unsigned_abs();
        old.step().abs_diff(new.step()) <= shorter_step / 2
    }

    fn is_grid_check_due(&self) -> bool {
        if self.has_all_rows() {
            self.count < FIRST_ROWS || self.count.is_power_of_two()
        } else {
            self.count.is_multiple_of(GRID_CHECK_ROWS)
        }
    }

    /// Starts a forecaster from the recent rows for each field that has none.
    fn add_missing_fields(&mut self) {
        let Some(grid) = self.grid else { return };
        for field in self.fields.len()..self.recent.width() {
            let mut forecaster = GridForecaster::new(self.options, grid, self.zone.clone());
            for (time, value) in self.recent.column(field) {
                forecaster.push(time, value);
            }
            self.fields.push(forecaster);
        }
    }
}

impl RowConsumer for Forecasters {
    fn push(&mut self, time: i64, values: Vec<f64>) {
        for (forecaster, value) in self.fields.iter_mut().zip(&values) {
            forecaster.push(time, *value);
        }
        // A new forecaster gets this row from the buffer.
        self.recent.push(time, values);
        self.add_missing_fields();
        self.count += 1;

        if self.is_grid_check_due() || self.grid.is_none() {
            self.check_grid();
        }
    }
}
