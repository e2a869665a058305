//! Aggregates of the sorted values of a group: `percentile_disc`, `mode`, and the results of
//! `percentile_cont`.
//!
//! Their state is the list of the values. They order it themselves, so that
//! `WITHIN GROUP (ORDER BY …)` needs no sort of the rows.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Float64Array, ListArray, UInt32Array, new_empty_array,
};
use datafusion::arrow::compute::{cast, concat, filter, is_not_null, take};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions_aggregate::array_agg::ArrayAgg;
use datafusion::functions_aggregate::percentile_cont::PercentileCont;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDFImpl, EmitTo, GroupsAccumulator, Signature, Volatility,
};

use super::keys::{Key, keys, with_positive_nan};
use super::quantile::{Quantile, fraction};
use super::summary::floats;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::user_defined(Volatility::Immutable);
    let discrete = OrderedSet {
        function: SetFunction::PercentileDisc,
        aliases: vec!["quantile_disc".to_owned()],
        signature: signature.clone(),
    };
    let mode = OrderedSet { function: SetFunction::Mode, aliases: Vec::new(), signature };
    registry.register_udaf(Arc::new(discrete.into()))?;
    registry.register_udaf(Arc::new(mode.into())).map(drop)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum SetFunction {
    PercentileCont,
    PercentileDisc,
    Mode,
}

/// One of these aggregates as a function of DataFusion.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct OrderedSet {
    function: SetFunction,
    aliases: Vec<String>,
    signature: Signature,
}

impl OrderedSet {
    /// Our `percentile_cont`, which has the arguments and the state of DataFusion's function.
    pub fn percentile_cont() -> Self {
        let builtin = PercentileCont::new();
        Self {
            function: SetFunction::PercentileCont,
            aliases: builtin.aliases().to_vec(),
            signature: builtin.signature().clone(),
        }
    }

    fn choice(&self, args: &AccumulatorArgs<'_>) -> Result<ValueChoice> {
        let quantile = match self.function {
            SetFunction::PercentileCont => {
                Some(Quantile::Continuous(fraction(self.name(), args.exprs)?))
            }
            SetFunction::PercentileDisc => {
                Some(Quantile::Discrete(fraction(self.name(), args.exprs)?))
            }
            SetFunction::Mode => None,
        };
        let is_descending = args.order_bys.first().is_some_and(|key| key.options.descending);
        Ok(ValueChoice { quantile, is_descending })
    }
}

impl AggregateUDFImpl for OrderedSet {
    fn name(&self) -> &str {
        match self.function {
            SetFunction::PercentileCont => "percentile_cont",
            SetFunction::PercentileDisc => "percentile_disc",
            SetFunction::Mode => "mode",
        }
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let value_type = |ty: &DataType| match ty {
            DataType::Dictionary(_, values) => (**values).clone(),
            DataType::Null => DataType::Float64,
            other => other.clone(),
        };
        match (self.function, types) {
            (SetFunction::Mode, [value]) => Ok(vec![value_type(value)]),
            (SetFunction::Mode, _) => {
                plan_err!("mode is written mode(value) or mode() WITHIN GROUP (ORDER BY value)")
            }
            (_, [value, fraction]) if fraction.is_numeric() => {
                Ok(vec![value_type(value), DataType::Float64])
            }
            _ => plan_err!(
                "{0} is written {0}(value, 0.95) or {0}(0.95) WITHIN GROUP (ORDER BY value)",
                self.name()
            ),
        }
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(if types[0].is_null() { DataType::Float64 } else { types[0].clone() })
    }

    fn supports_within_group_clause(&self) -> bool {
        true
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let item = Field::new_list_field(args.return_type().clone(), true);
        let distinct = if args.is_distinct { "distinct_" } else { "" };
        let name = format_state_name(args.name, &format!("{distinct}{}", self.name()));
        Ok(vec![Field::new_list(name, item, true).into()])
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        Ok(Box::new(SingleGroupValues {
            choice: self.choice(&args)?,
            is_distinct: args.is_distinct,
            ty: args.return_type().clone(),
            parts: Vec::new(),
            bytes: 0,
        }))
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        !args.is_distinct && !args.expr_fields[0].data_type().is_null()
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        let choice = self.choice(&args)?;
        let lists = if self.function == SetFunction::PercentileCont {
            PercentileCont::new().create_groups_accumulator(args)?
        } else {
            let args = AccumulatorArgs { ignore_nulls: true, ..args };
            ArrayAgg::default().create_groups_accumulator(args)?
        };
        Ok(Box::new(ManyGroupValues { choice, lists }))
    }
}

/// Which result is taken from a list of values.
#[derive(Clone, Copy, Debug)]
struct ValueChoice {
    /// `None` chooses the most frequent value.
    quantile: Option<Quantile>,
    is_descending: bool,
}

impl ValueChoice {
    /// The result for each list. No value in them is NULL.
    fn evaluate_lists(self, lists: &ListArray) -> Result<ArrayRef> {
        let values = lists.values();
        let ranges = lists.offsets().windows(2).map(|ends| ends[0] as usize..ends[1] as usize);
        if let Some(quantile @ Quantile::Continuous(_)) = self.quantile {
            let numbers = floats(values)?;
            let results = ranges.map(|range| self.interpolated(quantile, &numbers.values()[range]));
            return Ok(cast(&results.collect::<Float64Array>(), values.data_type())?);
        }

        // The other results are among the values, which may have any type.
        let mut rows = Vec::with_capacity(lists.len());
        for range in ranges {
            let keys = keys(&values.slice(range.start, range.len()))?;
            rows.push(self.chosen_index(&keys).map(|index| (range.start + index) as u32));
        }
        Ok(take(values, &UInt32Array::from(rows), None)?)
    }

    fn interpolated(self, quantile: Quantile, numbers: &[f64]) -> Option<f64> {
        if numbers.is_empty() {
            return None;
        }
        let mut numbers: Vec<f64> = numbers.iter().copied().map(with_positive_nan).collect();
        let order = |a: &f64, b: &f64| {
            if self.is_descending { b.total_cmp(a) } else { a.total_cmp(b) }
        };

        let (rank, weight) = quantile.position(numbers.len());
        // Only the value at the rank and the next one matter, so a full sort is not needed.
        let (_, low, later) = numbers.select_nth_unstable_by(rank, order);
        let high = later.iter().copied().min_by(order).unwrap_or(*low);
        Some(quantile.interpolate(*low, high, weight))
    }

    /// The index of the chosen value. Of equally frequent values, the first in the order is the
    /// mode.
    fn chosen_index(self, keys: &[Key]) -> Option<usize> {
        if keys.is_empty() {
            return None;
        }
        let mut rows: Vec<usize> = (0..keys.len()).collect();
        let order = |a: &usize, b: &usize| {
            if self.is_descending { keys[*b].cmp(&keys[*a]) } else { keys[*a].cmp(&keys[*b]) }
        };
        if let Some(quantile) = self.quantile {
            let (rank, _) = quantile.position(rows.len());
            let (_, row, _) = rows.select_nth_unstable_by(rank, order);
            return Some(*row);
        }

        rows.sort_unstable_by(order);
        let runs = rows.chunk_by(|a, b| keys[*a] == keys[*b]);
        // `max_by_key` returns the last of equal maxima, so the search runs backwards.
        runs.rev().max_by_key(|run| run.len()).map(|run| run[0])
    }
}

/// The values of one group, without NULLs.
#[derive(Debug)]
struct SingleGroupValues {
    choice: ValueChoice,
    is_distinct: bool,
    ty: DataType,
    parts: Vec<ArrayRef>,
    /// The size of the values in `parts`.
    bytes: usize,
}

impl SingleGroupValues {
    fn add(&mut self, values: &ArrayRef) -> Result<()> {
        let mut values = filter(values, &is_not_null(values)?)?;
        if self.is_distinct {
            values = without_repeats(&values)?;
        }
        if !values.is_empty() {
            self.bytes += values.to_data().get_slice_memory_size()?;
            self.parts.push(values);
        }
        Ok(())
    }

    fn as_list(&self) -> Result<ListArray> {
        let parts: Vec<&dyn Array> = self.parts.iter().map(AsRef::as_ref).collect();
        let mut values = if parts.is_empty() { new_empty_array(&self.ty) } else { concat(&parts)? };
        if self.is_distinct {
            values = without_repeats(&values)?;
        }
        Ok(SingleRowListArrayBuilder::new(values).build_list_array())
    }
}

fn without_repeats(values: &ArrayRef) -> Result<ArrayRef> {
    let mut seen = std::collections::HashSet::new();
    let is_new: Vec<bool> = keys(values)?.into_iter().map(|key| seen.insert(key)).collect();
    Ok(filter(values, &BooleanArray::from(is_new))?)
}

impl Accumulator for SingleGroupValues {
    fn update_batch(&mut self, args: &[ArrayRef]) -> Result<()> {
        self.add(&args[0])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        states[0].as_list::<i32>().iter().flatten().try_for_each(|values| self.add(&values))
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![ScalarValue::List(self.as_list()?.into())])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.choice.evaluate_lists(&self.as_list()?)?, 0)
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.parts.capacity() * size_of::<Float64Array>() + self.bytes
    }
}

/// The values of many groups. One of DataFusion's accumulators collects them.
struct ManyGroupValues {
    choice: ValueChoice,
    lists: Box<dyn GroupsAccumulator>,
}

impl GroupsAccumulator for ManyGroupValues {
    fn update_batch(
        &mut self,
        args: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.lists.update_batch(&args[..1], groups, filter, group_count)
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.lists.merge_batch(states, groups, filter, group_count)
    }

    fn state(&mut self, emit: EmitTo) -> Result<Vec<ArrayRef>> {
        self.lists.state(emit)
    }

    fn evaluate(&mut self, emit: EmitTo) -> Result<ArrayRef> {
        self.choice.evaluate_lists(self.lists.state(emit)?[0].as_list())
    }

    fn supports_convert_to_state(&self) -> bool {
        self.lists.supports_convert_to_state()
    }

    fn convert_to_state(
        &self,
        args: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        self.lists.convert_to_state(&args[..1], filter)
    }

    fn size(&self) -> usize {
        self.lists.size()
    }
}
