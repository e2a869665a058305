//! Time-series aggregates, for GROUP BY or for a frame such as the last five minutes.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, TimestampNanosecondArray};
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, TimestampNanosecondType,
};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};

use super::sliding_sum::SlidingSum;
use super::window::{Row, growth};
use super::{coerce, parameter, passed, unit};
use crate::source::time_type;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Kind {
    /// How fast a counter has grown.
    Rate,
    /// How fast a value has changed from the first row to the last.
    Derivative,
    /// The area under the line through all values.
    Integral,
}

const ALL: [Kind; 3] = [Kind::Rate, Kind::Derivative, Kind::Integral];

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct SeriesAggregate {
    function: Kind,
    signature: Signature,
}

impl SeriesAggregate {
    pub fn all() -> impl Iterator<Item = Arc<AggregateUDF>> {
        ALL.into_iter().map(|function| {
            let signature = Signature::user_defined(Volatility::Immutable);
            Arc::new(AggregateUDF::from(Self { function, signature }))
        })
    }

    pub fn is_one(name: &str) -> bool {
        ALL.iter().any(|function| function.name() == name)
    }
}

impl Kind {
    const fn name(self) -> &'static str {
        match self {
            Self::Rate => "rate",
            Self::Derivative => "derivative",
            Self::Integral => "integral",
        }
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
        coerce(self.name(), false, types)
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn state_fields(&self, own: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let list = |name: &str, kind| {
            let item = Field::new_list_field(kind, true);
            Arc::new(Field::new_list(format_state_name(own.name, name), item, true))
        };
        Ok(vec![list("times", time_type()), list("values", DataType::Float64)])
    }

    fn accumulator(&self, own: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let unit = unit(self.name(), parameter(own.exprs)?)?;
        let function = self.function;
        Ok(Box::new(SeriesAccumulator {
            function,
            unit,
            rows: VecDeque::new(),
            steps: SlidingSum::default(),
            sorted: true,
        }))
    }
}

/// The values in time order.
#[derive(Debug)]
struct SeriesAccumulator {
    function: Kind,
    /// In ns.
    unit: f64,
    rows: VecDeque<Row>,
    /// The contribution of each pair of neighbours.
    steps: SlidingSum,
    sorted: bool,
}

impl SeriesAccumulator {
    fn push(&mut self, row: Row) {
        if let Some(before) = self.rows.back() {
            self.sorted &= before.0 <= row.0;
            if self.sorted {
                self.steps.push(self.step(*before, row));
            }
        }
        self.rows.push_back(row);
    }

    fn extend(&mut self, times: &TimestampNanosecondArray, values: &Float64Array) {
        for (time, value) in times.iter().zip(values) {
            if let (Some(time), Some(value)) = (time, value.filter(|value| !value.is_nan())) {
                self.push((time, value));
            }
        }
    }

    fn step(&self, before: Row, now: Row) -> f64 {
        match self.function {
            Kind::Rate => growth(before.1, now.1, true),
            Kind::Derivative => growth(before.1, now.1, false),
            Kind::Integral => {
                (before.1 / 2.0 + now.1 / 2.0) * (passed(before.0, now.0) / self.unit)
            }
        }
    }

    /// Rows from several partitions arrive out of order.
    fn sort(&mut self) {
        if !self.sorted {
            let mut rows = std::mem::take(&mut self.rows);
            rows.make_contiguous().sort_by_key(|row| row.0);
            (self.sorted, self.steps) = (true, SlidingSum::default());
            rows.into_iter().for_each(|row| self.push(row));
        }
    }
}

impl Accumulator for SeriesAccumulator {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.extend(columns[1].as_primitive(), columns[0].as_primitive());
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.sort();
        let (Some(first), Some(last)) = (self.rows.front(), self.rows.back()) else {
            return Ok(ScalarValue::Float64(None));
        };
        let passed = passed(first.0, last.0) / self.unit;
        Ok(ScalarValue::Float64(match self.function {
            Kind::Integral => Some(self.steps.sum()),
            _ => (passed > 0.0).then(|| self.steps.sum() / passed),
        }))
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
        let (values, times) = (columns[0].as_primitive::<Float64Type>(), &columns[1]);
        for (row, value) in values.iter().enumerate() {
            if value.is_some_and(|value| !value.is_nan()) && times.is_valid(row) {
                self.rows.pop_front();
                self.steps.pop();
            }
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }
}
