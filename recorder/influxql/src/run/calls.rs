//! Evaluates the functions of a query for one group, from the innermost to the outermost.

use std::ops::RangeInclusive;

use crate::error::QueryError;
use crate::plan::Query;
use crate::plan::node::{Aggregate, Leaf, Node};
use crate::plan::times::TimeRange;
use crate::run::fill::fill;
use crate::run::fold::Point;
use crate::run::group::{Group, OpenTable};
use crate::run::narrow::narrow;
use crate::run::scan::gather;
use crate::run::transform;
use crate::statement::{Fill, Number};
use crate::value::FieldType;

/// The values of each function in result order, with LIMIT and OFFSET applied.
pub(super) fn values(
    query: &Query<'_>,
    opened: &[OpenTable<'_>],
    group: &Group,
    times: TimeRange,
    max_rows: usize,
) -> Result<Vec<Vec<Point>>, QueryError> {
    let limit = if query.limit == 0 { usize::MAX } else { query.limit };
    let wanted = limit.saturating_add(query.offset);
    let mut windows = wanted;
    loop {
        let part = narrow(query, times, windows);
        let calls = read(query, opened, group, times, part, max_rows)?;
        if part.is_none() || calls.iter().all(|points| points.len() >= wanted) {
            let cut =
                |points: Vec<Point>| points.into_iter().skip(query.offset).take(limit).collect();
            return Ok(calls.into_iter().map(cut).collect());
        }
        windows = windows.saturating_mul(8);
    }
}

/// The values of each function in a range, or in a part of it.
fn read(
    query: &Query<'_>,
    opened: &[OpenTable<'_>],
    group: &Group,
    all: TimeRange,
    part: Option<TimeRange>,
    max_rows: usize,
) -> Result<Vec<Vec<Point>>, QueryError> {
    let times = part.unwrap_or(all);
    let mut found: Vec<Vec<Point>> = vec![Vec::new(); query.leaves.len()];
    let deepest = query.leaves.iter().map(|leaf| leaf.back).max().unwrap_or(0);
    for back in 0..=deepest {
        let (indices, leaves): (Vec<usize>, Vec<&Leaf>) =
            query.leaves.iter().enumerate().filter(|(_, leaf)| leaf.back == back).unzip();
        if leaves.is_empty() {
            continue;
        }
        let mut times = extended(query, times, back);
        let range = times.range();
        // The rows of subqueries have been read for the longest range.
        let inner = match &query.grid {
            Some(grid) if back < deepest && !query.descending => {
                grid.around(*range.start()).0..=i64::MAX
            }
            _ => i64::MIN..=i64::MAX,
        };
        let gathered = gather(query, opened, group, &leaves, &range, &inner, max_rows)?;
        // Without a start time, windows begin at the oldest row.
        if all.first.is_none() {
            times.first = None;
        }
        for ((index, leaf), points) in indices.into_iter().zip(leaves).zip(gathered) {
            found[index] = finish(query, leaf, points, times, max_rows)?;
        }
    }
    let start = times.first.unwrap_or(0);
    Ok(query.calls.iter().map(|call| evaluate(query, call, &mut found, start)).collect())
}

/// Extends the range by some windows on the side where the result begins.
pub(super) fn extended(query: &Query<'_>, mut times: TimeRange, back: usize) -> TimeRange {
    let more = query.grid.as_ref().map_or(0, |grid| grid.every().saturating_mul(back as i64));
    if query.descending {
        times.last = times.last.map(|last| last.saturating_add(more));
    } else {
        times.first = times.first.map(|first| first.saturating_sub(more));
    }
    times
}

/// Gives values the times of their windows, and fills empty windows.
fn finish(
    query: &Query<'_>,
    leaf: &Leaf,
    mut points: Vec<Point>,
    times: TimeRange,
    max_rows: usize,
) -> Result<Vec<Point>, QueryError> {
    let Some(fold) = &leaf.fold else { return Ok(points) };
    let Some(grid) = &query.grid else {
        // One selector alone keeps the time of its row.
        let keeps = query.calls.len() == 1 && fold.is_selector();
        if !keeps && !matches!(fold, Aggregate::TopN { .. }) {
            let start = times.first.unwrap_or(0);
            points.iter_mut().for_each(|point| point.time = start);
        }
        return Ok(points);
    };
    if matches!(fold, Aggregate::TopN { .. }) {
        return Ok(points);
    }
    for point in &mut points {
        point.time = grid.around(point.time).0;
    }
    let (Some(oldest), Some(newest), true) = (points.first(), points.last(), fold.is_filled())
    else {
        return Ok(points);
    };
    let counts = matches!(fold, Aggregate::Count | Aggregate::CountDistinct);
    let with = match query.fill {
        Fill::Null if counts => Fill::Number(Number::Integer(0)),
        with => with,
    };
    let range: RangeInclusive<i64> = times.first.map_or(oldest.time, |first| grid.around(first).0)
        ..=times.last.map_or(newest.time, |last| grid.around(last).0);
    let kind = query.reads[leaf.read].kind.map_or(FieldType::Float, |kind| kind.field_type());
    let kind = match fold {
        _ if counts => FieldType::Integer,
        Aggregate::Mean | Aggregate::Median | Aggregate::Stddev => FieldType::Float,
        Aggregate::Sketch => FieldType::String,
        _ => kind,
    };
    fill(points, with, kind, grid, range, max_rows)
}

fn evaluate(query: &Query<'_>, node: &Node, found: &mut [Vec<Point>], start: i64) -> Vec<Point> {
    match node {
        Node::Leaf(leaf) => {
            let mut points = std::mem::take(&mut found[*leaf]);
            if query.descending {
                points.reverse();
            }
            points
        }
        Node::Transform(function, inner) => {
            let points = evaluate(query, inner, found, start);
            transform::apply(*function, points, query.grid.as_ref(), start)
        }
    }
}
