//! The recent rows of a series, to show an anomaly beside its nearest neighbour: the earlier
//! stretch of values that was most like it.
//!
//! A model of windows keeps no history itself, so its lane keeps this one. It affects no score.

use std::collections::VecDeque;

use tidewire_novelty::Likeness;

/// The rows that are kept, and so how far back a neighbour can be.
const HISTORY_ROWS: usize = 2500;

/// The length of the compared stretches, which is the same as in detection without a model.
const SUBSEQUENCE_LEN: usize = 24;

/// The start of the stretch of `history` that is most like `query`. Missing values match nothing.
fn nearest_subsequence(query: &[f64], history: &[f64]) -> Option<usize> {
    let distances = history.windows(query.len()).map(|window| squared_distance(query, window));
    let comparable = distances.enumerate().filter(|(_, distance)| distance.is_finite());
    let (start, _) = comparable.min_by(|(_, one), (_, other)| one.total_cmp(other))?;
    Some(start)
}

fn squared_distance(one: &[f64], other: &[f64]) -> f64 {
    one.iter().zip(other).map(|(one, other)| (one - other) * (one - other)).sum()
}

#[derive(Debug, Default)]
pub struct RecentRows {
    /// The time and the values of each row, oldest first.
    rows: VecDeque<(i64, Vec<f64>)>,
}

impl RecentRows {
    pub fn push(&mut self, time: i64, values: &[f64]) {
        let evicted = if self.rows.len() < HISTORY_ROWS { None } else { self.rows.pop_front() };
        let mut row = match evicted {
            Some((_, allocation)) => allocation,
            None => Vec::with_capacity(values.len()),
        };
        row.clear();
        row.extend_from_slice(values);
        self.rows.push_back((time, row));
    }

    /// A field's subsequence up to the end of an event, and its nearest neighbour before the event.
    pub fn likeness(&self, field: usize, (start, end): (i64, i64)) -> Option<Likeness> {
        let values: Vec<f64> =
            self.rows.iter().map(|(_, row)| row.get(field).copied().unwrap_or(f64::NAN)).collect();
        let event_start = self.rows.partition_point(|(time, _)| *time < start);
        let event_end = self.rows.partition_point(|(time, _)| *time <= end);
        let now_start = event_end.checked_sub(SUBSEQUENCE_LEN)?;
        let now = &values[now_start..event_end];

        // The neighbour may overlap neither the event nor the stretch that it is compared with.
        let then_start = nearest_subsequence(now, &values[..event_start.min(now_start)])?;
        let then_end = then_start + SUBSEQUENCE_LEN;
        let (time, _) = self.rows[then_end - 1];
        Some(Likeness { time, then: values[then_start..then_end].to_vec(), now: now.to_vec() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_neighbour_before_an_event_is_found() {
        let mut past = RecentRows::default();
        let wave = |at: i64| (at % 50) as f64;
        for at in 0..4000 {
            past.push(at, &[0.0, if at < 3990 { wave(at) } else { 500.0 }]);
        }
        let like = past.likeness(1, (3990, 3995)).unwrap();
        assert_eq!((like.now.len(), like.now[23], like.then.len()), (24, 500.0, 24));
        // The last values that were usual are those of the same place in the wave, or the highest
        // ones.
        assert!(like.time < 3990 && like.then[23] >= 40.0, "{like:?}");
        assert_eq!(past.likeness(1, (1400, 1510)), None, "too little is known");
        assert_eq!(past.likeness(7, (3990, 3995)), None, "there is no such field");
    }
}
