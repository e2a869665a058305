//! Percentiles in SQL from what rollups know of their windows.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Float64Type};
use datafusion::common::{Result, ScalarValue, exec_err, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::expressions::Literal;
use tidewire_influxql::Sketch;

/// `approx_percentile_of_rollup(min_x, max_x, sketch_x, 0.95)`. A row without a sketch is one value, which is both its least and its
/// greatest one; if these differ, nobody knows more of it, and it does not count.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Sketched {
    signature: Signature,
}

/// The function.
pub(super) fn sketched() -> Arc<AggregateUDF> {
    let (number, text) = (DataType::Float64, DataType::Utf8);
    let types = vec![number.clone(), number.clone(), text, number];
    let signature = Signature::exact(types, Volatility::Immutable);
    Arc::new(Sketched { signature }.into())
}

/// Makes it known, also to people who ask a rollup's own table.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(sketched()).map(drop)
}

impl AggregateUDFImpl for Sketched {
    fn name(&self) -> &str {
        "approx_percentile_of_rollup"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn state_fields(&self, own: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let field =
            |name: &str, kind| Arc::new(Field::new(format_state_name(own.name, name), kind, true));
        let ends = ["min", "max"].map(|name| field(name, DataType::Float64));
        Ok(ends.into_iter().chain([field("sketch", DataType::Utf8)]).collect())
    }

    fn accumulator(&self, own: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let part = own.exprs.get(3).and_then(|part| part.downcast_ref::<Literal>());
        match part.map(|part| part.value()) {
            Some(ScalarValue::Float64(Some(part))) if (0.0..=1.0).contains(part) => {
                Ok(Box::new(Seen { part: *part, sketch: Sketch::default() }))
            }
            _ => plan_err!("{} wants a number from 0 to 1 at its end, such as 0.95", self.name()),
        }
    }
}

#[derive(Debug)]
struct Seen {
    part: f64,
    sketch: Sketch,
}

impl Accumulator for Seen {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let [min, max] = [0, 1].map(|at| columns[at].as_primitive::<Float64Type>());
        let texts = columns[2].as_string::<i32>();
        let mut numbers = Vec::new();
        for (row, (min, max)) in min.iter().zip(max).enumerate() {
            let (Some(min), Some(max)) = (min, max) else { continue };
            if texts.is_null(row) {
                numbers.extend((min == max).then_some(min));
            } else if !self.sketch.merge_text(texts.value(row), min, max) {
                return exec_err!(
                    "a rollup has a sketch that nobody can read: {}",
                    texts.value(row)
                );
            }
        }
        self.sketch.extend(numbers);
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(self.sketch.percentile(self.part)))
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.sketch.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let (min, max) = self.sketch.ends().unzip();
        let text = min.map(|_| self.sketch.to_string());
        Ok(vec![ScalarValue::Float64(min), ScalarValue::Float64(max), ScalarValue::Utf8(text)])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }
}
