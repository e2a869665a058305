//! The recent rows of a series, to show an anomaly beside its nearest neighbour.

use std::collections::VecDeque;

use tidewire_novelty::Likeness;

const HISTORY_ROWS: usize = 2500;

const SUBSEQUENCE_LEN: usize = 24;

#[derive(Debug, Default)]
pub struct RecentRows {
    rows: VecDeque<(i64, Vec<f64>)>,
}

impl RecentRows {
    pub fn push(&mut self, time: i64, values: &[f64]) {
        // Reuse the allocation of the oldest row.
        let mut row = match self.rows.len() < HISTORY_ROWS {
            true => Vec::with_capacity(values.len()),
            false => self.rows.pop_front().map(|(_, row)| row).unwrap_or_default(),
        };
        row.clear();
        row.extend_from_slice(values);
        self.rows.push_back((time, row));
    }

    /// A field's subsequence up to the end of an event, and its nearest neighbour before the event.
    pub fn likeness(&self, field: usize, (start, end): (i64, i64)) -> Option<Likeness> {
        let values: Vec<f64> =
            self.rows.iter().map(|(_, row)| row.get(field).copied().unwrap_or(f64::NAN)).collect();
        let last = self.rows.partition_point(|(time, _)| *time <= end);
        let before = self.rows.partition_point(|(time, _)| *time < start);
        let now = values.get(last.checked_sub(SUBSEQUENCE_LEN)?..last)?;
        let distance = |then: &[f64]| -> f64 {
            now.iter().zip(then).map(|(one, other)| (one - other) * (one - other)).sum()
        };
        // A subsequence with gaps matches nothing.
        let known =
            values[..before.min(last - SUBSEQUENCE_LEN)].windows(SUBSEQUENCE_LEN).enumerate();
        let known = known.map(|(at, then)| (distance(then), at)).filter(|(far, _)| far.is_finite());
        let (_, at) = known.min_by(|one, other| one.0.total_cmp(&other.0))?;
        let then = values[at..at + SUBSEQUENCE_LEN].to_vec();
        Some(Likeness { time: self.rows[at + SUBSEQUENCE_LEN - 1].0, then, now: now.to_vec() })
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
        // The last values that were usual are those of the same place in the wave, or the highest ones.
        assert!(like.time < 3990 && like.then[23] >= 40.0, "{like:?}");
        assert_eq!(past.likeness(1, (1400, 1510)), None, "too little is known");
        assert_eq!(past.likeness(7, (3990, 3995)), None, "there is no such field");
    }
}
