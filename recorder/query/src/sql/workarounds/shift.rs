//! Corrects `lag` and `lead` with IGNORE NULLS. DataFusion 54 computes them correctly only
//! backwards and row by row: forwards it returns wrong values, and on a whole partition without
//! NULLs it panics.
//!
//! So a call that looks forwards asks for the whole partition, and whole partitions are evaluated
//! here. All else is left to DataFusion.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::interleave;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{
    ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{
    Documentation, PartitionEvaluator, ReversedUDWF, Signature, WindowUDF, WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for (name, is_forward) in [("lag", false), ("lead", true)] {
        let builtin = registry.udwf(name)?;
        registry.register_udwf(Arc::new(ShiftFunction { builtin, is_forward }.into()))?;
    }
    Ok(())
}

/// Wraps DataFusion's `lag(value, offset, default)`, or its `lead` if `is_forward`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ShiftFunction {
    builtin: Arc<WindowUDF>,
    is_forward: bool,
}

impl WindowUDFImpl for ShiftFunction {
    fn name(&self) -> &str {
        self.builtin.name()
    }

    fn signature(&self) -> &Signature {
        self.builtin.signature()
    }

    fn expressions(&self, args: ExpressionArgs<'_>) -> Vec<Arc<dyn PhysicalExpr>> {
        self.builtin.expressions(args)
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        if !args.ignore_nulls() {
            return self.builtin.partition_evaluator_factory(args);
        }

        let exprs = args.input_exprs();
        let is_reversed = args.is_reversed();
        let evaluator = |ignore_nulls| {
            let args =
                PartitionEvaluatorArgs::new(exprs, args.input_fields(), is_reversed, ignore_nulls);
            self.builtin.partition_evaluator_factory(args)
        };
        // This also checks the arguments.
        let builtin = evaluator(true)?;

        let offset: i64 = match literal_argument(exprs, 1) {
            None => 1,
            Some(offset) if offset.is_null() => 0,
            Some(offset) => offset.cast_to(&DataType::Int64)?.try_into()?,
        };
        if offset == 0 {
            // The result is the row's own value, so there is no NULL to skip.
            return evaluator(false);
        }
        Ok(Box::new(IgnoreNullsEvaluator {
            builtin,
            distance: offset.unsigned_abs().try_into().unwrap_or(usize::MAX),
            // A reversed window and a negative offset each turn the direction around.
            is_forward: self.is_forward ^ is_reversed ^ (offset < 0),
            default: literal_argument(exprs, 2).unwrap_or(ScalarValue::Null),
        }))
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        self.builtin.field(args)
    }

    /// The built-in function would reverse to one without this wrapper. The evaluator learns of the
    /// reversal from its arguments.
    fn reverse_expr(&self) -> ReversedUDWF {
        ReversedUDWF::Reversed(Arc::new(self.clone().into()))
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.builtin.documentation()
    }
}

fn literal_argument(args: &[Arc<dyn PhysicalExpr>], index: usize) -> Option<ScalarValue> {
    let literal = args.get(index)?.downcast_ref::<Literal>()?;
    Some(literal.value().clone())
}

#[derive(Debug)]
struct IgnoreNullsEvaluator {
    /// Evaluates row by row, without holding the partition.
    builtin: Box<dyn PartitionEvaluator>,
    /// How many values to go, not counting NULL. It is at least 1.
    distance: usize,
    is_forward: bool,
    default: ScalarValue,
}

impl PartitionEvaluator for IgnoreNullsEvaluator {
    fn supports_bounded_execution(&self) -> bool {
        !self.is_forward
    }

    fn is_causal(&self) -> bool {
        !self.is_forward
    }

    fn get_range(&self, row: usize, rows: usize) -> Result<Range<usize>> {
        self.builtin.get_range(row, rows)
    }

    fn evaluate(&mut self, columns: &[ArrayRef], range: &Range<usize>) -> Result<ScalarValue> {
        self.builtin.evaluate(columns, range)
    }

    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        let values = &columns[0];
        let nulls = values.logical_nulls();
        let is_valid = |row: usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row));
        let valid_rows: Vec<usize> = (0..values.len()).filter(|row| is_valid(*row)).collect();

        // `interleave` picks each result by an array and a row in it. These number the arrays.
        const VALUES: usize = 0;
        const DEFAULT: usize = 1;
        let mut sources = Vec::with_capacity(values.len());
        let mut valid_before = 0_usize;
        for row in 0..values.len() {
            // Both counts are also positions in `valid_rows`.
            let valid_so_far = valid_before + usize::from(is_valid(row));
            let target = if self.is_forward {
                valid_so_far.checked_add(self.distance - 1)
            } else {
                valid_before.checked_sub(self.distance)
            };
            sources.push(match target.and_then(|position| valid_rows.get(position)) {
                Some(source_row) => (VALUES, *source_row),
                None => (DEFAULT, 0),
            });
            valid_before = valid_so_far;
        }

        let default = self.default.cast_to(values.data_type())?.to_array()?;
        Ok(interleave(&[values, &default], &sources)?)
    }
}
