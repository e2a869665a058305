//! The zone of times that name none: from an option, the header, a column of zones, or a line above the table.

use jiff::tz::{Offset, TimeZone};

use super::parse;
use crate::layout::Layout;
use crate::options::normal;
use crate::{CsvError, Options};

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
const PAIRS: [([&str; 2], &str); 10] = [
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

/// What a text says about a zone.
#[derive(Clone, Debug)]
pub(crate) enum Mention {
    Zone(TimeZone),
    /// It speaks of a zone, but does not identify one.
    Unclear,
}

impl Mention {
    pub fn zone(self) -> Option<TimeZone> {
        match self {
            Self::Zone(zone) => Some(zone),
            Self::Unclear => None,
        }
    }
}

/// Where the zone of a table's local times comes from.
#[derive(Clone, Debug)]
pub(super) enum ZoneSource {
    Option(TimeZone),
    /// A text of the file, and what it says.
    Text(String, Mention),
    /// The index and the name of a column that has the zone of each row.
    Column(usize, String),
    Unknown,
}

impl ZoneSource {
    /// `time` are the columns of the time.
    pub fn find(layout: &Layout, time: &[usize], options: &Options) -> Result<Self, CsvError> {
        if let Some(zone) = zone(&options.zone)? {
            return Ok(Self::Option(zone));
        }
        let found = Self::in_header(layout, time)
            .or_else(|| Self::in_column(layout))
            .or_else(|| layout.titles.iter().find_map(|line| Self::in_title(line)));
        Ok(found.unwrap_or(Self::Unknown))
    }

    fn in_header(layout: &Layout, time: &[usize]) -> Option<Self> {
        let texts = time.iter().flat_map(|at| [layout.names.get(*at), layout.units.get(*at)]);
        texts.flatten().find_map(|text| Some(Self::Text(text.clone(), mention(text)?)))
    }

    fn in_column(layout: &Layout) -> Option<Self> {
        let at = (0..layout.names.len()).find(|at| holds_zones(layout, *at))?;
        let name = layout.label(at);
        Some(match layout.cells(at).find(|cell| of_value(cell).is_none()) {
            Some(cell) => Self::Text(format!("{name}: {cell}"), Mention::Unclear),
            None => Self::Column(at, name),
        })
    }

    /// Reads a line such as `# Time zone: UTC-05:00`.
    fn in_title(line: &str) -> Option<Self> {
        let (key, value) = line.split_once([':', '=', ',', ';', '\t'])?;
        if !is_label(key) {
            return None;
        }
        let value = value.trim_matches([' ', '"', ',', ';', '\t']);
        let mention = of_value(value).map(Mention::Zone).or_else(|| mention(value))?;
        Some(Self::Text(value.to_owned(), mention))
    }

    /// The zone of all rows, unless each has its own.
    pub fn zone(&self) -> TimeZone {
        match self {
            Self::Option(zone) | Self::Text(_, Mention::Zone(zone)) => zone.clone(),
            _ => TimeZone::UTC,
        }
    }

    pub fn column(&self) -> Option<usize> {
        if let Self::Column(at, _) = self { Some(*at) } else { None }
    }

    /// The zone, for the facts of an import.
    pub fn name(&self) -> String {
        match self {
            Self::Column(_, name) => format!("that of column `{name}`"),
            _ => zone_name(&self.zone()),
        }
    }

    /// Why local times cannot be read.
    pub fn refusal(&self) -> Option<String> {
        let Self::Text(text, Mention::Unclear) = self else { return None };
        Some(format!(
            "`{text}` does not say clearly which zone the times are in; name it as in `--zone America/Chicago`, \
             `--zone +08:00` or `--zone UTC`"
        ))
    }

    /// What the user should know if the table has local times.
    pub fn note(&self) -> Option<String> {
        let what = match self {
            Self::Option(_) => return None,
            Self::Text(..) if self.zone() == TimeZone::UTC => return None,
            Self::Text(text, _) => format!("are in {}, as `{text}` says", self.name()),
            Self::Column(_, name) => format!("take it from column `{name}`"),
            Self::Unknown => "count as UTC".to_owned(),
        };
        Some(format!("times without a zone {what}; `--zone` names another"))
    }
}

pub(super) fn is_label(name: &str) -> bool {
    LABELS.contains(&normal(name).as_str())
}

fn holds_zones(layout: &Layout, at: usize) -> bool {
    let Some(first) = layout.cells(at).next() else { return false };
    match normal(&layout.names[at]).as_str() {
        // These are also a part of a building, a sensor's offset, and a translation or torque along z.
        "zone" | "offset" => first.contains([':', '/']) && of_value(first).is_some(),
        "tz" => first.parse::<f64>().is_err() && mention(first).is_some(),
        name => is_label(name),
    }
}

/// The zone that a cell consists of.
pub(super) fn of_value(text: &str) -> Option<TimeZone> {
    // A bare number may count hours or minutes, and in either direction.
    let is_hhmm = text.len() == 5 && text.starts_with(['+', '-']);
    match (text.parse::<i32>(), parse::offset(text)) {
        (Ok(0), _) => Some(TimeZone::UTC),
        (Ok(_), _) if !is_hhmm => None,
        (_, Some(offset)) => Some(TimeZone::fixed(offset)),
        _ => mention(text)?.zone(),
    }
}

/// The zone in a text such as `Date Time, GMT-07:00`, `Zeit (MEZ)` or `time [Europe/Oslo]`.
pub(crate) fn mention(text: &str) -> Option<Mention> {
    let tokens = text.split([' ', ',', ';', '(', ')', '[', ']']);
    let mut places = tokens.clone().filter(|token| token.contains('/'));
    if let Some(zone) = places.find_map(|place| TimeZone::get(place).ok()) {
        return Some(Mention::Zone(zone));
    }
    let upper = text.to_ascii_uppercase();
    let words: Vec<&str> = upper.split(|c: char| !c.is_alphanumeric()).collect();
    if let Some((_, place)) =
        PAIRS.iter().find(|(pair, _)| pair.iter().all(|it| words.contains(it)))
    {
        return Some(TimeZone::get(place).map_or(Mention::Unclear, Mention::Zone));
    }
    if let Some((_, rest)) = upper.split_once("UTC").or_else(|| upper.split_once("GMT")) {
        return Some(after_utc(rest));
    }
    let mut offsets = tokens.filter(|token| token.len() >= "+0100".len());
    if let Some(offset) = offsets.find_map(parse::offset) {
        return Some(Mention::Zone(TimeZone::fixed(offset)));
    }
    // Only the last word counts, since `EST_TIME` is an estimate.
    let last = text.rsplit(|c: char| !c.is_alphanumeric()).find(|word| !word.is_empty())?;
    if AMBIGUOUS.contains(&last) {
        return Some(Mention::Unclear);
    }
    abbreviation(last).map(|offset| Mention::Zone(TimeZone::fixed(offset)))
}

/// Reads the offset that may follow `UTC` or `GMT`.
fn after_utc(rest: &str) -> Mention {
    const SIGNS: [char; 3] = ['+', '-', '−'];
    let rest = rest.replace([' ', '('], "");
    let unsigned = rest.strip_prefix(SIGNS);
    if !unsigned.is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit())) {
        return Mention::Zone(TimeZone::UTC);
    }
    let is_of_offset = |c: char| c.is_ascii_digit() || matches!(c, ':' | '.') || SIGNS.contains(&c);
    let (offset, behind) = rest.split_at(rest.find(|c| !is_of_offset(c)).unwrap_or(rest.len()));
    // Windows writes `(UTC+01:00) Amsterdam, Berlin` also in summer, and `UTC+1/+2` does not say when it changes.
    let has_more =
        behind.chars().filter(|c| c.is_alphabetic()).count() > 3 || behind.starts_with('/');
    match parse::offset(offset) {
        Some(offset) if !has_more => Mention::Zone(TimeZone::fixed(offset)),
        _ => Mention::Unclear,
    }
}

/// The offset that a word such as `CEST` stands for.
pub(super) fn abbreviation(word: &str) -> Option<Offset> {
    if matches!(word, "est" | "Est") {
        return None;
    }
    let is_word = |name: &&str| name.eq_ignore_ascii_case(word);
    let (minutes, _) = ABBREVIATIONS.iter().find(|(_, names)| names.iter().any(is_word))?;
    Offset::from_seconds(minutes * 60).ok()
}

fn zone_name(zone: &TimeZone) -> String {
    let offset =
        || zone.to_fixed_offset().map_or_else(|_| "UTC".into(), |offset| offset.to_string());
    zone.iana_name().map_or_else(offset, str::to_owned)
}

/// The zone that a user names.
///
/// # Errors
/// It is neither the name of a zone nor an offset.
pub fn zone(name: &str) -> Result<Option<TimeZone>, CsvError> {
    if name.trim().is_empty() {
        return Ok(None);
    }
    if let Some(offset) = parse::offset(name) {
        return Ok(Some(TimeZone::fixed(offset)));
    }
    TimeZone::get(name.trim()).map(Some).map_err(|_| CsvError::Option {
        option: "zone",
        value: name.into(),
        remedy: "give a name such as Europe/Berlin, or an offset such as +01:00".into(),
    })
}
