//! Computes the state of an aggregate from the statistics of a stored block, without its rows.
//!
//! A *state* is what DataFusion's accumulators exchange and merge. It is *plain* if each of its
//! fields is a count, a sum or an extreme, which the store keeps for each column of a block.

use datafusion::arrow::datatypes::{DataType, Schema, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column, Literal};

use crate::source::{BlockSummary, Number};
use crate::sql::shortcuts::pipeline::Expr;

#[derive(Clone)]
pub(super) struct StateField {
    pub part: StatePart,
    pub ty: DataType,
}

#[derive(Clone, Copy)]
pub(super) enum StatePart {
    Count,
    Sum,
    Min,
    Max,
}

/// The fields of a function's state, if that is plain.
pub(super) fn plain_state(call: &AggregateFunctionExpr) -> Option<Vec<StateField>> {
    let parts: &[StatePart] = match call.fun().name() {
        "count" => &[StatePart::Count],
        "sum" => &[StatePart::Sum],
        "avg" => &[StatePart::Count, StatePart::Sum],
        "min" => &[StatePart::Min],
        "max" => &[StatePart::Max],
        _ => return None,
    };
    let fields = call.state_fields().ok().filter(|fields| fields.len() == parts.len())?;
    let types = fields.iter().map(|field| field.data_type().clone());
    Some(parts.iter().zip(types).map(|(&part, ty)| StateField { part, ty }).collect())
}

/// A function whose state follows from a block's statistics.
pub(super) struct BlockStatistic {
    /// The index of the argument among the columns that are read. `None` for the count of a
    /// constant, as in `count(*)`.
    column: Option<usize>,
    state: Vec<StateField>,
}

impl BlockStatistic {
    /// `None` if the argument is computed, or if statistics cannot fill a state of these types.
    pub fn new(state: &[StateField], arg: &Expr, schema: &Schema) -> Option<Self> {
        let is_count = matches!(state, [StateField { part: StatePart::Count, .. }]);
        let column = match arg.downcast_ref::<Literal>() {
            Some(constant) if is_count && !constant.value().is_null() => None,
            _ => Some(without_float_cast(arg, schema).downcast_ref::<Column>()?.index()),
        };
        let has_known_types =
            state.iter().all(|field| scalar(Number::Integer(0), &field.ty).is_some());
        has_known_types.then(|| Self { column, state: state.to_vec() })
    }

    /// The state after the rows of a block. `None` if its summary does not tell.
    pub fn state(&self, block: &BlockSummary) -> Option<Vec<ScalarValue>> {
        let Some(column) = self.column else {
            return Some(vec![scalar(Number::Integer(block.rows.into()), &self.state[0].ty)?]);
        };
        let column = block.columns[column]?;
        let value = |StateField { part, ty }: &StateField| match part {
            StatePart::Count => scalar(Number::Integer(column.count.into()), ty),
            // Without values, the other fields are NULL.
            _ if column.count == 0 => ScalarValue::try_from(ty).ok(),
            StatePart::Sum => scalar(column.sum?, ty),
            StatePart::Min => column.range.and_then(|(min, _)| scalar(min, ty)),
            StatePart::Max => column.range.and_then(|(_, max)| scalar(max, ty)),
        };
        let mut state: Vec<ScalarValue> = self.state.iter().map(value).collect::<Option<_>>()?;
        // A mean of no values has no count either. A count of 0 would make it 0 / 0.
        if column.count == 0
            && let [count, _sum] = &mut state[..]
        {
            *count = ScalarValue::try_from(count.data_type()).ok()?;
        }
        Some(state)
    }
}

/// Looks through the cast of a number to a float, which [`scalar`] does for the statistics instead.
fn without_float_cast<'e>(arg: &'e Expr, schema: &Schema) -> &'e Expr {
    if let Some(cast) = arg.downcast_ref::<CastExpr>()
        && *cast.cast_type() == DataType::Float64
        && cast.expr().data_type(schema).is_ok_and(|ty| ty.is_numeric())
    {
        return cast.expr();
    }
    arg
}

/// A statistic as a value of this type. `None` if the type is not supported or cannot hold it.
fn scalar(number: Number, ty: &DataType) -> Option<ScalarValue> {
    Some(match (ty, number) {
        (DataType::Float64, _) => number.to_f64().into(),
        (DataType::Float32, _) => (number.to_f64() as f32).into(),
        (DataType::Int64, Number::Integer(value)) => i64::try_from(value).ok()?.into(),
        (DataType::UInt64, Number::Integer(value)) => u64::try_from(value).ok()?.into(),
        (DataType::Timestamp(TimeUnit::Nanosecond, zone), Number::Integer(value)) => {
            ScalarValue::TimestampNanosecond(Some(value.try_into().ok()?), zone.clone())
        }
        _ => return None,
    })
}
