//! An adaptive threshold that aims at a given number of false alarms a day.

use serde::{Deserialize, Serialize};

use std::collections::VecDeque;

/// Values per block. A block counts as at most one alarm.
const BLOCK_VALUES: u32 = 100;

/// Blocks that are kept, and the number needed for an estimate.
const MAX_BLOCKS: usize = 1000;
const MIN_BLOCKS: usize = 20;

/// The share of blocks whose maxima are used to fit the tail.
const TAIL_SHARE: f64 = 0.2;

/// The prior for the tail's mean excess, and its weight in blocks.
const PRIOR_EXCESS: f64 = 0.3;
const PRIOR_BLOCKS: f64 = 5.0;

/// The minimum threshold, which applies unless more than this many alarms a day are allowed.
const MIN_THRESHOLD: (f64, f64) = (0.8, 0.3);

/// Up to this many tail blocks per alarm, the initial threshold needs no correction.
const TAIL_BLOCKS_PER_ALARM: f64 = 10.0;

const DAY_NS: f64 = 86_400e9;

/// Estimates the score that is exceeded a given number of times a day.
///
/// The block maxima of normal data have a roughly exponential tail on this scale, so a few of them
/// predict the rarer ones.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Quota {
    per_day: f64,
    first: f64,
    lasts: bool,
    limit: f64,
    /// The maximum score of each block, with its start time.
    blocks: VecDeque<(i64, f64)>,
    rows: u32,
}

impl Quota {
    /// Aims at `per_day` alarms. `limit` is the threshold until there is enough data.
    pub fn new(per_day: f64, limit: f64) -> Self {
        Self {
            per_day: per_day.max(1e-6),
            first: limit,
            lasts: false,
            limit,
            blocks: VecDeque::new(),
            rows: 0,
        }
    }

    /// The same for lasting conditions, whose scores are far from independent. The initial
    /// threshold applies for longer.
    pub fn of_what_lasts(per_day: f64, limit: f64) -> Self {
        Self { lasts: true, ..Self::new(per_day, limit) }
    }

    /// The current threshold.
    pub fn limit(&self) -> f64 {
        self.limit
    }

    /// Learns a score and its time in ns.
    pub fn push(&mut self, time: i64, score: f64) {
        match self.blocks.back_mut().filter(|_| self.rows > 0) {
            Some((_, most)) => *most = most.max(score),
            None => self.blocks.push_back((time, score)),
        }
        self.rows += 1;
        if self.rows < BLOCK_VALUES {
            return;
        }
        self.rows = 0;
        if self.blocks.len() > MAX_BLOCKS {
            self.blocks.pop_front();
        }
        self.learn(time);
    }

    fn learn(&mut self, now: i64) {
        let Some((first, _)) = self.blocks.front() else { return };
        let days = now.saturating_sub(*first) as f64 / DAY_NS;
        if days <= 0.0 {
            return;
        }
        if self.blocks.len() < MIN_BLOCKS && self.lasts {
            return;
        }
        if self.blocks.len() < MIN_BLOCKS {
            // At thousands of values a second, the initial threshold would be exceeded by chance.
            let high_a_day = self.blocks.len() as f64 * TAIL_SHARE / days;
            self.limit = self.first
                + PRIOR_EXCESS * (high_a_day / self.per_day / TAIL_BLOCKS_PER_ALARM).max(1.0).ln();
            return;
        }
        let mut scores: Vec<f64> = self.blocks.iter().map(|(_, score)| *score).collect();
        scores.sort_by(f64::total_cmp);
        let count = scores.len() as f64;
        let high = scores.len() - (count * TAIL_SHARE) as usize;
        let least = scores[high - 1];
        let beyond = || scores[high..].iter().map(|score| score - least);
        // Real anomalies must not count as false alarms.
        let most = 5.0 * beyond().nth((scores.len() - high) / 2).unwrap_or_default();
        let sum: f64 = beyond().map(|score| score.min(most.max(PRIOR_EXCESS))).sum();
        let reach =
            (sum + PRIOR_BLOCKS * PRIOR_EXCESS) / ((scores.len() - high) as f64 + PRIOR_BLOCKS);
        let high_a_day = (scores.len() - high) as f64 / days;
        let floor = MIN_THRESHOLD.0 * (MIN_THRESHOLD.1 / self.per_day).min(1.0);
        self.limit = (least + reach * (high_a_day / self.per_day).ln()).max(floor);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Field, FieldOptions};

    /// False alarms a day of 60 days of noise, one value a minute.
    fn alarms(per_day: f64, memory: f64) -> f64 {
        let options = FieldOptions { memory: 500, ..FieldOptions::default() };
        let (mut field, mut quota) = (Field::new(options), Quota::new(per_day, options.threshold));
        let (mut seed, mut value, mut count) = (7u64, 0.0, 0);
        for at in 0..60 * 1440 {
            seed = seed
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            value = memory * value + ((seed >> 33) % 2001) as f64 - 1000.0;
            field.set_threshold(quota.limit());
            let judged = field.push(value);
            quota.push(at * 60_000_000_000, judged.score);
            count += u32::from(judged.is_event);
        }
        f64::from(count) / 60.0
    }

    #[test]
    fn about_as_many_alarms_come_as_are_allowed() {
        for memory in [0.0, 0.9] {
            for per_day in [0.3, 1.0, 3.0] {
                let got = alarms(per_day, memory);
                assert!(got > per_day / 3.0 && got < per_day * 2.0, "{got} instead of {per_day}");
            }
        }
    }
}
