//! Named windows, with PostgreSQL's rules.
//!
//! The planner knows only `OVER w` in the select list. It drops the `w` of
//! `OVER (w ORDER BY time)`, and elsewhere the whole `OVER`. So each use of a name is replaced by
//! the window's full definition.

use std::collections::HashMap;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, NamedWindowDefinition, NamedWindowExpr, OrderByExpr, WindowFrame,
    WindowFrameBound, WindowFrameUnits, WindowSpec, WindowType,
};

use super::nodes::folded;
use super::query::check_sort_keys;
use super::refusal::Checked;
use crate::error::QueryError;

/// The most windows that may build on each other. The limit also ends a cycle of them.
const MAX_CHAIN: usize = 32;

/// The `WINDOW` clause of one `SELECT`.
#[derive(Default)]
pub(super) struct NamedWindows(HashMap<String, NamedWindowExpr>);

/// A window with all that it has inherited.
#[derive(Clone, Copy)]
struct ResolvedWindow<'a> {
    partition_by: &'a [Expr],
    order_by: &'a [OrderByExpr],
    frame: Option<&'a WindowFrame>,
}

impl NamedWindows {
    pub fn new(definitions: Vec<NamedWindowDefinition>) -> Checked<Self> {
        let mut windows = Self::default();
        let mut names = Vec::new();
        for NamedWindowDefinition(name, window) in definitions {
            if windows.0.insert(folded(&name), window).is_some() {
                return invalid(format!("window \"{}\" is already defined", name.value));
            }
            names.push(name);
        }
        // A faulty definition is an error even if no call uses it.
        for name in &names {
            windows.named(name, 0)?;
        }
        Ok(windows)
    }

    /// Writes a call's window out in full.
    pub fn inline(&self, over: &mut WindowType) -> Checked {
        let window = match &*over {
            WindowType::NamedWindow(name) => self.named(name, 0)?,
            WindowType::WindowSpec(spec) => self.extended(spec, 0)?,
        };
        check_sort_keys(window.order_by)?;
        if let Some(frame) = window.frame {
            check_frame(frame);
        }
        *over = WindowType::WindowSpec(WindowSpec {
            window_name: None,
            partition_by: window.partition_by.to_vec(),
            order_by: window.order_by.to_vec(),
            window_frame: window.frame.cloned(),
        });
        Ok(())
    }

    /// Resolves the window of a name. `chain` counts the definitions that have led to it.
    fn named(&self, name: &Ident, chain: usize) -> Checked<ResolvedWindow<'_>> {
        if chain == MAX_CHAIN {
            let name = &name.value;
            return invalid(format!(
                "window \"{name}\" builds on itself, or is in a chain of more than {MAX_CHAIN} windows"
            ));
        }
        match self.0.get(&folded(name)) {
            Some(NamedWindowExpr::NamedWindow(other)) => self.named(other, chain + 1),
            Some(NamedWindowExpr::WindowSpec(spec)) => self.extended(spec, chain + 1),
            None => invalid(format!(
                "window \"{}\" does not exist\n  hint: define it in the same SELECT: WINDOW {name} AS (PARTITION BY point ORDER BY time)",
                name.value
            )),
        }
    }

    /// Resolves a specification, which may build on a named window: `(w ORDER BY time)`.
    fn extended<'a>(&'a self, spec: &'a WindowSpec, chain: usize) -> Checked<ResolvedWindow<'a>> {
        let WindowSpec { window_name, partition_by, order_by, window_frame } = spec;
        let written = ResolvedWindow { partition_by, order_by, frame: window_frame.as_ref() };
        let Some(name) = window_name else { return Ok(written) };

        let base = self.named(name, chain)?;
        let name = &name.value;
        if !written.partition_by.is_empty() {
            return invalid(format!("cannot override PARTITION BY clause of window \"{name}\""));
        }
        if !written.order_by.is_empty() && !base.order_by.is_empty() {
            return invalid(format!("cannot override ORDER BY clause of window \"{name}\""));
        }
        if base.frame.is_some() {
            return invalid(format!(
                "cannot copy window \"{name}\" because it has a frame clause\n  hint: write OVER {name} without brackets, or leave the frame out of \"{name}\""
            ));
        }
        Ok(ResolvedWindow {
            partition_by: base.partition_by,
            order_by: if written.order_by.is_empty() { base.order_by } else { written.order_by },
            frame: written.frame,
        })
    }
}

/// The planner executes all that a frame has today, or says what is wrong with it. This fails to
/// compile when it gets more.
fn check_frame(frame: &WindowFrame) {
    let WindowFrame { units, start_bound, end_bound: _ } = frame;
    let (WindowFrameUnits::Rows | WindowFrameUnits::Range | WindowFrameUnits::Groups) = units;
    let (WindowFrameBound::CurrentRow
    | WindowFrameBound::Preceding(_)
    | WindowFrameBound::Following(_)) = start_bound;
}

fn invalid<T>(message: String) -> Checked<T> {
    Err(QueryError::Plan(message))
}
