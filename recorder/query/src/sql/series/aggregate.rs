//! Time-series aggregates, for GROUP BY or for a frame such as the last five minutes.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, Int64Array, StructArray, TimestampNanosecondArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Fields, Float64Type, Int64Type, TimestampNanosecondType,
};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};

use super::measure::{Kind, Measure};
use super::window::Row;
use super::{coerce, parameter, passed};
use crate::source::time_type;
use crate::sql::aggregates::{FloatSum, Sliding};

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct SeriesAggregate {
    function: Kind,
    name: String,
    /// It returns a [`Summary`], which the borders of its bucket are added to.
    is_summary: bool,
    signature: Signature,
}

impl SeriesAggregate {
    pub fn all() -> impl Iterator<Item = Arc<AggregateUDF>> {
        let summaries =
            Kind::ALL.into_iter().filter(|kind| kind.crosses_borders()).map(Self::summary);
        Kind::ALL.into_iter().map(|function| Self::udf(function, false)).chain(summaries)
    }

    pub(super) fn summary(function: Kind) -> Arc<AggregateUDF> {
        Self::udf(function, true)
    }

    fn udf(function: Kind, is_summary: bool) -> Arc<AggregateUDF> {
        let name = format!("{}{}", function.name(), if is_summary { " summary" } else { "" });
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(Self { function, name, is_summary, signature }.into())
    }
}

/// The rows of a group.
#[derive(Clone, Copy)]
pub(super) struct Summary {
    pub first: Row,
    pub last: Row,
    /// The contributions between them.
    pub sum: f64,
}

impl Summary {
    fn fields() -> Fields {
        let times = ["first time", "last time"].map(|name| Field::new(name, DataType::Int64, true));
        let values = ["first", "last", "sum"].map(|name| Field::new(name, DataType::Float64, true));
        times.into_iter().chain(values).collect()
    }

    fn to_scalar(self) -> ScalarValue {
        let times =
            [self.first.0, self.last.0].map(|it| Arc::new(Int64Array::from(vec![it])) as ArrayRef);
        let values = [self.first.1, self.last.1, self.sum]
            .map(|it| Arc::new(Float64Array::from(vec![it])) as _);
        ScalarValue::Struct(
            StructArray::new(Self::fields(), times.into_iter().chain(values).collect(), None)
                .into(),
        )
    }

    pub fn read(summaries: &StructArray, row: usize) -> Option<Self> {
        let time = |at| summaries.column(at).as_primitive::<Int64Type>().value(row);
        let value = |at| summaries.column(at).as_primitive::<Float64Type>().value(row);
        summaries.is_valid(row).then(|| Self {
            first: (time(0), value(2)),
            last: (time(1), value(3)),
            sum: value(4),
        })
    }
}

impl AggregateUDFImpl for SeriesAggregate {
    fn name(&self) -> &str {
        &self.name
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
            _ if self.is_summary => DataType::Struct(Summary::fields()),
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
        Ok(Box::new(SeriesAccumulator {
            measure: Measure::new(self.function, parameter(own.exprs)?)?,
            is_summary: self.is_summary,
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
    is_summary: bool,
    rows: VecDeque<Row>,
    /// The contribution of each pair of neighbours.
    steps: Sliding<FloatSum>,
    sorted: bool,
}

impl SeriesAccumulator {
    fn push(&mut self, row: Row) {
        if let Some(before) = self.rows.back() {
            self.sorted &= before.0 <= row.0;
            if self.sorted {
                self.steps.push(FloatSum::of(self.measure.between(*before, row)));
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
        let ends = self.rows.front().zip(self.rows.back());
        let summary = ends.map(|(first, last)| Summary {
            first: *first,
            last: *last,
            sum: self.steps.total().sum,
        });
        match summary {
            Some(summary) if self.is_summary => Ok(summary.to_scalar()),
            None if self.is_summary => DataType::Struct(Summary::fields()).try_into(),
            _ => {
                let result = |it: Summary| {
                    self.measure.result(it.sum, passed(it.first.0, it.last.0), it.last.1)
                };
                Ok(summary.and_then(result).into())
            }
        }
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
