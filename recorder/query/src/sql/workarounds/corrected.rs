//! Wraps one of DataFusion's aggregate functions under its own name, with other accumulators.
//!
//! A workaround implements [`AggregateCorrection`] and registers the result of [`corrected`]. The
//! signature and the types remain those of the built-in function.
//!
//! IMPORTANT: an accumulator must keep the built-in format of its partial state. In a distributed
//! query, recorders of other releases merge it.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, Expr, GroupsAccumulator, Operator,
    ReversedUDAF, Signature, StatisticsArgs,
};

/// What differs from the built-in function. A method returns `None` to keep its accumulator.
pub(super) trait AggregateCorrection: Debug + Eq + Hash + Send + Sync + 'static {
    /// Whether the accumulator is given the rows in any order, whatever the call's `ORDER BY`.
    const SORTS_ITS_VALUES: bool = false;

    fn accumulator(&self, _: &AccumulatorArgs<'_>) -> Result<Option<Box<dyn Accumulator>>> {
        Ok(None)
    }

    fn groups_accumulator(&self, _: &AccumulatorArgs<'_>) -> Option<Box<dyn GroupsAccumulator>> {
        None
    }
}

pub(super) fn corrected(
    builtin: Arc<AggregateUDF>,
    correction: impl AggregateCorrection,
) -> Arc<AggregateUDF> {
    Arc::new(CorrectedAggregate { builtin, correction }.into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CorrectedAggregate<C> {
    builtin: Arc<AggregateUDF>,
    correction: C,
}

impl<C: AggregateCorrection> AggregateUDFImpl for CorrectedAggregate<C> {
    fn name(&self) -> &str {
        self.builtin.name()
    }

    fn aliases(&self) -> &[String] {
        self.builtin.aliases()
    }

    fn signature(&self) -> &Signature {
        self.builtin.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.builtin.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.builtin.return_type(types)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        self.builtin.state_fields(args)
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        match self.correction.accumulator(&args)? {
            Some(accumulator) => Ok(accumulator),
            None => self.builtin.accumulator(args),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        self.correction.groups_accumulator(&args).is_some()
            || self.builtin.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match self.correction.groups_accumulator(&args) {
            Some(accumulator) => Ok(accumulator),
            None => self.builtin.create_groups_accumulator(args),
        }
    }

    fn is_descending(&self) -> Option<bool> {
        self.builtin.is_descending()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        if C::SORTS_ITS_VALUES {
            return AggregateOrderSensitivity::Beneficial;
        }
        self.builtin.order_sensitivity()
    }

    /// The accumulators do not depend on whether their input is sorted, so the function stays as it
    /// is.
    fn with_beneficial_ordering(
        self: Arc<Self>,
        _: bool,
    ) -> Result<Option<Arc<dyn AggregateUDFImpl>>> {
        Ok(Some(self))
    }

    fn supports_null_handling_clause(&self) -> bool {
        self.builtin.supports_null_handling_clause()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        if C::SORTS_ITS_VALUES {
            return ReversedUDAF::NotSupported;
        }
        self.builtin.reverse_udf()
    }

    fn value_from_stats(&self, args: &StatisticsArgs<'_>) -> Option<ScalarValue> {
        self.builtin.value_from_stats(args)
    }

    fn simplify_expr_op_literal(
        &self,
        call: &AggregateFunction,
        arg: &Expr,
        op: Operator,
        literal: &Expr,
        is_left: bool,
    ) -> Result<Option<Expr>> {
        self.builtin.inner().simplify_expr_op_literal(call, arg, op, literal, is_left)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.builtin.documentation()
    }
}
