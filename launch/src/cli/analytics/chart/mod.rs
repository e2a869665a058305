//! Time-series charts, for a terminal or an HTML page.

mod page;
mod terminal;

pub use page::{Page, page};
pub use terminal::terminal;

/// The width of a chart on standard output.
pub fn width() -> usize {
    crate::base::output::columns().min(160)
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

impl Chart {
    /// The ranges of the time and value axes; `None` if there is nothing to draw.
    fn bounds(&self) -> Option<((i64, i64), (f64, f64))> {
        let predictions = self
            .predictions
            .iter()
            .flat_map(|it| [it.value, it.low, it.high].map(|value| (it.time, value)));
        let all = self.points.iter().chain(&self.reference).copied().chain(predictions);
        let all = all.filter(|(_, value)| value.is_finite());
        let (mut times, mut values) = ((i64::MAX, i64::MIN), (f64::INFINITY, f64::NEG_INFINITY));
        for (time, value) in all {
            times = (times.0.min(time), times.1.max(time));
            values = (values.0.min(value), values.1.max(value));
        }
        if times.0 > times.1 {
            return None;
        }
        if let Some((first, last)) = self.times {
            times = (times.0.min(first), times.1.max(last));
        }
        if values.0 == values.1 {
            let padding = if values.0 == 0.0 { 1.0 } else { values.0.abs() / 10.0 };
            values = (values.0 - padding, values.1 + padding);
        }
        Some(((times.0, times.1.max(times.0.saturating_add(1))), values))
    }
}

/// A number in few characters.
pub use tidewire_detect::short_number as short;

/// Formats a time with the precision that suits an axis of `span` ns.
fn format_time(time: i64, span: i64) -> String {
    const MINUTE: i64 = 60_000_000_000;
    let format = match span / MINUTE {
        ..2 => "%H:%M:%S%.3f",
        2..240 => "%H:%M:%S",
        240..2880 => "%b %d %H:%M",
        _ => "%Y-%m-%d",
    };
    let at = jiff::Timestamp::from_nanosecond(i128::from(time));
    at.map_or_else(|_| time.to_string(), |at| at.strftime(format).to_string())
}

/// Two sparklines on a common scale.
pub fn sparks(one: &[f64], other: &[f64]) -> (String, String) {
    let all = || one.iter().chain(other).copied();
    let (low, high) =
        (all().fold(f64::INFINITY, f64::min), all().fold(f64::NEG_INFINITY, f64::max));
    let block = |value: &f64| {
        let part = (value / 2.0 - low / 2.0) / (high / 2.0 - low / 2.0);
        let block = if part.is_finite() { (part * 7.0).round() as u32 } else { 0 };
        char::from_u32(0x2581 + block).unwrap_or(' ')
    };
    (one.iter().map(block).collect(), other.iter().map(block).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stretches_are_drawn_alike() {
        let (one, other) = sparks(&[0.0, 5.0, 10.0], &[0.0, 70.0]);
        assert_eq!((&*one, &*other), ("▁▂▂", "▁█"));
        assert_eq!(sparks(&[3.0], &[3.0]).0, "▁");
        assert_eq!(sparks(&[f64::MAX], &[f64::MIN]), ("█".into(), "▁".into()));
        assert_eq!(sparks(&[], &[]).0, "");
    }

    #[test]
    fn numbers_and_times_are_short() {
        let all = [0.0, 0.5, 12.345, -45_678.9, 2.5e9, 1e-7].map(short);
        assert_eq!(all, ["0", "0.500", "12.3", "-45679", "2.50e9", "1.00e-7"]);
        let day = 86_400_000_000_000;
        assert_eq!(
            [1, day / 24, day, 9 * day].map(|span| format_time(day, span)),
            ["00:00:00.000", "00:00:00", "Jan 02 00:00", "1970-01-02"]
        );
        assert!(Chart::default().bounds().is_none());
        let flat = Chart { points: vec![(5, 2.0), (6, f64::NAN)], ..Chart::default() };
        assert_eq!(flat.bounds(), Some(((5, 6), (1.8, 2.2))));
    }
}
