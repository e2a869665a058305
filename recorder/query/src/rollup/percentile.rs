//! Percentiles in SQL from the sketches of rollups.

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

/// `approx_percentile_of_rollup(min_x, max_x, sketch_x, 0.95)`. A row without a sketch counts as one value if its minimum and maximum
/// are equal, and is ignored otherwise.
#[derive(Debug, PartialEq, Eq, Hash)]
struct RollupPercentile {
    signature: Signature,
}

pub(super) fn rollup_percentile() -> Arc<AggregateUDF> {
    let (number, text) = (DataType::Float64, DataType::Utf8);
    let types = vec![number.clone(), number.clone(), text, number];
    let signature = Signature::exact(types, Volatility::Immutable);
    Arc::new(RollupPercentile { signature }.into())
}

/// Registers the function. Users may also call it on a rollup's table.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(rollup_percentile()).map(drop)
}

impl AggregateUDFImpl for RollupPercentile {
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
                Ok(Box::new(SketchAccumulator { part: *part, sketch: Sketch::default() }))
            }
            _ => plan_err!(
                "{} needs a number from 0 to 1 as its last argument, such as 0.95",
                self.name()
            ),
        }
    }
}

#[derive(Debug)]
struct SketchAccumulator {
    part: f64,
    sketch: Sketch,
}

impl Accumulator for SketchAccumulator {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let [min, max] = [0, 1].map(|at| columns[at].as_primitive::<Float64Type>());
        let texts = columns[2].as_string::<i32>();
        let mut numbers = Vec::new();
        for (row, (min, max)) in min.iter().zip(max).enumerate() {
            let (Some(min), Some(max)) = (min, max) else { continue };
            if texts.is_null(row) {
                numbers.extend((min == max).then_some(min));
            } else if !self.sketch.merge_text(texts.value(row), min, max) {
                return exec_err!("a rollup has an invalid sketch: {}", texts.value(row));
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
