//! Percentiles in SQL from the sketches of rollups.
//!
//! A *sketch* is a compact histogram of a window's values, which a rollup stores as text. This
//! aggregate function merges sketches and single values, and estimates a percentile of them all.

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

/// `approx_percentile_of_rollup(min_x, max_x, sketch_x, 0.95)`. A row without a sketch counts as
/// one value if its minimum and maximum are equal, and is ignored otherwise.
#[derive(Debug, PartialEq, Eq, Hash)]
struct RollupPercentile {
    signature: Signature,
}

pub(super) fn rollup_percentile() -> Arc<AggregateUDF> {
    let types = vec![DataType::Float64, DataType::Float64, DataType::Utf8, DataType::Float64];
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

    /// The state has the form of the first three arguments, so states are merged like input rows.
    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let field =
            |name: &str, kind| Arc::new(Field::new(format_state_name(args.name, name), kind, true));
        let ends = ["min", "max"].map(|name| field(name, DataType::Float64));
        Ok(ends.into_iter().chain([field("sketch", DataType::Utf8)]).collect())
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let fraction = args.exprs.get(3).and_then(|fraction| fraction.downcast_ref::<Literal>());
        match fraction.map(|fraction| fraction.value()) {
            Some(ScalarValue::Float64(Some(fraction))) if (0.0..=1.0).contains(fraction) => {
                Ok(Box::new(SketchAccumulator { fraction: *fraction, sketch: Sketch::default() }))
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
    /// The wanted percentile, from 0 to 1.
    fraction: f64,
    sketch: Sketch,
}

impl Accumulator for SketchAccumulator {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let minima = columns[0].as_primitive::<Float64Type>();
        let maxima = columns[1].as_primitive::<Float64Type>();
        let sketches = columns[2].as_string::<i32>();

        let mut single_values = Vec::new();
        for (row, (min, max)) in minima.iter().zip(maxima).enumerate() {
            let (Some(min), Some(max)) = (min, max) else { continue };
            if sketches.is_null(row) {
                if min == max {
                    single_values.push(min);
                }
            } else if !self.sketch.merge_text(sketches.value(row), min, max) {
                return exec_err!("a rollup has an invalid sketch: {}", sketches.value(row));
            }
        }
        self.sketch.extend(single_values);
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(self.sketch.percentile(self.fraction)))
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.sketch.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let (min, max) = self.sketch.ends().unzip();
        let text = min.is_some().then(|| self.sketch.to_string());
        Ok(vec![ScalarValue::Float64(min), ScalarValue::Float64(max), ScalarValue::Utf8(text)])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }
}
