//! Parses the call of a total: `increase`, `integral`, `time_weighted_avg` or `time_in_state`.
//!
//! In a plan, it has the form `FUNCTION(value, time, options… [, 'series', columns…])`.

use datafusion::common::{Result, plan_datafusion_err};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::utils::split_conjunction_owned;

use super::context::PlanContext;
use crate::sql::series::measure::{Measure, SeriesFunction};
use crate::sql::series::option_names::SERIES;
use crate::sql::series::range::without_zone;

/// The call of an aggregate function that an expression is, under any aliases.
pub fn function(expr: &Expr) -> Option<&AggregateFunction> {
    match expr {
        Expr::AggregateFunction(call) => Some(call),
        Expr::Alias(alias) => function(&alias.expr),
        _ => None,
    }
}

#[derive(Clone)]
pub(super) struct TotalCall {
    /// The position of the call among the aggregate's functions.
    pub index: usize,
    pub measure: Measure,
    pub value: Expr,
    /// The parts of the call's FILTER. The total counts only the time in which all of them hold.
    pub conditions: Vec<Expr>,
}

/// What orders the rows of a call. Calls that agree in this are computed in one pass over the rows.
#[derive(Clone, PartialEq)]
pub(super) struct Timeline {
    pub time: Expr,
    /// The option `series`: what tells series apart in place of the tags.
    pub series: Option<Vec<Expr>>,
}

impl TotalCall {
    /// Parses the aggregate's function at `index`. Returns `None` if it is no total.
    pub fn of(
        index: usize,
        expr: &Expr,
        context: &PlanContext<'_>,
    ) -> Result<Option<(Timeline, Self)>> {
        let Some(call) = function(expr) else { return Ok(None) };
        let Some(kind) = SeriesFunction::named(call.func.name()).filter(|kind| kind.is_total())
        else {
            return Ok(None);
        };
        let [value, time, option_args @ ..] = &call.params.args[..] else { return Ok(None) };

        let mut options = Vec::new();
        let mut series = None;
        for (position, option) in option_args.iter().enumerate() {
            let option = context.constant(option).ok_or_else(|| {
                plan_datafusion_err!(
                    "the options of {} must be the same for all rows: a number or an interval",
                    kind.name()
                )
            })?;
            if option.try_as_str() == Some(Some(SERIES)) {
                // `series => NULL` leaves no key, which makes all rows one series.
                let keys = option_args[position + 1..].iter().filter(|key| key.any_column_refs());
                series = Some(keys.cloned().collect());
                break;
            }
            options.push(option);
        }

        let filter = call.params.filter.as_deref().cloned();
        let call = Self {
            index,
            measure: Measure::new(kind, &options)?,
            value: value.clone(),
            conditions: filter.map(split_conjunction_owned).unwrap_or_default(),
        };
        Ok(Some((Timeline { time: without_zone(time).clone(), series }, call)))
    }
}
