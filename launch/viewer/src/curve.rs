//! One curve in Rerun: values over time, downsampled without losing peaks.
//!
//! Time is cut into intervals, of which only the least and the greatest value are kept. The latest
//! interval is *open*, since more values may fall into it. The points of closed intervals are
//! buffered, and sent to Rerun as columns. Times are in ns since the Unix epoch.

use rerun::{RecordingStream, Scalars, SeriesLines, TimeColumn};

use crate::ViewError;
use crate::scene::TIMELINE;

/// Width of a curve that is a single point, which would otherwise be hard to see.
const DOT_WIDTH: f32 = 8.0;

/// The buffered values of one entity.
pub struct Curve {
    entity: String,
    downsampler: Downsampler,
    /// Whether a value has come since the last flush.
    has_new_values: bool,
    /// The greatest absolute value.
    pub peak: f64,
    /// How many points were sent.
    pub sent: usize,
    unsent: PointColumns,
}

#[derive(Default)]
struct PointColumns {
    times: Vec<i64>,
    values: Vec<f64>,
}

impl PointColumns {
    fn push(&mut self, time: i64, value: f64) {
        self.times.push(time);
        self.values.push(value);
    }
}

impl Curve {
    /// A curve of at most about `max_hz` points a second.
    pub fn new(entity: String, max_hz: f64) -> Self {
        Self {
            entity,
            downsampler: Downsampler::new(max_hz),
            has_new_values: false,
            peak: 0.0,
            sent: 0,
            unsent: PointColumns::default(),
        }
    }

    pub fn push(&mut self, time: i64, value: f64) {
        if value.is_finite() {
            self.peak = self.peak.max(value.abs());
        }
        self.has_new_values = true;
        self.downsampler.push(time, value, |time, value| self.unsent.push(time, value));
    }

    /// Sends the buffered points. The open interval is sent too if no value has come since the last
    /// call, or if `is_final`.
    ///
    /// # Errors
    /// Rerun refused them.
    pub fn send(&mut self, stream: &RecordingStream, is_final: bool) -> Result<(), ViewError> {
        if !self.has_new_values || is_final {
            self.downsampler.close_interval(|time, value| self.unsent.push(time, value));
        }
        self.has_new_values = false;
        let count = self.unsent.times.len();
        if count == 0 {
            return Ok(());
        }

        // A lone point is drawn as a thick dot, until a second one makes it a line.
        if self.sent == 0 && count == 1 {
            let dot = SeriesLines::new().with_widths([DOT_WIDTH]);
            stream.log_static(self.entity.as_str(), &dot)?;
        } else if self.sent == 1 {
            stream.log_static(self.entity.as_str(), &SeriesLines::clear_fields())?;
        }

        self.sent += count;
        let PointColumns { times, values } = std::mem::take(&mut self.unsent);
        let columns = Scalars::new(values)
            .columns_of_unit_batches()
            .map_err(|error| ViewError::Rerun(error.to_string()))?;
        let time = TimeColumn::new_timestamp_nanos_since_epoch(TIMELINE, times);
        stream.send_columns(self.entity.as_str(), [time], columns)?;
        Ok(())
    }
}

/// Min-max downsampling: keeps the least and the greatest value of each interval, in their order.
pub struct Downsampler {
    /// With a length of 0, every point is kept.
    interval_ns: i64,
    open: Option<OpenInterval>,
}

struct OpenInterval {
    end: i64,
    low: CurvePoint,
    high: CurvePoint,
}

#[derive(Clone, Copy)]
struct CurvePoint {
    time: i64,
    value: f64,
}

impl Downsampler {
    /// At most about `max_hz` points per second come out; 0 or less keeps every point.
    pub fn new(max_hz: f64) -> Self {
        // Two points leave an interval, so it is twice as long as the wanted spacing.
        let interval_ns = if max_hz > 0.0 { (2e9 / max_hz) as i64 } else { 0 };
        Self { interval_ns, open: None }
    }

    /// Takes a point and hands out those of the interval it closes.
    pub fn push(&mut self, time: i64, value: f64, mut emit: impl FnMut(i64, f64)) {
        if self.interval_ns == 0 {
            return emit(time, value);
        }

        let point = CurvePoint { time, value };
        if let Some(open) = &mut self.open
            && time < open.end
        {
            if value < open.low.value {
                open.low = point;
            }
            if value > open.high.value {
                open.high = point;
            }
            return;
        }

        self.close_interval(&mut emit);
        let end = time.saturating_add(self.interval_ns);
        self.open = Some(OpenInterval { end, low: point, high: point });
    }

    /// Closes the interval without a later point, and hands out its points.
    pub fn close_interval(&mut self, mut emit: impl FnMut(i64, f64)) {
        let Some(OpenInterval { low, high, .. }) = self.open.take() else { return };
        let (first, second) = if low.time <= high.time { (low, high) } else { (high, low) };
        emit(first.time, first.value);
        if second.time > first.time {
            emit(second.time, second.value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thinning_keeps_the_peak_and_the_order() {
        let mut downsampler = Downsampler::new(100.0);
        let mut kept = Vec::new();
        for i in 0..1000_i64 {
            let value = if i == 500 { 9.0 } else { (i % 3) as f64 };
            downsampler.push(i * 1_000_000, value, |time, value| kept.push((time, value)));
        }
        assert!(kept.contains(&(500_000_000, 9.0)), "the one peak must survive");
        assert!(kept.windows(2).all(|pair| pair[0].0 < pair[1].0), "times must rise");
        assert!((80..=100).contains(&kept.len()), "one second at 100 Hz, got {}", kept.len());
    }

    #[test]
    fn no_limit_keeps_every_point() {
        let mut downsampler = Downsampler::new(0.0);
        let mut kept = 0;
        (0..10).for_each(|i| downsampler.push(i, 1.0, |_, _| kept += 1));
        assert_eq!(kept, 10);
    }
}
