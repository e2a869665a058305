//! Congestion control: how much may be sent to a site, and when.
//!
//! TCP alone would fill the link's queues with the backlog, and live samples would wait behind it for seconds. So the backlog is
//! sent a little below the link's capacity, which is estimated in rounds. Each begins with a probe: twice the rate for 50 ms, then
//! a pause that makes up for it. If the probe arrives as quickly as it left, the capacity is higher. If it arrives spread out, that
//! measures the capacity. If even its beginning was queued, the rate was too high. No probe can queue up more than 50 ms.
//!
//! Times are seconds of a monotonic clock, sizes are bytes.

use std::collections::VecDeque;

const PROBE_S: f64 = 0.05;

/// A queueing delay above this means congestion.
const MAX_QUEUE_DELAY_S: f64 = 0.025;

/// What a message may take of the link's time, and its least and greatest size.
const SLICE_S: f64 = 0.01;
const MIN_MESSAGE_BYTES: usize = 1000;
const MAX_MESSAGE_BYTES: usize = 256 << 10;

/// The initial and the lowest rate.
const INITIAL_RATE: f64 = 16_000.0;
const MIN_RATE: f64 = 2_000.0;

/// A link that acknowledges nothing for this long has an outage, although its connection may survive that.
const STALL_S: f64 = 2.0;

/// How long the shortest delay is remembered: clocks drift apart, and routes change.
const MIN_WINDOW_S: f64 = 60.0;

/// Bytes that may be sent now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Allowance {
    pub all: usize,
    /// Of these, for the backlog.
    pub old: usize,
}

#[derive(Clone, Copy)]
struct Flight {
    number: u64,
    left: f64,
    size: f64,
    /// Bytes of all messages up to this one.
    total: f64,
    is_probe: bool,
}

/// The minimum of the last minute or two.
struct WindowedMin([f64; 2], f64);

impl WindowedMin {
    fn note(&mut self, now: f64, value: f64) -> f64 {
        if now - self.1 > MIN_WINDOW_S {
            *self = Self([f64::INFINITY, self.0[0]], now);
        }
        self.0[0] = self.0[0].min(value);
        self.0[0].min(self.0[1])
    }
}

#[derive(Default)]
struct Round {
    begun: f64,
    /// Bytes that had left and arrived by then.
    sent: f64,
    arrived: f64,
    /// Messages and bytes of the probe so far.
    probe: (usize, f64),
    /// The first message after the probe. The round ends when it has arrived.
    last: Option<u64>,
    /// The probe's first and last acknowledged message, and when they arrived by the receiver's clock.
    ends: Option<[(Flight, f64); 2]>,
    /// The shortest queueing delay.
    queued: Option<f64>,
    /// At some time there was no backlog to send.
    was_idle: bool,
}

pub struct Pacer {
    limit: Option<f64>,
    rate: f64,
    /// When the limit allows more, and when the rate does.
    limit_due: f64,
    rate_due: f64,
    flights: VecDeque<Flight>,
    sent: f64,
    arrived: f64,
    /// When the site last sent an acknowledgement, even a repeated one.
    last_ack: f64,
    /// Without queueing delay.
    pub round_trip: f64,
    trips: WindowedMin,
    delays: WindowedMin,
    round: Round,
    /// Rounds in which the rate grows slowly, since it was too high.
    careful: u32,
}

impl Pacer {
    pub fn new(limit: Option<u64>, now: f64) -> Self {
        Self {
            limit: limit.map(|limit| limit as f64),
            rate: INITIAL_RATE,
            limit_due: now,
            rate_due: now,
            flights: VecDeque::new(),
            sent: 0.0,
            arrived: 0.0,
            last_ack: now,
            round_trip: 0.0,
            trips: WindowedMin([f64::INFINITY; 2], now),
            delays: WindowedMin([f64::INFINITY; 2], now),
            round: Round { begun: now, ..Round::default() },
            careful: 0,
        }
    }

    pub fn allowance(&self, now: f64) -> Allowance {
        let slice =
            |rate: f64| ((rate * SLICE_S) as usize).clamp(MIN_MESSAGE_BYTES, MAX_MESSAGE_BYTES);
        let (flying, limit) = (self.sent - self.arrived, self.limit.unwrap_or(f64::INFINITY));
        // Live samples do not wait for the rate: the link's capacity may never have been probed.
        let window = (2.0 * self.rate * (self.round_trip + PROBE_S)).max(65_536.0);
        if now < self.limit_due || flying >= window {
            return Allowance::default();
        }
        let all = slice(limit).min(((window - flying) as usize).max(MIN_MESSAGE_BYTES));
        let window = self.rate * (self.round_trip + 2.0 * PROBE_S) + 2.0 * MIN_MESSAGE_BYTES as f64;
        let is_due = now >= self.rate_due && flying < window || self.flights.is_empty();
        Allowance { all, old: if is_due { slice(self.rate).min(all) } else { 0 } }
    }

    /// When the allowance grows, unless an acknowledgement comes first.
    pub fn due(&self, now: f64) -> Option<f64> {
        [self.limit_due, self.rate_due].into_iter().filter(|due| *due > now).reduce(f64::min)
    }

    /// When the oldest unacknowledged message was sent.
    pub fn waits_since(&self) -> Option<f64> {
        self.flights.front().map(|flight| flight.left)
    }

    /// Whether the oldest message in flight should have been acknowledged long ago.
    pub fn is_stalled(&self, now: f64) -> bool {
        self.flights.front().is_some_and(|oldest| {
            let expected =
                oldest.left.max(self.last_ack) + self.round_trip + oldest.size / self.rate;
            now > expected + STALL_S
        })
    }

    /// When a message was sent, unless it is acknowledged already.
    pub fn sent_at(&self, number: u64) -> Option<f64> {
        let at = self.flights.binary_search_by_key(&number, |flight| flight.number).ok()?;
        Some(self.flights[at].left)
    }

    /// Whether the limit is what holds samples back, not the link.
    pub fn is_at_limit(&self) -> bool {
        self.limit.is_some_and(|limit| self.rate >= 0.95 * limit)
    }

    /// Charges bytes other than data messages to the limit.
    pub fn charge(&mut self, now: f64, size: f64) {
        if let Some(limit) = self.limit {
            // Lets a thread that overslept catch up.
            self.limit_due = self.limit_due.max(now - 2.0 * SLICE_S) + size / limit;
        }
    }

    /// A message was sent. `has_backlog` says whether older samples are waiting.
    pub fn sent(&mut self, now: f64, number: u64, size: f64, has_backlog: bool) {
        self.charge(now, size);
        let round = &mut self.round;
        let is_limited = self.limit.is_some_and(|limit| self.rate >= 1.2 * limit);
        let is_probe = round.last.is_none() && has_backlog && !is_limited;
        let mut cost = size / self.rate;
        if is_probe {
            round.probe = (round.probe.0 + 1, round.probe.1 + size);
            cost /= 2.0;
            if round.probe.0 >= 3 && round.probe.1 >= 2.0 * self.rate * PROBE_S {
                round.last = Some(number + 1);
                cost += round.probe.1 / self.rate / 2.0;
            }
        } else {
            round.last.get_or_insert(number);
        }
        round.was_idle |= !has_backlog;
        // Neither messages on an idle link nor a burst of live samples delay the backlog further.
        let from = if self.flights.is_empty() {
            now
        } else {
            self.rate_due.clamp(now - SLICE_S, now + 2.0 * PROBE_S)
        };
        self.rate_due = from + cost;
        self.sent += size;
        self.flights.push_back(Flight { number, left: now, size, total: self.sent, is_probe });
    }

    /// All messages up to one are acknowledged; that one arrived at `then` by the receiver's clock.
    pub fn arrived(&mut self, now: f64, number: u64, then: f64) {
        self.last_ack = now;
        let count = self.flights.partition_point(|flight| flight.number <= number);
        let Some(flight) = self.flights.drain(..count).next_back() else { return };
        self.arrived = flight.total;
        self.round_trip = self.trips.note(now, now - flight.left);
        let delay = then - flight.left;
        let queued = delay - self.delays.note(now, delay) - flight.size / self.rate;
        let round = &mut self.round;
        if flight.total <= round.sent {
            return;
        }
        round.queued = Some(round.queued.map_or(queued, |least| least.min(queued)));
        if flight.is_probe {
            round.ends =
                Some([round.ends.map_or((flight, then), |[first, _]| first), (flight, then)]);
        }
        if round.last.is_some_and(|last| number >= last) && now - round.begun >= 2.0 * PROBE_S {
            self.rate = self.next_rate(now).max(MIN_RATE);
            self.round =
                Round { begun: now, sent: self.sent, arrived: self.arrived, ..Round::default() };
        }
    }

    fn next_rate(&mut self, now: f64) -> f64 {
        let (round, rate) = (&self.round, self.rate);
        let lasted = now - round.begun;
        let (sent, arrived) =
            ((self.sent - round.sent) / lasted, (self.arrived - round.arrived) / lasted);
        if round.queued.is_some_and(|queued| queued > MAX_QUEUE_DELAY_S) {
            self.careful = 20;
            return (0.8 * rate.min(arrived)).max(0.5 * rate);
        }
        self.careful = self.careful.saturating_sub(1);
        let max = rate * if self.careful > 0 { 1.08 } else { 1.6 };
        let probed = match round.ends {
            _ if round.was_idle => rate,
            Some([(first, from), (last, until)])
                if until - from > 1.15 * (last.left - first.left) + 0.002 =>
            {
                (0.85 * (last.total - first.total) / (until - from)).clamp(0.9 * rate, max)
            }
            // A rate that the sender does not reach has not been tested.
            _ => max.min(rate.max(2.0 * sent)),
        };
        probed.max(0.85 * arrived)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a minute with an endless backlog and a live sample every 20 ms, over a link with an unbounded queue. Returns the
    /// rate in its second half, and the longest delay of a live sample.
    fn minute(carries: impl Fn(f64) -> f64, delay: f64, limit: Option<u64>) -> (f64, f64) {
        let mut pacer = Pacer::new(limit, 0.0);
        let (mut free, mut number, mut live, mut worst, mut half) = (0.0_f64, 0, 0.0, 0.0_f64, 0.0);
        let mut acks: VecDeque<(u64, f64)> = VecDeque::new();
        for tick in 0..600_000 {
            let now = f64::from(tick) / 10_000.0;
            while let Some((number, then)) = acks.pop_front_if(|(_, then)| *then + delay <= now) {
                // The receiver's clock has an offset.
                pacer.arrived(now, number, then + 1234.5);
            }
            let allowance = pacer.allowance(now);
            let is_live = live <= now && allowance.all > 0;
            if is_live || allowance.old > 0 {
                let size = if is_live { 150.0 } else { allowance.old as f64 };
                (number, free) = (number + 1, free.max(now) + size / carries(now));
                pacer.sent(now, number, size, true);
                acks.push_back((number, free + delay));
                half += if now >= 30.0 { size } else { 0.0 };
            }
            if is_live {
                // A link that has become slower builds a queue before the sender can notice.
                let is_settled = carries(now) == carries((now - 10.0).max(0.0));
                (worst, live) =
                    (worst.max(if is_settled { free - live } else { 0.0 }), live + 0.02);
            }
        }
        (half / 30.0, worst)
    }

    #[test]
    fn old_samples_take_most_of_any_link_and_live_ones_do_not_wait_for_them() {
        for carries in [64e3, 250e3, 1.25e6, 12.5e6, 125e6] {
            for delay in [0.0005, 0.02, 0.3] {
                let (rate, worst) = minute(|_| carries, delay, None);
                assert!(
                    rate > 0.7 * carries && worst < 0.1,
                    "{carries} B/s, {delay} s: {rate} B/s, {worst} s"
                );
            }
        }
    }

    #[test]
    fn the_rate_follows_a_link_that_changes() {
        for (before, after) in [(1.25e6, 250e3), (250e3, 1.25e6)] {
            let (rate, worst) = minute(|now| if now < 15.0 { before } else { after }, 0.3, None);
            assert!(
                rate > 0.6 * after && worst < 0.1,
                "{before} to {after}: {rate} B/s, {worst} s"
            );
        }
    }

    #[test]
    fn a_limit_is_kept_and_used() {
        for limit in [32_000, 250_000, 5_000_000] {
            for delay in [0.0005, 0.02, 0.3] {
                let (rate, worst) = minute(|_| 12.5e6, delay, Some(limit));
                let is_near = (rate / limit as f64 - 1.0).abs() < 0.02;
                assert!(is_near && worst < 0.1, "{limit} B/s, {delay} s: {rate} B/s, {worst} s");
            }
        }
    }
}
