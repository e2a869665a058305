//! Tries every way to read the time of rows; what remains at the end of the file decides.

use jiff::tz::TimeZone;

use super::format::{Format, Walk};
use super::place::{self, Place};
use super::spell::{self, Day, Order};
use crate::layout::Layout;
use crate::options::normal;
use crate::{CsvError, Options, number};

const SECOND: i64 = 1_000_000_000;
const UNITS: [i64; 4] = [SECOND, 1_000_000, 1_000, 1];
/// Counts below are no seconds since 1970 but since something else: 3 March 1973.
const COUNTS_FROM_SOMETHING: i64 = 100_000_000;

/// One way to read the column.
#[derive(Clone, Debug)]
struct Lane {
    format: Format,
    walk: Walk,
    smallest: i64,
    largest: i64,
    /// The line where time goes back.
    back: Option<u64>,
}

/// The time of rows, as far as it is known.
#[derive(Debug)]
pub(crate) struct Trial {
    pub clock: Clock,
    lanes: Vec<Lane>,
    name: String,
    /// The first cells are fractions that make whole seconds if they are of days.
    seconds_of_days: bool,
    /// A cell that two lanes read differently.
    differ: Option<(u64, String)>,
}

/// How the time of a row is read.
#[derive(Clone, Debug)]
pub(crate) struct Clock {
    pub place: Place,
    pub format: Format,
    pub decimal: char,
    pub zone: TimeZone,
}

/// What the whole column tells.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub clock: Clock,
    pub smallest: i64,
    pub largest: i64,
    pub back: Option<u64>,
    /// The zone of times that name none, if there are such times.
    pub zone: Option<String>,
    /// What could be otherwise, and the option that says so.
    pub guesses: Vec<String>,
}

impl Trial {
    pub fn new(layout: &Layout, place: Place, options: &Options) -> Result<Self, CsvError> {
        let columns = place.columns();
        let name = layout.names[columns[0]].clone();
        let cells = || layout.rows.iter().filter_map(|row| row.get(columns[0]));
        let formats = match options.time_format.as_str() {
            "" => {
                let numbers = cells().filter(|cell| number::shape(cell).is_some()).count() * 2;
                let days = || cells().filter_map(|cell| spell::read(cell)?.day);
                match place {
                    Place::Parts(..) => vec![Format::Since(SECOND)],
                    Place::One(_) if numbers >= cells().filter(|cell| !cell.is_empty()).count() => {
                        [&[Format::Digits, Format::Serial][..], &UNITS.map(Format::Since)].concat()
                    }
                    _ if days().any(|day| matches!(day, Day::Numbers(..))) => {
                        Order::ALL.map(Format::Numbers).to_vec()
                    }
                    _ => vec![Format::Iso],
                }
            }
            told => vec![named(told)?],
        };
        let zone = match zone(&options.zone)? {
            Some(zone) => zone,
            None => columns
                .iter()
                .find_map(|at| zone_of_name(&layout.names[*at]))
                .unwrap_or(TimeZone::UTC),
        };
        let decimal = options.decimal()?.unwrap_or_else(|| place::decimal(layout, place));
        let decimal = if matches!(place, Place::Parts(..)) { '.' } else { decimal };
        let lane = |format: Format| Lane {
            format,
            walk: Walk::default(),
            smallest: i64::MAX,
            largest: i64::MIN,
            back: None,
        };
        let clock = Clock { place, format: formats[0].clone(), decimal, zone };
        let seconds_of_days = cells().any(|cell| cell.len() > 12)
            && cells().filter(|cell| !cell.is_empty()).all(|cell| {
                let seconds = number::value(cell, decimal).unwrap_or(f64::NAN) * 86_400.0;
                (seconds - seconds.round()).abs() < 0.001
            });
        let lanes = formats.into_iter().map(lane).collect();
        Ok(Self { clock, lanes, name, seconds_of_days, differ: None })
    }

    /// Takes the next row's time. `Err` says why no way is left to read it; the row counts for nothing then.
    pub fn take(&mut self, line: u64, cell: &str) -> Result<(), &'static str> {
        if is_rounded(cell) {
            return Err(
                "has lost its last digits in a spreadsheet; save the column as whole numbers",
            );
        }
        let (decimal, zone) = (self.clock.decimal, &self.clock.zone);
        let mut read = Vec::with_capacity(self.lanes.len());
        for lane in &mut self.lanes {
            let before = lane.walk.last;
            read.push(
                lane.walk.step(&lane.format, cell, decimal, zone).map(|instant| (before, instant)),
            );
        }
        if read.iter().all(Result::is_err) {
            return Err(read.into_iter().find_map(Result::err).unwrap_or("is no time"));
        }
        let mut read = read.into_iter();
        self.lanes.retain_mut(|lane| {
            let Some(Ok((before, instant))) = read.next() else { return false };
            if before.is_some_and(|before| instant < before) {
                lane.back = lane.back.or(Some(line));
            }
            lane.smallest = lane.smallest.min(instant);
            lane.largest = lane.largest.max(instant);
            true
        });
        let mut instants = self.lanes.iter().map(|lane| lane.walk.last);
        let first = instants.next();
        if self.differ.is_none() && instants.any(|instant| Some(instant) != first) {
            self.differ = Some((line, cell.to_owned()));
        }
        Ok(())
    }

    /// The one way that is right; `Err` has the line and what to do where several are left.
    pub fn finish(self, zone_told: bool) -> Result<Verdict, (u64, String)> {
        let mut guesses = Vec::new();
        let numbers = self.lanes.iter().all(|lane| matches!(lane.format, Format::Numbers(_)));
        let at = match (&self.lanes[..], &self.differ) {
            ([_], _) | (_, None) => 0,
            (_, Some((line, cell))) if numbers => {
                let dotted = matches!(
                    spell::read(cell).and_then(|spelled| spelled.day),
                    Some(Day::Numbers(_, true))
                );
                if !dotted {
                    let ways: Vec<String> = self.lanes.iter().map(|l| l.format.name()).collect();
                    return Err((
                        *line,
                        format!(
                            "`{cell}` in column `{}` can be read {}, and no row tells which; say `--time-format {}`",
                            self.name,
                            ways.join(" or "),
                            ways.join("` or `--time-format ").replace(" first", "-first"),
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
        let lane = &self.lanes[at];
        if lane.walk.zoneless
            && !zone_told
            && self.clock.zone == TimeZone::UTC
            && !says_utc(&self.name)
        {
            guesses.push("times without a zone count as UTC; `--zone` names another".into());
        }
        Ok(Verdict {
            smallest: lane.smallest,
            largest: lane.largest,
            back: lane.back,
            zone: lane.walk.zoneless.then(|| zone_name(&self.clock.zone)),
            clock: Clock { format: lane.format.clone(), ..self.clock },
            guesses,
        })
    }

    /// Which of the ways to read numbers is right.
    fn count(&self, guesses: &mut Vec<String>) -> Result<usize, String> {
        let find = |wanted: &Format| self.lanes.iter().position(|lane| lane.format == *wanted);
        if let Some(digits) = find(&Format::Digits) {
            return Ok(digits);
        }
        // Nanoseconds stand for the numbers themselves: they fit as long as any unit does.
        let raw = self.lanes.last().map_or((0, 0), |lane| (lane.smallest, lane.largest));
        let name = normal(&self.name);
        let days = name.contains("date") || name.contains("datum") || self.seconds_of_days;
        if let Some(serial) = find(&Format::Serial)
            && days
            && (20_000..80_000).contains(&raw.0)
            && raw.1 < 80_000
        {
            return Ok(serial);
        }
        let said = place::unit(&self.name).and_then(|unit| find(&Format::Since(unit)));
        // The largest unit in which all times lie before 2262.
        let fits = self.lanes.iter().position(|lane| matches!(lane.format, Format::Since(_)));
        let fits = fits.unwrap_or_default();
        let options = "say `--time-format s`, `ms`, `us` or `ns`";
        if raw.0 >= COUNTS_FROM_SOMETHING {
            return match said {
                Some(said) if said != fits => Err(format!(
                    "column `{}` holds {}, which can be {} or {}; {options}",
                    self.name,
                    raw.0,
                    self.lanes[said].format.name(),
                    self.lanes[fits].format.name()
                )),
                _ => Ok(fits),
            };
        }
        let from_zero = said.or_else(|| find(&Format::Since(SECOND)));
        match from_zero {
            Some(at) if raw.1 < 4 * SECOND || said.is_some() => {
                let excel =
                    if (20_000..80_000).contains(&raw.0) { " (`excel` for days)" } else { "" };
                guesses.push(format!(
                    "column `{}` starts at {}: it counts as {}, so the rows lie in 1970; `--time-format` says \
                     otherwise{excel}",
                    self.name,
                    raw.0,
                    self.lanes[at].format.name()
                ));
                Ok(at)
            }
            _ => Err(format!(
                "column `{}` holds times from {} to {}, whose unit does not show; {options}",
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

fn says_utc(name: &str) -> bool {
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
    if let Some(offset) = spell::offset(name) {
        return Ok(Some(TimeZone::fixed(offset)));
    }
    TimeZone::get(name.trim()).map(Some).map_err(|_| CsvError::Option {
        option: "zone",
        value: name.into(),
        remedy: "give a name such as Europe/Berlin, or an offset such as +01:00".into(),
    })
}

/// The format that a user names.
fn named(told: &str) -> Result<Format, CsvError> {
    Ok(match told.trim().to_lowercase().as_str() {
        "s" => Format::Since(SECOND),
        "ms" => Format::Since(1_000_000),
        "us" | "µs" | "μs" => Format::Since(1_000),
        "ns" => Format::Since(1),
        "excel" => Format::Serial,
        "day-first" => Format::Numbers(Order::Day),
        "month-first" => Format::Numbers(Order::Month),
        "year-first" => Format::Numbers(Order::Year),
        _ if told.contains('%') => Format::Pattern(told.to_owned()),
        _ => {
            let remedy = "give s, ms, us, ns, excel, day-first, month-first, year-first, or a pattern such as \
                          `%d/%m/%y %H:%M`"
                .into();
            return Err(CsvError::Option { option: "time_format", value: told.into(), remedy });
        }
    })
}
