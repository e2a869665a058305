//! Checks the frames (`ROWS BETWEEN …`) of our window functions that go from row to row.
//!
//! Functions such as `locf` and `forecast` always see all earlier rows of their partition. A frame
//! that says otherwise would be ignored, so it is refused before the statement is planned.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, Statement, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowType,
};

use super::macros::name_among;
use super::walk::visit_expressions_mut;
use super::{functions, series};
use crate::error::QueryError;

/// These go from row to row unless they are given a frame.
const WITH_OPTIONAL_FRAME: [&str; 2] = ["rate", "derivative"];

/// Refuses a frame that would have no effect, and keeps the planner from adding one. Named windows
/// must have been inlined.
pub(crate) fn settle_frames(statement: &mut Statement) -> Result<(), QueryError> {
    let refused = visit_expressions_mut(statement, |expr| match expr {
        Expr::Function(call) => settle(call),
        _ => ControlFlow::Continue(()),
    });
    let ControlFlow::Break(name) = refused else { return Ok(()) };
    Err(QueryError::Plan(format!(
        "{name} takes no frame: remove ROWS, RANGE or GROUPS from its window"
    )))
}

/// Breaks with the name of the function if its frame is refused.
fn settle(call: &mut Function) -> ControlFlow<&'static str> {
    let has_optional_frame = name_among(call, &WITH_OPTIONAL_FRAME).is_some();
    let lists =
        [&series::WINDOW_FUNCTIONS[..], &series::FILL_FUNCTIONS, &functions::WINDOW_FUNCTIONS];
    let unframed_name = lists.into_iter().find_map(|names| name_among(call, names));
    let Some(WindowType::WindowSpec(window)) = &mut call.over else {
        return ControlFlow::Continue(());
    };
    match (&window.window_frame, unframed_name) {
        // For a key that it knows to be unique, the planner's default would be ROWS, which looks
        // like a frame that was asked for.
        (None, _) if has_optional_frame && !window.order_by.is_empty() => {
            window.window_frame = Some(WindowFrame {
                units: WindowFrameUnits::Range,
                start_bound: WindowFrameBound::Preceding(None),
                end_bound: None,
            });
        }
        (Some(frame), Some(name)) if leaves_out_earlier_rows(frame) => {
            return ControlFlow::Break(name);
        }
        _ => {}
    }
    ControlFlow::Continue(())
}

fn leaves_out_earlier_rows(frame: &WindowFrame) -> bool {
    frame.start_bound != WindowFrameBound::Preceding(None)
        || matches!(frame.end_bound, Some(WindowFrameBound::Preceding(_)))
}
