//! Resolves local times in a fold: the hour that comes twice when summer time ends.
//!
//! The clock goes through the fold in two *passes*, and only the order of the rows shows to which
//! one a row belongs. Rows come oldest or newest first, so "first", "second" and "back" are meant
//! in the order of the file. A row belongs to the first pass until one of two things happens:
//!
//! - a *jump*: time steps back, as in `02:00, 02:30, 02:00, 02:30`;
//! - a *pair*: in hourly data, a time has more rows than the one before it: `01:00, 02:00, 02:00`.
//!
//! A [`RowOrder`] follows the whole file, and another one each series. While the whole file is in
//! time order, all its rows decide, so that a series with few rows is placed by the others.
//! Otherwise each series decides for itself. What the order does not show is counted and reported.

use std::collections::HashMap;

use crate::epoch::{SECOND, display_time};
use crate::error::counted;

/// Further series are followed only as part of the whole file, which bounds the memory.
const MAX_SERIES: usize = 200_000;

/// Smaller steps back are taken as rows out of order, if the file has had such steps before.
const MAX_JITTER: i128 = 600 * SECOND as i128;

/// A time without a zone, in ns since 1970.
#[derive(Clone, Copy, Debug)]
pub(super) struct LocalTime {
    /// What the clock shows, read as if it were UTC.
    pub wall: i128,
    /// The earlier of the instants that it can be.
    pub earliest: i128,
    /// How much later the clock shows it again; 0 outside a fold.
    pub fold_length: i128,
}

impl LocalTime {
    fn is_in_fold(self) -> bool {
        self.fold_length > 0
    }

    fn instant(self, pass: FoldPass, direction: RowDirection) -> i128 {
        let is_later = match direction {
            RowDirection::OldestFirst => pass == FoldPass::Second,
            RowDirection::NewestFirst => pass == FoldPass::First,
        };
        if is_later { self.earliest + self.fold_length } else { self.earliest }
    }
}

/// A pass through a fold, in the order in which the file reaches them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FoldPass {
    First,
    Second,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RowDirection {
    OldestFirst,
    NewestFirst,
}

impl RowDirection {
    /// How far a step of time goes back against this direction; negative if it goes forward.
    fn setback(self, step: i128) -> i128 {
        match self {
            Self::OldestFirst => -step,
            Self::NewestFirst => step,
        }
    }
}

/// The order of the rows so far.
#[derive(Clone, Debug, Default)]
pub(super) struct FoldResolver {
    file: RowOrder,
    /// The key is a hash of the cells that name the series.
    series: HashMap<u64, RowOrder>,
    /// The doubts from the visits that have ended.
    doubtful: DoubtfulRows,
}

impl FoldResolver {
    /// The instant of the next row. Rows outside a fold must be passed, too, as they show the
    /// order. `is_descending` applies until the rows show their direction.
    pub fn resolve(
        &mut self,
        time: LocalTime,
        series_key: Option<u64>,
        is_descending: bool,
    ) -> i128 {
        let expected =
            if is_descending { RowDirection::NewestFirst } else { RowDirection::OldestFirst };
        let file = DirectedOrder::new(&mut self.file, expected);
        let series = match series_key {
            Some(key) if self.series.len() < MAX_SERIES || self.series.contains_key(&key) => {
                Some(DirectedOrder::new(self.series.entry(key).or_default(), file.direction))
            }
            _ => None,
        };

        // One order decides, and the other follows its decision.
        let series_decides = time.is_in_fold()
            && (!file.order.stays_ordered(time, file.direction) || file.order.may_be_pair(time));
        let (DirectedOrder { order, direction }, follower) = match series {
            Some(series) if series_decides => (series, Some(file)),
            series => (file, series),
        };

        // A straggler is not recorded, or the rows after it would be measured against it.
        if time.is_in_fold()
            && let Some(pass) = order.straggler_pass(time, direction)
        {
            return time.instant(pass, direction);
        }

        let pass = order.pass_of(time, direction);
        order.advance(time, pass, direction, &mut self.doubtful);
        if let Some(follower) = follower {
            follower.order.advance(time, pass, follower.direction, &mut self.doubtful);
        }

        let instant = time.instant(pass, direction);
        if let Some(visit) = &mut order.visit {
            if visit.decided_rows == 0 {
                visit.first_instant = instant;
            }
            visit.decided_rows += 1;
        }
        instant
    }

    /// Describes the rows whose pass the order did not show.
    pub fn note(&self) -> Option<String> {
        let mut doubtful = self.doubtful;
        for order in self.series.values().chain([&self.file]) {
            if let Some(visit) = &order.visit
                && !visit.is_proven_at_end_of_file()
            {
                doubtful.add(visit);
            }
        }

        let example = doubtful.earliest?;
        Some(format!(
            "{} in the hour that comes twice when summer time ends, where the order of the rows \
             does not prove which of the two is meant: one is read as {}. If the file has several \
             series, name their column with `--tag`; times with an offset such as `+01:00` leave \
             no doubt",
            counted(doubtful.rows, "row"),
            display_time(example)
        ))
    }
}

/// A [`RowOrder`], and the direction that its rows show or are expected to have.
struct DirectedOrder<'a> {
    order: &'a mut RowOrder,
    direction: RowDirection,
}

impl<'a> DirectedOrder<'a> {
    fn new(order: &'a mut RowOrder, expected: RowDirection) -> Self {
        let direction = match order.trend {
            0 => expected,
            1.. => RowDirection::OldestFirst,
            _ => RowDirection::NewestFirst,
        };
        Self { order, direction }
    }
}

/// The order of the rows of a file, or of one series.
#[derive(Clone, Debug, Default)]
struct RowOrder {
    /// What the clock showed in the last row.
    last_wall: i128,
    /// How many successive rows have that time; 0 before the first row.
    rows_at_last: u64,
    /// How many rows had the time before it.
    usual_rows: u64,
    /// The number of rows for each time has varied.
    is_irregular: bool,
    /// The sum of the steps of local time, each limited: a series that starts anew weighs little.
    trend: i128,
    /// Time has stepped up, not counting jumps.
    has_risen: bool,
    /// Time has stepped down, not counting jumps.
    has_fallen: bool,
    /// How far a row may be out of order: twice the largest small step back outside a fold.
    jitter: i128,
    /// This is set while the rows are in a fold.
    visit: Option<FoldVisit>,
}

impl RowOrder {
    fn step_to(&self, time: LocalTime) -> i128 {
        time.wall - self.last_wall
    }

    /// The current visit, if this time is in the same fold.
    fn continued_visit(&self, time: LocalTime) -> Option<&FoldVisit> {
        let visit = self.visit.as_ref()?;
        (self.step_to(time).abs() < time.fold_length).then_some(visit)
    }

    /// Whether the rows are in time order, including this one. A fold allows one step back.
    fn stays_ordered(&self, time: LocalTime, direction: RowDirection) -> bool {
        if self.has_risen && self.has_fallen {
            return false;
        }
        let steps_back = self.rows_at_last > 0 && direction.setback(self.step_to(time)) > 0;
        let may_jump = self.continued_visit(time).is_some_and(|visit| !visit.has_jumped);
        !steps_back || may_jump
    }

    /// Whether the passes of this time can only be told apart by counting the rows of each series.
    fn may_be_pair(&self, time: LocalTime) -> bool {
        let step = self.step_to(time);
        match self.continued_visit(time) {
            Some(visit) if visit.has_jumped => false,
            Some(visit) => visit.is_paired || (!visit.has_moved && step == 0),
            None => step.abs() == time.fold_length,
        }
    }

    /// The pass of a *straggler*: a row that comes a little late, just after its pass has ended.
    fn straggler_pass(&self, time: LocalTime, direction: RowDirection) -> Option<FoldPass> {
        let setback = direction.setback(self.step_to(time));
        match self.continued_visit(time) {
            Some(visit) if !visit.has_jumped => None,
            // After the jump, a row of the first pass seems to be nearly a whole fold ahead.
            Some(_) => self.is_jitter(setback + time.fold_length).then_some(FoldPass::First),
            None => self.is_jitter(setback).then_some(FoldPass::Second),
        }
    }

    /// Whether a step goes back, but no further than rows are known to be out of order.
    fn is_jitter(&self, setback: i128) -> bool {
        (1..=self.jitter).contains(&setback)
    }

    fn pass_of(&self, time: LocalTime, direction: RowDirection) -> FoldPass {
        let Some(visit) = self.continued_visit(time) else { return FoldPass::First };
        let setback = direction.setback(self.step_to(time));
        let is_second = if setback == 0 && !visit.has_jumped {
            self.completes_pair(visit, time)
        } else if setback > self.jitter {
            // The first step back is the jump. After another one, the rows start over.
            !visit.has_jumped
        } else {
            visit.has_jumped
        };
        if is_second { FoldPass::Second } else { FoldPass::First }
    }

    /// Whether a row that repeats the last time is one more than a time usually has.
    fn completes_pair(&self, visit: &FoldVisit, time: LocalTime) -> bool {
        let is_regular = visit.is_hourly(time) || !self.is_irregular;
        let may_pair = visit.is_paired || (!visit.has_moved && is_regular);
        may_pair && self.rows_at_last >= self.usual_rows.max(1)
    }

    /// Records a row that has been placed in `pass`.
    fn advance(
        &mut self,
        time: LocalTime,
        pass: FoldPass,
        direction: RowDirection,
        doubtful: &mut DoubtfulRows,
    ) {
        let step = if self.rows_at_last == 0 { 0 } else { self.step_to(time) };
        let setback = direction.setback(step);
        // A late row from just before the fold does not end the visit.
        if !time.is_in_fold() && self.visit.is_some() && self.is_jitter(setback) {
            return;
        }

        let continued = self.continued_visit(time);
        let starts_over =
            continued.is_some_and(|visit| visit.has_jumped && pass == FoldPass::First);
        if continued.is_none() || starts_over {
            self.end_visit(doubtful);
        }

        let was_paired = self.visit.as_ref().is_some_and(|visit| visit.is_paired);
        let mut is_jump = false;
        match &mut self.visit {
            Some(visit) if step != 0 => is_jump = visit.move_on(pass),
            Some(visit) => visit.repeat(time, pass, self.usual_rows),
            None if time.is_in_fold() => {
                self.visit = Some(FoldVisit {
                    entry_step: step,
                    fold_length: time.fold_length,
                    has_jumped: pass == FoldPass::Second,
                    is_guessed: starts_over,
                    ..FoldVisit::default()
                });
            }
            None => {}
        }

        if step != 0 {
            // Jumps and pairs come from the fold, and say nothing about the habits of the rows.
            if !is_jump {
                self.learn_step(time, step, setback);
            }
            if !was_paired {
                self.is_irregular |= self.usual_rows != 0 && self.usual_rows != self.rows_at_last;
                self.usual_rows = self.rows_at_last;
            }
            self.rows_at_last = 0;
        }
        self.last_wall = time.wall;
        self.rows_at_last += 1;
    }

    fn end_visit(&mut self, doubtful: &mut DoubtfulRows) {
        if let Some(visit) = self.visit.take()
            && !visit.is_proven()
        {
            doubtful.add(&visit);
        }
    }

    fn learn_step(&mut self, time: LocalTime, step: i128, setback: i128) {
        self.trend += step.clamp(-MAX_JITTER, MAX_JITTER);
        self.has_risen |= step > 0;
        self.has_fallen |= step < 0;
        if !time.is_in_fold() && (1..MAX_JITTER).contains(&setback) {
            self.jitter = self.jitter.max(2 * setback).min(MAX_JITTER);
        }
    }
}

/// The consecutive rows of a [`RowOrder`] in one fold.
#[derive(Clone, Debug, Default)]
struct FoldVisit {
    /// For how many rows this order has decided, rather than followed.
    decided_rows: u64,
    /// The instant of the first of those rows.
    first_instant: i128,
    /// The step that led into the fold; 0 if the rows begin in it.
    entry_step: i128,
    fold_length: i128,
    /// The rows have had more than one local time.
    has_moved: bool,
    /// Time has stepped back: the second pass has begun.
    has_jumped: bool,
    /// Both passes of a local time stand together.
    is_paired: bool,
    /// Another reading of its rows is possible.
    is_guessed: bool,
}

impl FoldVisit {
    /// Whether the rows came in with a step as long as the fold that `time` is in.
    fn is_hourly(&self, time: LocalTime) -> bool {
        self.entry_step.abs() == time.fold_length
    }

    /// Records a row with another local time than the last, and returns whether it is the jump.
    fn move_on(&mut self, pass: FoldPass) -> bool {
        let is_jump = pass == FoldPass::Second && !self.has_jumped;
        // A jump contradicts an earlier pair.
        self.is_guessed |= is_jump && self.is_paired;
        self.has_moved = true;
        self.has_jumped = pass == FoldPass::Second;
        is_jump
    }

    /// Records a row with the same local time as the last.
    fn repeat(&mut self, time: LocalTime, pass: FoldPass, usual_rows: u64) {
        if pass == FoldPass::Second && !self.has_jumped {
            self.is_paired = true;
            // A pair is certain only with exactly one row an hour.
            self.is_guessed |= !self.is_hourly(time) || usual_rows != 1;
        }
    }

    /// The rows are certain if both passes were seen.
    fn is_proven(&self) -> bool {
        !self.is_guessed && (self.has_jumped || self.is_paired)
    }

    /// Rows that enter the fold with a short step may also just end before its second pass.
    fn is_proven_at_end_of_file(&self) -> bool {
        let has_short_entry = self.entry_step != 0 && self.entry_step.abs() < self.fold_length;
        self.is_proven() || (!self.is_guessed && has_short_entry)
    }
}

/// Rows whose pass is not certain.
#[derive(Clone, Copy, Debug, Default)]
struct DoubtfulRows {
    rows: u64,
    earliest: Option<i128>,
}

impl DoubtfulRows {
    fn add(&mut self, visit: &FoldVisit) {
        if visit.decided_rows > 0 {
            self.rows += visit.decided_rows;
            let instant = visit.first_instant;
            self.earliest = Some(self.earliest.map_or(instant, |earliest| earliest.min(instant)));
        }
    }
}
