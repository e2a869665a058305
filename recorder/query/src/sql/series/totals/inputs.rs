//! The plans that read a sweep's rows, and the readings around its range.

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, lit, when};

use crate::sql::series::neighbours::Neighbours;
use crate::sql::series::plans::{aggregate, columns_of, filter, project};
use crate::sql::series::sweep::{self, Expand, Layout};

/// How the columns of a [`Layout`] are computed from some rows.
pub(super) struct ReadingColumns {
    pub series: Vec<Expr>,
    pub time: Expr,
    pub arrival: Expr,
    pub signals: Vec<SignalColumns>,
}

pub(super) struct SignalColumns {
    pub value: Expr,
    pub link: Option<Expr>,
    /// Whether readings after the range matter. For a value that holds, they do not.
    pub looks_ahead: bool,
}

impl SignalColumns {
    fn link(&self) -> Expr {
        self.link.clone().unwrap_or(lit(ScalarValue::Int64(None)))
    }
}

/// The conditions for the rows in a range, before it and after it.
pub(super) struct Selection {
    pub inside: Vec<Expr>,
    pub before: Option<Expr>,
    pub after: Option<Expr>,
}

impl ReadingColumns {
    pub fn layout(&self) -> Layout {
        Layout { series: self.series.len(), signals: self.signals.len() }
    }

    pub fn of_rows(&self, rows: LogicalPlan) -> Result<LogicalPlan> {
        let mut columns = self.series.clone();
        columns.extend([self.time.clone(), self.arrival.clone()]);
        columns.extend(self.signals.iter().flat_map(|it| [it.value.clone(), it.link()]));
        project(rows, columns, self.layout().names())
    }

    pub fn inside(&self, rows: &LogicalPlan, selection: &Selection) -> Result<LogicalPlan> {
        self.of_rows(filter(rows.clone(), selection.inside.clone())?)
    }

    /// The nearest readings of each signal, with one plan for each side that needs them.
    pub fn around(&self, rows: &LogicalPlan, selection: &Selection) -> Result<Vec<LogicalPlan>> {
        let mut sides = Vec::new();
        if let Some(before) = &selection.before {
            sides.push(self.neighbours(filter(rows.clone(), [before.clone()])?, true)?);
        }
        if let Some(after) = &selection.after
            && self.signals.iter().any(|signal| signal.looks_ahead)
        {
            sides.push(self.neighbours(filter(rows.clone(), [after.clone()])?, false)?);
        }
        Ok(sides)
    }

    fn neighbours(&self, rows: LogicalPlan, is_before: bool) -> Result<LogicalPlan> {
        let mut lists = Vec::new();
        for (at, signal) in self.signals.iter().enumerate() {
            let value = signal.value.clone();
            let presence = match &signal.link {
                // Any row ends the search for such a signal, and is no reading of it.
                _ if !is_before && !signal.looks_ahead => self.time.clone(),
                Some(link) => {
                    when(value.clone().is_not_null().or(link.clone().is_not_null()), lit(true))
                        .end()?
                }
                None => value.clone(),
            };
            let arguments =
                vec![presence, self.time.clone(), self.arrival.clone(), signal.link(), value];
            lists
                .push(Neighbours::udf(is_before).call(arguments).alias(format!("neighbours {at}")));
        }
        let keys = self
            .series
            .iter()
            .enumerate()
            .map(|(at, key)| key.clone().alias(sweep::series_name(at)));
        let readings = expand(aggregate(rows, keys.collect(), lists)?, self.layout())?;
        if is_before { Ok(readings) } else { self.without_held_signals(readings) }
    }

    fn without_held_signals(&self, readings: LogicalPlan) -> Result<LogicalPlan> {
        let layout = self.layout();
        let mut columns = columns_of(&readings);
        for signal in (0..layout.signals).filter(|at| !self.signals[*at].looks_ahead) {
            for at in [layout.value(signal), layout.link(signal)] {
                columns[at] = lit(ScalarValue::try_from(readings.schema().field(at).data_type())?);
            }
        }
        project(readings, columns, layout.names())
    }
}

pub(super) fn expand(lists: LogicalPlan, layout: Layout) -> Result<LogicalPlan> {
    sweep::plan(Arc::new(Expand(layout)), Vec::new(), vec![lists])
}
