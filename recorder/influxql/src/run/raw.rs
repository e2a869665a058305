//! Raw rows, for queries without functions.

use std::ops::{ControlFlow, RangeInclusive};

use crate::error::QueryError;
use crate::plan::Query;
use crate::plan::input::Kind;
use crate::run::group::{Group, OpenTable};
use crate::run::read::{Binding, BoundTable, Rows};
use crate::run::rows::Writer;
use crate::run::select::memory_bytes;
use crate::source::{Column, Scan};
use crate::value::Value;

pub(super) struct MemoryLimits {
    pub rows: usize,
    pub bytes: usize,
}

/// The rows of a group in result order.
pub(super) fn rows(
    query: &Query<'_>,
    opened: &[OpenTable<'_>],
    group: &Group,
    range: RangeInclusive<i64>,
    limits: MemoryLimits,
) -> Result<Vec<Value>, QueryError> {
    let wanted = match query.limit {
        0 => usize::MAX,
        limit => limit.saturating_add(query.offset),
    };
    let mut found =
        Collector { query, range, wanted, limits, times: Vec::new(), cells: Vec::new(), bytes: 0 };
    for member in &group.members {
        let bound = &opened[member.table].bound;
        // A limit lets each series narrow the range for the next one.
        let at_once = if wanted == usize::MAX { member.series.len() } else { 1 };
        for series in member.series.chunks(at_once.max(1)) {
            found.read(bound, series, member.open)?;
        }
    }
    let (order, width) = (found.order(), query.direct.len());
    if order.len().saturating_sub(query.offset) * query.columns.len() * size_of::<Value>()
        > found.limits.bytes
    {
        return Err(QueryError::TooLong { most: found.limits.bytes });
    }
    let mut writer = Writer::new(query);
    writer.reserve(order.len());
    for row in order.into_iter().skip(query.offset) {
        writer.found(found.times[row], &mut found.cells[row * width..][..width]);
    }
    Ok(writer.cells)
}

struct Collector<'a> {
    query: &'a Query<'a>,
    range: RangeInclusive<i64>,
    /// The number of rows that the result needs.
    wanted: usize,
    limits: MemoryLimits,
    times: Vec<i64>,
    /// Rows of everything that is read directly.
    cells: Vec<Value>,
    /// The memory of `cells`.
    bytes: usize,
}

impl Collector<'_> {
    /// Reads series; `open` as in [`Member`](crate::run::group::Member).
    fn read(
        &mut self,
        bound: &BoundTable<'_>,
        series: &[usize],
        open: bool,
    ) -> Result<(), QueryError> {
        let query = self.query;
        // Rows that only have a field of the condition do not count.
        let mut is_shown = vec![false; bound.fields.len()];
        for read in &query.direct {
            if let Binding::Field(field, _) = bound.indices[*read] {
                is_shown[field] = true;
            }
        }
        let exact = !open && !is_shown.contains(&false);
        let limited = self.wanted != usize::MAX;
        let scan = Scan {
            series,
            fields: &bound.fields,
            times: if bound.inner { i64::MIN..=i64::MAX } else { self.range.clone() },
            newest_first: query.descending,
            enough: (limited && exact).then_some(self.wanted),
            sketches: false,
        };
        if query.is_input && !limited {
            bound.table.miss(&scan).map_err(QueryError::Read)?;
        }
        let mut present = (usize::MAX, 0);
        let mut too_many = false;
        bound
            .table
            .scan(&scan, &mut |series, chunk| {
                if too_many {
                    return ControlFlow::Break(());
                }
                if present.0 != series {
                    present = (series, 0);
                }
                present.1 += bound.rows(series, chunk, |rows| self.take(rows, open, present.1));
                too_many = self.times.len() > self.limits.rows || self.bytes > self.limits.bytes;
                match too_many || present.1 >= self.wanted {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            })
            .map_err(QueryError::Read)?;
        if self.times.len() > self.limits.rows {
            return Err(QueryError::TooLarge { most: self.limits.rows });
        }
        if too_many {
            return Err(QueryError::TooLong { most: self.limits.bytes });
        }
        if limited && self.times.len() >= self.wanted {
            self.sort();
            self.bytes = memory_bytes(&self.cells);
            if let Some(last) = self.times.last() {
                self.range = match query.descending {
                    true => *last..=*self.range.end(),
                    false => *self.range.start()..=*last,
                };
            }
        }
        Ok(())
    }

    /// Collects rows of a series that has contributed `before` already. Returns how many.
    fn take(&mut self, rows: &Rows<'_>, open: bool, before: usize) -> usize {
        let query = self.query;
        let passes = open.then(|| query.filter.rows(rows));
        let is_field = |read: &&usize| matches!(query.reads[**read].kind, Some(Kind::Field(_)));
        let fields = query.direct.iter().filter(is_field);
        let fields: Vec<&Column<'_>> = fields.map(|read| &rows.columns[*read]).collect();
        let shown = query.direct.iter().map(|read| match rows.bound.indices[*read] {
            Binding::Tag(_) => ColumnValues::Constant(rows.value(*read, 0)),
            _ => ColumnValues::Column(&rows.columns[*read]),
        });
        let shown: Vec<ColumnValues<'_>> = shown.collect();
        let count = rows.times.len();
        let known = (self.times.len(), self.cells.len());
        let end = known.0.saturating_add(self.wanted.saturating_sub(before));
        for row in 0..count {
            if self.times.len() >= end || size_of_val(&self.cells[..]) > self.limits.bytes {
                break;
            }
            let row = if query.descending { count - 1 - row } else { row };
            let passes = passes.as_ref().is_none_or(|passes| passes[row]);
            if passes && (rows.bound.inner || fields.iter().any(|column| column.has(row))) {
                self.times.push(rows.times[row]);
                self.cells.extend(shown.iter().map(|shown| match shown {
                    ColumnValues::Constant(value) => value.clone(),
                    ColumnValues::Column(column) => column.get(row),
                }));
            }
        }
        self.bytes += memory_bytes(&self.cells[known.1..]);
        self.times.len() - known.0
    }

    /// The indices of the rows of all series in result order, up to the limit.
    fn order(&self) -> Vec<usize> {
        let (times, descending) = (&self.times, self.query.descending);
        let sorted = if descending { times.is_sorted_by(|a, b| a >= b) } else { times.is_sorted() };
        let mut order: Vec<usize> = (0..times.len()).collect();
        match (sorted, descending) {
            (true, _) => {}
            (false, true) => order.sort_by_key(|row| std::cmp::Reverse(times[*row])),
            (false, false) => order.sort_by_key(|row| times[*row]),
        }
        order.truncate(self.wanted);
        order
    }

    /// Sorts the rows, and drops those beyond the limit.
    fn sort(&mut self) {
        let (order, width) = (self.order(), self.query.direct.len());
        let mut cells = Vec::with_capacity(order.len() * width);
        for row in &order {
            cells.extend(self.cells[row * width..][..width].iter_mut().map(std::mem::take));
        }
        self.times = order.iter().map(|row| self.times[*row]).collect();
        self.cells = cells;
    }
}

/// The values of a result column for one series.
enum ColumnValues<'a> {
    /// The value of a tag.
    Constant(Value),
    Column(&'a Column<'a>),
}
