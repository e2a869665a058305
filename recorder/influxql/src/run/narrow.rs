//! Limit push-down: a limit on windows needs only the first windows of the result.

use crate::plan::Query;
use crate::plan::input::Input;
use crate::plan::node::Aggregate;
use crate::plan::times::TimeRange;
use crate::statement::Fill;

/// The part of a range that holds its first `windows` windows in result order. `None` if all of it has to be read.
pub(super) fn narrow(query: &Query<'_>, times: TimeRange, windows: usize) -> Option<TimeRange> {
    let grid = query.grid.as_ref().filter(|_| query.limit > 0)?;
    // These take values from outside of their window.
    let far = matches!(query.fill, Fill::Previous | Fill::Linear)
        || query.leaves.len() != query.calls.len()
        || query.calls.iter().any(|call| matches!(call, crate::plan::node::Node::Transform(..)))
        || query.inputs.iter().any(|input| matches!(input, Input::Query(_)));
    let single = |fold: &Aggregate| fold.is_filled();
    if far || !query.leaves.iter().all(|leaf| leaf.fold.as_ref().is_some_and(single)) {
        return None;
    }
    // One more, as windows can be longer where clocks change.
    let length = grid.every().checked_mul(i64::try_from(windows.checked_add(1)?).ok()?)?;
    let mut part = times;
    if query.descending {
        let first = grid.around(times.last?).1.checked_sub(length)?;
        part.first = Some(first);
        (times.first.is_none_or(|all| all < first)).then_some(part)
    } else {
        let last = grid.around(times.first?).0.checked_add(length)? - 1;
        part.last = Some(last);
        (times.last.is_none_or(|all| all > last)).then_some(part)
    }
}
