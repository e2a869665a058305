//! The internal aggregate that finds the readings just before or just after a range of time.
//!
//! A total such as `integral` needs them to know what a value does at the borders of its range. The
//! plan filters the rows to one side of the range and groups them by series. This aggregate then
//! keeps the last or the first few of each group.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Int64Type, TimestampNanosecondType};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};

use super::counter::NEIGHBOURS;
use super::reading::{Link, Reading, ReadingLists, rows_with_value};
use crate::source::time_type;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RangeSide {
    Before,
    After,
}

/// `FUNCTION(presence, time, arrival, link, value)` lists the last or the first [`NEIGHBOURS`]
/// readings. A row is a reading if `presence` has a value. The other arguments are the fields of a
/// [`Reading`], of which `time` and then `arrival` give the order.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct Neighbours {
    pub takes_last: bool,
    signature: Signature,
}

impl Neighbours {
    pub(super) fn udf(side: RangeSide) -> Arc<AggregateUDF> {
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(Self { takes_last: side == RangeSide::Before, signature }.into())
    }

    fn nearest(&self, args: &AccumulatorArgs<'_>, groups: usize) -> NearestReadings {
        NearestReadings {
            takes_last: self.takes_last,
            value_type: ReadingLists::value_type(args.return_type()),
            groups: vec![Vec::new(); groups],
        }
    }
}

impl AggregateUDFImpl for Neighbours {
    fn name(&self) -> &str {
        if self.takes_last { "last readings" } else { "first readings" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let [presence, _, _, _, value] = types else {
            return plan_err!("{} takes five arguments", self.name());
        };
        Ok(vec![presence.clone(), time_type(), DataType::Int64, DataType::Int64, value.clone()])
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(ReadingLists::data_type(types.last().unwrap_or(&DataType::Null)))
    }

    fn state_fields(&self, call: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let name = format_state_name(call.name, "readings");
        Ok(vec![Field::new(name, call.return_type().clone(), true).into()])
    }

    fn accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(SingleGroup(self.nearest(&call, 1))))
    }

    fn groups_accumulator_supported(&self, _: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(
        &self,
        call: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(self.nearest(&call, 0)))
    }
}

#[derive(Debug)]
struct NearestReadings {
    takes_last: bool,
    value_type: DataType,
    /// The nearest reading of a group comes first.
    groups: Vec<Vec<Reading>>,
}

impl NearestReadings {
    /// Keeps a reading if it is among the nearest of its group.
    fn offer(&mut self, group: usize, reading: Reading) {
        let nearest = &mut self.groups[group];
        let order = (reading.time, reading.arrival);
        let rank = nearest.partition_point(|kept| {
            let is_later = (kept.time, kept.arrival) > order;
            if self.takes_last { is_later } else { !is_later }
        });
        nearest.insert(rank, reading);
        nearest.truncate(NEIGHBOURS);
    }
}

impl GroupsAccumulator for NearestReadings {
    fn update_batch(
        &mut self,
        columns: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize(group_count, Vec::new());
        let presence = &columns[0];
        let times = columns[1].as_primitive::<TimestampNanosecondType>();
        let arrivals = columns[2].as_primitive::<Int64Type>();
        let links = columns[3].as_primitive::<Int64Type>();
        let values = &columns[4];

        for row in rows_with_value(presence).set_indices() {
            if filter.is_some_and(|passes| passes.is_null(row) || !passes.value(row)) {
                continue;
            }
            let reading = Reading {
                time: times.value(row),
                arrival: arrivals.value(row),
                link: Link::from_column(links, row),
                value: ScalarValue::try_from_array(values, row)?,
            };
            self.offer(groups[row], reading);
        }
        Ok(())
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        _: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize(group_count, Vec::new());
        let lists = ReadingLists::new(&states[0]);
        for (row, group) in groups.iter().enumerate() {
            for index in lists.indices_of_row(row) {
                self.offer(*group, lists.reading(index)?);
            }
        }
        Ok(())
    }

    fn evaluate(&mut self, groups: EmitTo) -> Result<ArrayRef> {
        ReadingLists::build(groups.take_needed(&mut self.groups), &self.value_type)
    }

    fn state(&mut self, groups: EmitTo) -> Result<Vec<ArrayRef>> {
        Ok(vec![self.evaluate(groups)?])
    }

    fn size(&self) -> usize {
        // `offer` inserts before it truncates, so a group needs room for one more reading.
        self.groups.capacity()
            * (size_of::<Vec<Reading>>() + (NEIGHBOURS + 1) * size_of::<Reading>())
    }
}

/// The accumulator for an aggregate without GROUP BY: all rows are in group 0.
#[derive(Debug)]
struct SingleGroup(NearestReadings);

impl Accumulator for SingleGroup {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(columns, &vec![0; columns[0].len()], None, 1)
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states, &vec![0; states[0].len()], None, 1)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let lists = ReadingLists::build(self.0.groups.clone(), &self.0.value_type)?;
        ScalarValue::try_from_array(&lists, 0)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}
