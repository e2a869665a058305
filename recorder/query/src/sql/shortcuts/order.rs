//! Shortcuts for sorts.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::{SortColumn, lexsort_to_indices, partition};
use datafusion::arrow::datatypes::UInt32Type;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::repartition::BatchPartitioner;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};

use super::pipeline::{Expr, Pipeline};
use crate::source::{Partition, Role};
use crate::sql::ScanExec;
use crate::sql::top_k::TopK;
use crate::sql::workarounds::types::CANONICAL_FLOAT;

/// Tells the scan below a sort with a limit which rows can matter.
pub(super) fn top_k(sort: &SortExec) -> Option<Arc<dyn ExecutionPlan>> {
    // The statistics do not say how many rows pass a filter, or how many each hash partition gets.
    let input = Pipeline::of(sort.input()).filter(|it| it.filter.is_none() && it.hash.is_none())?;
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
    let is_time = input.scan.table.role_at(input.scan.request.projection[column]) == Role::Time;
    let top_k = TopK { column, is_time, options: first.options, rows: sort.fetch()? as u64 };
    let scan: Arc<dyn ExecutionPlan> = Arc::new(input.scan.with_top_k(top_k));
    let input = sort.input().clone().transform_up(|node| {
        Ok(if node.is::<ScanExec>() {
            Transformed::yes(scan.clone())
        } else {
            Transformed::no(node)
        })
    });
    let sort = SortExec::new(sort.expr().clone(), input.data().ok()?)
        .with_preserve_partitioning(sort.preserve_partitioning())
        .with_fetch(sort.fetch());
    Some(Arc::new(sort))
}

/// Replaces a sort by tags and time, and the repartition below it, if those tags tell the series apart.
pub(super) fn without_sort(sort: &SortExec) -> Option<Arc<dyn ExecutionPlan>> {
    let input = Pipeline::of(sort.input())?;
    let resolve =
        |it: &PhysicalSortExpr| Some(PhysicalSortExpr::new(input.resolve(&it.expr)?, it.options));
    let order: Vec<_> = sort.expr().iter().map(resolve).collect::<Option<_>>()?;
    // The rows of one time are stored in order of arrival.
    let is_arrival = |it: &PhysicalSortExpr| input.is_arrival(&it.expr) && !it.options.descending;
    let (time, tags) =
        order[..order.len() - usize::from(is_arrival(order.last()?))].split_last()?;
    if !input.is_time(&time.expr) || time.options.descending {
        return None;
    }
    let (scan, count) = (&*input.scan.scan, sort.properties().partitioning.partition_count());
    let series = sorted_series(&input, tags).filter(|_| scan.can_order())?;
    let (mut partitions, partitioning) = match &input.hash {
        Some(keys) if count > 1 => {
            let shares = by_hash(&input, keys, &series, count)?.into_iter();
            let partitions = shares.map(|series| Partition::of(scan, series)).collect();
            (partitions, Partitioning::Hash(keys.clone(), count))
        }
        _ => (Partition::shares(scan, &series, count), Partitioning::UnknownPartitioning(count)),
    };
    partitions.iter_mut().for_each(|partition| partition.is_ordered = true);
    let mut plan: Arc<dyn ExecutionPlan> =
        Arc::new(input.scan.with_order(partitions, partitioning, order));
    for step in &input.steps {
        plan = Arc::clone(step).with_new_children(vec![plan]).ok()?;
    }
    let is_sorted = plan.equivalence_properties().ordering_satisfy(sort.expr().clone()).ok()?;
    is_sorted.then_some(plan)
}

/// The scan's series in the order of these tags. `None` if two have the same values.
fn sorted_series(input: &Pipeline<'_>, tags: &[PhysicalSortExpr]) -> Option<Vec<u32>> {
    let scan = &input.scan.scan;
    let all = scan.series();
    if tags.is_empty() {
        return (all.len() <= 1).then(|| all.to_vec());
    }
    let columns = tags.iter().map(|tag| input.column_with(Role::Tag, &tag.expr));
    let columns: Vec<usize> = columns.collect::<Option<_>>()?;
    let keys = columns.iter().zip(tags).map(|(column, tag)| SortColumn {
        values: scan.tag(*column, all),
        options: Some(tag.options),
    });
    let order = lexsort_to_indices(&keys.collect::<Vec<_>>(), None).ok()?;
    let series: Vec<u32> = order.values().iter().map(|at| all[*at as usize]).collect();
    let sorted: Vec<ArrayRef> = columns.iter().map(|column| scan.tag(*column, &series)).collect();
    (partition(&sorted).ok()?.len() == series.len()).then_some(series)
}

/// Splits series as DataFusion would split their rows, so that they meet those of a join's other side. Their order stays.
fn by_hash(
    input: &Pipeline<'_>,
    keys: &[Expr],
    series: &[u32],
    count: usize,
) -> Option<Vec<Vec<u32>>> {
    let tag = |key: &Expr| Some(input.scan.scan.tag(input.column_with(Role::Tag, key)?, series));
    let mut columns: Vec<ArrayRef> = keys.iter().map(tag).collect::<Option<_>>()?;
    columns.push(Arc::new(UInt32Array::from(series.to_vec())));
    let columns = columns.into_iter().enumerate().map(|(at, it)| (at.to_string(), it));
    let batch = RecordBatch::try_from_iter(columns).ok()?;
    let keys: Vec<Expr> =
        (0..keys.len()).map(|at| Arc::new(Column::new(&at.to_string(), at)) as _).collect();
    let (last, mut shares) = (keys.len(), vec![Vec::new(); count]);
    let mut partitioner =
        BatchPartitioner::new_hash_partitioner(keys, count, Default::default()).ok()?;
    for share in partitioner.partition_iter(batch).ok()? {
        let (at, share) = share.ok()?;
        shares[at].extend_from_slice(share.column(last).as_primitive::<UInt32Type>().values());
    }
    Some(shares)
}
