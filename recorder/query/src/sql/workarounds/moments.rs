//! Replaces the accumulators of the statistics of one variable ([`SpreadStatistic`]: variances and
//! deviations) and of two ([`BivariateStatistic`]: covariances and `regr_*`).
//!
//! DataFusion's accumulators round the mean whenever they merge states, so that equal values get a
//! deviation. Those of two variables also ignore DISTINCT, which is refused here.
//!
//! Each group is summarised by its *moments*: the count, the means, and the sums of squared or
//! multiplied deviations. Partial states keep DataFusion's columns, since recorders of other
//! releases merge them.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray, Float64Array, UInt64Array};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::datatypes::{Float64Type, UInt64Type};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, EmitTo, GroupsAccumulator};

use super::corrected::{AggregateCorrection, corrected};
use crate::sql::aggregates::{
    BivariateStatistic, CoMoments, Moments, SpreadStatistic, Summarise, Summary, counted_rows,
    floats,
};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for (name, spread) in SpreadStatistic::ALL {
        registry.register_udaf(corrected(registry.udaf(name)?, spread))?;
    }
    for (name, relation) in BivariateStatistic::ALL {
        // `corr` has another state, and is corrected in the module `correlation`.
        if relation != BivariateStatistic::Correlation {
            registry.register_udaf(corrected(registry.udaf(name)?, relation))?;
        }
    }
    Ok(())
}

impl AggregateCorrection for SpreadStatistic {
    fn accumulator(&self, args: &AccumulatorArgs<'_>) -> Result<Option<Box<dyn Accumulator>>> {
        Ok((!args.is_distinct).then(|| Box::new(MomentsAccumulator::new(*self, 1)) as _))
    }

    fn groups_accumulator(&self, args: &AccumulatorArgs<'_>) -> Option<Box<dyn GroupsAccumulator>> {
        (!args.is_distinct).then(|| Box::new(MomentsAccumulator::new(*self, 0)) as _)
    }
}

impl AggregateCorrection for BivariateStatistic {
    fn accumulator(&self, args: &AccumulatorArgs<'_>) -> Result<Option<Box<dyn Accumulator>>> {
        if args.is_distinct {
            return plan_err!(
                "corr, covar and regr functions take no DISTINCT: use SELECT DISTINCT in a subquery"
            );
        }
        Ok(Some(Box::new(MomentsAccumulator::new(*self, 1))))
    }

    fn groups_accumulator(&self, args: &AccumulatorArgs<'_>) -> Option<Box<dyn GroupsAccumulator>> {
        (!args.is_distinct).then(|| Box::new(MomentsAccumulator::new(*self, 0)) as _)
    }
}

/// Converts rows and DataFusion's partial states to the moments of a statistic.
trait Statistic: Summarise {
    /// The moments of some rows, none of which is NULL.
    fn of_rows(args: &[Float64Array], rows: Range<usize>) -> Self::Summary;

    fn count(summary: &Self::Summary) -> f64;

    fn with_count(count: f64) -> Self::Summary;

    /// The floats that follow the count in DataFusion's state.
    fn state_floats(&self) -> &'static [FloatAccessor<Self::Summary>];
}

/// Selects one float of a summary, so that the same list serves to read and to write a state.
type FloatAccessor<S> = fn(&mut S) -> &mut f64;

impl Statistic for SpreadStatistic {
    fn of_rows(args: &[Float64Array], rows: Range<usize>) -> Moments {
        Moments::of_all(&args[0].values()[rows])
    }

    fn count(summary: &Moments) -> f64 {
        summary.count
    }

    fn with_count(count: f64) -> Moments {
        Moments { count, ..Moments::default() }
    }

    fn state_floats(&self) -> &'static [FloatAccessor<Moments>] {
        &[|moments| &mut moments.mean, |moments| &mut moments.squares]
    }
}

impl Statistic for BivariateStatistic {
    fn of_rows(args: &[Float64Array], rows: Range<usize>) -> CoMoments {
        // In SQL, `y` is the first argument.
        CoMoments::of_all(&args[1].values()[rows.clone()], &args[0].values()[rows])
    }

    fn count(summary: &CoMoments) -> f64 {
        summary.x.count
    }

    fn with_count(count: f64) -> CoMoments {
        let moments = SpreadStatistic::with_count(count);
        CoMoments { x: moments, y: moments, products: 0.0 }
    }

    fn state_floats(&self) -> &'static [FloatAccessor<CoMoments>] {
        const COVARIANCE: &[FloatAccessor<CoMoments>] = &[
            |moments| &mut moments.y.mean,
            |moments| &mut moments.x.mean,
            |moments| &mut moments.products,
        ];
        const REGRESSION: &[FloatAccessor<CoMoments>] = &[
            |moments| &mut moments.x.mean,
            |moments| &mut moments.y.mean,
            |moments| &mut moments.x.squares,
            |moments| &mut moments.y.squares,
            |moments| &mut moments.products,
        ];
        match self {
            Self::SampleCovariance | Self::PopulationCovariance => COVARIANCE,
            _ => REGRESSION,
        }
    }
}

/// The moments of each group. An [`Accumulator`] has one group.
#[derive(Debug)]
struct MomentsAccumulator<A: Statistic> {
    statistic: A,
    groups: Vec<A::Summary>,
}

impl<A: Statistic> MomentsAccumulator<A> {
    fn new(statistic: A, group_count: usize) -> Self {
        Self { statistic, groups: vec![A::Summary::default(); group_count] }
    }

    fn add(&mut self, group: usize, summary: A::Summary) {
        self.groups[group] = self.groups[group].merge(summary);
    }

    fn read_states(&self, states: &[ArrayRef]) -> Vec<A::Summary> {
        let counts = states[0].as_primitive::<UInt64Type>().iter();
        let mut summaries: Vec<_> =
            counts.map(|count| A::with_count(count.unwrap_or(0) as f64)).collect();
        for (accessor, column) in self.statistic.state_floats().iter().zip(&states[1..]) {
            let values = column.as_primitive::<Float64Type>().values();
            for (summary, value) in summaries.iter_mut().zip(values) {
                *accessor(summary) = *value;
            }
        }
        summaries
    }

    fn write_states(&self, mut summaries: Vec<A::Summary>) -> Vec<ArrayRef> {
        let counts = summaries.iter().map(|moments| A::count(moments) as u64);
        let mut states: Vec<ArrayRef> = vec![Arc::new(UInt64Array::from_iter_values(counts))];
        for accessor in self.statistic.state_floats() {
            let values = summaries.iter_mut().map(|moments| *accessor(moments));
            states.push(Arc::new(Float64Array::from_iter_values(values)));
        }
        states
    }
}

/// The ranges of consecutive rows that are set in `counted`, or all rows without it. No range is
/// empty.
fn counted_ranges(counted: Option<NullBuffer>, row_count: usize) -> Vec<Range<usize>> {
    let counted = counted.unwrap_or_else(|| NullBuffer::new_valid(row_count));
    counted.valid_slices().map(|(start, end)| start..end).collect()
}

impl<A: Statistic> Accumulator for MomentsAccumulator<A> {
    fn update_batch(&mut self, args: &[ArrayRef]) -> Result<()> {
        let columns = args.iter().map(floats).collect::<Result<Vec<_>>>()?;
        for rows in counted_ranges(counted_rows(args, None), args[0].len()) {
            self.add(0, A::of_rows(&columns, rows));
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for summary in self.read_states(states) {
            self.add(0, summary);
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let states = self.write_states(self.groups.clone());
        states.iter().map(|column| ScalarValue::try_from_array(column, 0)).collect()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::try_from_array(&self.statistic.results(&self.groups)?, 0)
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.groups.capacity() * size_of::<A::Summary>()
    }
}

impl<A: Statistic> GroupsAccumulator for MomentsAccumulator<A> {
    fn update_batch(
        &mut self,
        args: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        group_count: usize,
    ) -> Result<()> {
        self.groups.resize(group_count, A::Summary::default());
        let columns = args.iter().map(floats).collect::<Result<Vec<_>>>()?;
        for rows in counted_ranges(counted_rows(args, filter), groups.len()) {
            let mut start = rows.start;
            // The rows of a series come together, so a group usually has many in a row.
            for run in groups[rows].chunk_by(|one, other| one == other) {
                self.add(run[0], A::of_rows(&columns, start..start + run.len()));
                start += run.len();
            }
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
        self.groups.resize(group_count, A::Summary::default());
        for (summary, group) in self.read_states(states).into_iter().zip(groups) {
            self.add(*group, summary);
        }
        Ok(())
    }

    fn state(&mut self, emit: EmitTo) -> Result<Vec<ArrayRef>> {
        let summaries = emit.take_needed(&mut self.groups);
        Ok(self.write_states(summaries))
    }

    fn evaluate(&mut self, emit: EmitTo) -> Result<ArrayRef> {
        self.statistic.results(&emit.take_needed(&mut self.groups))
    }

    fn size(&self) -> usize {
        Accumulator::size(self)
    }
}
