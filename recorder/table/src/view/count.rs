//! Counts the rows of a view with as little reading as possible.
//!
//! Each layer, which is a run or a file, knows its row count. Only layers that overlap in time can
//! overwrite each other's rows, so only those have to be read.

use std::ops::{ControlFlow, RangeInclusive};

use super::{Layer, ReadRequest, TableView};
use crate::error::TableError;

/// A time range that is covered by one layer, or by several that overlap.
struct LayerGroup {
    first_time: i64,
    last_time: i64,
    /// The row count, which is known only for a single layer.
    rows: Option<u64>,
}

impl TableView {
    /// The first time, last time and row count of each layer that has rows.
    pub fn layer_extents(&self) -> Vec<(i64, i64, u64)> {
        let extent = |layer: &Layer| match layer {
            Layer::Run(run) => run.times().map(|(first, last)| (first, last, run.len() as u64)),
            Layer::Part(part) => part.times().map(|(first, last)| (first, last, part.rows())),
        };
        self.layers().iter().filter_map(extent).collect()
    }

    /// The row count, without overwritten rows. It reads only where layers overlap in time.
    pub fn count(&self) -> Result<u64, TableError> {
        let mut count = 0;
        for group in self.layer_groups() {
            count += match group.rows {
                Some(rows) => rows,
                None => self.count_by_reading(group.first_time..=group.last_time)?,
            };
        }
        Ok(count)
    }

    /// Groups the layers so that no two groups overlap.
    fn layer_groups(&self) -> Vec<LayerGroup> {
        let mut extents = self.layer_extents();
        extents.sort_unstable();

        let mut groups: Vec<LayerGroup> = Vec::new();
        for (first_time, last_time, rows) in extents {
            match groups.last_mut() {
                Some(group) if first_time <= group.last_time => {
                    group.last_time = group.last_time.max(last_time);
                    group.rows = None;
                }
                _ => groups.push(LayerGroup { first_time, last_time, rows: Some(rows) }),
            }
        }
        groups
    }

    fn count_by_reading(&self, times: RangeInclusive<i64>) -> Result<u64, TableError> {
        let series = self.series_in(&times);
        let without_fields = ReadRequest { times, ..ReadRequest::new(&series, &[]) };
        let mut count = 0;
        self.read(&without_fields, &mut |_, piece| {
            count += piece.times.len() as u64;
            ControlFlow::Continue(())
        })?;
        Ok(count)
    }
}
