//! What the name of a column says about its being a time.

use crate::options::normal;

/// Names that make a column of numbers the time, however small they are.
const NAMES: [&str; 5] = ["time", "timestamp", "datetime", "date", "t"];
/// Parts of names that do so where the numbers are plausible times.
const PARTS: [&str; 8] = ["time", "stamp", "date", "utc", "epoch", "unix", "datum", "zeit"];
/// Last words of names whose numbers are not times, whatever else the name has: `update_id`.
const QUANTITIES: [&str; 23] = [
    "id", "ids", "seq", "sequence", "no", "nr", "num", "number", "count", "counter", "index",
    "price", "volume", "size", "bytes", "total", "uptime", "runtime", "duration", "downtime",
    "elapsed", "laufzeit", "dauer",
];

/// The words of `lastUpdateId` or `ts_event (ns)`, in lower case.
pub(super) fn words(name: &str) -> Vec<String> {
    let (mut spaced, mut is_lower) = (String::new(), false);
    for c in name.chars() {
        if is_lower && c.is_uppercase() {
            spaced.push(' ');
        }
        is_lower = c.is_lowercase();
        spaced.push(if c.is_alphanumeric() { c } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// The name without a unit in brackets or after an underscore, in lower case.
fn stem(name: &str) -> String {
    let name = name.split(['(', '[']).next().unwrap_or_default();
    let name = match name.rsplit_once(['_', ' ']) {
        Some((stem, unit)) if unit_of(unit).is_some() => stem,
        _ => name,
    };
    normal(name)
}

/// Whether it is one of the names that make any numbers the time.
pub(super) fn is_plain(name: &str) -> bool {
    NAMES.contains(&normal(name).as_str())
}

/// The same, or with a unit: `time (ms)`.
pub(super) fn is_plain_with_unit(name: &str) -> bool {
    NAMES.contains(&stem(name).as_str())
}

/// Whether a name means just "time": `_time`, `Zeit`, `Timestamp (UTC)`, but not `start time`.
pub(super) fn is_time(name: &str) -> bool {
    let name = stem(name);
    let name = name.strip_suffix("utc").or(name.strip_prefix("utc")).unwrap_or(&name);
    NAMES.contains(&name) || ["ts", "zeit", "zeitstempel", "datum"].contains(&name)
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
    let name = stem(name.split(',').next().unwrap_or_default());
    let name = name.strip_suffix("utc").or(name.strip_prefix("utc")).unwrap_or(&name);
    CLOCKS.contains(&name)
}

/// Whether a column of this name, beside one of dates, may number the parts of a day: `Settlement Period`, `INTERVAL_NO`.
pub(super) fn is_period(name: &str) -> bool {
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
    let last = words.iter().rfind(|word| unit_of(word).is_none());
    last.is_some_and(|word| QUANTITIES.contains(&word.as_str()))
}

/// Whether a name speaks of a time: `open_time`, `ts_event`, `created_at`.
pub(crate) fn mentions_time(name: &str) -> bool {
    let (plain, words) = (normal(name), words(name));
    let mentions = is_plain_with_unit(name)
        || PARTS.iter().any(|part| plain.contains(part))
        || words.iter().any(|word| word == "ts")
        || words.len() > 1 && words.last().is_some_and(|word| word == "at");
    mentions && !is_quantity(name)
}

/// The unit in nanoseconds, if the name of a column ends in a unit of time.
pub(super) fn unit(name: &str) -> Option<i64> {
    let words: Vec<&str> =
        name.split(|c: char| !c.is_alphanumeric()).filter(|w| !w.is_empty()).collect();
    words.split_first().and_then(|(_, rest)| unit_of(rest.last()?))
}

pub(super) fn unit_of(word: &str) -> Option<i64> {
    match word.to_lowercase().as_str() {
        "s" | "sec" | "secs" | "seconds" => Some(1_000_000_000),
        "ms" | "msec" | "msecs" | "millis" | "milliseconds" => Some(1_000_000),
        "us" | "µs" | "μs" | "usec" | "usecs" | "micros" | "microseconds" => Some(1_000),
        "ns" | "nsec" | "nsecs" | "nanos" | "nanoseconds" => Some(1),
        _ => None,
    }
}
