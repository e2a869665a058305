//! `lag` and `lead` with IGNORE NULLS. DataFusion 54 computes them correctly only backwards and row by row: forwards it returns
//! wrong values, and on a whole partition without NULLs it panics.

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
        registry.register_udwf(Arc::new(Shift { builtin, is_forward }.into()))?;
    }
    Ok(())
}

/// Wraps DataFusion's function.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Shift {
    builtin: Arc<WindowUDF>,
    is_forward: bool,
}

impl WindowUDFImpl for Shift {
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
        let (exprs, is_reversed) = (args.input_exprs(), args.is_reversed());
        let evaluator = |ignore_nulls| {
            let args =
                PartitionEvaluatorArgs::new(exprs, args.input_fields(), is_reversed, ignore_nulls);
            self.builtin.partition_evaluator_factory(args)
        };
        // This also checks the arguments.
        let builtin = evaluator(true)?;
        let literal = |at: usize| Some(exprs.get(at)?.downcast_ref::<Literal>()?.value().clone());
        let offset: i64 = match literal(1) {
            None => 1,
            Some(offset) if offset.is_null() => 0,
            Some(offset) => offset.cast_to(&DataType::Int64)?.try_into()?,
        };
        if offset == 0 {
            return evaluator(false);
        }
        Ok(Box::new(IgnoreNulls {
            builtin,
            distance: offset.unsigned_abs().try_into().unwrap_or(usize::MAX),
            is_forward: self.is_forward ^ is_reversed ^ (offset < 0),
            default: literal(2).unwrap_or(ScalarValue::Null),
        }))
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        self.builtin.field(args)
    }

    fn reverse_expr(&self) -> ReversedUDWF {
        ReversedUDWF::Reversed(Arc::new(self.clone().into()))
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.builtin.documentation()
    }
}

#[derive(Debug)]
struct IgnoreNulls {
    /// Evaluates row by row, without holding the partition.
    builtin: Box<dyn PartitionEvaluator>,
    /// In values that are not NULL; at least 1.
    distance: usize,
    is_forward: bool,
    default: ScalarValue,
}

impl PartitionEvaluator for IgnoreNulls {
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
        let is_valid = |row: usize| nulls.as_ref().is_none_or(|it| it.is_valid(row));
        let valid: Vec<usize> = (0..values.len()).filter(|row| is_valid(*row)).collect();
        let mut seen = 0_usize;
        let sources = (0..values.len()).map(|row| {
            let before = seen;
            seen += usize::from(is_valid(row));
            let at = match self.is_forward {
                true => seen.checked_add(self.distance - 1),
                false => before.checked_sub(self.distance),
            };
            at.and_then(|at| valid.get(at)).map_or((1, 0), |row| (0, *row))
        });
        let sources: Vec<(usize, usize)> = sources.collect();
        let default = self.default.cast_to(values.data_type())?.to_array()?;
        Ok(interleave(&[values, &default], &sources)?)
    }
}
