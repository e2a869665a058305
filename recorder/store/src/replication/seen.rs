//! Deduplicates the samples of a writer that several recorders capture.
//!
//! Most samples are known by their sequence number, and kept as *spans* of consecutive numbers.
//! Those with the number 0 are *ends* of instances, and known by their time and key. Both lists are
//! bounded: what is too old for them counts as seen.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tidewire_idl::SampleInfo;

/// Beyond this many spans, the oldest gap between them counts as seen.
const MAX_SPANS: usize = 256;

/// Once there are this many ends, any that is older than the first counts as seen.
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
    /// Source time and key of the latest samples without a sequence number: ends of instances that
    /// came in one message with a value.
    #[serde(default)]
    ends: VecDeque<(i64, [u8; 16])>,
}

fn end_id(info: &SampleInfo) -> (i64, [u8; 16]) {
    (info.source_time, info.key.0)
}

impl SeenSamples {
    pub fn has(&self, info: &SampleInfo) -> bool {
        if info.sequence != 0 {
            return self.has_span(info.sequence, info.sequence);
        }
        let is_full = self.ends.len() == MAX_ENDS;
        let is_too_old =
            is_full && self.ends.front().is_some_and(|(oldest, _)| info.source_time < *oldest);
        is_too_old || self.ends.contains(&end_id(info))
    }

    /// Whether it has an inclusive range of sequence numbers.
    pub fn has_span(&self, first: u64, last: u64) -> bool {
        let candidate = self.spans.partition_point(|(_, end)| *end < last);
        self.spans.get(candidate).is_some_and(|(begin, _)| *begin <= first)
    }

    /// Adds a sample, and returns whether it is new.
    pub fn add(&mut self, info: &SampleInfo) -> bool {
        if info.sequence != 0 {
            return self.add_span(info.sequence, info.sequence);
        }
        if self.has(info) {
            return false;
        }
        self.ends.push_back(end_id(info));
        if self.ends.len() > MAX_ENDS {
            self.ends.pop_front();
        }
        true
    }

    /// Adds an inclusive range of sequence numbers, and returns whether any is new.
    pub fn add_span(&mut self, first: u64, last: u64) -> bool {
        let spans = &mut self.spans;
        // Merge it with the spans that it overlaps or touches.
        let from = spans.partition_point(|(_, end)| end.saturating_add(1) < first);
        let to = spans.partition_point(|(begin, _)| *begin <= last.saturating_add(1));
        let touched = &spans[from..to];
        if touched.iter().any(|(begin, end)| *begin <= first && last <= *end) {
            return false;
        }

        let begin = touched.first().map_or(first, |(begin, _)| first.min(*begin));
        let end = touched.last().map_or(last, |(_, end)| last.max(*end));
        spans.splice(from..to, [(begin, end)]);

        if spans.len() > MAX_SPANS {
            // This joins the two oldest spans.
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
