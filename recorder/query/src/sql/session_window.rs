//! The window function `session`, for grouping by bursts of activity.
//!
//! A session window is a stretch of rows in which each follows the one before within less than
//! `gap`. It has nothing to do with DataFusion's sessions.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, TimestampNanosecondArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, TimestampNanosecondType};
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    Expr, PartitionEvaluator, Signature, Volatility, WindowFunctionDefinition, WindowUDFImpl,
};
use datafusion::physical_expr::expressions::Literal;

use crate::source::{TimeRange, time_type};
use crate::sql::length;

pub(crate) const SESSION: &str = "session";

/// Registers `session`. A continuous query passes the time range that it reads.
pub(super) fn register(
    registry: &mut dyn FunctionRegistry,
    range: Option<&TimeRange>,
) -> Result<()> {
    let signature = Signature::any(2, Volatility::Immutable);
    let read_range = range.map(|range| range.from..range.until);
    registry.register_udwf(Arc::new(SessionWindow { signature, read_range }.into())).map(drop)
}

/// Whether an expression is a call of `session`.
pub(crate) fn is_session(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => is_session(&alias.expr),
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::WindowUDF(function) => function.inner().is::<SessionWindow>(),
            WindowFunctionDefinition::AggregateUDF(_) => false,
        },
        _ => false,
    }
}

/// `session(time, gap) OVER (… ORDER BY time)`: the start of a row's session window.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SessionWindow {
    signature: Signature,
    /// The time range that is read. Sessions that may extend beyond it get NULL.
    read_range: Option<Range<i64>>,
}

impl WindowUDFImpl for SessionWindow {
    fn name(&self) -> &str {
        SESSION
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let first_type = args.input_fields().first().map(|field| field.data_type());
        if !matches!(first_type, Some(DataType::Timestamp(..))) {
            return plan_err!(
                "session needs a time first, such as session(time, INTERVAL '30 seconds')"
            );
        }

        let gap = args.input_exprs().get(1).and_then(|expr| expr.downcast_ref::<Literal>());
        let gap = gap.and_then(|gap| length(gap.value())).filter(|gap| *gap > 0);
        match gap {
            Some(gap) => {
                Ok(Box::new(SessionEvaluator { gap, read_range: self.read_range.clone() }))
            }
            None => plan_err!(
                "session needs an interval after the time, such as session(time, INTERVAL '30 seconds')"
            ),
        }
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Field::new(args.name(), time_type(), true).into())
    }
}

#[derive(Debug)]
struct SessionEvaluator {
    /// A pause of this many nanoseconds ends a session.
    gap: i64,
    read_range: Option<Range<i64>>,
}

impl SessionEvaluator {
    /// Whether two neighbouring rows belong together. A row without a time is in no session.
    fn share_session(&self, time: Option<i64>, next: Option<i64>) -> bool {
        time.zip(next).is_some_and(|(time, next)| time.abs_diff(next) < self.gap.unsigned_abs())
    }

    /// The earliest time of a complete session, whose rows may also be in descending order.
    fn start_of(&self, session: &[Option<i64>]) -> Option<i64> {
        let first = *session.iter().flatten().min()?;
        let last = *session.iter().flatten().max()?;
        self.is_complete(first, last).then_some(first)
    }

    /// Whether no row outside the range that is read can belong to the session of these times.
    fn is_complete(&self, first: i64, last: i64) -> bool {
        let Some(range) = &self.read_range else { return true };
        let has_gap_before =
            range.start == i64::MIN || first.saturating_sub(range.start) >= self.gap;
        let has_gap_after = range.end.saturating_sub(last) >= self.gap;
        has_gap_before && has_gap_after
    }
}

impl PartitionEvaluator for SessionEvaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        let times = cast(&columns[0], &time_type())?;
        let times = times.as_primitive::<TimestampNanosecondType>();
        let times: Vec<Option<i64>> = times.iter().collect();

        let mut starts = Vec::with_capacity(times.len());
        for session in times.chunk_by(|time, next| self.share_session(*time, *next)) {
            let start = self.start_of(session);
            starts.extend(std::iter::repeat_n(start, session.len()));
        }
        let starts: TimestampNanosecondArray = starts.into_iter().collect();
        Ok(Arc::new(starts.with_data_type(time_type())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starts(times: &[Option<i64>]) -> Vec<Option<i64>> {
        let column = TimestampNanosecondArray::from(times.to_vec());
        let mut evaluator = SessionEvaluator { gap: 5, read_range: None };
        let starts = evaluator.evaluate_all(&[Arc::new(column)], times.len()).unwrap();
        starts.as_primitive::<TimestampNanosecondType>().iter().collect()
    }

    #[test]
    fn a_row_without_a_time_is_in_no_session() {
        assert_eq!(starts(&[Some(1), Some(2), None]), [Some(1), Some(1), None]);
        assert_eq!(starts(&[None, Some(1), Some(2)]), [None, Some(1), Some(1)]);
    }

    #[test]
    fn descending_rows_have_the_same_sessions() {
        assert_eq!(starts(&[Some(7), Some(2), Some(1)]), [Some(7), Some(1), Some(1)]);
    }
}
