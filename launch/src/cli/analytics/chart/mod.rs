//! Charts of time series. A command describes a [`Chart`], and has it drawn for a terminal or into
//! an HTML [`Page`].

mod page;
mod terminal;

pub use page::Page;
pub use terminal::terminal;

/// A chart does not grow beyond this many columns, however wide the terminal is.
const MAX_WIDTH: usize = 160;

/// The eight blocks of a sparkline, `▁` to `█`, are consecutive in Unicode.
const LOWEST_BLOCK: u32 = '▁' as u32;
const BLOCK_STEPS: f64 = 7.0;

/// The width of a chart on standard output.
pub fn width() -> usize {
    tidewire_edge::base::output::columns().min(MAX_WIDTH)
}

/// One field over time. Times are ns since the Unix epoch, ascending.
#[derive(Clone, Debug, Default)]
pub struct Chart {
    pub title: String,
    /// The values. NaN is a gap.
    pub points: Vec<(i64, f64)>,
    /// Values that are drawn faintly, for comparison.
    pub reference: Vec<(i64, f64)>,
    pub marks: Vec<Mark>,
    pub predictions: Vec<Prediction>,
    /// The time axis, if not that of the values. Charts that share it can be compared.
    pub times: Option<(i64, i64)>,
}

/// A highlighted time range.
#[derive(Clone, Debug)]
pub struct Mark {
    pub start: i64,
    pub end: i64,
    pub text: String,
}

/// A forecast value.
#[derive(Clone, Copy, Debug)]
pub struct Prediction {
    pub time: i64,
    pub value: f64,
    /// The bounds of its prediction interval.
    pub low: f64,
    pub high: f64,
}

/// The ranges of a chart's axes. Neither is empty.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Axes {
    first: i64,
    last: i64,
    low: f64,
    high: f64,
}

impl Axes {
    fn span_ns(&self) -> i64 {
        self.last.saturating_sub(self.first)
    }

    /// Where a time lies, from 0 at the left to 1 at the right.
    fn x_fraction(&self, time: i64) -> f64 {
        time.saturating_sub(self.first) as f64 / self.span_ns() as f64
    }

    /// Where a value lies, from 0 at the top to 1 at the bottom.
    fn y_fraction(&self, value: f64) -> f64 {
        (self.high - value) / (self.high - self.low)
    }

    fn shows(&self, mark: &Mark) -> bool {
        mark.end >= self.first && mark.start <= self.last
    }
}

impl Chart {
    /// The axes that hold all values, or `None` if there is nothing to draw.
    fn bounds(&self) -> Option<Axes> {
        let predictions =
            self.predictions.iter().flat_map(|&Prediction { time, value, low, high }| {
                [(time, value), (time, low), (time, high)]
            });
        let points = self.points.iter().chain(&self.reference).copied().chain(predictions);
        let mut points = points.filter(|(_, value)| value.is_finite());

        let (time, value) = points.next()?;
        let mut axes = Axes { first: time, last: time, low: value, high: value };
        for (time, value) in points {
            axes.first = axes.first.min(time);
            axes.last = axes.last.max(time);
            axes.low = axes.low.min(value);
            axes.high = axes.high.max(value);
        }
        if let Some((first, last)) = self.times {
            axes.first = axes.first.min(first);
            axes.last = axes.last.max(last);
        }

        // Positions are divided by the length of their axis, so a single time or value is padded.
        axes.last = axes.last.max(axes.first.saturating_add(1));
        if axes.low == axes.high {
            let padding = if axes.low == 0.0 { 1.0 } else { axes.low.abs() / 10.0 };
            axes.low -= padding;
            axes.high += padding;
        }
        Some(axes)
    }

    fn predicted_points(&self) -> impl Iterator<Item = (i64, f64)> {
        self.predictions.iter().map(|prediction| (prediction.time, prediction.value))
    }
}

/// A number in few characters.
pub use tidewire_detect::short_number as short;

/// Formats a time with the precision that suits an axis of `span` ns.
fn format_time(time: i64, span: i64) -> String {
    const MINUTE: i64 = 60_000_000_000;
    // The limits are 2 minutes, 4 hours and 2 days.
    let format = match span / MINUTE {
        ..2 => "%H:%M:%S%.3f",
        2..240 => "%H:%M:%S",
        240..2880 => "%b %d %H:%M",
        _ => "%Y-%m-%d",
    };
    let timestamp = jiff::Timestamp::from_nanosecond(i128::from(time));
    timestamp.map_or_else(|_| time.to_string(), |timestamp| timestamp.strftime(format).to_string())
}

/// Two sparklines on a common scale.
pub fn sparklines(one: &[f64], other: &[f64]) -> (String, String) {
    let values = || one.iter().chain(other).copied();
    let low = values().fold(f64::INFINITY, f64::min);
    let high = values().fold(f64::NEG_INFINITY, f64::max);
    let block = |value: &f64| {
        // Halving keeps the difference of extreme values finite.
        let fraction = (value / 2.0 - low / 2.0) / (high / 2.0 - low / 2.0);
        let step = if fraction.is_finite() { (fraction * BLOCK_STEPS).round() as u32 } else { 0 };
        char::from_u32(LOWEST_BLOCK + step).unwrap_or(' ')
    };
    (one.iter().map(block).collect(), other.iter().map(block).collect())
}

/// The value at which a sparkline ends, as its label.
pub fn last_value(values: &[f64]) -> String {
    values.last().map(|value| short(*value)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stretches_are_drawn_alike() {
        let (one, other) = sparklines(&[0.0, 5.0, 10.0], &[0.0, 70.0]);
        assert_eq!((&*one, &*other), ("▁▂▂", "▁█"));
        assert_eq!(sparklines(&[3.0], &[3.0]).0, "▁");
        assert_eq!(sparklines(&[f64::MAX], &[f64::MIN]), ("█".into(), "▁".into()));
        assert_eq!(sparklines(&[], &[]).0, "");
    }

    #[test]
    fn numbers_and_times_are_short() {
        let values = [0.0, 0.5, 12.345, -45_678.9, 2.5e9, 1e-7].map(short);
        assert_eq!(values, ["0", "0.500", "12.3", "-45679", "2.50e9", "1.00e-7"]);
        let day = 86_400_000_000_000;
        assert_eq!(
            [1, day / 24, day, 9 * day].map(|span| format_time(day, span)),
            ["00:00:00.000", "00:00:00", "Jan 02 00:00", "1970-01-02"]
        );
        assert!(Chart::default().bounds().is_none());
        let flat = Chart { points: vec![(5, 2.0), (6, f64::NAN)], ..Chart::default() };
        assert_eq!(flat.bounds(), Some(Axes { first: 5, last: 6, low: 1.8, high: 2.2 }));
    }
}
