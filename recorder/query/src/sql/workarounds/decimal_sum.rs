//! Makes the overflow of a `sum` of decimals an error.
//!
//! DataFusion's `sum` wraps around, and decimals with a large scale get there quickly. Sums of
//! other types, and those with `DISTINCT`, keep DataFusion's accumulators.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Decimal128Array};
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::corrected::{AggregateCorrection, corrected};
use crate::sql::decimals::overflow;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(corrected(registry.udaf("sum")?, CheckedSum))?;
    Ok(())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CheckedSum;

impl AggregateCorrection for CheckedSum {
    fn accumulator(&self, args: &AccumulatorArgs<'_>) -> Result<Option<Box<dyn Accumulator>>> {
        Ok(DecimalSums::new(args, 1).map(|sums| Box::new(sums) as _))
    }

    fn groups_accumulator(&self, args: &AccumulatorArgs<'_>) -> Option<Box<dyn GroupsAccumulator>> {
        DecimalSums::new(args, 0).map(|sums| Box::new(sums) as _)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct GroupSum {
    /// The sum, in units of the last decimal place.
    sum: i128,
    /// The number of values. Without any, the result is NULL.
    count: i64,
}

/// The sum of each group. An [`Accumulator`] has one group. The partial state is just the sum, so
/// merging states is the same as adding values.
#[derive(Debug)]
struct DecimalSums {
    data_type: DataType,
    groups: Vec<GroupSum>,
}

impl DecimalSums {
    /// `None` if DataFusion's accumulator serves.
    fn new(args: &AccumulatorArgs<'_>, group_count: usize) -> Option<Self> {
        let data_type = args.return_type().clone();
        let needs_check = matches!(data_type, DataType::Decimal128(..)) && !args.is_distinct;
        needs_check.then(|| Self { data_type, groups: vec![GroupSum::default(); group_count] })
    }

    /// Adds each value to the group that `group_of_row` returns, or skips it for `None`.
    fn add(
        &mut self,
        values: &ArrayRef,
        group_of_row: impl Fn(usize) -> Option<usize>,
    ) -> Result<()> {
        for (row, value) in values.as_primitive::<Decimal128Type>().iter().enumerate() {
            let Some((value, group)) = value.zip(group_of_row(row)) else { continue };
            let GroupSum { sum, count } = &mut self.groups[group];
            *sum = sum.checked_add(value).ok_or_else(overflow)?;
            *count += 1;
        }
        Ok(())
    }

    fn to_array(&self, groups: &[GroupSum]) -> ArrayRef {
        let sums = groups.iter().map(|group| (group.count > 0).then_some(group.sum));
        Arc::new(sums.collect::<Decimal128Array>().with_data_type(self.data_type.clone()))
    }
}

impl Accumulator for DecimalSums {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add(&values[0], |_| Some(0))
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.add(&states[0], |_| Some(0))
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.to_array(&self.groups), 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![Accumulator::evaluate(self)?])
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.groups.capacity() * size_of::<GroupSum>()
    }
}

impl GroupsAccumulator for DecimalSums {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize(group_count, GroupSum::default());
        let is_kept = |row| filter.is_none_or(|filter| filter.is_valid(row) && filter.value(row));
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
        Ok(self.to_array(&groups))
    }

    fn state(&mut self, emit: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![GroupsAccumulator::evaluate(self, emit)?])
    }

    fn size(&self) -> usize {
        Accumulator::size(self)
    }
}
