//! Keeps a ring within the bytes that it may write in a day, by recording heavy topics at a lower
//! rate.
//!
//! All topics get the same *share* of bytes a second, and what a light topic leaves of its share
//! goes to the others. So a camera loses frames long before a sensor loses a sample. A part of the
//! day's bytes is a *reserve*, from which snapshots get the samples that were left out.

use std::time::{Duration, Instant};

const SECONDS_PER_DAY: f64 = 86_400.0;

const RESERVED_FRACTION: f64 = 0.25;

/// A sample is written to the journal and then to a data file, each time with a header.
const WRITES_PER_SAMPLE: f64 = 2.0;
const HEADER_BYTES: f64 = 40.0;

/// The shares follow the topics' rates at this interval.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// Bytes that were not used pay for later bursts, up to those of this time.
const BURST_SECONDS: f64 = 60.0;

/// A debt lowers the shares so that it is paid within this time.
const REPAYMENT_SECONDS: f64 = 10.0;

#[derive(Clone, Copy, Default)]
struct TopicAccount {
    /// What it may still write. One sample can make this negative, so that any size gets through.
    credit: f64,
    /// What it has offered since the last review.
    offered: f64,
}

pub(super) struct WriteBudget {
    /// The bytes a second of all topics together.
    rate: f64,
    /// What the topics together have left unused, or have overdrawn.
    balance: f64,
    reserve: f64,
    max_reserve: f64,
    share: f64,
    topics: Vec<TopicAccount>,
    reviewed: Instant,
}

impl WriteBudget {
    pub fn new(bytes_per_day: u64, now: Instant) -> Self {
        let max_reserve = bytes_per_day as f64 * RESERVED_FRACTION;
        let rate = (bytes_per_day as f64 - max_reserve) / SECONDS_PER_DAY;
        Self {
            rate,
            balance: 0.0,
            // A full reserve at each start would double it on the first day.
            reserve: max_reserve / 8.0,
            max_reserve,
            share: rate,
            topics: Vec::new(),
            reviewed: now,
        }
    }

    /// Whether a sample is recorded. One that `must` be is only counted.
    pub fn admits(&mut self, topic: usize, payload_bytes: usize, must: bool, now: Instant) -> bool {
        self.review(now);
        if self.topics.len() <= topic {
            self.topics.resize(topic + 1, TopicAccount { credit: self.share, offered: 0.0 });
        }

        let account = &mut self.topics[topic];
        let cost = cost_of(payload_bytes);
        account.offered += cost;
        if account.credit > 0.0 || must {
            account.credit -= cost;
        } else if self.balance < cost {
            return false;
        }
        self.balance -= cost;
        true
    }

    /// Pays for a sample of a snapshot, if the reserve still can.
    pub fn take_from_reserve(&mut self, payload_bytes: usize) -> bool {
        let cost = cost_of(payload_bytes);
        let can_pay = self.reserve >= cost;
        if can_pay {
            self.reserve -= cost;
        }
        can_pay
    }

    fn review(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.reviewed);
        if elapsed < REVIEW_INTERVAL {
            return;
        }
        self.reviewed = now;
        let seconds = elapsed.as_secs_f64();
        let reserve_rate = self.max_reserve / SECONDS_PER_DAY;
        self.reserve = self.max_reserve.min(self.reserve + reserve_rate * seconds);

        self.balance = (self.rate * BURST_SECONDS).min(self.balance + self.rate * seconds);
        // A topic that has overdrawn its own credit pays for that alone.
        let overdrawn: f64 = self.topics.iter().map(|account| (-account.credit).max(0.0)).sum();
        let debt = (-self.balance - overdrawn).max(0.0);
        let available = (self.rate - debt / REPAYMENT_SECONDS).max(0.0);
        // It also goes on demanding what it owes.
        let demand = |account: &TopicAccount| (account.offered / seconds).max(-account.credit);
        let demands = self.topics.iter().map(demand);
        self.share = fair_share(demands.collect(), available);

        // A topic may save up the share of two reviews, so that jitter costs it nothing.
        let max_credit = 2.0 * self.share * REVIEW_INTERVAL.as_secs_f64();
        for account in &mut self.topics {
            account.credit = max_credit.min(account.credit + self.share * seconds);
            account.offered = 0.0;
        }
    }
}

fn cost_of(payload_bytes: usize) -> f64 {
    WRITES_PER_SAMPLE * (payload_bytes as f64 + HEADER_BYTES)
}

/// The largest limit for each demand that keeps their sum within what is available.
fn fair_share(mut demands: Vec<f64>, available: f64) -> f64 {
    demands.sort_by(f64::total_cmp);
    let mut left = available;
    for (served, demand) in demands.iter().enumerate() {
        let share = left / (demands.len() - served) as f64;
        if *demand > share {
            return share;
        }
        left -= demand;
    }
    available
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_camera_is_thinned_to_what_the_sensors_leave() {
        const PER_DAY: u64 = 20_000_000_000;
        let start = Instant::now();
        let mut budget = WriteBudget::new(PER_DAY, start);
        let (mut readings, mut frames) = (0, 0);

        // For an hour, a sensor of 300 bytes at 100 Hz, and a camera of 1 MB at 10 Hz.
        for tick in 0..360_000 {
            let now = start + Duration::from_millis(10 * tick);
            readings += u64::from(budget.admits(0, 300, false, now));
            if tick % 10 == 0 {
                frames += u64::from(budget.admits(1, 1_000_000, false, now));
            }
        }

        assert_eq!(readings, 360_000);
        let written = readings as f64 * cost_of(300) + frames as f64 * cost_of(1_000_000);
        let allowed = PER_DAY as f64 * (1.0 - RESERVED_FRACTION) / 24.0;
        assert!((0.9..1.01).contains(&(written / allowed)), "{written} of {allowed}");
    }

    #[test]
    fn the_reserve_runs_out_and_fills_again() {
        let start = Instant::now();
        let mut budget = WriteBudget::new(32_000_000, start);
        assert!(budget.take_from_reserve(400_000) && !budget.take_from_reserve(400_000));
        budget.admits(0, 0, false, start + Duration::from_secs(6 * 3600));
        assert!(budget.take_from_reserve(400_000));
    }
}
