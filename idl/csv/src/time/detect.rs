//! Detects the time format: tries every candidate on each row, and chooses among those left.

use super::columns::{self, TimeColumns};
use super::counts::{Counts, Timeline};
use super::format::{Format, Reading, ticks};
use super::names;
use super::parse::{self, Day, Order};
use super::parser::{SKIPPED_HOUR, TimeParser, TimeSpec};
use super::spread::{Eras, FUTURE, era};
use super::zones::ZoneSource;
use crate::epoch::{SECOND, YEAR, now, shown};
use crate::layout::Layout;
use crate::options::normal;
use crate::{CsvError, Options, number};

const DAY: i128 = 86_400 * SECOND as i128;

/// One candidate format.
#[derive(Clone, Debug)]
struct Candidate {
    clock: TimeSpec,
    time_parser: TimeParser,
    timeline: Timeline,
    /// Its reading of the last row.
    last: Result<i64, &'static str>,
    /// How many numbers it cannot read, and the first of them with its line.
    failed: u64,
    failure: Option<(u64, String)>,
    /// How many rows are more than half a day from the one before. A wrong order of the date leaps at midnight.
    leaps: u64,
}

impl Candidate {
    /// Whether its reading of the dates casts doubt on the usual one.
    fn is_likelier_than(&self, usual: &Self) -> bool {
        if self.leaps < usual.leaps {
            return true;
        }
        let (first, last) = self.timeline.spread.span(&Eras::default());
        if self.clock.format != Format::Numbers(Order::Year) || last > now() + YEAR {
            return false;
        }
        let (usual_first, usual_last) = usual.timeline.spread.span(&Eras::default());
        let saved = (usual_last - usual_first) - (last - first);
        if saved.abs() > DAY {
            return saved > 0;
        }
        // The rows are of a single day, so only its distance from the present is a clue.
        usual_last > now() + YEAR || last - usual_last > 10 * YEAR
    }
}

/// The candidates that fit the rows so far.
#[derive(Debug)]
pub(crate) struct FormatDetector {
    clock: TimeSpec,
    candidates: Vec<Candidate>,
    /// For a column of numbers, which are counts unless a candidate fits.
    counts: Option<Counts>,
    name: String,
    rows: u64,
    /// The user has named the format.
    is_given: bool,
    /// A cell that two candidates read differently.
    differ: Option<(u64, String)>,
    /// The first cell that [leaps a year](leaps_a_year).
    year_leap: Option<(u64, String)>,
    zone_source: ZoneSource,
    header_line: u64,
}

#[derive(Debug)]
pub(crate) struct DetectedFormat {
    pub clock: TimeSpec,
    pub span: (i64, i64),
    pub back: Option<u64>,
    /// The zone of times that name none, if there are such times.
    pub zone: Option<String>,
    /// Ambiguities, each with the option that resolves it.
    pub guesses: Vec<String>,
    /// What a [`TimeParser`] will report after all rows.
    pub notes: Vec<String>,
    /// The first row that will be rejected, though it was taken here: its line, and why.
    pub invalid: Option<(u64, String)>,
}

impl FormatDetector {
    /// `series` are the cells that name a row's series.
    pub fn new(
        layout: &Layout,
        place: TimeColumns,
        series: Vec<usize>,
        options: &Options,
    ) -> Result<Self, CsvError> {
        let columns = place.columns();
        let name = layout.label(columns[0]);
        let cells = || layout.cells(columns[0]);
        let decimal = options.decimal()?.unwrap_or_else(|| columns::decimal(layout, &place));
        let decimal = if matches!(place, TimeColumns::Parts(..)) { '.' } else { decimal };
        let is_given = !options.time_format.is_empty();
        let numbers = cells().filter(|cell| number::shape(cell).is_some()).count();
        let is_count =
            !is_given && matches!(place, TimeColumns::One(_)) && numbers * 2 >= cells().count();
        let is_numbers =
            |cell| matches!(parse::read(cell).and_then(|it| it.day), Some(Day::Numbers(..)));
        let formats = match &place {
            _ if is_given => vec![named(&options.time_format)?],
            _ if is_count => dates_as_numbers(&name, &cells().collect::<Vec<_>>(), decimal),
            TimeColumns::Parts(..) => vec![Format::Since(SECOND)],
            TimeColumns::Calendar(calendar) if !calendar.has_date() => vec![Format::Iso],
            _ if cells().any(is_numbers) => Order::ALL.map(Format::Numbers).to_vec(),
            _ => vec![Format::Iso],
        };
        let zone_source = ZoneSource::find(layout, &columns, options)?;
        // Nothing is an outlier yet.
        let rejected = (!is_given).then(Eras::default);
        let format = Format::Iso;
        let clock = TimeSpec {
            place,
            format,
            decimal,
            zone: zone_source.zone(),
            zone_cell: zone_source.column(),
            series,
            is_descending: false,
            rejected,
        };
        let candidate = |format: Format| {
            let mut clock = TimeSpec { format, ..clock.clone() };
            clock.is_descending = clock.has_folds() && is_descending(layout, &clock);
            let (time_parser, timeline) = Default::default();
            Candidate {
                clock,
                time_parser,
                timeline,
                last: Ok(0),
                failed: 0,
                failure: None,
                leaps: 0,
            }
        };
        let candidates = formats.into_iter().map(candidate).collect();
        let counts = is_count.then(Counts::default);
        Ok(Self {
            clock,
            candidates,
            counts,
            name,
            rows: 0,
            is_given,
            differ: None,
            year_leap: None,
            zone_source,
            header_line: layout.header.unwrap_or(1),
        })
    }

    /// Takes the `text` of the next row's time. `Err` says why no candidate can read it; the row is then ignored.
    pub fn take<'r>(
        &mut self,
        line: u64,
        text: &str,
        cell: &dyn Fn(usize) -> Option<&'r str>,
    ) -> Result<(), &'static str> {
        if is_rounded(text) {
            return Err("has lost its last digits in a spreadsheet; save the column as integers");
        }
        if let Some(counts) = &mut self.counts {
            counts.take(line, text, self.clock.decimal)?;
        }
        for candidate in &mut self.candidates {
            candidate.last = candidate.time_parser.step(&candidate.clock, text, cell);
        }
        if self.counts.is_none() && self.candidates.iter().all(|it| it.last.is_err()) {
            return self.candidates.first().map_or(Ok(()), |it| it.last.map(|_| ()));
        }
        self.rows += 1;
        self.candidates.retain_mut(|candidate| match candidate.last {
            Ok(time) => {
                if let Some(step) = candidate.timeline.step_to(time.into()) {
                    candidate.leaps += u64::from(step.abs() > DAY / 2);
                    if !self.is_given && leaps_a_year(text, step) {
                        self.year_leap.get_or_insert_with(|| (line, text.to_owned()));
                    }
                }
                candidate.timeline.add(line, time.into());
                true
            }
            // A 0 among dates does not make them counts.
            Err(why) => {
                candidate.failed += 1;
                let what = || (line, format!("`{text}` in column `{}` {why}", self.name));
                candidate.failure.get_or_insert_with(what);
                // A clock that was not put forward in spring does not turn days into years.
                why == SKIPPED_HOUR
                    || self.counts.is_some() && candidate.failed < 100.max(self.rows / 2)
            }
        });
        if self.differ.is_none() && self.candidates.windows(2).any(|two| two[0].last != two[1].last)
        {
            self.differ = Some((line, text.to_owned()));
        }
        Ok(())
    }

    /// Chooses the format. `is_cut` if more rows may follow. If several are left, `Err` has the line and the remedy.
    pub fn finish(self, is_cut: bool) -> Result<DetectedFormat, (u64, String)> {
        let mut guesses = Vec::new();
        let candidate = match self.counts {
            Some(_) => self.candidates.iter().find(|candidate| self.is_date(candidate)),
            None => Some(self.order(&mut guesses)?),
        };
        let (mut clock, timeline, rejected) = match (candidate, &self.counts) {
            (None, Some(counts)) => {
                let counted = counts.finish(&self.name, names::unit(&self.name), &mut guesses)?;
                let clock = TimeSpec { format: Format::Since(counted.unit), ..self.clock.clone() };
                (clock, counted.timeline, counted.rejected)
            }
            _ => {
                let candidate = candidate.unwrap_or(&self.candidates[0]);
                let is_count = matches!(candidate.clock.format, Format::Since(_) | Format::Serial);
                let rejected = match self.is_given {
                    true => Eras::default(),
                    false => candidate.timeline.spread.rejected(is_count),
                };
                (candidate.clock.clone(), &candidate.timeline, rejected)
            }
        };
        let spread = &timeline.spread;
        let (first, last) = spread.span(&rejected);
        if !self.is_given {
            clock.rejected = Some(if is_cut { spread.rejected_later(rejected) } else { rejected });
            if era(first) == FUTURE {
                let (name, first) = (&self.name, shown(first));
                guesses.push(format!(
                    "the times of column `{name}` begin in the far future, at {first}"
                ));
            }
        }
        let outlier = spread.first(&rejected).map(|(line, time)| {
            (line, format!("{} in column `{}` {}", shown(time), self.name, clock.outlier()))
        });
        let is_zoneless = candidate.is_some_and(|candidate| candidate.time_parser.zoneless);
        if is_zoneless {
            if let Some(what) = self.zone_source.refusal() {
                return Err((self.header_line, what));
            }
            guesses.extend(self.zone_source.note());
        } else {
            clock.zone_cell = None;
        }
        let nanoseconds = |time: i128| time.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        Ok(DetectedFormat {
            span: (nanoseconds(first), nanoseconds(last)),
            back: timeline.back,
            zone: is_zoneless.then(|| self.zone_source.name()),
            notes: match (candidate, &self.counts) {
                (Some(candidate), _) => candidate.time_parser.notes(),
                (None, counts) => counts.iter().flat_map(|it| it.notes(timeline, &clock)).collect(),
            },
            invalid: outlier.into_iter().chain(candidate.and_then(|it| it.failure.clone())).min(),
            clock,
            guesses,
        })
    }

    /// Whether a column of numbers holds dates in this candidate's format.
    fn is_date(&self, candidate: &Candidate) -> bool {
        let spread = &candidate.timeline.spread;
        let (first, last) = spread.span(&spread.rejected(true));
        // The days 20,000 to 80,000 of a spreadsheet.
        let is_usual = first >= -15 * YEAR - YEAR / 4 && last < 149 * YEAR;
        candidate.failed * 2 < self.rows && (candidate.clock.format != Format::Serial || is_usual)
    }

    /// Chooses among the orders of day, month and year.
    fn order(&self, guesses: &mut Vec<String>) -> Result<&Candidate, (u64, String)> {
        let name = &self.name;
        if let Some((line, cell)) = &self.year_leap {
            let what = format!(
                "`{cell}` in column `{name}` is a year after the row before it, unless it begins with the year; pass \
                 `--time-format day-first`, or a pattern such as `--time-format '%y-%b-%d %H:%M:%S'`"
            );
            return Err((*line, what));
        }
        let (Some((line, cell)), [first, _, ..]) = (&self.differ, &self.candidates[..]) else {
            return Ok(&self.candidates[0]);
        };
        let formats: Vec<String> =
            self.candidates.iter().map(|it| it.clock.format.name()).collect();
        let options: Vec<String> =
            formats.iter().map(|it| format!("`--time-format {}`", it.replace(' ', "-"))).collect();
        // Dates with points begin with the day nearly everywhere.
        let has_points =
            matches!(parse::read(cell).and_then(|it| it.day), Some(Day::Numbers(_, true)));
        if has_points && !self.candidates[1..].iter().any(|other| other.is_likelier_than(first)) {
            guesses.push(format!(
                "`{cell}` in column `{name}` is read {}; {} reads it the other way",
                formats[0],
                options[1..].join(" or ")
            ));
            return Ok(first);
        }
        let what = format!(
            "`{cell}` in column `{name}` can be read {}, and no row shows which; pass {}",
            formats.join(" or "),
            options.join(" or "),
        );
        Err((*line, what))
    }
}

/// Whether a date such as `26-May-02` has passed midnight by a step of a year: then its last number is the day.
fn leaps_a_year(text: &str, step: i128) -> bool {
    if !(364 * DAY..366 * DAY).contains(&step) || step % DAY == 0 {
        return false;
    }
    text.split(['-', '/', ' ', '.']).map(str::len).take(3).eq([2, 3, 2])
}

/// The formats in which a column of numbers may hold dates, not counts.
fn dates_as_numbers(name: &str, cells: &[&str], decimal: char) -> Vec<Format> {
    let name = normal(name);
    let is_named = name.contains("date") || name.contains("datum");
    // Fractions that make whole seconds if they are of days.
    let has_seconds = cells.iter().any(|cell| cell.len() > 12)
        && cells.iter().all(|cell| {
            let seconds = number::value(cell, decimal).unwrap_or(f64::NAN) * 86_400.0;
            (seconds - seconds.round()).abs() < 0.001
        });
    let is_ordinal =
        |cell: &&str| cell.len() == 7 && (cell.starts_with("19") || cell.starts_with("20"));
    let mut formats = vec![Format::Digits];
    if (is_named || name.contains("doy")) && cells.iter().all(is_ordinal) {
        formats.push(Format::Pattern("%Y%j".into()));
    }
    let are_ticks = |year: &i16| cells.iter().any(|cell| ticks(cell, *year).is_some());
    formats.extend([1, 1601].into_iter().filter(are_ticks).map(Format::Ticks));
    formats.extend((is_named || has_seconds).then_some(Format::Serial));
    formats
}

/// Whether local time falls more often than it rises in the first rows.
fn is_descending(layout: &Layout, clock: &TimeSpec) -> bool {
    let civil = |row: &Vec<String>| {
        let text = clock.place.text(&|at| row.get(at).map(String::as_str));
        match clock.format.read(&text, clock.decimal)? {
            Reading::Civil(civil) => Some(civil),
            _ => None,
        }
    };
    let times: Vec<_> = layout.rows.iter().filter_map(civil).collect();
    times.windows(2).map(|pair| pair[1].cmp(&pair[0]) as i64).sum::<i64>() < 0
}

/// `1.77236E+12`: fewer digits than the number has before its point.
fn is_rounded(cell: &str) -> bool {
    let Some((digits, exponent)) = cell.split_once(['E', 'e']) else { return false };
    let places = digits.split_once(['.', ',']).map_or(0, |(_, places)| places.len());
    exponent.parse::<usize>().is_ok_and(|exponent| exponent >= 9 && places < exponent)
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
