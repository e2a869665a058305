//! Detects the time format: tries every candidate on each row, and chooses among those left.
//!
//! For dates such as `05/06/2022` the candidates are the orders of day, month and year, and a row
//! that one of them cannot read rules it out. For a column of numbers they are the ways to write a
//! date as a number; if none fits, the numbers count from 1970 and only their unit is open.
//!
//! Unless the user has named the format, the result also says in which *eras* (ranges of time) a
//! time is an outlier that costs its row.

use super::candidate::{FormatCandidate, numeric_date_formats, text_formats};
use super::columns::TimeColumns;
use super::count_unit::UnitDetector;
use super::datetime::{self, WrittenDate};
use super::error::TimeError;
use super::format::TimeFormat;
use super::spec::TimeSpec;
use super::spread::{EraSet, FUTURE, NO_ERAS, era_of};
use super::timeline::Timeline;
use super::zone_source::ZoneSource;
use crate::epoch::{DAY, display_time};
use crate::error::LineProblem;
use crate::layout::Layout;
use crate::number::{self, NumberShape};
use crate::{CsvError, Options};

/// A 0 among dates does not make them counts. For a column of numbers, a candidate is therefore
/// dropped only when it has failed on this many rows, and on half of all rows.
const MIN_FAILURES_TO_DROP: u64 = 100;

/// The time of a row, for a message.
#[derive(Debug)]
struct ExampleTime {
    line: u64,
    text: String,
}

/// The candidates that fit the rows so far.
#[derive(Debug)]
pub(crate) struct FormatDetector {
    /// What all candidates share. The format in it is a placeholder.
    base_spec: TimeSpec,
    candidates: Vec<FormatCandidate>,
    /// This is set for a column of numbers whose format the user has not named.
    unit_detector: Option<UnitDetector>,
    is_format_given: bool,
    zone_source: ZoneSource,
    column_name: String,
    header_line: u64,
    rows: u64,
    /// The first time that two candidates read differently.
    first_ambiguous: Option<ExampleTime>,
    /// The first time that [leaps a year](leaps_a_year).
    first_year_leap: Option<ExampleTime>,
}

#[derive(Debug)]
pub(crate) struct DetectedFormat {
    pub spec: TimeSpec,
    /// The earliest and the latest time, without the rejected ones.
    pub span: (i64, i64),
    pub first_unordered_line: Option<u64>,
    /// The zone of times that name none, if there are such times.
    pub zone: Option<String>,
    /// Ambiguities, each with the option that resolves it.
    pub guesses: Vec<String>,
    /// What a [`TimeParser`](super::TimeParser) will report after all rows.
    pub row_notes: Vec<String>,
    /// The first row that the chosen format will reject, though the detector has accepted it.
    pub first_rejected: Option<LineProblem>,
}

/// The winning candidate or unit.
struct ChosenFormat<'a> {
    spec: TimeSpec,
    timeline: &'a Timeline,
    rejected: EraSet,
    row_notes: Vec<String>,
    first_failure: Option<LineProblem>,
    has_local_times: bool,
}

impl FormatDetector {
    /// `series_cells` are the cells that name a row's series.
    pub fn new(
        layout: &Layout,
        columns: TimeColumns,
        series_cells: Vec<usize>,
        options: &Options,
    ) -> Result<Self, CsvError> {
        let first_column = columns.first_index();
        let decimal = decimal_sign(layout, &columns, options.decimal()?);
        let is_format_given = !options.time_format.is_empty();
        let may_be_counts = !is_format_given && is_column_of_numbers(layout, &columns);
        let formats = if is_format_given {
            vec![TimeFormat::from_option(&options.time_format)?]
        } else if may_be_counts {
            numeric_date_formats(layout, first_column, decimal)
        } else {
            text_formats(layout, &columns)
        };

        let zone_source = ZoneSource::find(layout, &columns.indices(), options)?;
        let base_spec = TimeSpec {
            columns,
            format: TimeFormat::Iso,
            decimal,
            zone: zone_source.zone(),
            zone_cell: zone_source.column(),
            series_cells,
            is_descending: false,
            // Nothing is an outlier yet.
            rejected_eras: if is_format_given { None } else { Some(NO_ERAS) },
        };
        let candidates = formats
            .into_iter()
            .map(|format| FormatCandidate::new(layout, TimeSpec { format, ..base_spec.clone() }))
            .collect();

        Ok(Self {
            base_spec,
            candidates,
            unit_detector: may_be_counts.then(UnitDetector::new),
            is_format_given,
            zone_source,
            column_name: layout.label(first_column),
            header_line: layout.header_line.unwrap_or(1),
            rows: 0,
            first_ambiguous: None,
            first_year_leap: None,
        })
    }

    /// Adds the `text` of the next row's time. `cell_at` returns the row's cells by index. `Err`
    /// says why no candidate can read the time; the row is then ignored.
    pub fn add<'r>(
        &mut self,
        line: u64,
        text: &str,
        cell_at: &dyn Fn(usize) -> Option<&'r str>,
    ) -> Result<(), TimeError> {
        if has_lost_digits(text) {
            return Err(TimeError::Rounded);
        }
        if let Some(unit_detector) = &mut self.unit_detector {
            unit_detector.add(line, text, self.base_spec.decimal)?;
        }
        for candidate in &mut self.candidates {
            candidate.current = candidate.parser.parse_next(&candidate.spec, text, cell_at);
        }

        // A row that nothing reads counts against no candidate, so one of them always survives.
        if self.unit_detector.is_none()
            && self.candidates.iter().all(|candidate| candidate.current.is_err())
        {
            return self.candidates[0].current.map(|_| ());
        }

        self.rows += 1;
        self.update_candidates(line, text);
        if self.first_ambiguous.is_none()
            && self.candidates.windows(2).any(|pair| pair[0].current != pair[1].current)
        {
            self.first_ambiguous = Some(ExampleTime { line, text: text.to_owned() });
        }
        Ok(())
    }

    /// Counts the current row for each candidate, and drops those that it rules out.
    fn update_candidates(&mut self, line: u64, text: &str) {
        for candidate in &mut self.candidates {
            match candidate.current {
                Ok(time) => {
                    let step = candidate.add_time(line, time);
                    if !self.is_format_given
                        && self.first_year_leap.is_none()
                        && step.is_some_and(|step| leaps_a_year(text, step))
                    {
                        self.first_year_leap = Some(ExampleTime { line, text: text.to_owned() });
                    }
                }
                Err(error) => candidate.add_failure(line, text, &self.column_name, error),
            }
        }

        let holds_numbers = self.unit_detector.is_some();
        let failures_to_drop = MIN_FAILURES_TO_DROP.max(self.rows / 2);
        self.candidates.retain(|candidate| match candidate.current {
            // A clock that was not put forward in spring says nothing against the format.
            Ok(_) | Err(TimeError::SkippedHour) => true,
            Err(_) => holds_numbers && candidate.failed_rows < failures_to_drop,
        });
    }

    /// Chooses the format. If the rows leave it open, `Err` names the option that settles it.
    pub fn finish(&self, more_rows_follow: bool) -> Result<DetectedFormat, LineProblem> {
        let mut guesses = Vec::new();
        let ChosenFormat {
            mut spec,
            timeline,
            rejected,
            row_notes,
            first_failure,
            has_local_times,
        } = self.choose(&mut guesses)?;
        let name = &self.column_name;
        let spread = &timeline.spread;
        let (first, last) = spread.span_without(&rejected);

        if !self.is_format_given {
            spec.rejected_eras = Some(if more_rows_follow {
                spread.with_unseen_suspects(rejected)
            } else {
                rejected
            });
            if era_of(first) == FUTURE {
                let first = display_time(first);
                guesses.push(format!(
                    "the times of column `{name}` begin in the far future, at {first}"
                ));
            }
        }

        if has_local_times {
            if let Some(what) = self.zone_source.refusal() {
                return Err(LineProblem { line: self.header_line, what });
            }
            guesses.extend(self.zone_source.note());
        } else {
            spec.zone_cell = None;
        }

        let first_outlier = spread.first_in(&rejected).map(|(line, time)| LineProblem {
            line,
            what: format!("{} in column `{name}` {}", display_time(time), spec.outlier_error()),
        });
        Ok(DetectedFormat {
            spec,
            span: (saturate(first), saturate(last)),
            first_unordered_line: timeline.first_unordered_line,
            zone: has_local_times.then(|| self.zone_source.name()),
            guesses,
            row_notes,
            first_rejected: first_outlier.into_iter().chain(first_failure).min(),
        })
    }

    fn choose(&self, guesses: &mut Vec<String>) -> Result<ChosenFormat<'_>, LineProblem> {
        let Some(unit_detector) = &self.unit_detector else {
            return Ok(self.adopt(self.choose_date_order(guesses)?));
        };
        if let Some(dates) =
            self.candidates.iter().find(|candidate| candidate.fits_numbers(self.rows))
        {
            return Ok(self.adopt(dates));
        }

        let counts = unit_detector.finish(&self.column_name, guesses)?;
        let unit_note = counts.other_units.map(|rows| rows.note());
        Ok(ChosenFormat {
            spec: TimeSpec { format: TimeFormat::Since1970(counts.unit), ..self.base_spec.clone() },
            timeline: counts.timeline,
            rejected: counts.rejected,
            row_notes: unit_note.into_iter().chain(counts.timeline.spread.note()).collect(),
            first_failure: None,
            has_local_times: false,
        })
    }

    fn adopt<'c>(&self, candidate: &'c FormatCandidate) -> ChosenFormat<'c> {
        let is_count =
            matches!(candidate.spec.format, TimeFormat::Since1970(_) | TimeFormat::SpreadsheetDays);
        let rejected = if self.is_format_given {
            NO_ERAS
        } else if is_count {
            candidate.timeline.spread.rejected_counts()
        } else {
            candidate.timeline.spread.rejected_dates()
        };
        ChosenFormat {
            spec: candidate.spec.clone(),
            timeline: &candidate.timeline,
            rejected,
            row_notes: candidate.parser.notes(),
            first_failure: candidate.first_failure.clone(),
            has_local_times: candidate.parser.has_local_times,
        }
    }

    /// Chooses among the orders of day, month and year, of which "day first" is listed first.
    fn choose_date_order(
        &self,
        guesses: &mut Vec<String>,
    ) -> Result<&FormatCandidate, LineProblem> {
        let name = &self.column_name;
        if let Some(ExampleTime { line, text }) = &self.first_year_leap {
            let what = format!(
                "`{text}` in column `{name}` is a year after the row before it, unless it begins \
                 with the year; pass `--time-format day-first`, or a pattern such as \
                 `--time-format '%y-%b-%d %H:%M:%S'`"
            );
            return Err(LineProblem { line: *line, what });
        }

        let first = &self.candidates[0];
        let others = &self.candidates[1..];
        let Some(ExampleTime { line, text }) = &self.first_ambiguous else { return Ok(first) };
        if others.is_empty() {
            return Ok(first);
        }

        let formats: Vec<String> =
            self.candidates.iter().map(|candidate| candidate.spec.format.name()).collect();
        let options: Vec<String> = formats
            .iter()
            .map(|format| format!("`--time-format {}`", format.replace(' ', "-")))
            .collect();

        // Dates with points begin with the day nearly everywhere.
        let has_points =
            matches!(datetime::date_of(text), Some(WrittenDate::Numbers { has_points: true, .. }));
        if has_points && !others.iter().any(|other| other.is_likelier_than(first)) {
            guesses.push(format!(
                "`{text}` in column `{name}` is read {}; {} reads it the other way",
                formats[0],
                options[1..].join(" or ")
            ));
            return Ok(first);
        }

        let what = format!(
            "`{text}` in column `{name}` can be read {}, and no row shows which; pass {}",
            formats.join(" or "),
            options.join(" or "),
        );
        Err(LineProblem { line: *line, what })
    }
}

/// Whether the time is in one column, and at least half of its first cells are numbers.
fn is_column_of_numbers(layout: &Layout, columns: &TimeColumns) -> bool {
    let TimeColumns::One(index) = *columns else { return false };
    layout.cells(index).filter_map(number::shape).count() * 2 >= layout.cells(index).count()
}

/// The decimal sign of times that are numbers. The user may have `given` one.
fn decimal_sign(layout: &Layout, columns: &TimeColumns, given: Option<char>) -> char {
    // These two cells are joined with a point, whatever the file uses.
    if matches!(columns, TimeColumns::SecondsAndFraction { .. }) {
        return '.';
    }
    if let Some(given) = given {
        return given;
    }
    let mut shapes = layout.cells(columns.first_index()).filter_map(number::shape);
    let has_comma =
        shapes.any(|shape| matches!(shape, NumberShape::Comma | NumberShape::EitherComma));
    if has_comma { ',' } else { '.' }
}

/// Whether a date such as `26-May-02` has passed midnight by a `step` of a year: then its last
/// number is the day. A step of whole days may be yearly data, and does not count.
fn leaps_a_year(text: &str, step: i128) -> bool {
    if !(364 * DAY..366 * DAY).contains(&step) || step % DAY == 0 {
        return false;
    }
    text.split(['-', '/', ' ', '.']).map(str::len).take(3).eq([2, 3, 2])
}

/// Whether a large number has fewer digits than it needs before its point, as in `1.77236E+12`.
fn has_lost_digits(cell: &str) -> bool {
    let Some((digits, exponent)) = cell.split_once(['E', 'e']) else { return false };
    let places = digits.split_once(['.', ',']).map_or(0, |(_, places)| places.len());
    exponent.parse::<usize>().is_ok_and(|exponent| exponent >= 9 && places < exponent)
}

fn saturate(time: i128) -> i64 {
    time.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}
