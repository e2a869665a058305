//! Scans the rows of a group once for several functions.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};

use crate::error::QueryError;
use crate::plan::Query;
use crate::plan::node::{Aggregate, Leaf};
use crate::run::filter::mask;
use crate::run::fold::{Accumulator, Part, Point, all};
use crate::run::group::{Group, Member, OpenTable};
use crate::run::read::{Binding, BoundTable, Rows};
use crate::run::window::{Grid, until};
use crate::source::{self, Chunk, Column, Piece, Scan, Summary};
use crate::value::FieldType;

/// The windows that have rows, numbered in order of discovery.
struct Windows<'a> {
    grid: Option<&'a Grid>,
    starts: Vec<i64>,
    indices: HashMap<i64, usize>,
    last: usize,
}

impl Windows<'_> {
    fn place(&mut self, start: i64) -> usize {
        // The next series usually has the same windows.
        for guess in [self.last, self.last + 1] {
            if self.starts.get(guess) == Some(&start) {
                self.last = guess;
                return guess;
            }
        }
        let new = self.starts.len();
        self.last = *self.indices.entry(start).or_insert(new);
        if self.last == new {
            self.starts.push(start);
        }
        self.last
    }
}

/// The values of some functions with the same range, for a group, in time order. The rows of subqueries are aligned to
/// windows; `subquery` is their range.
pub(super) fn gather(
    query: &Query<'_>,
    opened: &[OpenTable<'_>],
    group: &Group,
    leaves: &[&Leaf],
    range: &RangeInclusive<i64>,
    inner: &RangeInclusive<i64>,
    max_rows: usize,
) -> Result<Vec<Vec<Point>>, QueryError> {
    let kind =
        |leaf: &Leaf| query.reads[leaf.read].kind.map_or(FieldType::Float, |k| k.field_type());
    let mut accumulators: Vec<Box<dyn Accumulator>> = leaves
        .iter()
        .map(|leaf| leaf.fold.as_ref().map_or_else(all, |fold| fold.start(kind(leaf))))
        .collect();
    let grid = query.grid.as_ref();
    let mut windows =
        Windows { grid, starts: Vec::new(), indices: HashMap::new(), last: usize::MAX - 1 };
    if grid.is_none() {
        windows.place(*range.start());
    }
    // Only a single function can have other columns beside it.
    let beside = if query.calls.len() == 1 { &query.direct[..] } else { &[] };
    let pass = Pass { query, leaves, beside, ends: ends(leaves, grid), max_rows };
    for member in &group.members {
        let bound = &opened[member.table].bound;
        let range = if bound.inner { inner } else { range };
        pass.table(bound, member, range, &mut windows, &mut accumulators)?;
    }
    let mut order: Vec<usize> = (0..windows.starts.len()).collect();
    order.sort_unstable_by_key(|window| windows.starts[*window]);
    let points = |(leaf, mut accumulator): (&&Leaf, Box<dyn Accumulator>)| {
        let mut points = Vec::new();
        if leaf.fold.is_none() {
            accumulator.points(0, 0, &mut points);
            return points;
        }
        order.iter().for_each(|at| accumulator.points(*at, windows.starts[*at], &mut points));
        points
    };
    Ok(leaves.iter().zip(accumulators).map(points).collect())
}

/// Whether only the first or only the last row of a series is needed.
#[derive(Clone, Copy, PartialEq)]
enum Ends {
    Both,
    First,
    Last,
}

fn ends(leaves: &[&Leaf], grid: Option<&Grid>) -> Ends {
    let only = |fold: Aggregate| leaves.iter().all(|leaf| leaf.fold.as_ref() == Some(&fold));
    match grid {
        None if only(Aggregate::First) => Ends::First,
        None if only(Aggregate::Last) => Ends::Last,
        _ => Ends::Both,
    }
}

struct Pass<'a> {
    query: &'a Query<'a>,
    leaves: &'a [&'a Leaf],
    beside: &'a [usize],
    ends: Ends,
    /// How many rows may be held in memory.
    max_rows: usize,
}

impl Pass<'_> {
    fn table(
        &self,
        bound: &BoundTable<'_>,
        member: &Member,
        range: &RangeInclusive<i64>,
        windows: &mut Windows<'_>,
        accumulators: &mut [Box<dyn Accumulator>],
    ) -> Result<(), QueryError> {
        let mut unread = member.series.clone();
        if !member.open {
            unread.retain(|series| !self.summed(bound, *series, range, windows, accumulators));
        }
        let wants = |such: fn(&Aggregate) -> bool| {
            self.leaves.iter().any(|leaf| leaf.fold.as_ref().is_some_and(such))
        };
        let one = self.ends != Ends::Both && bound.fields.len() == 1 && !member.open;
        let scan = Scan {
            series: &unread,
            fields: &bound.fields,
            times: range.clone(),
            newest_first: self.ends == Ends::Last,
            enough: one.then_some(1),
            sketches: wants(Aggregate::is_sketched),
        };
        // Which functions have had a row of the current series.
        let mut served = (usize::MAX, vec![false; self.leaves.len()]);
        let mut too_many = false;
        let grid = windows.grid;
        let mut take = |series: usize, piece: Piece<'_>| {
            if too_many {
                return ControlFlow::Break(());
            }
            let chunk = match piece {
                Piece::Rows(chunk) => chunk,
                Piece::Summaries(summaries) => {
                    return self.summaries(bound, summaries, windows, accumulators);
                }
            };
            if chunk.times.is_empty() {
                return ControlFlow::Continue(());
            }
            if served.0 != series {
                served.0 = series;
                served.1.fill(false);
            }
            bound.rows(series, chunk, |rows| {
                let passes = member.open.then(|| self.query.filter.rows(rows));
                self.rows(rows, passes, windows, accumulators, &mut served.1);
            });
            let held: usize = accumulators.iter().map(|accumulator| accumulator.held()).sum();
            too_many = held.max(windows.starts.len()) > self.max_rows;
            match self.ends != Ends::Both && served.1.iter().all(|served| *served) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        };
        let read = if !member.open && self.is_summed(bound) {
            // The first row, the last one and percentiles come from raw rows where those exist.
            let wants_rows = scan.sketches || wants(Aggregate::is_end);
            let windows = match grid {
                _ if wants_rows => source::Windows::None,
                None if self.wants_row_of_extreme() => source::Windows::Extremes,
                None => source::Windows::One,
                Some(grid) => grid.windows(),
            };
            bound.table.scan_windows(&scan, &windows, &mut take)
        } else {
            let mut take = |series, chunk: &Chunk<'_>| take(series, Piece::Rows(chunk));
            bound.table.miss(&scan).and_then(|()| bound.table.scan(&scan, &mut take))
        };
        read.map_err(QueryError::Read)?;
        if too_many { Err(QueryError::TooLarge { most: self.max_rows }) } else { Ok(()) }
    }

    fn rows(
        &self,
        rows: &Rows<'_>,
        passes: Option<Vec<bool>>,
        windows: &mut Windows<'_>,
        accumulators: &mut [Box<dyn Accumulator>],
        served: &mut [bool],
    ) {
        // Each function sees the rows that pass and have a value for it.
        let masks: Vec<Vec<bool>> = match passes {
            Some(passes) => self
                .leaves
                .iter()
                .map(|leaf| {
                    let mut passes = passes.clone();
                    mask(&mut passes, &rows.columns[leaf.read]);
                    passes
                })
                .collect(),
            None => Vec::new(),
        };
        let part = |leaf: usize, range| {
            let mut column: Column<'_> = rows.columns[self.leaves[leaf].read];
            if let Some(mask) = masks.get(leaf) {
                column.valid = Some(mask);
            }
            Part { column, rows, range, beside: self.beside }
        };
        let count = rows.times.len();
        let mut at = 0;
        while at < count {
            let (window, end) = match windows.grid {
                None => (0, count),
                Some(grid) => {
                    let (start, end) = grid.around(rows.times[at]);
                    (windows.place(start), until(rows.times, at, end).max(at + 1))
                }
            };
            for (leaf, accumulator) in accumulators.iter_mut().enumerate() {
                if self.leaves[leaf].fold.is_some() {
                    accumulator.take(window, &part(leaf, at..end));
                }
            }
            at = end;
        }
        for (leaf, accumulator) in accumulators.iter_mut().enumerate() {
            let whole = part(leaf, 0..count);
            if self.leaves[leaf].fold.is_none() {
                accumulator.take(0, &whole);
            }
            if self.ends != Ends::Both {
                served[leaf] = served[leaf] || whole.any();
            }
        }
    }

    /// Whether summaries can replace rows, at least expired ones.
    fn is_summed(&self, bound: &BoundTable<'_>) -> bool {
        let summed = |leaf: &&Leaf| {
            leaf.fold.as_ref().is_some_and(|fold| fold.is_summed() || fold.is_sketched())
                && matches!(bound.indices[leaf.read], Binding::Field(_, None))
        };
        self.beside.is_empty() && self.leaves.iter().all(summed)
    }

    /// One selector alone keeps the time of its row.
    fn wants_row_of_extreme(&self) -> bool {
        let is_extreme = |fold: &Aggregate| fold.is_selector() && !fold.is_end();
        self.query.calls.len() == 1
            && matches!(self.leaves, [leaf] if leaf.fold.as_ref().is_some_and(is_extreme))
    }

    /// Consumes summaries of rows that lie in one window, or requests the rows.
    fn summaries(
        &self,
        bound: &BoundTable<'_>,
        summaries: &[Summary],
        windows: &mut Windows<'_>,
        accumulators: &mut [Box<dyn Accumulator>],
    ) -> ControlFlow<()> {
        let of = |leaf: &Leaf| match bound.indices[leaf.read] {
            Binding::Field(at, _) => summaries.get(at),
            _ => None,
        };
        let Some(any) = summaries.first() else { return ControlFlow::Break(()) };
        let window = windows.grid.map_or(0, |grid| windows.place(grid.around(any.min.0).0));
        if windows.grid.is_none()
            && self.wants_row_of_extreme()
            && of(self.leaves[0]).is_none_or(|summary| accumulators[0].improves(0, summary))
        {
            return ControlFlow::Break(());
        }
        for (leaf, accumulator) in self.leaves.iter().zip(accumulators) {
            if let Some(summary) = of(leaf).filter(|summary| summary.count > 0) {
                accumulator.summary(window, summary);
            }
        }
        ControlFlow::Continue(())
    }

    /// Serves a series from the table's summaries, if they suffice.
    fn summed(
        &self,
        bound: &BoundTable<'_>,
        series: usize,
        range: &RangeInclusive<i64>,
        windows: &mut Windows<'_>,
        accumulators: &mut [Box<dyn Accumulator>],
    ) -> bool {
        const MAX_SUMMARY_WINDOWS: u64 = 10_000;
        let summed = |leaf: &&Leaf| leaf.fold.as_ref().is_some_and(Aggregate::is_summed);
        let many = |grid: &Grid| {
            range.end().abs_diff(*range.start()) / grid.every() as u64 > MAX_SUMMARY_WINDOWS
        };
        if !self.beside.is_empty()
            || windows.grid.is_some_and(many)
            || !self.leaves.iter().all(summed)
        {
            return false;
        }
        let mut known: Vec<(usize, usize, Summary)> = Vec::new();
        let mut start = *range.start();
        loop {
            let (window, end) = match windows.grid {
                None => (start, None),
                Some(grid) => {
                    let (window, end) = grid.around(start);
                    (window, Some(end).filter(|end| *end <= *range.end() && *end > start))
                }
            };
            let times = start..=end.map_or(*range.end(), |end| end - 1);
            for (leaf, wanted) in self.leaves.iter().enumerate() {
                let Some(summary) = bound.summary(series, wanted.read, &times) else {
                    return false;
                };
                if summary.count > 0 {
                    known.push((windows.place(window), leaf, summary));
                }
            }
            match end {
                Some(end) => start = end,
                None => break,
            }
        }
        for (window, leaf, summary) in known {
            accumulators[leaf].summary(window, &summary);
        }
        true
    }
}
