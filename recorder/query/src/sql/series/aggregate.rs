//! Time-series aggregates, over the rows of one series: for rates, and for a frame such as the last five minutes.
//!
//! With GROUP BY, `totals` and `last_before` replace the other functions.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, TimestampNanosecondArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, TimestampNanosecondType,
};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};

use super::arguments::{Row, coerce, options, passed};
use super::counter::CounterStep;
use super::measure::{Kind, Measure};
use crate::source::time_type;
use crate::sql::aggregates::{FloatSum, Sliding};

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct SeriesAggregate {
    function: Kind,
    signature: Signature,
}

impl SeriesAggregate {
    pub fn all() -> impl Iterator<Item = Arc<AggregateUDF>> {
        Kind::ALL.into_iter().map(|function| {
            let signature = Signature::user_defined(Volatility::Immutable);
            Arc::new(Self { function, signature }.into())
        })
    }
}

impl AggregateUDFImpl for SeriesAggregate {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let name = self.function.name();
        match (self.function, types.first()) {
            (Kind::TimeInState | Kind::TimeWeightedAvg, Some(DataType::Boolean))
            | (Kind::LastBefore, _) => coerce(name, true, types),
            (Kind::TimeInState, _) => {
                plan_err!("{name} takes a condition: {name}(state = 'running', time)")
            }
            _ => coerce(name, false, types),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(match self.function {
            Kind::LastBefore => types[0].clone(),
            _ => DataType::Float64,
        })
    }

    fn state_fields(&self, own: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let list = |name: &str, kind| {
            let item = Field::new_list_field(kind, true);
            Arc::new(Field::new_list(format_state_name(own.name, name), item, true))
        };
        Ok(vec![list("times", time_type()), list("values", DataType::Float64)])
    }

    fn accumulator(&self, own: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        if self.function == Kind::LastBefore {
            return plan_err!(
                "last_before needs GROUP BY date_bin(…, time), or a range of time in WHERE, and takes no OVER"
            );
        }
        let measure = Measure::new(self.function, &options(own.exprs)?)?;
        if measure.max_gap.is_some() {
            return plan_err!(
                "max_gap takes no OVER and no outer query: group by date_bin(…, time)"
            );
        }
        Ok(Box::new(SeriesAccumulator {
            measure,
            departed: None,
            rows: VecDeque::new(),
            steps: Sliding::default(),
            sorted: true,
        }))
    }
}

/// The values in time order.
#[derive(Debug)]
struct SeriesAccumulator {
    measure: Measure,
    /// The row that left the frame last.
    departed: Option<Row>,
    rows: VecDeque<Row>,
    /// The contribution of each pair of neighbours but the last, which the next row may change.
    steps: Sliding<FloatSum>,
    sorted: bool,
}

impl SeriesAccumulator {
    fn push(&mut self, row: Row) {
        self.sorted &= self.rows.back().is_none_or(|before| before.0 <= row.0);
        self.rows.push_back(row);
        if self.sorted
            && let Some(settled) = self.step_from_end(1)
        {
            self.steps.push(FloatSum::of(settled));
        }
    }

    /// The contribution of the pair of neighbours that this many rows follow.
    fn step_from_end(&self, later_rows: usize) -> Option<f64> {
        let index = self.rows.len().checked_sub(later_rows + 2)?;
        let step = CounterStep::at(index, |at| self.rows.get(at).copied())?;
        Some(self.measure.between(CounterStep { before: step.before.or(self.departed), ..step }))
    }

    fn extend(&mut self, times: &TimestampNanosecondArray, values: &Float64Array) {
        for (time, value) in times.iter().zip(values) {
            if let (Some(time), Some(value)) = (time, value.filter(|value| !value.is_nan())) {
                self.push((time, value));
            }
        }
    }

    /// Rows from several partitions arrive out of order.
    fn sort(&mut self) {
        if !self.sorted {
            let mut rows = std::mem::take(&mut self.rows);
            rows.make_contiguous().sort_by_key(|row| row.0);
            (self.sorted, self.steps) = (true, Sliding::default());
            rows.into_iter().for_each(|row| self.push(row));
        }
    }
}

impl Accumulator for SeriesAccumulator {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.extend(
            columns[1].as_primitive(),
            cast(&columns[0], &DataType::Float64)?.as_primitive(),
        );
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.sort();
        let sum = self.steps.total().sum + self.step_from_end(0).unwrap_or_default();
        let ends = self.rows.front().zip(self.rows.back());
        Ok(ends
            .and_then(|(first, last)| self.measure.result(sum, passed(first.0, last.0), last.1))
            .into())
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.rows.capacity() * size_of::<Row>() + self.steps.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let (times, values): (Vec<i64>, Vec<f64>) = self.rows.iter().copied().unzip();
        let times = TimestampNanosecondArray::from(times).with_timezone("UTC");
        let list = |array: ArrayRef| SingleRowListArrayBuilder::new(array).build_list_scalar();
        Ok(vec![list(Arc::new(times)), list(Arc::new(Float64Array::from(values)))])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let (times, values) = (states[0].as_list::<i32>(), states[1].as_list::<i32>());
        for (times, values) in times.iter().zip(values.iter()) {
            if let (Some(times), Some(values)) = (times, values) {
                self.extend(
                    times.as_primitive::<TimestampNanosecondType>(),
                    values.as_primitive::<Float64Type>(),
                );
            }
        }
        Ok(())
    }

    /// The oldest leave the frame.
    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.sort();
        let values = cast(&columns[0], &DataType::Float64)?;
        let (values, times) = (values.as_primitive::<Float64Type>(), &columns[1]);
        for (row, value) in values.iter().enumerate() {
            if value.is_some_and(|value| !value.is_nan()) && times.is_valid(row) {
                self.departed = self.rows.pop_front();
                self.steps.pop();
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }
}
