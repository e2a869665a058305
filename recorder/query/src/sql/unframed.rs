//! Our window functions that go from row to row, and so have no frame.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, Statement, WindowFrame, WindowFrameBound, WindowFrameUnits, WindowType,
    visit_expressions_mut,
};

use super::macros::name_among;
use super::{functions, series};
use crate::error::QueryError;

/// These go from row to row unless they are given a frame.
const WITH_OPTIONAL_FRAME: [&str; 2] = ["rate", "derivative"];

/// Refuses a frame that would have no effect, and keeps the planner from adding one. Named windows must have been inlined.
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

fn settle(call: &mut Function) -> ControlFlow<&'static str> {
    let has_optional_frame = name_among(call, &WITH_OPTIONAL_FRAME).is_some();
    let lists = [&series::OVER[..], &series::FILL_FUNCTIONS, &functions::OVER];
    let unframed = lists.into_iter().find_map(|names| name_among(call, names));
    let Some(WindowType::WindowSpec(window)) = &mut call.over else {
        return ControlFlow::Continue(());
    };
    match (&window.window_frame, unframed) {
        // For a key that it knows to be unique, the planner's default would be ROWS, which looks like a frame that was asked for.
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
