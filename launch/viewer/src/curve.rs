//! One curve in Rerun: values over time, downsampled without losing peaks.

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
    moves: bool,
    /// The greatest absolute value.
    pub peak: f64,
    /// How many points were sent.
    pub sent: usize,
    times: Vec<i64>,
    values: Vec<f64>,
}

impl Curve {
    /// A curve of at most about `max_hz` points a second.
    pub fn new(entity: String, max_hz: f64) -> Self {
        Self {
            entity,
            downsampler: Downsampler::new(max_hz),
            moves: false,
            peak: 0.0,
            sent: 0,
            times: Vec::new(),
            values: Vec::new(),
        }
    }

    /// Takes a value; `time` is ns since the Unix epoch.
    pub fn push(&mut self, time: i64, value: f64) {
        if value.is_finite() {
            self.peak = self.peak.max(value.abs());
        }
        self.moves = true;
        let Self { downsampler, times, values, .. } = self;
        downsampler.push(time, value, |time, value| {
            times.push(time);
            values.push(value);
        });
    }

    fn close_interval(&mut self) {
        let Self { downsampler, times, values, .. } = self;
        downsampler.close_interval(|time, value| {
            times.push(time);
            values.push(value);
        });
    }

    /// Sends the buffered points. The open interval is sent too if no value has come since the last
    /// call, or if `at_once`.
    ///
    /// # Errors
    /// Rerun refused them.
    pub fn send(&mut self, stream: &RecordingStream, at_once: bool) -> Result<(), ViewError> {
        if !std::mem::take(&mut self.moves) || at_once {
            self.close_interval();
        }
        if self.times.is_empty() {
            return Ok(());
        }
        match (self.sent, self.times.len()) {
            (0, 1) => {
                let dot = SeriesLines::new().with_widths([DOT_WIDTH]);
                stream.log_static(self.entity.as_str(), &dot)?;
            }
            (1, _) => {
                stream.log_static(self.entity.as_str(), &SeriesLines::clear_fields())?;
            }
            _ => {}
        }
        self.sent += self.times.len();
        let times = std::mem::take(&mut self.times);
        let values = std::mem::take(&mut self.values);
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
    interval: i64,
    until: i64,
    low: (i64, f64),
    high: (i64, f64),
    any: bool,
}

impl Downsampler {
    /// At most about `max_hz` points per second come out; 0 or less keeps every point.
    pub fn new(max_hz: f64) -> Self {
        // Two points leave an interval, so it is twice as long as the wanted spacing.
        let interval = if max_hz > 0.0 { (2e9 / max_hz) as i64 } else { 0 };
        Self { interval, until: i64::MIN, low: (0, 0.0), high: (0, 0.0), any: false }
    }

    /// Takes a point and hands out those of the interval it closes.
    pub fn push(&mut self, time: i64, value: f64, mut out: impl FnMut(i64, f64)) {
        if self.interval == 0 {
            return out(time, value);
        }
        if self.any && time < self.until {
            if value < self.low.1 {
                self.low = (time, value);
            }
            if value > self.high.1 {
                self.high = (time, value);
            }
            return;
        }
        self.close_interval(&mut out);
        self.until = time.saturating_add(self.interval);
        self.low = (time, value);
        self.high = (time, value);
        self.any = true;
    }

    /// Closes the interval without a later point, and hands out its points.
    pub fn close_interval(&mut self, mut out: impl FnMut(i64, f64)) {
        if !std::mem::take(&mut self.any) {
            return;
        }
        let (first, second) =
            if self.low.0 <= self.high.0 { (self.low, self.high) } else { (self.high, self.low) };
        out(first.0, first.1);
        if second.0 > first.0 {
            out(second.0, second.1);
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
