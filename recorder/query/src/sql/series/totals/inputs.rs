//! Plans the inputs of a sweep, the operator that computes totals: the rows in the range of time,
//! and the nearest readings around it, which tell what each value does at the borders.
//!
//! All these plans have the same columns. A *signal* is a value that the sweep follows through
//! time.

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, lit, when};

use crate::sql::series::neighbours::{Neighbours, RangeSide};
use crate::sql::series::plans::{aggregate, columns_of, filter, project};
use crate::sql::series::sweep::{self, ExpandReadings, ReadingLayout};

/// How the columns of a [`ReadingLayout`] are computed from some rows.
pub(super) struct ReadingColumns {
    pub series: Vec<Expr>,
    pub time: Expr,
    /// This breaks ties between the rows of one time.
    pub arrival: Expr,
    pub signals: Vec<SignalColumns>,
}

pub(super) struct SignalColumns {
    pub value: Expr,
    /// The code for what lies between a reading and the next. A row with a link is a reading even
    /// without a value, and then makes the signal unknown.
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
pub(super) struct RangeConditions {
    pub inside: Vec<Expr>,
    pub before: Option<Expr>,
    pub after: Option<Expr>,
}

impl ReadingColumns {
    pub fn layout(&self) -> ReadingLayout {
        ReadingLayout { series: self.series.len(), signals: self.signals.len() }
    }

    /// Projects rows to the columns of the layout.
    pub fn project_rows(&self, rows: LogicalPlan) -> Result<LogicalPlan> {
        let mut columns = self.series.clone();
        columns.extend([self.time.clone(), self.arrival.clone()]);
        columns
            .extend(self.signals.iter().flat_map(|signal| [signal.value.clone(), signal.link()]));
        project(rows, columns, self.layout().names())
    }

    pub fn inside(&self, rows: &LogicalPlan, selection: &RangeConditions) -> Result<LogicalPlan> {
        self.project_rows(filter(rows.clone(), selection.inside.clone())?)
    }

    /// The nearest readings of each signal, with one plan for each side that needs them.
    pub fn around(
        &self,
        rows: &LogicalPlan,
        selection: &RangeConditions,
    ) -> Result<Vec<LogicalPlan>> {
        let mut sides = Vec::new();
        if let Some(before) = &selection.before {
            let earlier_rows = filter(rows.clone(), [before.clone()])?;
            sides.push(self.neighbours(earlier_rows, RangeSide::Before)?);
        }
        if let Some(after) = &selection.after
            && self.signals.iter().any(|signal| signal.looks_ahead)
        {
            let later_rows = filter(rows.clone(), [after.clone()])?;
            let readings = self.neighbours(later_rows, RangeSide::After)?;
            sides.push(self.without_held_signals(readings)?);
        }
        Ok(sides)
    }

    /// The readings of each series that are nearest to the range, among the rows on one side of it.
    fn neighbours(&self, rows: LogicalPlan, side: RangeSide) -> Result<LogicalPlan> {
        let mut lists = Vec::new();
        for (index, signal) in self.signals.iter().enumerate() {
            let arguments = vec![
                self.presence(signal, side)?,
                self.time.clone(),
                self.arrival.clone(),
                signal.link(),
                signal.value.clone(),
            ];
            lists.push(Neighbours::udf(side).call(arguments).alias(format!("neighbours {index}")));
        }

        let keys = self.series.iter().enumerate();
        let keys = keys.map(|(index, key)| key.clone().alias(sweep::series_name(index)));
        expand(aggregate(rows, keys.collect(), lists)?, self.layout())
    }

    /// An expression that has a value in the rows which count as neighbours for a signal.
    fn presence(&self, signal: &SignalColumns, side: RangeSide) -> Result<Expr> {
        if side == RangeSide::After && !signal.looks_ahead {
            // Any row ends the search for such a signal. `without_held_signals` discards it again.
            return Ok(self.time.clone());
        }
        let value = signal.value.clone();
        match &signal.link {
            Some(link) => when(value.is_not_null().or(link.clone().is_not_null()), lit(true)).end(),
            None => Ok(value),
        }
    }

    /// Makes the signals that do not look ahead NULL, so that these rows are no readings of them.
    fn without_held_signals(&self, readings: LogicalPlan) -> Result<LogicalPlan> {
        let layout = self.layout();
        let mut columns = columns_of(&readings);
        for signal in (0..layout.signals).filter(|index| !self.signals[*index].looks_ahead) {
            for index in [layout.value(signal), layout.link(signal)] {
                let null = ScalarValue::try_from(readings.schema().field(index).data_type())?;
                columns[index] = lit(null);
            }
        }
        project(readings, columns, layout.names())
    }
}

/// Turns a plan with the series and a list of readings for each signal into rows of the layout.
pub(super) fn expand(lists: LogicalPlan, layout: ReadingLayout) -> Result<LogicalPlan> {
    sweep::plan(Arc::new(ExpandReadings { layout }), Vec::new(), vec![lists])
}
