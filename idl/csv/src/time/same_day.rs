//! Spares most rows the parsing of their date, since it is that of the row before.

use jiff::civil::{Date, Time};

use super::format::{ParsedTime, TimeFormat};
use super::spec::TimeSpec;

/// The length of `2026-05-01`. A longer text before a time of day could be more than a date.
const MAX_DATE_BYTES: usize = 10;

/// Parses times as their format does, and remembers the last date.
#[derive(Clone, Debug, Default)]
pub(super) struct SameDay {
    /// The date as it was written, with the character that ends it.
    prefix: String,
    date: Option<Date>,
}

impl SameDay {
    /// IMPORTANT: each call must pass the same format.
    pub fn parse(&mut self, spec: &TimeSpec, text: &str) -> Option<ParsedTime> {
        if let Some(date) = self.date
            && let Some(clock) = text.strip_prefix(&self.prefix).and_then(plain_clock)
        {
            return Some(ParsedTime::Civil(date.to_datetime(clock)));
        }

        let parsed = spec.format.parse(text, spec.decimal)?;
        if let ParsedTime::Civil(civil) = parsed
            && matches!(spec.format, TimeFormat::Iso | TimeFormat::Ordered(_))
            && let Some(date_len) = text.bytes().position(|byte| matches!(byte, b' ' | b'T'))
            && date_len <= MAX_DATE_BYTES
            && plain_clock(&text[date_len + 1..]) == Some(civil.time())
        {
            text[..=date_len].clone_into(&mut self.prefix);
            self.date = Some(civil.date());
        }
        Some(parsed)
    }
}

/// Parses `08:30`, `08:30:15` and `08:30:15.25`.
fn plain_clock(text: &str) -> Option<Time> {
    let [h1, h2, b':', m1, m2, rest @ ..] = text.as_bytes() else { return None };
    let (second, nanosecond) = match rest {
        [] => (0, 0),
        [b':', s1, s2] => (digits(&[*s1, *s2])?, 0),
        [b':', s1, s2, b'.' | b',', fraction @ ..] if matches!(fraction.len(), 1..=9) => {
            (digits(&[*s1, *s2])?, digits(fraction)? * 10_i32.pow(9 - fraction.len() as u32))
        }
        _ => return None,
    };
    let hour = digits(&[*h1, *h2])?;
    let minute = digits(&[*m1, *m2])?;
    Time::new(hour as i8, minute as i8, second as i8, nanosecond).ok()
}

/// The number that up to nine digits make.
#[inline]
fn digits(bytes: &[u8]) -> Option<i32> {
    bytes.iter().try_fold(0, |number, byte| {
        byte.is_ascii_digit().then(|| 10 * number + i32::from(byte - b'0'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::TimeColumns;
    use crate::time::datetime::DateOrder;

    #[test]
    fn a_remembered_date_changes_no_time() {
        let dates =
            ["01.05.2026 ", "01.05.26 ", "13/5/26 ", "2026-05-01T", "20260501 ", "1-May-26 "];
        let clocks = [
            "08:30:15",
            "08:30",
            "23:59:59.5",
            "23:59:59,123456789",
            "23:59:59.1234567891",
            "23:59:60",
            "24:00",
            "25:00:00",
            "8:30",
            "08:30 PM",
            "08:30:15Z",
            "08:30:15.",
            "08:30.5",
            "0a:30",
            "",
        ];
        let ordered = DateOrder::ALL.map(TimeFormat::Ordered);
        for format in ordered.into_iter().chain([TimeFormat::Iso]) {
            let spec = TimeSpec {
                columns: TimeColumns::One(0),
                format,
                decimal: '.',
                zone: jiff::tz::TimeZone::UTC,
                zone_cell: None,
                series_cells: Vec::new(),
                is_descending: false,
                rejected_eras: None,
            };
            let mut same_day = SameDay::default();
            for text in dates.iter().flat_map(|date| clocks.map(|clock| format!("{date}{clock}"))) {
                let remembered = same_day.parse(&spec, &text).map(ParsedTime::civil);
                assert_eq!(
                    remembered,
                    spec.format.parse(&text, '.').map(ParsedTime::civil),
                    "{text}"
                );
            }
            assert!(same_day.date.is_some());
        }
    }
}
