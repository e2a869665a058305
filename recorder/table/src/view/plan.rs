//! Plans the read of one series: finds its rows in the runs and files of a view, without any I/O.
//!
//! The rows in one run, or in one block of a file, are a *segment*. Segments that overlap in time
//! must be merged, so they form a *group*. A segment that is alone in its group is read as it is.

use std::ops::{Range, RangeInclusive};

use super::{Layer, TableView};

/// Rows of one series in one run or block.
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    /// The index of the run or file in the view.
    pub layer: usize,
    /// The block of the file, or `None` for a run.
    pub block: Option<usize>,
    /// The position of the series among those of the block. A run does not use it.
    pub series_in_block: usize,
    /// The time bounds are those of the whole block, so they are loose if it has several series.
    pub min_time: i64,
    pub max_time: i64,
}

/// The groups of one series. A scan fills the same value for each, since a table may have millions.
#[derive(Default)]
pub(super) struct SegmentGroups {
    segments: Vec<Segment>,
    /// The places of each group's segments.
    groups: Vec<Range<usize>>,
}

impl SegmentGroups {
    /// Finds the groups of a series within a time range. They ascend in time, and do not overlap.
    pub fn find(&mut self, view: &TableView, series: u32, times: &RangeInclusive<i64>) {
        self.segments.clear();
        view.add_segments(series, times, &mut self.segments);
        self.segments.sort_by_key(|segment| segment.min_time);

        self.groups.clear();
        let mut group_end = i64::MIN;
        for (place, segment) in self.segments.iter().enumerate() {
            match self.groups.last_mut() {
                Some(group) if segment.min_time <= group_end => group.end = place + 1,
                _ => self.groups.push(place..place + 1),
            }
            group_end = group_end.max(segment.max_time);
        }
    }

    pub fn reverse(&mut self) {
        self.groups.reverse();
    }

    pub fn iter(&self) -> impl Iterator<Item = &[Segment]> {
        self.groups.iter().map(|group| &self.segments[group.clone()])
    }
}

impl TableView {
    fn add_segments(&self, series: u32, times: &RangeInclusive<i64>, segments: &mut Vec<Segment>) {
        for (index, layer) in self.layers.iter().enumerate() {
            match layer {
                Layer::Run(run) => {
                    let rows = run.rows(series, times);
                    if !rows.is_empty() {
                        segments.push(Segment {
                            layer: index,
                            block: None,
                            series_in_block: 0,
                            min_time: run.times[rows.start],
                            max_time: run.times[rows.end - 1],
                        });
                    }
                }
                Layer::Part(part) => {
                    for (block, series_in_block) in part.blocks_of(series) {
                        let (min_time, max_time) = part.block_times(block);
                        if min_time <= *times.end() && max_time >= *times.start() {
                            segments.push(Segment {
                                layer: index,
                                block: Some(block),
                                series_in_block,
                                min_time,
                                max_time,
                            });
                        }
                    }
                }
            }
        }
    }
}
