//! Recognises time zones in text: in an option ([`zone`]), in a cell ([`of_cell`]), or anywhere in
//! a header ([`mention`]). What could mean several zones is never guessed.

use jiff::tz::{Offset, TimeZone};

use super::datetime::parse_offset;
use crate::CsvError;
use crate::options::normal;

/// Abbreviations by their offset in minutes.
const ABBREVIATIONS: [(i32, &[&str]); 18] = [
    (-600, &["HST"]),
    (-540, &["AKST"]),
    (-480, &["PST", "AKDT"]),
    (-420, &["MST", "PDT"]),
    (-360, &["MDT"]),
    (-300, &["EST", "CDT"]),
    (-240, &["EDT"]),
    (-180, &["ADT", "BRT"]),
    (60, &["CET", "MEZ"]),
    (120, &["CEST", "MESZ", "EET", "SAST"]),
    (180, &["EEST", "MSK"]),
    (480, &["AWST", "SGT", "HKT"]),
    (540, &["JST", "KST"]),
    (570, &["ACST"]),
    (600, &["AEST"]),
    (660, &["AEDT"]),
    (720, &["NZST"]),
    (780, &["NZDT"]),
];

/// A header that names both standard and summer time means a zone that changes between them.
const SEASONAL_PAIRS: [([&str; 2], &str); 10] = [
    (["CET", "CEST"], "Europe/Berlin"),
    (["MEZ", "MESZ"], "Europe/Berlin"),
    (["EET", "EEST"], "Europe/Helsinki"),
    (["GMT", "BST"], "Europe/London"),
    (["EST", "EDT"], "America/New_York"),
    (["CST", "CDT"], "America/Chicago"),
    (["MST", "MDT"], "America/Denver"),
    (["PST", "PDT"], "America/Los_Angeles"),
    (["AEST", "AEDT"], "Australia/Sydney"),
    (["NZST", "NZDT"], "Pacific/Auckland"),
];

/// Each of these is in common use for several zones.
const AMBIGUOUS: [&str; 4] = ["CST", "IST", "BST", "AST"];

/// What a column of zones is called, or the key of a line above the table.
const LABELS: [&str; 9] = [
    "timezone",
    "tz",
    "tzcd",
    "tzname",
    "zeitzone",
    "utcoffset",
    "gmtoffset",
    "tzoffset",
    "timezoneoffset",
];

/// More letters than this behind an offset are taken as the name of a place.
const MAX_LETTERS_BEHIND_OFFSET: usize = 3;

/// What a text says about a zone.
#[derive(Clone, Debug)]
pub(crate) enum ZoneMention {
    Zone(TimeZone),
    /// It speaks of a zone, but does not identify one.
    Unclear,
}

impl ZoneMention {
    fn fixed(offset: Offset) -> Self {
        Self::Zone(TimeZone::fixed(offset))
    }

    pub fn zone(self) -> Option<TimeZone> {
        match self {
            Self::Zone(zone) => Some(zone),
            Self::Unclear => None,
        }
    }
}

/// The zone that a user names; `None` if the name is blank.
///
/// # Errors
/// It is neither the name of a zone nor an offset.
pub fn zone(name: &str) -> Result<Option<TimeZone>, CsvError> {
    if name.trim().is_empty() {
        return Ok(None);
    }
    if let Some(offset) = parse_offset(name) {
        return Ok(Some(TimeZone::fixed(offset)));
    }
    TimeZone::get(name.trim()).map(Some).map_err(|_| CsvError::Option {
        option: "zone",
        value: name.into(),
        remedy: "give a name such as Europe/Berlin, or an offset such as +01:00".into(),
    })
}

/// Whether a name means "time zone".
pub(super) fn is_label(name: &str) -> bool {
    LABELS.contains(&normal(name).as_str())
}

/// The zone that a cell consists of.
pub(super) fn of_cell(text: &str) -> Option<TimeZone> {
    let is_signed_hhmm = text.len() == "+0100".len() && text.starts_with(['+', '-']);
    match text.parse::<i32>() {
        Ok(0) => return Some(TimeZone::UTC),
        // Any other bare number may count hours or minutes, and in either direction.
        Ok(_) if !is_signed_hhmm => return None,
        _ => {}
    }
    match parse_offset(text) {
        Some(offset) => Some(TimeZone::fixed(offset)),
        None => mention(text)?.zone(),
    }
}

/// The zone in a text such as `Date Time, GMT-07:00`, `Zeit (MEZ)` or `time [Europe/Oslo]`.
pub(crate) fn mention(text: &str) -> Option<ZoneMention> {
    let tokens = text.split([' ', ',', ';', '(', ')', '[', ']']);
    let mut places = tokens.clone().filter(|token| token.contains('/'));
    if let Some(zone) = places.find_map(|place| TimeZone::get(place).ok()) {
        return Some(ZoneMention::Zone(zone));
    }

    // Pairs come before UTC, which would take the first half of `GMT/BST`.
    let upper = text.to_ascii_uppercase();
    if let Some(place) = place_of_seasonal_pair(&upper) {
        return Some(TimeZone::get(place).map_or(ZoneMention::Unclear, ZoneMention::Zone));
    }
    if let Some((_, rest)) = upper.split_once("UTC").or_else(|| upper.split_once("GMT")) {
        return Some(after_utc(rest));
    }

    let mut offsets = tokens.filter(|token| token.len() >= "+0100".len());
    if let Some(offset) = offsets.find_map(parse_offset) {
        return Some(ZoneMention::fixed(offset));
    }

    // Only the last word counts, since `EST_TIME` is an estimate.
    let last = text.rsplit(|c: char| !c.is_alphanumeric()).find(|word| !word.is_empty())?;
    if AMBIGUOUS.contains(&last) {
        return Some(ZoneMention::Unclear);
    }
    offset_of_abbreviation(last).map(ZoneMention::fixed)
}

/// The zone whose standard and summer time are both among the words of a text in upper case.
fn place_of_seasonal_pair(upper: &str) -> Option<&'static str> {
    let words: Vec<&str> = upper.split(|c: char| !c.is_alphanumeric()).collect();
    let (_, place) =
        SEASONAL_PAIRS.iter().find(|(pair, _)| pair.iter().all(|name| words.contains(name)))?;
    Some(place)
}

/// Reads the offset that may follow `UTC` or `GMT`.
fn after_utc(rest: &str) -> ZoneMention {
    const SIGNS: [char; 3] = ['+', '-', '−'];
    let rest = rest.replace([' ', '('], "");
    let unsigned = rest.strip_prefix(SIGNS);
    if !unsigned.is_some_and(|text| text.starts_with(|c: char| c.is_ascii_digit())) {
        return ZoneMention::Zone(TimeZone::UTC);
    }

    let is_of_offset = |c: char| c.is_ascii_digit() || matches!(c, ':' | '.') || SIGNS.contains(&c);
    let (offset, behind) = rest.split_at(rest.find(|c| !is_of_offset(c)).unwrap_or(rest.len()));

    // Windows writes `(UTC+01:00) Amsterdam, Berlin` also in summer, and `UTC+1/+2` does not say
    // when it changes.
    let names_place =
        behind.chars().filter(|c| c.is_alphabetic()).count() > MAX_LETTERS_BEHIND_OFFSET;
    if names_place || behind.starts_with('/') {
        return ZoneMention::Unclear;
    }
    parse_offset(offset).map_or(ZoneMention::Unclear, ZoneMention::fixed)
}

/// The offset that a word such as `CEST` stands for.
pub(super) fn offset_of_abbreviation(word: &str) -> Option<Offset> {
    // Unless it is in capitals, this is rather short for "estimate".
    if matches!(word, "est" | "Est") {
        return None;
    }
    let is_word = |name: &&str| name.eq_ignore_ascii_case(word);
    let (minutes, _) = ABBREVIATIONS.iter().find(|(_, names)| names.iter().any(is_word))?;
    Offset::from_seconds(minutes * 60).ok()
}
