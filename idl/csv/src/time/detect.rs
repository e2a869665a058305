//! Detects the time format: tries every candidate on each row, and chooses among those left.

use jiff::tz::TimeZone;

use super::columns::{self, TimeColumns};
use super::format::{Format, TimeParser};
use super::parse::{self, Day, Order};
use crate::layout::Layout;
use crate::options::normal;
use crate::{CsvError, Options, number};

const SECOND: i64 = 1_000_000_000;
const UNITS: [i64; 4] = [SECOND, 1_000_000, 1_000, 1];
/// Smaller counts (before 3 March 1973) are taken as relative times, not as seconds since 1970.
const MIN_EPOCH_SECONDS: i64 = 100_000_000;

/// One candidate format.
#[derive(Clone, Debug)]
struct Candidate {
    format: Format,
    time_parser: TimeParser,
    smallest: i64,
    largest: i64,
    /// The first line that is out of time order.
    back: Option<u64>,
}

/// The candidates that fit the rows so far.
#[derive(Debug)]
pub(crate) struct FormatDetector {
    pub clock: TimeSpec,
    candidates: Vec<Candidate>,
    name: String,
    /// The first cells are fractions that make whole seconds if they are of days.
    seconds_of_days: bool,
    /// A cell that two candidates read differently.
    differ: Option<(u64, String)>,
}

/// The columns, format and zone of a row's time.
#[derive(Clone, Debug)]
pub(crate) struct TimeSpec {
    pub place: TimeColumns,
    pub format: Format,
    pub decimal: char,
    pub zone: TimeZone,
}

#[derive(Debug)]
pub(crate) struct DetectedFormat {
    pub clock: TimeSpec,
    pub smallest: i64,
    pub largest: i64,
    pub back: Option<u64>,
    /// The zone of times that name none, if there are such times.
    pub zone: Option<String>,
    /// Ambiguities, each with the option that resolves it.
    pub guesses: Vec<String>,
}

impl FormatDetector {
    pub fn new(layout: &Layout, place: TimeColumns, options: &Options) -> Result<Self, CsvError> {
        let columns = place.columns();
        let name = layout.names[columns[0]].clone();
        let cells = || layout.rows.iter().filter_map(|row| row.get(columns[0]));
        let formats = match options.time_format.as_str() {
            "" => {
                let numbers = cells().filter(|cell| number::shape(cell).is_some()).count() * 2;
                let days = || cells().filter_map(|cell| parse::read(cell)?.day);
                match place {
                    TimeColumns::Parts(..) => vec![Format::Since(SECOND)],
                    TimeColumns::One(_)
                        if numbers >= cells().filter(|cell| !cell.is_empty()).count() =>
                    {
                        [&[Format::Digits, Format::Serial][..], &UNITS.map(Format::Since)].concat()
                    }
                    _ if days().any(|day| matches!(day, Day::Numbers(..))) => {
                        Order::ALL.map(Format::Numbers).to_vec()
                    }
                    _ => vec![Format::Iso],
                }
            }
            given => vec![named(given)?],
        };
        let zone = match zone(&options.zone)? {
            Some(zone) => zone,
            None => columns
                .iter()
                .find_map(|at| zone_of_name(&layout.names[*at]))
                .unwrap_or(TimeZone::UTC),
        };
        let decimal = options.decimal()?.unwrap_or_else(|| columns::decimal(layout, place));
        let decimal = if matches!(place, TimeColumns::Parts(..)) { '.' } else { decimal };
        let candidate = |format: Format| Candidate {
            format,
            time_parser: TimeParser::default(),
            smallest: i64::MAX,
            largest: i64::MIN,
            back: None,
        };
        let clock = TimeSpec { place, format: formats[0].clone(), decimal, zone };
        let seconds_of_days = cells().any(|cell| cell.len() > 12)
            && cells().filter(|cell| !cell.is_empty()).all(|cell| {
                let seconds = number::value(cell, decimal).unwrap_or(f64::NAN) * 86_400.0;
                (seconds - seconds.round()).abs() < 0.001
            });
        let candidates = formats.into_iter().map(candidate).collect();
        Ok(Self { clock, candidates, name, seconds_of_days, differ: None })
    }

    /// Takes the next row's time. `Err` says why no candidate can read it; the row is then ignored.
    pub fn take(&mut self, line: u64, cell: &str) -> Result<(), &'static str> {
        if is_rounded(cell) {
            return Err("has lost its last digits in a spreadsheet; save the column as integers");
        }
        let (decimal, zone) = (self.clock.decimal, &self.clock.zone);
        let mut read = Vec::with_capacity(self.candidates.len());
        for candidate in &mut self.candidates {
            let before = candidate.time_parser.last;
            read.push(
                candidate
                    .time_parser
                    .step(&candidate.format, cell, decimal, zone)
                    .map(|instant| (before, instant)),
            );
        }
        if read.iter().all(Result::is_err) {
            return Err(read.into_iter().find_map(Result::err).unwrap_or("is not a valid time"));
        }
        let mut read = read.into_iter();
        self.candidates.retain_mut(|candidate| {
            let Some(Ok((before, instant))) = read.next() else { return false };
            if before.is_some_and(|before| instant < before) {
                candidate.back = candidate.back.or(Some(line));
            }
            candidate.smallest = candidate.smallest.min(instant);
            candidate.largest = candidate.largest.max(instant);
            true
        });
        let mut instants = self.candidates.iter().map(|candidate| candidate.time_parser.last);
        let first = instants.next();
        if self.differ.is_none() && instants.any(|instant| Some(instant) != first) {
            self.differ = Some((line, cell.to_owned()));
        }
        Ok(())
    }

    /// Chooses the format. If several are left, `Err` has the line and the remedy.
    pub fn finish(self, zone_given: bool) -> Result<DetectedFormat, (u64, String)> {
        let mut guesses = Vec::new();
        let numbers =
            self.candidates.iter().all(|candidate| matches!(candidate.format, Format::Numbers(_)));
        let at = match (&self.candidates[..], &self.differ) {
            ([_], _) | (_, None) => 0,
            (_, Some((line, cell))) if numbers => {
                let dotted = matches!(
                    parse::read(cell).and_then(|spelled| spelled.day),
                    Some(Day::Numbers(_, true))
                );
                if !dotted {
                    let formats: Vec<String> =
                        self.candidates.iter().map(|l| l.format.name()).collect();
                    return Err((
                        *line,
                        format!(
                            "`{cell}` in column `{}` can be read {}, and no row shows which; pass `--time-format {}`",
                            self.name,
                            formats.join(" or "),
                            formats.join("` or `--time-format ").replace(" first", "-first"),
                        ),
                    ));
                }
                guesses.push(format!(
                    "`{cell}` in column `{}` is read day first; `--time-format month-first` reads it the other way",
                    self.name
                ));
                0
            }
            (_, Some((line, _))) => self.count(&mut guesses).map_err(|what| (*line, what))?,
        };
        let candidate = &self.candidates[at];
        if candidate.time_parser.zoneless
            && !zone_given
            && self.clock.zone == TimeZone::UTC
            && !is_named_utc(&self.name)
        {
            guesses.push("times without a zone count as UTC; `--zone` names another".into());
        }
        Ok(DetectedFormat {
            smallest: candidate.smallest,
            largest: candidate.largest,
            back: candidate.back,
            zone: candidate.time_parser.zoneless.then(|| zone_name(&self.clock.zone)),
            clock: TimeSpec { format: candidate.format.clone(), ..self.clock },
            guesses,
        })
    }

    /// Chooses among the numeric formats.
    fn count(&self, guesses: &mut Vec<String>) -> Result<usize, String> {
        let find = |wanted: &Format| {
            self.candidates.iter().position(|candidate| candidate.format == *wanted)
        };
        if let Some(digits) = find(&Format::Digits) {
            return Ok(digits);
        }
        // Nanoseconds stand for the numbers themselves: they fit as long as any unit does.
        let raw = self
            .candidates
            .last()
            .map_or((0, 0), |candidate| (candidate.smallest, candidate.largest));
        let name = normal(&self.name);
        let days = name.contains("date") || name.contains("datum") || self.seconds_of_days;
        if let Some(serial) = find(&Format::Serial)
            && days
            && (20_000..80_000).contains(&raw.0)
            && raw.1 < 80_000
        {
            return Ok(serial);
        }
        let named_unit = columns::unit(&self.name).and_then(|unit| find(&Format::Since(unit)));
        // The largest unit in which all times lie before 2262.
        let fits = self
            .candidates
            .iter()
            .position(|candidate| matches!(candidate.format, Format::Since(_)));
        let fits = fits.unwrap_or_default();
        let options = "pass `--time-format s`, `ms`, `us` or `ns`";
        if raw.0 >= MIN_EPOCH_SECONDS {
            return match named_unit {
                Some(named_unit) if named_unit != fits => Err(format!(
                    "column `{}` holds {}, which can be {} or {}; {options}",
                    self.name,
                    raw.0,
                    self.candidates[named_unit].format.name(),
                    self.candidates[fits].format.name()
                )),
                _ => Ok(fits),
            };
        }
        let from_zero = named_unit.or_else(|| find(&Format::Since(SECOND)));
        match from_zero {
            Some(at) if raw.1 < 4 * SECOND || named_unit.is_some() => {
                let excel =
                    if (20_000..80_000).contains(&raw.0) { " (`excel` for days)" } else { "" };
                guesses.push(format!(
                    "column `{}` starts at {}: it counts as {}, so the rows fall in 1970; `--time-format` \
                     overrides this{excel}",
                    self.name,
                    raw.0,
                    self.candidates[at].format.name()
                ));
                Ok(at)
            }
            _ => Err(format!(
                "column `{}` holds times from {} to {}, whose unit cannot be inferred; {options}",
                self.name, raw.0, raw.1
            )),
        }
    }
}

/// `1.77236E+12`: fewer digits than the number has before its point.
fn is_rounded(cell: &str) -> bool {
    let Some((digits, exponent)) = cell.split_once(['E', 'e']) else { return false };
    let places = digits.split_once(['.', ',']).map_or(0, |(_, places)| places.len());
    exponent.parse::<usize>().is_ok_and(|exponent| exponent >= 9 && places < exponent)
}

fn is_named_utc(name: &str) -> bool {
    let name = normal(name);
    name.contains("utc") || name.contains("gmt")
}

/// A zone as the whole name of a column. Others, such as CST, are the names of several zones.
fn zone_of_name(name: &str) -> Option<TimeZone> {
    let hours = match name.trim() {
        "EST" => -5,
        "MST" => -7,
        "HST" => -10,
        _ => return None,
    };
    Some(TimeZone::fixed(jiff::tz::offset(hours)))
}

fn zone_name(zone: &TimeZone) -> String {
    let offset =
        || zone.to_fixed_offset().map_or_else(|_| "UTC".into(), |offset| offset.to_string());
    zone.iana_name().map_or_else(offset, str::to_owned)
}

/// The zone that a user names.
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

/// The format that a user names.
fn named(given: &str) -> Result<Format, CsvError> {
    Ok(match given.trim().to_lowercase().as_str() {
        "s" => Format::Since(SECOND),
        "ms" => Format::Since(1_000_000),
        "us" | "µs" | "μs" => Format::Since(1_000),
        "ns" => Format::Since(1),
        "excel" => Format::Serial,
        "day-first" => Format::Numbers(Order::Day),
        "month-first" => Format::Numbers(Order::Month),
        "year-first" => Format::Numbers(Order::Year),
        _ if given.contains('%') => Format::Pattern(given.to_owned()),
        _ => {
            let remedy = "give s, ms, us, ns, excel, day-first, month-first, year-first, or a pattern such as \
                          `%d/%m/%y %H:%M`"
                .into();
            return Err(CsvError::Option { option: "time_format", value: given.into(), remedy });
        }
    })
}
