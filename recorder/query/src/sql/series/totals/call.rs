//! One call of a total in a statement.

use datafusion::common::{Result, plan_datafusion_err};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::utils::split_conjunction_owned;

use super::context::PlanContext;
use crate::sql::series::measure::{Kind, Measure};
use crate::sql::series::option_names::SERIES;
use crate::sql::series::range::in_any_zone;

pub fn function(expr: &Expr) -> Option<&AggregateFunction> {
    match expr {
        Expr::AggregateFunction(call) => Some(call),
        Expr::Alias(alias) => function(&alias.expr),
        _ => None,
    }
}

#[derive(Clone)]
pub(super) struct Call {
    /// Its position among the aggregate's functions.
    pub index: usize,
    pub measure: Measure,
    pub value: Expr,
    /// It counts only the time in which all of these hold.
    pub conditions: Vec<Expr>,
}

/// What orders the rows of a call. Calls that agree in this share a sweep.
#[derive(Clone, PartialEq)]
pub(super) struct Timeline {
    pub time: Expr,
    /// What tells series apart in place of the tags.
    pub series: Option<Vec<Expr>>,
}

impl Call {
    /// `None` if the function is no total.
    pub fn of(
        index: usize,
        expr: &Expr,
        context: &PlanContext<'_>,
    ) -> Result<Option<(Timeline, Self)>> {
        let Some(call) = function(expr) else { return Ok(None) };
        let kind = Kind::named(call.func.name()).filter(|kind| kind.is_total());
        let (Some(kind), [value, time, more @ ..]) = (kind, &call.params.args[..]) else {
            return Ok(None);
        };
        let mut options = Vec::new();
        let mut series = None;
        for (at, option) in more.iter().enumerate() {
            let option = context.constant(option).ok_or_else(|| {
                plan_datafusion_err!(
                    "the options of {} must be the same for all rows: a number or an interval",
                    kind.name()
                )
            })?;
            if option.try_as_str() == Some(Some(SERIES)) {
                let keys = more[at + 1..].iter().filter(|key| key.any_column_refs());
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
        Ok(Some((Timeline { time: in_any_zone(time).clone(), series }, call)))
    }
}
