//! Parses durations and times on the command line. Most functions here are value parsers for clap,
//! which shows their errors to the user.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use tidewire_text::duration::parse_duration;

use super::error::Usage;

/// The options `--from` and `--to`, in ns since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
#[group(skip)]
pub struct TimeRange {
    /// Begin at this time: 2026-11-22T10:00:00Z, 2026-11-22, or 10m for 10 minutes ago
    #[arg(long, value_name = "TIME", value_parser = instant)]
    pub from: Option<i64>,
    /// End before this time
    #[arg(long, value_name = "TIME", value_parser = instant)]
    pub to: Option<i64>,
}

impl TimeRange {
    /// The inclusive start and the exclusive end.
    pub fn times(self) -> Result<(Option<i64>, Option<i64>), Usage> {
        if let Some(from) = self.from
            && let Some(to) = self.to
            && from >= to
        {
            return Err(Usage("the time range is empty: --to is not after --from".into()));
        }
        Ok((self.from, self.to))
    }

    /// Refuses a range in a command that reads no recording.
    pub fn needs(self, recording: Option<&Path>) -> Result<(), Usage> {
        if recording.is_none() && (self.from.is_some() || self.to.is_some()) {
            return Err(Usage("--from and --to select from a recording: name it with -d".into()));
        }
        Ok(())
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a duration; write for example 10s, 500ms, 1.5m, 2h, 7d or plain seconds")]
pub struct InvalidDuration(String);

/// Parses a duration with a unit, or plain seconds (`10`).
pub fn duration(text: &str) -> Result<Duration, InvalidDuration> {
    let text = text.trim();
    let is_number = text.chars().all(|c| c.is_ascii_digit() || c == '.');
    let implied_unit = if is_number { "s" } else { "" };
    parse_duration(&format!("{text}{implied_unit}")).ok_or_else(|| InvalidDuration(text.to_owned()))
}

/// Parses a [`duration`] into seconds.
pub fn seconds(text: &str) -> Result<f64, InvalidDuration> {
    duration(text).map(|duration| duration.as_secs_f64())
}

/// Parses like [`seconds`], but also takes any floating-point number. The caller checks its range.
pub fn float_seconds(text: &str) -> Result<f64, InvalidDuration> {
    text.parse().or_else(|_| seconds(text))
}

/// Parses an RFC 3339 time into ns since the Unix epoch. A time without a zone, such as
/// `2026-11-22`, is UTC; `30d` is 30 days ago.
pub fn instant(text: &str) -> Result<i64, Usage> {
    let timestamp = text.parse::<Timestamp>().ok().or_else(|| as_utc(text)).or_else(|| ago(text));
    let time = timestamp.and_then(|timestamp| i64::try_from(timestamp.as_nanosecond()).ok());
    time.ok_or_else(|| {
        let what = "is not a time: write RFC 3339, such as 2026-11-22T10:00:00Z, a day, or 30d for 30 days ago";
        Usage(format!("`{text}` {what}"))
    })
}

/// Whether [`instant`] counts this text back from the present.
pub fn is_age(text: &str) -> bool {
    ago(text).is_some()
}

/// Reads a date, or a date and a time without a zone.
fn as_utc(text: &str) -> Option<Timestamp> {
    let civil: jiff::civil::DateTime = text.parse().ok()?;
    Some(civil.to_zoned(jiff::tz::TimeZone::UTC).ok()?.timestamp())
}

/// Reads a duration with a unit as that long before now.
fn ago(text: &str) -> Option<Timestamp> {
    let has_unit = text.ends_with(|c: char| c.is_ascii_alphabetic());
    if !has_unit {
        return None;
    }
    let age = duration(text).ok()?;
    Timestamp::now().checked_sub(age).ok()
}

/// Parses a [`duration`] into milliseconds.
pub fn millis(text: &str) -> Result<i64, InvalidDuration> {
    /// Replaces a duration that overflows. It still fits into an `i64` as nanoseconds.
    const OVERFLOW_MILLIS: i64 = i64::MAX / 1_000_000;

    Ok(duration(text)?.as_millis().try_into().unwrap_or(OVERFLOW_MILLIS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_as_typed() {
        let ms = |text| duration(text).map(|d| d.as_millis());
        assert_eq!(ms("10s"), Ok(10_000));
        assert_eq!(ms("500ms"), Ok(500));
        assert_eq!(ms("1.5m"), Ok(90_000));
        assert_eq!(ms("7d"), Ok(604_800_000));
        assert_eq!(ms("2w"), ms("14d"));
        assert_eq!(ms("0"), Ok(0));
        assert!(ms("soon").unwrap_err().to_string().contains("10s"));
        assert!(ms("-1").is_err());
    }

    #[test]
    fn times_as_typed() {
        let day = 86_400_000_000_000;
        let midnight = instant("2026-11-22T00:00:00Z").unwrap();
        assert_eq!(midnight, 20_779 * day);
        assert_eq!(instant("2026-11-22").unwrap(), midnight);
        assert_eq!(instant("2026-11-22 01:30").unwrap(), midnight + day / 16);
        let now = jiff::Timestamp::now().as_nanosecond() as i64;
        assert!((now - 30 * day..now - 29 * day).contains(&instant("30d").unwrap()));
        for wrong in ["30", "soon", "2026-13-01"] {
            assert!(instant(wrong).unwrap_err().to_string().contains("30 days ago"), "{wrong}");
        }
    }
}
