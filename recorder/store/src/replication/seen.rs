//! Which samples of a writer are taken, where several recorders hear it.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tidewire_idl::SampleInfo;

/// So many gaps are remembered: what is missing before them counts as taken.
const SPANS: usize = 256;

/// So many samples without a number are remembered: older ones count as taken.
const ENDS: usize = 4096;

/// The samples of one writer that have been taken.
///
/// ```
/// use tidewire_store::agree::Heard;
///
/// let mut heard = Heard::default();
/// assert!(heard.add_span(1, 4) && heard.add_span(6, 6));
/// assert!(!heard.add_span(2, 3));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// Sequence numbers from the first to the last, ascending.
    spans: Vec<(u64, u64)>,
    /// An end that came in one message with a value has no number: source time and key of the last ones.
    #[serde(default)]
    ends: VecDeque<(i64, [u8; 16])>,
}

fn end(info: &SampleInfo) -> (i64, [u8; 16]) {
    (info.source_time, info.key.0)
}

impl Heard {
    /// Whether a sample of this writer is taken.
    pub fn has(&self, info: &SampleInfo) -> bool {
        match info.sequence {
            0 => {
                let oldest = self.ends.front().filter(|_| self.ends.len() == ENDS);
                oldest.is_some_and(|(time, _)| info.source_time < *time)
                    || self.ends.contains(&end(info))
            }
            number => {
                let behind = self.spans.partition_point(|(_, last)| *last < number);
                self.spans.get(behind).is_some_and(|(first, _)| *first <= number)
            }
        }
    }

    /// Takes a sample, and returns whether it is new.
    pub fn add(&mut self, info: &SampleInfo) -> bool {
        match info.sequence {
            0 if self.has(info) => false,
            0 => {
                self.ends.push_back(end(info));
                if self.ends.len() > ENDS {
                    self.ends.pop_front();
                }
                true
            }
            number => self.add_span(number, number),
        }
    }

    /// Takes all sequence numbers from the first to the last, and returns whether any is new.
    pub fn add_span(&mut self, first: u64, last: u64) -> bool {
        let spans = &mut self.spans;
        // Those that overlap it or touch it become one with it.
        let from = spans.partition_point(|(_, end)| end.saturating_add(1) < first);
        let to = spans.partition_point(|(begin, _)| *begin <= last.saturating_add(1));
        let near = &spans[from..to];
        if near.iter().any(|(begin, end)| *begin <= first && last <= *end) {
            return false;
        }
        let begin = near.first().map_or(first, |(begin, _)| first.min(*begin));
        let end = near.last().map_or(last, |(_, end)| last.max(*end));
        spans.splice(from..to, [(begin, end)]);
        if spans.len() > SPANS {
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
        let mut heard = Heard::default();
        let mut add = |number| heard.add_span(number, number);
        assert!([5, 6, 9, 8, 1].into_iter().all(&mut add));
        assert!(![5, 6, 9, 8, 1].into_iter().any(&mut add));
        assert!(add(7));
        assert_eq!(heard.spans, [(1, 1), (5, 9)]);
        assert!(heard.add_span(0, 20) && !heard.add_span(3, 12));
        assert_eq!(heard.spans, [(0, 20)]);
        for gap in 0..2 * SPANS as u64 {
            assert!(heard.add_span(100 + 2 * gap, 100 + 2 * gap));
        }
        assert_eq!(heard.spans.len(), SPANS);
        assert!(!heard.add_span(21, 21), "older gaps are closed");
        assert!(heard.add_span(97 + 4 * SPANS as u64, 97 + 4 * SPANS as u64));
    }
}
