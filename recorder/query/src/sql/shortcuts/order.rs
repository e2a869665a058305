//! Shortcuts for a sort above a scan.
//!
//! With a limit, the scan skips blocks by their statistics ([`top_k`]). Without one, a sort by tags
//! and time is not needed at all: each series is stored in time order, so the scan can read them in
//! the order of their tags ([`without_sort`]). Both return `None` if they do not apply.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::{SortColumn, lexsort_to_indices, partition};
use datafusion::arrow::datatypes::UInt32Type;
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::repartition::BatchPartitioner;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};

use super::pipeline::{Expr, Pipeline, replace_scan};
use crate::source::{ColumnRole, Partition};
use crate::sql::top_k::TopK;
use crate::sql::workarounds::types::CANONICAL_FLOAT;

/// Tells the scan below a sort with a limit which rows can matter.
pub(super) fn top_k(sort: &SortExec) -> Option<Arc<dyn ExecutionPlan>> {
    let input = Pipeline::of(sort.input())?;
    // The statistics do not say how many rows pass a filter, or how many each hash partition gets.
    if input.filter.is_some() || input.hash_keys.is_some() {
        return None;
    }

    let first = sort.expr().first();
    let mut key = input.resolve(&first.expr)?;
    // The statistics are compared as numbers, for which -0.0 is 0 anyway.
    while let Some([stored]) = CANONICAL_FLOAT.physical_arguments_of(&key) {
        key = Arc::clone(stored);
    }
    let column = key.downcast_ref::<Column>()?.index();
    let ty = input.scan.schema().field(column).data_type().clone();
    if !(ty.is_numeric() || ty.is_temporal()) {
        return None;
    }

    let is_time =
        input.scan.table.role_at(input.scan.request.projection[column]) == ColumnRole::Time;
    let top_k = TopK { column, is_time, options: first.options, rows: sort.fetch()? as u64 };
    let input = replace_scan(sort.input(), Arc::new(input.scan.with_top_k(top_k)))?;
    let sort = SortExec::new(sort.expr().clone(), input)
        .with_preserve_partitioning(sort.preserve_partitioning())
        .with_fetch(sort.fetch());
    Some(Arc::new(sort))
}

/// Replaces a sort by tags and time, and the repartition below it, if those tags tell the series
/// apart.
pub(super) fn without_sort(sort: &SortExec) -> Option<Arc<dyn ExecutionPlan>> {
    let input = Pipeline::of(sort.input())?;
    let mut order = Vec::new();
    for key in sort.expr() {
        order.push(PhysicalSortExpr::new(input.resolve(&key.expr)?, key.options));
    }
    let series = sorted_series(&input, keys_before_time(&input, &order)?)?;
    if !input.scan.scan.can_order() {
        return None;
    }

    let count = sort.properties().partitioning.partition_count();
    let (partitions, partitioning) = ordered_partitions(&input, &series, count)?;
    let mut plan: Arc<dyn ExecutionPlan> =
        Arc::new(input.scan.with_order(partitions, partitioning, order));
    for step in &input.steps {
        plan = Arc::clone(step).with_new_children(vec![plan]).ok()?;
    }

    // DataFusion has to see that the order survives the filter and the projections.
    let is_sorted = plan.equivalence_properties().ordering_satisfy(sort.expr().clone()).ok()?;
    is_sorted.then_some(plan)
}

/// The other keys of an order that ends as a series is stored: ascending by time, and then
/// optionally by the arrival number of an event table.
fn keys_before_time<'o>(
    input: &Pipeline<'_>,
    mut order: &'o [PhysicalSortExpr],
) -> Option<&'o [PhysicalSortExpr]> {
    if let [before @ .., last] = order
        && input.is_arrival(&last.expr)
        && !last.options.descending
    {
        order = before;
    }
    let (time, before) = order.split_last()?;
    (input.is_time(&time.expr) && !time.options.descending).then_some(before)
}

/// Divides sorted series among `count` partitions, by the hash of the replaced repartition if it
/// had one.
fn ordered_partitions(
    input: &Pipeline<'_>,
    series: &[u32],
    count: usize,
) -> Option<(Vec<Partition>, Partitioning)> {
    let scan = &*input.scan.scan;
    let (mut partitions, partitioning) = match &input.hash_keys {
        Some(keys) if count > 1 => {
            let shares = split_by_hash(input, keys, series, count)?.into_iter();
            let partitions = shares.map(|series| Partition::of(scan, series)).collect();
            (partitions, Partitioning::Hash(keys.clone(), count))
        }
        _ => (Partition::shares(scan, series, count), Partitioning::UnknownPartitioning(count)),
    };
    for partition in &mut partitions {
        partition.is_ordered = true;
    }
    Some((partitions, partitioning))
}

/// The scan's series in the order of these tags. `None` if a key is no tag, or if two series have
/// the same values, since their rows would have to be merged by time.
fn sorted_series(input: &Pipeline<'_>, tags: &[PhysicalSortExpr]) -> Option<Vec<u32>> {
    let scan = &input.scan.scan;
    let unsorted = scan.series();
    if tags.is_empty() {
        return (unsorted.len() <= 1).then(|| unsorted.to_vec());
    }

    let columns = tags.iter().map(|tag| input.column_with(ColumnRole::Tag, &tag.expr));
    let columns: Vec<usize> = columns.collect::<Option<_>>()?;
    let keys = columns.iter().zip(tags).map(|(column, tag)| SortColumn {
        values: scan.tag(*column, unsorted),
        options: Some(tag.options),
    });
    let order = lexsort_to_indices(&keys.collect::<Vec<_>>(), None).ok()?;
    let series: Vec<u32> = order.values().iter().map(|index| unsorted[*index as usize]).collect();

    let sorted: Vec<ArrayRef> = columns.iter().map(|column| scan.tag(*column, &series)).collect();
    let distinct_values = partition(&sorted).ok()?.len();
    (distinct_values == series.len()).then_some(series)
}

/// Splits series as DataFusion would split their rows, so that they meet those of a join's other
/// side. Their order stays.
fn split_by_hash(
    input: &Pipeline<'_>,
    keys: &[Expr],
    series: &[u32],
    count: usize,
) -> Option<Vec<Vec<u32>>> {
    // DataFusion's partitioner gets one row for each series: its tags, then its number.
    let tag =
        |key: &Expr| Some(input.scan.scan.tag(input.column_with(ColumnRole::Tag, key)?, series));
    let mut columns: Vec<ArrayRef> = keys.iter().map(tag).collect::<Option<_>>()?;
    columns.push(Arc::new(UInt32Array::from(series.to_vec())));
    let columns =
        columns.into_iter().enumerate().map(|(index, column)| (index.to_string(), column));
    let batch = RecordBatch::try_from_iter(columns).ok()?;

    let keys: Vec<Expr> = (0..keys.len())
        .map(|index| Arc::new(Column::new(&index.to_string(), index)) as _)
        .collect();
    let series_column = keys.len();
    let mut shares = vec![Vec::new(); count];
    let mut partitioner =
        BatchPartitioner::new_hash_partitioner(keys, count, Default::default()).ok()?;
    for share in partitioner.partition_iter(batch).ok()? {
        let (index, share) = share.ok()?;
        shares[index]
            .extend_from_slice(share.column(series_column).as_primitive::<UInt32Type>().values());
    }
    Some(shares)
}
