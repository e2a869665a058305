//! DataFusion's `sum` wraps around. Decimals with a large scale get there quickly, so here their overflow is an error.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Decimal128Array};
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::corrected::{Correction, corrected};
use crate::sql::decimals::overflow;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(corrected(registry.udaf("sum")?, CheckedSum)).map(drop)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedSum;

impl Correction for CheckedSum {
    fn accumulator(&self, args: &AccumulatorArgs<'_>) -> Result<Option<Box<dyn Accumulator>>> {
        Ok(Totals::new(args, 1).map(|totals| Box::new(totals) as _))
    }

    fn groups_accumulator(&self, args: &AccumulatorArgs<'_>) -> Option<Box<dyn GroupsAccumulator>> {
        Totals::new(args, 0).map(|totals| Box::new(totals) as _)
    }
}

/// The sum and the number of values of each group. An [`Accumulator`] has one group.
#[derive(Debug)]
struct Totals {
    ty: DataType,
    groups: Vec<(i128, i64)>,
}

impl Totals {
    /// `None` if DataFusion's accumulator serves.
    fn new(args: &AccumulatorArgs<'_>, groups: usize) -> Option<Self> {
        let ty = args.return_type().clone();
        let is_own = matches!(ty, DataType::Decimal128(..)) && !args.is_distinct;
        is_own.then(|| Self { ty, groups: vec![(0, 0); groups] })
    }

    /// Adds the values. `group` returns that of a row, unless it is filtered out.
    fn add(&mut self, values: &ArrayRef, group: impl Fn(usize) -> Option<usize>) -> Result<()> {
        for (row, value) in values.as_primitive::<Decimal128Type>().iter().enumerate() {
            let Some((value, group)) = value.zip(group(row)) else { continue };
            let (sum, count) = &mut self.groups[group];
            *sum = sum.checked_add(value).ok_or_else(overflow)?;
            *count += 1;
        }
        Ok(())
    }

    fn array(&self, groups: &[(i128, i64)]) -> ArrayRef {
        let sums = groups.iter().map(|(sum, count)| (*count > 0).then_some(*sum));
        Arc::new(sums.collect::<Decimal128Array>().with_data_type(self.ty.clone()))
    }
}

impl Accumulator for Totals {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add(&values[0], |_| Some(0))
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.add(&states[0], |_| Some(0))
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.array(&self.groups), 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![Accumulator::evaluate(self)?])
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.groups.capacity() * size_of::<(i128, i64)>()
    }
}

impl GroupsAccumulator for Totals {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize(group_count, (0, 0));
        let is_kept = |row| filter.is_none_or(|it| it.is_valid(row) && it.value(row));
        self.add(&values[0], |row| is_kept(row).then(|| groups[row]))
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        GroupsAccumulator::update_batch(self, states, groups, filter, group_count)
    }

    fn evaluate(&mut self, emit: EmitTo) -> Result<ArrayRef> {
        let groups = emit.take_needed(&mut self.groups);
        Ok(self.array(&groups))
    }

    fn state(&mut self, emit: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![GroupsAccumulator::evaluate(self, emit)?])
    }

    fn size(&self) -> usize {
        Accumulator::size(self)
    }
}
