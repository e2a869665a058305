//! Chooses the time columns from the header and the first rows, where `--time` names none.
//!
//! A [`TimeSample`] is a column whose cells could be absolute times. It is *declared* if its name
//! or its spelling says so; large numbers alone could be ids. A *clock* holds times of day, and a
//! *relative* time is a column called `time` whose numbers are too small to count from 1970.
//!
//! The order of preference is: a date beside an informally spelled clock, the best declared sample,
//! columns for year, month and day, a relative time, and last a sample without a name.

use std::cmp::Reverse;

use super::columns::TimeColumns;
use super::content::ColumnContent;
use super::count::Count;
use super::error::ChoiceError;
use super::sample::{self, MIN_ABSOLUTE_COUNT, TimeSample};
use super::{datetime, informal, leftover, names, parts, subseconds, unnamed};
use crate::epoch::SECOND;
use crate::layout::Layout;
use crate::options::normal;

/// Detects the time columns, and adds to `notes` what the user should know about the choice.
pub(crate) fn find(layout: &Layout, notes: &mut Vec<String>) -> Result<TimeColumns, ChoiceError> {
    let chooser = ColumnChooser::new(layout);
    let chosen = match informal::find(layout) {
        Some(columns) if !chooser.has_whole_time_beside(&columns) => columns,
        _ => chooser.choose(notes)?,
    };

    let chosen = leftover::complete(layout, chosen, notes);
    leftover::check_no_clock_is_lost(layout, &chosen)?;
    chooser.note_alternatives(&chosen, notes);
    Ok(chosen)
}

/// How good a declared sample is as the time. Greater is better, and earlier fields weigh more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SampleRank {
    is_mostly_filled: bool,
    is_no_id: bool,
    is_called_time: bool,
    /// It does not stand still while another one moves, as the time of an export does.
    keeps_pace: bool,
    /// It is not a bare date that successive rows share.
    tells_rows_apart: bool,
    is_certain: bool,
    leftmost: Reverse<usize>,
}

struct ColumnChooser<'a> {
    layout: &'a Layout,
    /// What each column of the table holds.
    contents: Vec<ColumnContent>,
    samples: Vec<TimeSample>,
}

impl<'a> ColumnChooser<'a> {
    fn new(layout: &'a Layout) -> Self {
        let mut contents = Vec::new();
        let mut samples = Vec::new();
        for (index, name) in layout.names.iter().enumerate() {
            let content = match ColumnContent::of(layout, index) {
                // A duration is written like a time of day.
                ColumnContent::TimeOfDay if names::is_quantity(name) => ColumnContent::Other,
                content => content,
            };
            contents.push(content);
            samples.extend(TimeSample::new(layout, index, content));
        }
        Self { layout, contents, samples }
    }

    fn choose(&self, notes: &mut Vec<String>) -> Result<TimeColumns, ChoiceError> {
        let relative = self.find_relative(names::is_plain);
        if let Some(best) = self.best_declared() {
            if let Some(index) = relative
                && !self.is_certain(best)
                && self.is_elapsed_time(index)
            {
                return Ok(self.count_with_fraction(index));
            }
            return Ok(self.refine(best, notes));
        }

        let relative = relative.or_else(|| self.find_relative(names::is_plain_with_unit));
        if let Some(calendar) = parts::find_calendar(self.layout, &self.contents, notes) {
            // A date beside the seconds of a measurement says less than these do.
            if relative.is_none() || calendar.has_time_of_day() {
                return Ok(TimeColumns::Calendar(calendar));
            }
        }
        match relative {
            Some(index) => Ok(self.count_with_fraction(index)),
            None => self.choose_unnamed(notes),
        }
    }

    fn choose_unnamed(&self, notes: &mut Vec<String>) -> Result<TimeColumns, ChoiceError> {
        let nameless: Vec<&TimeSample> =
            self.samples.iter().filter(|sample| self.name(sample.index).is_empty()).collect();
        match unnamed::choose(&nameless, self.first_clock().is_some()).as_slice() {
            [] => Err(self.no_time_error()),
            [only] => {
                if only.index > 0 || only.is_counter() {
                    notes.push(format!(
                        "the rows' times are taken from `{}`, whose numbers are plausible times; \
                         `--time` names another column",
                        self.layout.label(only.index)
                    ));
                }
                Ok(self.refine(only, notes))
            }
            several => {
                let options: Vec<String> =
                    several.iter().map(|sample| format!("`--time {}`", sample.index + 1)).collect();
                Err(ChoiceError::Ambiguous { options: options.join(" or ") })
            }
        }
    }

    fn best_declared(&self) -> Option<&TimeSample> {
        let declared: Vec<_> =
            self.samples.iter().filter(|sample| self.is_declared(sample)).collect();
        let has_clock = self.first_clock().is_some();
        declared.iter().copied().max_by_key(|sample| SampleRank {
            is_mostly_filled: self.layout.cells(sample.index).count() * 2 >= self.layout.rows.len(),
            is_no_id: !self.is_trade_id(sample, &declared),
            is_called_time: names::is_time(self.name(sample.index)),
            keeps_pace: !declared.iter().any(|other| sample.is_fixed_beside(other)),
            tells_rows_apart: !sample.is_date_only || has_clock || !sample.repeats(),
            is_certain: self.is_certain(sample),
            leftmost: Reverse(sample.index),
        })
    }

    /// Exchanges call the id of a trade `t`. It is one if a likelier time contradicts it.
    fn is_trade_id(&self, sample: &TimeSample, declared: &[&TimeSample]) -> bool {
        if !self.is_called_t(sample.index) || !sample.is_number || sample.is_long_number {
            return false;
        }
        declared.iter().filter(|other| !other.agrees_with(sample)).any(|other| {
            other.is_long_number || (sample.is_counter() && other.varies() && !other.is_date_only)
        })
    }

    /// Adds the columns that make a time more precise, or takes one that has all of it.
    fn refine(&self, sample: &TimeSample, notes: &mut Vec<String>) -> TimeColumns {
        let index = sample.index;
        if !sample.is_date_only {
            return if sample.is_number {
                self.count_with_fraction(index)
            } else {
                subseconds::extend_clock(self.layout, None, index, notes)
            };
        }

        if let Some(clock) = self.clock_beside(index).or_else(|| self.first_clock()) {
            return subseconds::extend_clock(self.layout, Some(index), clock, notes);
        }
        if let Some(finer) = self.samples.iter().find(|other| self.replaces_date(other, sample)) {
            return self.refine(finer, notes);
        }
        parts::date_with_hours(self.layout, &self.contents, index, sample.repeats(), notes)
            .map_or(TimeColumns::One(index), TimeColumns::Calendar)
    }

    /// Whether `other` has a time of day, and should be taken in place of a bare `date`.
    fn replaces_date(&self, other: &TimeSample, date: &TimeSample) -> bool {
        if other.is_date_only {
            return false;
        }
        let may_be_time = self.is_declared(other) || self.name(other.index).is_empty();
        let is_same_but_finer =
            may_be_time && other.agrees_with(date) && (date.repeats() || self.is_certain(other));
        // A date such as `expiry` also yields to an unrelated time, if that is spelled out.
        let has_better_claim = !other.is_number
            && !names::is_time(self.name(date.index))
            && !other.is_fixed_beside(date);
        is_same_but_finer || has_better_claim
    }

    /// Tells the user of further columns of numbers that could have been the time.
    fn note_alternatives(&self, chosen: &TimeColumns, notes: &mut Vec<String>) {
        let taken = chosen.indices();
        let chosen_sample = self.samples.iter().find(|sample| sample.index == taken[0]);
        for other in self.samples.iter().filter(|sample| sample.is_number) {
            if taken.contains(&other.index) || names::is_quantity(self.name(other.index)) {
                continue;
            }
            let looks_like_time = other.is_long_number && other.is_recent() && other.is_ordered();
            let is_declared = self.is_declared(other) && !self.is_called_t(other.index);
            let agrees = chosen_sample.is_some_and(|chosen| chosen.agrees_with(other));
            if looks_like_time || is_declared || agrees {
                let other = self.layout.label(other.index);
                let chosen = self.layout.label(taken[0]);
                notes.push(format!(
                    "column `{other}` holds times, too; the rows' times are those of `{chosen}`, \
                     and `--time '{other}'` takes them from it"
                ));
            }
        }
    }

    fn no_time_error(&self) -> ChoiceError {
        if let Some(clock) = self.first_clock() {
            return ChoiceError::NoDate { column: self.layout.label(clock) };
        }
        let likeliest = self
            .samples
            .iter()
            .filter(|sample| !names::is_quantity(self.name(sample.index)) && sample.is_recent())
            .max_by_key(|sample| (sample.is_long_number, Reverse(sample.index)));
        let hint = match likeliest {
            Some(sample) => format!(" (perhaps `--time '{}'`)", self.layout.label(sample.index)),
            None => ", or its parts as in `--time YEAR,DAY,HHMM`,".to_owned(),
        };
        ChoiceError::NoTime { hint, columns: self.layout.name_list() }
    }

    /// Whether its name or its spelling says that a column holds times.
    fn is_declared(&self, sample: &TimeSample) -> bool {
        let name = self.name(sample.index);
        if sample.is_number {
            // A pair such as `sec,nsec` declares itself, too.
            return names::mentions_time(name)
                || self.count_with_fraction(sample.index).indices().len() > 1;
        }
        // `2026-123` is as likely the number of an order.
        if self.layout.cells(sample.index).all(datetime::is_ordinal_date) {
            return name.is_empty() || names::mentions_time(name) || names::mentions_day(name);
        }
        true
    }

    /// Whether a sample wins even against a relative time.
    fn is_certain(&self, sample: &TimeSample) -> bool {
        !sample.is_number || names::is_plain(self.name(sample.index))
    }

    /// Whether another column is called time, and has both date and time of day.
    fn has_whole_time_beside(&self, columns: &TimeColumns) -> bool {
        let taken = columns.indices();
        let mut others = self.samples.iter().filter(|sample| !taken.contains(&sample.index));
        others.any(|other| !other.is_date_only && names::is_time(self.name(other.index)))
    }

    /// The first column of numbers that is no sample, and whose name passes the test.
    fn find_relative(&self, is_time_name: fn(&str) -> bool) -> Option<usize> {
        self.columns_with(ColumnContent::Number)
            .filter(|index| self.samples.iter().all(|sample| sample.index != *index))
            .find(|index| is_time_name(self.name(*index)))
    }

    /// Whether small numbers are the time since a start, not a temperature, a latency or an id.
    fn is_elapsed_time(&self, index: usize) -> bool {
        let counts = || self.layout.cells(index).filter_map(Count::parse_any);
        let start_limit = if self.is_called_t(index) { 1 } else { MIN_ABSOLUTE_COUNT };
        counts().next().is_some_and(|first| first.whole < start_limit)
            && sample::is_ordered(counts().map(|count| count.nanoseconds(SECOND)))
    }

    /// A column of numbers, with the one that holds the fractions of its seconds if there is one.
    fn count_with_fraction(&self, index: usize) -> TimeColumns {
        self.columns_with(ColumnContent::Number)
            .find_map(|fraction| subseconds::seconds_and_fraction(self.layout, index, fraction))
            .unwrap_or(TimeColumns::One(index))
    }

    fn clock_beside(&self, index: usize) -> Option<usize> {
        let mut neighbours = [Some(index + 1), index.checked_sub(1)].into_iter().flatten();
        neighbours.find(|index| self.contents.get(*index) == Some(&ColumnContent::TimeOfDay))
    }

    fn first_clock(&self) -> Option<usize> {
        self.columns_with(ColumnContent::TimeOfDay).next()
    }

    fn columns_with(&self, content: ColumnContent) -> impl Iterator<Item = usize> {
        (0..self.contents.len()).filter(move |index| self.contents[*index] == content)
    }

    /// The name `t` is weak evidence: it also stands for a temperature or a trade.
    fn is_called_t(&self, index: usize) -> bool {
        normal(self.name(index)) == "t"
    }

    fn name(&self, index: usize) -> &str {
        &self.layout.names[index]
    }
}
