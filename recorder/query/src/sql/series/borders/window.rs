//! The window function that adds the time between a bucket's borders and its rows.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, TimestampNanosecondType,
};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    Expr, PartitionEvaluator, Signature, Volatility, WindowUDF, WindowUDFImpl,
};

use crate::sql::series::aggregate::Summary;
use crate::sql::series::measure::{Kind, Measure};
use crate::sql::series::window::{Row, last_valid_rows};
use crate::sql::series::{buckets, parameter, passed};

/// The arguments. All but the first two are the same for all buckets of a series, and may be NULL.
pub(super) struct Arguments {
    pub summary: Expr,
    /// A time within the bucket.
    pub bucket: Expr,
    /// That of the aggregate function.
    pub parameter: Expr,
    pub origin: Expr,
    /// The start and end of the range, and until when the last value holds.
    pub range: [Expr; 3],
    /// The time and value of the last row before the range, and of the first one after it.
    pub before: [Expr; 2],
    pub after: [Expr; 2],
}

const ORIGIN: usize = 3;
const START: usize = 4;
const END: usize = 5;
const HELD_UNTIL: usize = 6;
const BEFORE: usize = 7;
const AFTER: usize = 9;

impl Arguments {
    pub fn into_vec(self) -> Vec<Expr> {
        let first = [self.summary, self.bucket, self.parameter, self.origin];
        first.into_iter().chain(self.range).chain(self.before).chain(self.after).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AcrossBorders {
    kind: Kind,
    /// `None` if the whole range is one bucket.
    stride: Option<ScalarValue>,
    signature: Signature,
}

impl AcrossBorders {
    pub fn udf(kind: Kind, stride: Option<ScalarValue>) -> Arc<WindowUDF> {
        Arc::new(
            Self { kind, stride, signature: Signature::variadic_any(Volatility::Immutable) }.into(),
        )
    }
}

impl WindowUDFImpl for AcrossBorders {
    fn name(&self) -> &str {
        self.kind.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        if self.kind == Kind::LastBefore {
            return Ok(Box::new(LastBefore));
        }
        let parameter = parameter(args.input_exprs())?.filter(|it| !it.is_null());
        Ok(Box::new(Evaluator {
            measure: Measure::new(self.kind, parameter)?,
            function: self.clone(),
        }))
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        let value = args.get_input_field(0).filter(|_| self.kind == Kind::LastBefore);
        let ty = value.map_or(DataType::Float64, |value| value.data_type().clone());
        Ok(Field::new(args.name(), ty, true).into())
    }
}

/// Its only argument is the last value of each bucket.
#[derive(Debug)]
struct LastBefore;

impl PartitionEvaluator for LastBefore {
    fn evaluate_all(&mut self, columns: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let before = std::iter::once(None).chain(last_valid_rows(&columns[0])).take(rows);
        Ok(take(&columns[0], &before.collect::<UInt32Array>(), None)?)
    }
}

#[derive(Debug)]
struct Evaluator {
    measure: Measure,
    function: AcrossBorders,
}

impl PartitionEvaluator for Evaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        if rows == 0 {
            return Ok(Arc::new(Float64Array::new_null(0)));
        }
        let time = |column: usize, row: usize| {
            let times = columns[column].as_primitive::<TimestampNanosecondType>();
            times.is_valid(row).then(|| times.value(row))
        };
        let outside = |column: usize| -> Option<Row> {
            let value = columns[column + 1].as_primitive::<Float64Type>().iter().next()?;
            Some((time(column, 0)?, value.filter(|value| !value.is_nan())?))
        };
        let origin =
            time(ORIGIN, 0).map(|origin| ScalarValue::TimestampNanosecond(Some(origin), None));
        let (name, stride) = (self.function.name(), self.function.stride.as_ref());
        let buckets = stride
            .map(|it| buckets(name, it, columns[1].data_type(), origin.as_ref()))
            .transpose()?;
        let (start, end) = (time(START, 0).unwrap_or(i64::MIN), time(END, 0).unwrap_or(i64::MAX));
        let summaries: Vec<_> =
            (0..rows).map(|row| Summary::read(columns[0].as_struct(), row)).collect();

        // The first row after each bucket.
        let (mut nexts, mut next) = (vec![None; rows], outside(AFTER));
        for (at, summary) in summaries.iter().enumerate().rev() {
            nexts[at] = next;
            next = summary.map(|it| it.first).or(next);
        }
        let (measure, held_until, mut previous) =
            (self.measure, time(HELD_UNTIL, 0), outside(BEFORE));
        let results = summaries.into_iter().zip(nexts).enumerate().map(|(row, (own, next))| {
            let (from, until) = match &buckets {
                Some(buckets) => buckets.around(time(1, row)?),
                None => (start, end),
            };
            let part = |before: Option<Row>, after: Option<Row>| match (before, after) {
                (Some(before), Some(after)) => {
                    measure.within(before, after, &(from.max(start)..until.min(end)))
                }
                _ => (0.0, 0.0),
            };
            let head = part(previous, own.map(|it| it.first));
            previous = own.map(|it| it.last).or(previous);
            let last = previous?;
            let held = held_until.filter(|_| measure.is_step).map(|time| (time, last.1));
            let tail = part(Some(last), next.or(held));
            let inner = own.map_or((0.0, 0.0), |it| (it.sum, passed(it.first.0, it.last.0)));
            let (sum, length) = (head.0 + inner.0 + tail.0, head.1 + inner.1 + tail.1);
            measure.result(sum, length, last.1).filter(|_| own.is_some() || length > 0.0)
        });
        Ok(Arc::new(results.collect::<Float64Array>()))
    }
}
