//! An adaptive threshold that aims at a given number of false alarms a day.
//!
//! Scores are grouped into *blocks*, and only the maximum of each is kept. The highest maxima are
//! the *tail*, and a maximum's *excess* is how far it is above the start of the tail. If excesses
//! are exponential, each further mean excess on the threshold makes alarms e times rarer.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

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

/// Excesses are capped at this multiple of their median: real anomalies are no false alarms.
const MAX_EXCESS_MEDIANS: f64 = 5.0;

/// The lowest threshold. It falls in proportion if more alarms a day are allowed than the second
/// number.
const MIN_THRESHOLD: f64 = 0.8;
const MIN_THRESHOLD_PER_DAY: f64 = 0.3;

/// The allowed alarms are a divisor, so they must be above zero.
const MIN_PER_DAY: f64 = 1e-6;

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
    initial_limit: f64,
    /// The scores are those of a lasting condition: see [`Self::of_what_lasts`].
    is_lasting: bool,
    limit: f64,
    /// The blocks, oldest first.
    blocks: VecDeque<ScoreBlock>,
    /// The scores in the last block, or 0 if that is complete.
    block_len: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ScoreBlock {
    start_time: i64,
    highest: f64,
}

impl Quota {
    /// Aims at `per_day` alarms. `limit` is the threshold until there is enough data.
    pub fn new(per_day: f64, limit: f64) -> Self {
        Self {
            per_day: per_day.max(MIN_PER_DAY),
            initial_limit: limit,
            is_lasting: false,
            limit,
            blocks: VecDeque::new(),
            block_len: 0,
        }
    }

    /// Works like [`Self::new`] for lasting conditions, whose scores are far from independent. The
    /// initial threshold applies for longer.
    pub fn of_what_lasts(per_day: f64, limit: f64) -> Self {
        Self { is_lasting: true, ..Self::new(per_day, limit) }
    }

    /// The current threshold.
    pub fn limit(&self) -> f64 {
        self.limit
    }

    /// Learns a score and its time in ns.
    pub fn push(&mut self, time: i64, score: f64) {
        match self.blocks.back_mut() {
            Some(block) if self.block_len > 0 => block.highest = block.highest.max(score),
            _ => self.blocks.push_back(ScoreBlock { start_time: time, highest: score }),
        }
        self.block_len += 1;
        if self.block_len < BLOCK_VALUES {
            return;
        }

        self.block_len = 0;
        if self.blocks.len() > MAX_BLOCKS {
            self.blocks.pop_front();
        }
        self.update_limit(time);
    }

    fn update_limit(&mut self, now: i64) {
        let Some(oldest) = self.blocks.front() else { return };
        let days = now.saturating_sub(oldest.start_time) as f64 / DAY_NS;
        if days <= 0.0 {
            return;
        }

        if self.blocks.len() >= MIN_BLOCKS {
            self.limit = self.fitted_limit(days);
        } else if !self.is_lasting {
            self.limit = self.prior_limit(days);
        }
    }

    /// The initial threshold, corrected for the rate of scores. At thousands a second, it would
    /// otherwise be exceeded by chance.
    fn prior_limit(&self, days: f64) -> f64 {
        let tail_blocks_a_day = self.blocks.len() as f64 * TAIL_SHARE / days;
        let surplus = tail_blocks_a_day / self.per_day / TAIL_BLOCKS_PER_ALARM;
        self.initial_limit + PRIOR_EXCESS * surplus.max(1.0).ln()
    }

    /// The threshold that follows from the tail of the blocks, which cover `days`.
    fn fitted_limit(&self, days: f64) -> f64 {
        let mut maxima: Vec<f64> = self.blocks.iter().map(|block| block.highest).collect();
        maxima.sort_by(f64::total_cmp);
        let tail_len = (maxima.len() as f64 * TAIL_SHARE) as usize;
        let (bulk, tail) = maxima.split_at(maxima.len() - tail_len);
        let tail_start = bulk[bulk.len() - 1];

        let median_excess = tail[tail_len / 2] - tail_start;
        let cap = (MAX_EXCESS_MEDIANS * median_excess).max(PRIOR_EXCESS);
        let total_excess: f64 = tail.iter().map(|score| (score - tail_start).min(cap)).sum();
        let mean_excess =
            (total_excess + PRIOR_BLOCKS * PRIOR_EXCESS) / (tail_len as f64 + PRIOR_BLOCKS);

        let tail_blocks_a_day = tail_len as f64 / days;
        let limit = tail_start + mean_excess * (tail_blocks_a_day / self.per_day).ln();
        let floor = MIN_THRESHOLD * (MIN_THRESHOLD_PER_DAY / self.per_day).min(1.0);
        limit.max(floor)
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
