//! What the name of a column says about its being a time, or a part of one.
//!
//! From the strongest evidence to the weakest: [`is_plain`] (`time`), [`is_plain_with_unit`]
//! (`time (ms)`), [`is_time`] (`Zeit`, `time_utc`) and [`mentions_time`] (`open_time`). Names are
//! compared without case and punctuation.

use super::calendar::TimePart;
use crate::epoch::SECOND;
use crate::options::normal;

/// Names that make a column of numbers the time, however small they are.
const PLAIN_NAMES: [&str; 5] = ["time", "timestamp", "datetime", "date", "t"];

/// Further names that mean just "time".
const SYNONYMS: [&str; 4] = ["ts", "zeit", "zeitstempel", "datum"];

/// A name that contains one of these makes its numbers the time, if they are plausible times.
const TIME_FRAGMENTS: [&str; 8] =
    ["time", "stamp", "date", "utc", "epoch", "unix", "datum", "zeit"];

/// Last words of names whose numbers are not times, whatever else the name has: `update_id`.
const QUANTITIES: [&str; 23] = [
    "id", "ids", "seq", "sequence", "no", "nr", "num", "number", "count", "counter", "index",
    "price", "volume", "size", "bytes", "total", "uptime", "runtime", "duration", "downtime",
    "elapsed", "laufzeit", "dauer",
];

/// The words of `lastUpdateId` or `ts_event (ns)`, in lower case.
pub(super) fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lowercase = false;
    for c in name.chars() {
        if follows_lowercase && c.is_uppercase() {
            spaced.push(' ');
        }
        follows_lowercase = c.is_lowercase();
        spaced.push(if c.is_alphanumeric() { c } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// The name without a unit in brackets or after an underscore, in lower case.
fn stem(name: &str) -> String {
    let name = name.split(['(', '[']).next().unwrap_or_default();
    let name = match name.rsplit_once(['_', ' ']) {
        Some((stem, unit)) if unit_of_word(unit).is_some() => stem,
        _ => name,
    };
    normal(name)
}

fn without_utc(name: &str) -> &str {
    name.strip_suffix("utc").or(name.strip_prefix("utc")).unwrap_or(name)
}

/// Whether a name is one of those that make any numbers the time.
pub(super) fn is_plain(name: &str) -> bool {
    PLAIN_NAMES.contains(&normal(name).as_str())
}

/// Whether a name is plain, apart from a unit that it may have: `time (ms)`.
pub(super) fn is_plain_with_unit(name: &str) -> bool {
    PLAIN_NAMES.contains(&stem(name).as_str())
}

/// Whether a name means just "time": `_time`, `Zeit`, `Timestamp (UTC)`, but not `start time`.
pub(super) fn is_time(name: &str) -> bool {
    let name = stem(name);
    let name = without_utc(&name);
    PLAIN_NAMES.contains(&name) || SYNONYMS.contains(&name)
}

/// Whether a column of this name, beside one of dates, holds their time of day.
pub fn is_time_of_day(name: &str) -> bool {
    const CLOCKS: [&str; 16] = [
        "time",
        "timeofday",
        "localtime",
        "starttime",
        "endtime",
        "timestamp",
        "clock",
        "hour",
        "zeit",
        "uhrzeit",
        "heure",
        "hora",
        "ora",
        "tijd",
        "tid",
        "aika",
    ];
    // A zone may follow a comma: `Time, GMT-07:00`.
    let name = stem(name.split(',').next().unwrap_or_default());
    CLOCKS.contains(&without_utc(&name))
}

/// Whether a column of this name, beside one of dates, may number the parts of a day:
/// `Settlement Period`, `INTERVAL_NO`.
pub(super) fn is_period(name: &str) -> bool {
    /// These may stand anywhere in the name.
    const STEMS: [&str; 12] = [
        "period",
        "période",
        "período",
        "interval",
        "slot",
        "timeblock",
        "timestep",
        "halfhour",
        "quarterhour",
        "hourending",
        "hourbeginning",
        "viertelstunde",
    ];
    /// These count only as whole words. The short ones are abbreviations from energy markets.
    const WORDS: [&str; 10] =
        ["block", "shift", "hour", "sp", "isp", "ptu", "mtu", "he", "hh", "qh"];

    let words = words(name);
    let joined = words.concat();
    STEMS.iter().any(|stem| joined.contains(stem))
        || words.iter().any(|word| WORDS.contains(&word.as_str()))
}

/// Whether a name says that its numbers are something else than times.
pub(super) fn is_quantity(name: &str) -> bool {
    let words = words(name);
    let last = words.iter().rfind(|word| unit_of_word(word).is_none());
    last.is_some_and(|word| QUANTITIES.contains(&word.as_str()))
}

/// Whether a name speaks of a time: `open_time`, `ts_event`, `created_at`.
pub fn mentions_time(name: &str) -> bool {
    let normalized = normal(name);
    let words = words(name);
    let mentions = is_plain_with_unit(name)
        || TIME_FRAGMENTS.iter().any(|fragment| normalized.contains(fragment))
        || words.iter().any(|word| word == "ts")
        || matches!(words.as_slice(), [_, .., last] if last == "at");
    mentions && !is_quantity(name)
}

/// Whether a name speaks of a day.
pub(super) fn mentions_day(name: &str) -> bool {
    words(name).iter().any(|word| ["day", "doy", "date"].contains(&word.as_str()))
}

/// The part of a time that a name stands for. The caller must allow for `mm` being the minute,
/// `day` the day of the year, and [`TimePart::Hour`] any form of the time of day.
pub(super) fn part(name: &str) -> Option<TimePart> {
    let mut words = words(name.split(['(', '[']).next().unwrap_or_default());
    // These words only say which clock is meant, as in Campbell's `Year_RTM`.
    words.retain(|word| !["rtm", "utc", "gmt", "local", "lst"].contains(&word.as_str()));

    Some(match words.concat().as_str() {
        "year" | "yr" | "yyyy" | "yy" | "jahr" => TimePart::Year,
        "month" | "mon" | "mo" | "mm" | "monat" => TimePart::Month,
        "day" | "dy" | "dd" | "dayofmonth" | "tag" => TimePart::Day,
        "doy" | "dayofyear" | "yday" | "yearday" | "jday" | "julianday" | "julian" | "ddd"
        | "decimaldoy" | "fractionaldoy" | "doyfrac" | "decimalday" => TimePart::DayOfYear,
        // A column of `hhmm` may also be named after its zone: `Year,DOY,MST`.
        "hhmm" | "hourminute" | "hourmin" | "hrmin" | "hrmn" | "est" | "cst" | "mst" | "pst"
        | "hst" => TimePart::Hhmm,
        "hhmmss" => TimePart::Hhmmss,
        "hour" | "hr" | "hh" | "stunde" | "hourending" | "time" | "zeit" | "uhrzeit" => {
            TimePart::Hour
        }
        "minute" | "min" | "mn" | "mi" => TimePart::Minute,
        "second" | "sec" | "ss" | "sekunde" | "seconds" => TimePart::Second,
        "millisecond" | "millitm" | "milli" => TimePart::Subsecond(1_000_000),
        "microsecond" => TimePart::Subsecond(1_000),
        "nanosecond" => TimePart::Subsecond(1),
        other => TimePart::Subsecond(unit_of_word(other).filter(|unit| *unit < SECOND)?),
    })
}

/// The unit in nanoseconds, if a name has several words and the last is a unit of time.
pub(super) fn trailing_unit(name: &str) -> Option<i64> {
    let words = name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    unit_of_word(words.skip(1).last()?)
}

/// How many nanoseconds a word such as `ms` stands for.
fn unit_of_word(word: &str) -> Option<i64> {
    match word.to_lowercase().as_str() {
        "s" | "sec" | "secs" | "seconds" => Some(1_000_000_000),
        "ms" | "msec" | "msecs" | "millis" | "milliseconds" => Some(1_000_000),
        "us" | "µs" | "μs" | "usec" | "usecs" | "micros" | "microseconds" => Some(1_000),
        "ns" | "nsec" | "nsecs" | "nanos" | "nanoseconds" => Some(1),
        _ => None,
    }
}
