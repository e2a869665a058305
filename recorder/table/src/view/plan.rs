//! Locates the rows of one series, in time order.

use std::ops::RangeInclusive;

use super::{Layer, TableView};

/// Rows of one series in one run or block.
#[derive(Clone, Copy, Debug)]
pub struct Segment {
    pub layer: usize,
    /// A block, and the series' index in it.
    pub block: Option<(usize, usize)>,
    /// Time bounds. They are loose if the block has several series.
    pub min: i64,
    pub max: i64,
}

impl TableView {
    /// Groups of segments that may overlap in time. The groups do not overlap.
    pub(super) fn segments(&self, series: u32, times: &RangeInclusive<i64>) -> Vec<Vec<Segment>> {
        let mut segments = Vec::new();
        for (at, layer) in self.layers.iter().enumerate() {
            match layer {
                Layer::Run(run) => {
                    let rows = run.rows(series, times);
                    if !rows.is_empty() {
                        let (min, max) = (run.times[rows.start], run.times[rows.end - 1]);
                        segments.push(Segment { layer: at, block: None, min, max });
                    }
                }
                Layer::Part(part) => {
                    for (block, own) in part.blocks_of(series) {
                        let (min, max) = part.block_times(block);
                        if min <= *times.end() && max >= *times.start() {
                            segments.push(Segment {
                                layer: at,
                                block: Some((block, own)),
                                min,
                                max,
                            });
                        }
                    }
                }
            }
        }
        segments.sort_by_key(|segment| segment.min);
        let mut groups: Vec<Vec<Segment>> = Vec::new();
        let mut end = i64::MIN;
        for segment in segments {
            match groups.last_mut() {
                Some(group) if segment.min <= end => group.push(segment),
                _ => groups.push(vec![segment]),
            }
            end = end.max(segment.max);
        }
        groups
    }
}
