//! One interface to DataFusion's two kinds of accumulator: for a single group, and for many.
//!
//! Groups are numbered from 0, and `group_count` is how many there are so far.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray};
use datafusion::arrow::compute::filter;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};
use datafusion::physical_expr::GroupsAccumulatorAdapter;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;

/// DataFusion's accumulator of one function.
pub(super) enum AnyAccumulator {
    /// This serves an aggregate without `GROUP BY`, and ignores the groups of the rows.
    Single(Box<dyn Accumulator>),
    Groups(Box<dyn GroupsAccumulator>),
}

impl AnyAccumulator {
    pub fn new(call: &Arc<AggregateFunctionExpr>, is_grouped: bool) -> Result<Self> {
        if !is_grouped {
            return Ok(Self::Single(call.create_accumulator()?));
        }
        if call.groups_accumulator_supported() {
            return Ok(Self::Groups(call.create_groups_accumulator()?));
        }
        let call = call.clone();
        let one_for_each_group = GroupsAccumulatorAdapter::new(move || call.create_accumulator());
        Ok(Self::Groups(Box::new(one_for_each_group)))
    }

    /// Adds the rows for which `passes` is true. `groups` has the group of each row, and each group
    /// that is new must be in it.
    pub fn update(
        &mut self,
        args: &[ArrayRef],
        passes: Option<&BooleanArray>,
        groups: &[usize],
        group_count: usize,
    ) -> Result<()> {
        match (self, passes) {
            (Self::Groups(inner), _) => inner.update_batch(args, groups, passes, group_count),
            (Self::Single(inner), None) => inner.update_batch(args),
            (Self::Single(inner), Some(passes)) => {
                let args = args.iter().map(|arg| filter(arg, passes));
                inner.update_batch(&args.collect::<Result<Vec<_>, _>>()?)
            }
        }
    }

    pub fn merge(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        group_count: usize,
    ) -> Result<()> {
        match self {
            Self::Single(inner) => inner.merge_batch(states),
            Self::Groups(inner) => inner.merge_batch(states, groups, None, group_count),
        }
    }

    pub fn state(&mut self) -> Result<Vec<ArrayRef>> {
        match self {
            Self::Single(inner) => inner.state()?.iter().map(ScalarValue::to_array).collect(),
            Self::Groups(inner) => inner.state(EmitTo::All),
        }
    }

    pub fn size(&self) -> usize {
        match self {
            Self::Single(inner) => inner.size(),
            Self::Groups(inner) => inner.size(),
        }
    }
}
