//! `min` and `max` over a sliding frame. DataFusion's keep the last result when the frame has only NULLs.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::{filter, is_not_null};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDF, AggregateUDFImpl, Signature};

/// Wraps DataFusion's function.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Extreme(pub Arc<AggregateUDF>);

impl AggregateUDFImpl for Extreme {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.0.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.0.return_type(types)
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        self.0.accumulator(args)
    }

    fn create_sliding_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn Accumulator>> {
        let null = ScalarValue::try_from(args.return_type())?;
        Ok(Box::new(WithoutNulls {
            inner: self.0.create_sliding_accumulator(args)?,
            values: 0,
            null,
        }))
    }
}

#[derive(Debug)]
struct WithoutNulls {
    inner: Box<dyn Accumulator>,
    /// In the frame.
    values: usize,
    null: ScalarValue,
}

fn values(column: &ArrayRef) -> Result<ArrayRef> {
    Ok(if column.logical_null_count() == 0 {
        column.clone()
    } else {
        filter(column, &is_not_null(column)?)?
    })
}

impl Accumulator for WithoutNulls {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let values = values(&columns[0])?;
        self.values += values.len();
        self.inner.update_batch(&[values])
    }

    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let values = values(&columns[0])?;
        self.values -= values.len();
        self.inner.retract_batch(&[values])
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if self.values == 0 { Ok(self.null.clone()) } else { self.inner.evaluate() }
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.inner.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }
}
