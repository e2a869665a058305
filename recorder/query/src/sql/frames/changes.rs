//! Finds where sorted keys change, also from one batch to the next.
//!
//! The frame operator uses this for the borders of partitions (`PARTITION BY`), and of peers, which
//! are rows with equal keys in `ORDER BY`.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, make_comparator};
use datafusion::arrow::compute::{SortOptions, partition};
use datafusion::common::Result;
use datafusion::physical_expr::PhysicalExpr;

use crate::sql::shortcuts::pipeline::evaluate_all;

pub(super) struct KeyChanges {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    /// Rows with equal keys are next to each other in the whole input, not only within a partition.
    are_grouped: bool,
    /// The keys of the last row so far.
    last: Option<Vec<ArrayRef>>,
}

impl KeyChanges {
    pub fn of_partitions(keys: Vec<Arc<dyn PhysicalExpr>>) -> Self {
        Self { keys, are_grouped: true, last: None }
    }

    pub fn of_peers(keys: Vec<Arc<dyn PhysicalExpr>>) -> Self {
        Self { keys, are_grouped: false, last: None }
    }

    /// The rows of the next batch whose keys differ from those of the row before. The batch must
    /// not be empty.
    pub fn find(&mut self, batch: &RecordBatch) -> Result<Vec<usize>> {
        let keys = evaluate_all(&self.keys, batch)?;
        let first = row(&keys, 0);
        let last = row(&keys, batch.num_rows() - 1);
        let mut changes = Vec::new();
        if let Some(before) = &self.last
            && !are_equal(before, &first)?
        {
            changes.push(0);
        }

        // If equal keys are adjacent, a batch with equal ends has no change within it.
        let is_constant = keys.is_empty() || (self.are_grouped && are_equal(&first, &last)?);
        if !is_constant {
            changes.extend(partition(&keys)?.ranges().iter().skip(1).map(|range| range.start));
        }
        self.last = Some(last);
        Ok(changes)
    }
}

fn row(columns: &[ArrayRef], index: usize) -> Vec<ArrayRef> {
    columns.iter().map(|column| column.slice(index, 1)).collect()
}

fn are_equal(one: &[ArrayRef], other: &[ArrayRef]) -> Result<bool> {
    for (one, other) in one.iter().zip(other) {
        let compare = make_comparator(one, other, SortOptions::default())?;
        if compare(0, 0).is_ne() {
            return Ok(false);
        }
    }
    Ok(true)
}
