//! Limit push-down: with `GROUP BY time(…)` and a `LIMIT`, only the first windows have to be read.
//!
//! Some of them may turn out to be empty. The caller then asks again, for more windows.

use crate::plan::SelectPlan;
use crate::plan::input::Input;
use crate::plan::node::{Aggregate, CallNode};
use crate::plan::times::TimeRange;
use crate::statement::Fill;

/// The part of `times` that holds its first `window_count` windows in result order. Returns `None`
/// if all of it has to be read.
pub(super) fn range_of_first_windows(
    plan: &SelectPlan<'_>,
    times: TimeRange,
    window_count: usize,
) -> Option<TimeRange> {
    let grid = plan.grid.as_ref()?;
    if plan.limit == 0 || looks_beyond_window(plan) || !has_one_row_per_window(plan) {
        return None;
    }

    // One more is read, because windows can be longer where clocks change.
    let window_count = i64::try_from(window_count.checked_add(1)?).ok()?;
    let length = grid.interval().checked_mul(window_count)?;
    if plan.descending {
        let first = grid.end_of(times.last?).checked_sub(length)?;
        let is_narrower = times.first.is_none_or(|range_first| range_first < first);
        is_narrower.then_some(TimeRange { first: Some(first), ..times })
    } else {
        let last = grid.start_of(times.first?).checked_add(length)? - 1;
        let is_narrower = times.last.is_none_or(|range_last| range_last > last);
        is_narrower.then_some(TimeRange { last: Some(last), ..times })
    }
}

/// Whether the value of a window may depend on rows outside of it.
fn looks_beyond_window(plan: &SelectPlan<'_>) -> bool {
    matches!(plan.fill, Fill::Previous | Fill::Linear)
        || plan.leaves.len() != plan.calls.len()
        || plan.calls.iter().any(|call| matches!(call, CallNode::Transform(..)))
        || plan.inputs.iter().any(|input| matches!(input, Input::Subquery(_)))
}

fn has_one_row_per_window(plan: &SelectPlan<'_>) -> bool {
    plan.leaves.iter().all(|leaf| leaf.has_aggregate(Aggregate::is_filled))
}
