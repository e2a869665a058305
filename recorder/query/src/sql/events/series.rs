//! Feeds time-series aggregates, such as `increase`, the rows of an event table in order of
//! arrival.
//!
//! These aggregates sort their rows by time themselves, and keep those of one time as they came.
//! But the rows of a group come from several threads or recorders. So the rows are first collected
//! with their hidden arrival numbers, and passed on in order at the end.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, Float64Array, Int64Array, TimestampNanosecondArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type, Int64Type};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Column, Result, ScalarValue, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Expr, Signature};

use crate::source::time_type;
use crate::sql::series::SeriesAggregate;

/// Registers the wrappers, since other recorders find the functions of a plan by their names.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for function in SeriesAggregate::all() {
        registry.register_udaf(InArrivalOrder::udf(function))?;
    }
    Ok(())
}

/// The time argument, if it is a time-series aggregate.
pub(super) fn time_of(call: &AggregateFunction) -> Option<&Expr> {
    if call.func.inner().is::<SeriesAggregate>() { call.params.args.get(1) } else { None }
}

/// Wraps the function of a call, and gives it the column of arrival numbers.
pub(super) fn pass_arrival(call: &mut AggregateFunction, arrival: Column) {
    call.func = InArrivalOrder::udf(Arc::clone(&call.func));
    call.params.args.push(arrival.into());
}

/// A time-series aggregate with the arrival number as a further, last argument.
#[derive(Debug, PartialEq, Eq, Hash)]
struct InArrivalOrder {
    inner: Arc<AggregateUDF>,
    name: String,
}

impl InArrivalOrder {
    fn udf(inner: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
        let name = format!("{} by arrival", inner.name());
        Arc::new(Self { inner, name }.into())
    }
}

impl AggregateUDFImpl for InArrivalOrder {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let Some((_, inner_types)) = types.split_last() else {
            return plan_err!("{} takes a value, a time and an arrival number", self.name);
        };
        let mut coerced = self.inner.coerce_types(inner_types)?;
        coerced.push(DataType::Int64);
        Ok(coerced)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(&types[..types.len() - 1])
    }

    fn state_fields(&self, call: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let lists = [
            ("values", DataType::Float64),
            ("times", DataType::Int64),
            ("arrivals", DataType::Int64),
        ];
        let fields = lists.map(|(name, item)| {
            let item = Field::new_list_field(item, true);
            Arc::new(Field::new_list(format_state_name(call.name, name), item, true))
        });
        Ok(fields.to_vec())
    }

    fn accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let arrival = call.exprs.len() - 1;
        let inner_call = AccumulatorArgs {
            exprs: &call.exprs[..arrival],
            expr_fields: &call.expr_fields[..arrival],
            ..call
        };
        Ok(Box::new(EventBuffer { inner: self.inner.accumulator(inner_call)?, events: Vec::new() }))
    }
}

#[derive(Debug)]
struct Event {
    value: f64,
    time: i64,
    arrival: i64,
}

/// Collects the rows of a group. `inner` sees them only when the result is evaluated.
#[derive(Debug)]
struct EventBuffer {
    inner: Box<dyn Accumulator>,
    events: Vec<Event>,
}

impl EventBuffer {
    fn extend(&mut self, values: &ArrayRef, times: &ArrayRef, arrivals: &ArrayRef) -> Result<()> {
        let values = cast(values, &DataType::Float64)?;
        let times = cast(times, &DataType::Int64)?;
        let rows =
            values.as_primitive::<Float64Type>().iter().zip(times.as_primitive::<Int64Type>());
        for ((value, time), arrival) in rows.zip(arrivals.as_primitive::<Int64Type>()) {
            if let (Some(value), Some(time)) = (value, time) {
                // The number is NULL for rows from a branch of a union that is no event table.
                self.events.push(Event { value, time, arrival: arrival.unwrap_or_default() });
            }
        }
        Ok(())
    }

    fn values(&self) -> ArrayRef {
        Arc::new(Float64Array::from_iter_values(self.events.iter().map(|event| event.value)))
    }
}

impl Accumulator for EventBuffer {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.extend(&columns[0], &columns[1], &columns[columns.len() - 1])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for row in 0..states[0].len() {
            let [values, times, arrivals] =
                [0, 1, 2].map(|field| states[field].as_list::<i32>().value(row));
            self.extend(&values, &times, &arrivals)?;
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let times = Int64Array::from_iter_values(self.events.iter().map(|event| event.time));
        let arrivals = Int64Array::from_iter_values(self.events.iter().map(|event| event.arrival));
        let columns: [ArrayRef; 3] = [self.values(), Arc::new(times), Arc::new(arrivals)];
        Ok(columns
            .map(|column| SingleRowListArrayBuilder::new(column).build_list_scalar())
            .to_vec())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        self.events.sort_by_key(|event| (event.time, event.arrival));
        let times =
            TimestampNanosecondArray::from_iter_values(self.events.iter().map(|event| event.time));
        self.inner.update_batch(&[self.values(), Arc::new(times.with_data_type(time_type()))])?;
        self.events = Vec::new();
        self.inner.evaluate()
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.events.capacity() * size_of::<Event>() + self.inner.size()
    }
}
