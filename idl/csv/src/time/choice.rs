//! Chooses the time among all columns that can hold it.

use std::cmp::Reverse;

use super::columns::{TimeColumns, with_fraction};
use super::sample::{self, Content, Sample};
use super::{informal, leftover, names, parse, parts, unnamed};
use crate::layout::Layout;
use crate::options::normal;

/// The columns of the time, and what the user should know about the choice.
pub(crate) struct Choice {
    pub place: TimeColumns,
    pub notes: Vec<String>,
}

/// Detects the time columns. `Err` says why there are none, and what to do.
pub(crate) fn find(layout: &Layout) -> Result<Choice, String> {
    let content = |at: usize| match sample::content(layout, at) {
        // A duration is written like a time of day.
        Content::TimeOfDay if names::is_quantity(&layout.names[at]) => Content::Other,
        content => content,
    };
    let contents: Vec<Content> = (0..layout.names.len()).map(content).collect();
    let samples = contents.iter().enumerate().filter_map(|(at, it)| Sample::of(layout, at, *it));
    let table = Candidates { layout, samples: samples.collect(), contents };
    let mut notes = Vec::new();
    let place = match informal::find(layout) {
        Some(place) if !table.has_whole_time_beside(&place) => place,
        _ => table.choose(&mut notes)?,
    };
    let place = leftover::complete(layout, place, &mut notes);
    if let Some(what) = leftover::unread_clock(layout, &place) {
        return Err(what);
    }
    let taken = place.columns();
    let own = table.samples.iter().find(|it| it.at == taken[0]);
    let others = table.samples.iter().filter(|it| it.is_number && !taken.contains(&it.at));
    for other in others.filter(|it| !names::is_quantity(table.name(it.at))) {
        let is_likely = other.is_fine && other.is_recent() && other.is_ordered();
        let is_named = table.is_named(other) && normal(table.name(other.at)) != "t";
        if is_likely || is_named || own.is_some_and(|own| own.agrees(other)) {
            let (other, own) = (layout.label(other.at), layout.label(taken[0]));
            notes.push(format!(
                "column `{other}` holds times, too; the rows' times are those of `{own}`, and `--time '{other}'` \
                 takes them from it"
            ));
        }
    }
    Ok(Choice { place, notes })
}

struct Candidates<'a> {
    layout: &'a Layout,
    contents: Vec<Content>,
    samples: Vec<Sample>,
}

impl Candidates<'_> {
    fn name(&self, at: usize) -> &str {
        &self.layout.names[at]
    }

    fn columns(&self, content: Content) -> impl Iterator<Item = usize> {
        (0..self.contents.len()).filter(move |at| self.contents[*at] == content)
    }

    fn numbers(&self, at: usize) -> TimeColumns {
        with_fraction(self.layout, at, self.columns(Content::Number))
    }

    /// Whether its name or its spelling says that a column holds times.
    fn is_named(&self, sample: &Sample) -> bool {
        let name = self.name(sample.at);
        match sample.is_number {
            true => names::mentions_time(name) || self.numbers(sample.at).columns().len() > 1,
            // `2026-123` is as likely the number of an order.
            false if self.layout.cells(sample.at).all(parse::is_ordinal) => {
                name.is_empty() || names::mentions_time(name) || parts::is_day(name)
            }
            false => true,
        }
    }

    /// Whether it is the time even beside small numbers that are called `time`.
    fn is_certain(&self, sample: &Sample) -> bool {
        !sample.is_number || names::is_plain(self.name(sample.at))
    }

    /// Whether another column is called time, and has both date and time of day.
    fn has_whole_time_beside(&self, place: &TimeColumns) -> bool {
        let taken = place.columns();
        self.samples
            .iter()
            .any(|it| !it.is_day && !taken.contains(&it.at) && names::is_time(self.name(it.at)))
    }

    fn choose(&self, notes: &mut Vec<String>) -> Result<TimeColumns, String> {
        let is_small = |at: &usize| self.samples.iter().all(|it| it.at != *at);
        let small = || self.columns(Content::Number).filter(is_small);
        let relative = small().find(|at| names::is_plain(self.name(*at)));
        if let Some(best) = self.best() {
            return Ok(
                match relative.filter(|at| !self.is_certain(best) && self.is_elapsed(*at)) {
                    Some(at) => self.numbers(at),
                    None => self.complete(best, notes),
                },
            );
        }
        let relative = relative.or(small().find(|at| names::is_plain_with_unit(self.name(*at))));
        if let Some(calendar) = parts::calendar(self.layout, &self.contents, notes) {
            // A date beside the seconds of a measurement says less than these do.
            if relative.is_none() || calendar.has_time_of_day() {
                return Ok(TimeColumns::Calendar(calendar));
            }
        }
        if let Some(at) = relative {
            return Ok(self.numbers(at));
        }
        let clock = self.columns(Content::TimeOfDay).next();
        let unnamed = self.samples.iter().filter(|it| self.name(it.at).is_empty());
        match unnamed::choose(&unnamed.collect::<Vec<_>>(), clock.is_some())[..] {
            [] => Err(self.none(clock)),
            [only] => {
                if only.at > 0 || only.is_counter() {
                    notes.push(format!(
                        "the rows' times are taken from `{}`, whose numbers are plausible times; `--time` names \
                         another column",
                        self.layout.label(only.at)
                    ));
                }
                Ok(self.complete(only, notes))
            }
            ref several => {
                let options = several.iter().map(|it| format!("`--time {}`", it.at + 1));
                Err(format!(
                    "several columns without a name can hold the time, and they disagree; pass {}",
                    options.collect::<Vec<_>>().join(" or ")
                ))
            }
        }
    }

    /// The most plausible of the columns whose name or spelling says that they hold times.
    fn best(&self) -> Option<&Sample> {
        let named: Vec<&Sample> = self.samples.iter().filter(|it| self.is_named(it)).collect();
        let has_clock = self.columns(Content::TimeOfDay).next().is_some();
        let rank = |it: &&Sample| {
            let name = self.name(it.at);
            // Exchanges call the id of a trade `t`.
            let is_id = normal(name) == "t"
                && it.is_number
                && !it.is_fine
                && named.iter().any(|other| {
                    !other.agrees(it)
                        && (other.is_fine || it.is_counter() && other.varies() && !other.is_day)
                });
            let is_fixed = named.iter().any(|other| it.is_fixed_beside(other));
            let is_coarse = it.is_day && !has_clock && it.repeats();
            let is_filled = self.layout.cells(it.at).count() * 2 >= self.layout.rows.len();
            (
                is_filled,
                !is_id,
                names::is_time(name),
                !is_fixed,
                !is_coarse,
                self.is_certain(it),
                Reverse(it.at),
            )
        };
        named.iter().copied().max_by_key(rank)
    }

    /// Whether small numbers are the time since a start, not a temperature, a latency or an id.
    fn is_elapsed(&self, at: usize) -> bool {
        let counts = || self.layout.cells(at).filter_map(sample::count);
        let limit = if normal(self.name(at)) == "t" { 1 } else { 900_000_000 };
        counts().next().is_some_and(|first| first.whole < limit)
            && sample::is_ordered(counts().map(|count| count.nanoseconds(1_000_000_000)))
    }

    /// Adds the columns that make a time more precise, or takes one that has all of it.
    fn complete(&self, best: &Sample, notes: &mut Vec<String>) -> TimeColumns {
        let (at, layout) = (best.at, self.layout);
        if !best.is_day {
            return match best.is_number {
                true => self.numbers(at),
                false => parts::with_subseconds(layout, None, at, notes),
            };
        }
        let is_clock = |at: &usize| self.contents.get(*at) == Some(&Content::TimeOfDay);
        let beside = [at + 1, at.wrapping_sub(1)].into_iter().find(is_clock);
        if let Some(clock) = beside.or_else(|| self.columns(Content::TimeOfDay).next()) {
            return parts::with_subseconds(layout, Some(at), clock, notes);
        }
        let is_better = |it: &&Sample| {
            let name = self.name(it.at);
            let is_time = self.is_named(it) || name.is_empty();
            let is_same = is_time && it.agrees(best) && (best.repeats() || self.is_certain(it));
            let is_other =
                !it.is_number && !names::is_time(self.name(at)) && !it.is_fixed_beside(best);
            !it.is_day && (is_same || is_other)
        };
        if let Some(better) = self.samples.iter().find(is_better) {
            return self.complete(better, notes);
        }
        let hours = parts::with_hours(layout, &self.contents, at, best.repeats(), notes);
        hours.map_or(TimeColumns::One(at), TimeColumns::Calendar)
    }

    /// Why no column is the time.
    fn none(&self, clock: Option<usize>) -> String {
        if let Some(at) = clock {
            let name = self.layout.label(at);
            return format!(
                "column `{name}` has times of day, and no column has a date; add one, or name the columns of the time \
                 with `--time`"
            );
        }
        let likely = self.samples.iter().filter(|it| !names::is_quantity(self.name(it.at)));
        let likely =
            likely.filter(|it| it.is_recent()).max_by_key(|it| (it.is_fine, Reverse(it.at)));
        let parts = ", or its parts as in `--time YEAR,DAY,HHMM`,".to_owned();
        let example = likely
            .map_or(parts, |it| format!(" (perhaps `--time '{}'`)", self.layout.label(it.at)));
        format!(
            "no column holds a time such as `2020-03-09 12:14:36`, an RFC 3339 time, or a count under a header called \
             time; name it with `--time`{example} and give its format with `--time-format`, or name the separator \
             with `--separator` if these are not the columns: `{}`",
            self.layout.list()
        )
    }
}
