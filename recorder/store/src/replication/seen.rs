//! Deduplicates the samples of a writer that several recorders capture.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tidewire_idl::SampleInfo;

/// Older gaps count as seen.
const MAX_SPANS: usize = 256;

/// Older samples without a sequence number count as seen.
const MAX_ENDS: usize = 4096;

/// The samples of one writer that have been recorded.
///
/// ```
/// use tidewire_store::replication::SeenSamples;
///
/// let mut seen = SeenSamples::default();
/// assert!(seen.add_span(1, 4) && seen.add_span(6, 6));
/// assert!(!seen.add_span(2, 3));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenSamples {
    /// Sequence numbers from the first to the last, ascending.
    spans: Vec<(u64, u64)>,
    /// Source time and key of the latest samples without a sequence number: ends of instances that came in one message with a
    /// value.
    #[serde(default)]
    ends: VecDeque<(i64, [u8; 16])>,
}

fn end(info: &SampleInfo) -> (i64, [u8; 16]) {
    (info.source_time, info.key.0)
}

impl SeenSamples {
    pub fn has(&self, info: &SampleInfo) -> bool {
        match info.sequence {
            0 => {
                let oldest = self.ends.front().filter(|_| self.ends.len() == MAX_ENDS);
                oldest.is_some_and(|(time, _)| info.source_time < *time)
                    || self.ends.contains(&end(info))
            }
            number => self.has_span(number, number),
        }
    }

    /// Whether it has an inclusive range of sequence numbers.
    pub fn has_span(&self, first: u64, last: u64) -> bool {
        let behind = self.spans.partition_point(|(_, end)| *end < last);
        self.spans.get(behind).is_some_and(|(begin, _)| *begin <= first)
    }

    /// Adds a sample, and returns whether it is new.
    pub fn add(&mut self, info: &SampleInfo) -> bool {
        match info.sequence {
            0 if self.has(info) => false,
            0 => {
                self.ends.push_back(end(info));
                if self.ends.len() > MAX_ENDS {
                    self.ends.pop_front();
                }
                true
            }
            number => self.add_span(number, number),
        }
    }

    /// Adds an inclusive range of sequence numbers, and returns whether any is new.
    pub fn add_span(&mut self, first: u64, last: u64) -> bool {
        let spans = &mut self.spans;
        // Merge it with the spans that it overlaps or touches.
        let from = spans.partition_point(|(_, end)| end.saturating_add(1) < first);
        let to = spans.partition_point(|(begin, _)| *begin <= last.saturating_add(1));
        let near = &spans[from..to];
        if near.iter().any(|(begin, end)| *begin <= first && last <= *end) {
            return false;
        }
        let begin = near.first().map_or(first, |(begin, _)| first.min(*begin));
        let end = near.last().map_or(last, |(_, end)| last.max(*end));
        spans.splice(from..to, [(begin, end)]);
        if spans.len() > MAX_SPANS {
            spans[1].0 = spans[0].0;
            spans.remove(0);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_counts_once_in_any_order() {
        let mut seen = SeenSamples::default();
        let mut add = |number| seen.add_span(number, number);
        assert!([5, 6, 9, 8, 1].into_iter().all(&mut add));
        assert!(![5, 6, 9, 8, 1].into_iter().any(&mut add));
        assert!(add(7));
        assert_eq!(seen.spans, [(1, 1), (5, 9)]);
        assert!(seen.add_span(0, 20) && !seen.add_span(3, 12));
        assert_eq!(seen.spans, [(0, 20)]);
        for gap in 0..2 * MAX_SPANS as u64 {
            assert!(seen.add_span(100 + 2 * gap, 100 + 2 * gap));
        }
        assert_eq!(seen.spans.len(), MAX_SPANS);
        assert!(!seen.add_span(21, 21), "older gaps are closed");
        assert!(seen.add_span(97 + 4 * MAX_SPANS as u64, 97 + 4 * MAX_SPANS as u64));
    }
}
