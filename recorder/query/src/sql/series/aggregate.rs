//! The time-series aggregates (`rate`, `integral`, …) as ordinary aggregates of DataFusion.
//!
//! The accumulator here takes all its rows for one series. It serves rates, and window frames such
//! as the last five minutes. With GROUP BY, the modules `totals` and `last_before` replace the
//! calls of the other functions by plans of their own.
//!
//! A *step* is the time from one row to the next. A result comes from the sum of what each step
//! contributes, such as the growth of a counter or the area under a line.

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

use super::arguments::{Row, ValueType, coerce, options, passed};
use super::counter::CounterStep;
use super::measure::{Measure, SeriesFunction};
use crate::source::time_type;
use crate::sql::aggregates::{FloatSum, Sliding};

/// `FUNCTION(value, time, options…)`.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct SeriesAggregate {
    function: SeriesFunction,
    signature: Signature,
}

impl SeriesAggregate {
    pub fn all() -> impl Iterator<Item = Arc<AggregateUDF>> {
        SeriesFunction::ALL.into_iter().map(|function| {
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
            (
                SeriesFunction::TimeInState | SeriesFunction::TimeWeightedAvg,
                Some(DataType::Boolean),
            )
            | (SeriesFunction::LastBefore, _) => coerce(name, ValueType::Any, types),
            (SeriesFunction::TimeInState, _) => {
                plan_err!("{name} takes a condition: {name}(state = 'running', time)")
            }
            _ => coerce(name, ValueType::Number, types),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(match self.function {
            SeriesFunction::LastBefore => types[0].clone(),
            _ => DataType::Float64,
        })
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let list = |name: &str, item_type| {
            let item = Field::new_list_field(item_type, true);
            Arc::new(Field::new_list(format_state_name(args.name, name), item, true))
        };
        Ok(vec![list("times", time_type()), list("values", DataType::Float64)])
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        if self.function == SeriesFunction::LastBefore {
            return plan_err!(
                "last_before needs GROUP BY date_bin(…, time), or a range of time in WHERE, and takes no OVER"
            );
        }
        let measure = Measure::new(self.function, &options(args.exprs)?)?;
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
            is_sorted: true,
        }))
    }
}

/// Keeps every row of a group or frame, because the steps are known only once the rows are sorted.
#[derive(Debug)]
struct SeriesAccumulator {
    measure: Measure,
    /// The row that left the frame last. A counter's growth in a step depends on the row before it.
    departed: Option<Row>,
    rows: VecDeque<Row>,
    /// The contribution of each step but the last, which the next row may still change.
    steps: Sliding<FloatSum>,
    /// Whether `rows` are in time order. Only then is `steps` up to date.
    is_sorted: bool,
}

impl SeriesAccumulator {
    fn push(&mut self, row: Row) {
        let (time, _) = row;
        self.is_sorted &= self.rows.back().is_none_or(|(last_time, _)| *last_time <= time);
        self.rows.push_back(row);
        if self.is_sorted
            && let Some(settled) = self.step_from_end(1)
        {
            self.steps.push(FloatSum::of(settled));
        }
    }

    /// The contribution of the step that `later_rows` rows follow: 0 means the last step.
    fn step_from_end(&self, later_rows: usize) -> Option<f64> {
        let index = self.rows.len().checked_sub(later_rows + 2)?;
        let step = CounterStep::at(index, |row| self.rows.get(row).copied())?;
        Some(self.measure.between(CounterStep { before: step.before.or(self.departed), ..step }))
    }

    /// Adds the rows that have a time and a value. NaN counts as NULL.
    fn extend(&mut self, times: &TimestampNanosecondArray, values: &Float64Array) {
        for (time, value) in times.iter().zip(values) {
            if let (Some(time), Some(value)) = (time, value.filter(|value| !value.is_nan())) {
                self.push((time, value));
            }
        }
    }

    /// Rows from several partitions arrive out of order.
    fn sort(&mut self) {
        if self.is_sorted {
            return;
        }

        let mut rows = std::mem::take(&mut self.rows);
        rows.make_contiguous().sort_by_key(|(time, _)| *time);
        self.is_sorted = true;
        self.steps = Sliding::default();
        for row in rows {
            self.push(row);
        }
    }
}

impl Accumulator for SeriesAccumulator {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let times = columns[1].as_primitive();
        let values = cast(&columns[0], &DataType::Float64)?;
        self.extend(times, values.as_primitive());
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.sort();
        let sum = self.steps.total().sum + self.step_from_end(0).unwrap_or_default();
        let Some((&(first_time, _), &(last_time, last_value))) =
            self.rows.front().zip(self.rows.back())
        else {
            return Ok(ScalarValue::Float64(None));
        };
        Ok(self.measure.result(sum, passed(first_time, last_time), last_value).into())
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
        let time_lists = states[0].as_list::<i32>();
        let value_lists = states[1].as_list::<i32>();
        for (times, values) in time_lists.iter().zip(value_lists.iter()) {
            if let (Some(times), Some(values)) = (times, values) {
                self.extend(
                    times.as_primitive::<TimestampNanosecondType>(),
                    values.as_primitive::<Float64Type>(),
                );
            }
        }
        Ok(())
    }

    /// Rows leave a frame oldest first, so it is enough to count those that `extend` has accepted.
    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.sort();
        let values = cast(&columns[0], &DataType::Float64)?;
        let values = values.as_primitive::<Float64Type>();
        let times = &columns[1];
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
