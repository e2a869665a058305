//! Congestion control: how much may be sent to a site, and when.
//!
//! TCP alone would fill the link's queues with the backlog, and live samples would wait behind it
//! for seconds. So the backlog is sent a little below the link's capacity, which is estimated in
//! rounds. Each begins with a probe: twice the rate for 50 ms, then a pause that makes up for it.
//! If the probe arrives as quickly as it left, the capacity is higher. If it arrives spread out,
//! that measures the capacity. If even its beginning was queued, the rate was too high. No probe
//! can queue up more than 50 ms.
//!
//! The *rate* is that estimate, and paces only the backlog. The *limit* is the bandwidth that the
//! user allows, and holds for all messages.
//!
//! Times are seconds of a monotonic clock, sizes are bytes.

use std::collections::VecDeque;

/// How long a probe lasts.
const PROBE_S: f64 = 0.05;

/// A probe with the pause after it, which is also the shortest round.
const PROBE_CYCLE_S: f64 = 2.0 * PROBE_S;

/// The spread of a probe is measured between its messages, so it needs several.
const MIN_PROBE_MESSAGES: usize = 3;

/// A probe counts as spread out if it takes this many times as long to arrive as to leave, plus the
/// slack.
const SPREAD_FACTOR: f64 = 1.15;
const SPREAD_SLACK_S: f64 = 0.002;

/// The share of the measured capacity that becomes the rate, so that the link's queue stays empty.
const CAPACITY_SHARE: f64 = 0.85;

/// The factors by which the rate may grow in one round: usually, and soon after congestion.
const MAX_GROWTH: f64 = 1.6;
const MAX_CAREFUL_GROWTH: f64 = 1.08;
const CAREFUL_ROUNDS: u32 = 20;

/// After congestion, the rate falls to this share of what got through.
const CONGESTION_BACKOFF: f64 = 0.8;

/// The share of the rate that stays in any case: after congestion, and after a spread-out probe.
const MIN_SHARE_AFTER_CONGESTION: f64 = 0.5;
const MIN_SHARE_AFTER_PROBE: f64 = 0.9;

/// From this share of the limit on, the limit is taken for the bottleneck.
const AT_LIMIT_SHARE: f64 = 0.95;

/// From this multiple of the limit on, a higher rate would be of no use, so there are no probes.
const MAX_PROBED_LIMITS: f64 = 1.2;

/// This much may be in flight, however low the rate is.
const MIN_WINDOW_BYTES: f64 = 65_536.0;

/// A queueing delay above this means congestion.
const MAX_QUEUE_DELAY_S: f64 = 0.025;

/// What a message may take of the link's time, and its least and greatest size.
const SLICE_S: f64 = 0.01;
const MIN_MESSAGE_BYTES: usize = 1000;
const MAX_MESSAGE_BYTES: usize = 256 << 10;

/// The initial and the lowest rate.
const INITIAL_RATE: f64 = 16_000.0;
const MIN_RATE: f64 = 2_000.0;

/// A link that acknowledges nothing for this long has an outage, although its connection may
/// survive that.
const STALL_S: f64 = 2.0;

/// How long the shortest delay is remembered: clocks drift apart, and routes change.
const MINIMUM_MEMORY_S: f64 = 60.0;

/// Bytes that may be sent now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Allowance {
    pub total: usize,
    /// The part of the total that the backlog may use.
    pub backlog: usize,
}

/// A data message that was sent.
#[derive(Clone, Copy)]
struct SentMessage {
    number: u64,
    sent_at: f64,
    size: f64,
    /// The bytes of all messages up to and including this one.
    cumulative_bytes: f64,
    is_probe: bool,
}

/// An acknowledged message of a probe.
#[derive(Clone, Copy)]
struct ProbeArrival {
    message: SentMessage,
    /// This time is by the receiver's clock.
    arrived_at: f64,
}

/// The minimum of the last minute or two.
struct WindowedMin {
    current: f64,
    previous: f64,
    current_since: f64,
}

impl WindowedMin {
    fn new(now: f64) -> Self {
        Self { current: f64::INFINITY, previous: f64::INFINITY, current_since: now }
    }

    /// Adds a measurement, and returns the minimum.
    fn update(&mut self, now: f64, value: f64) -> f64 {
        if now - self.current_since > MINIMUM_MEMORY_S {
            *self = Self { previous: self.current, ..Self::new(now) };
        }
        self.current = self.current.min(value);
        self.current.min(self.previous)
    }
}

/// The measurements from which the next rate follows.
#[derive(Default)]
struct ProbeRound {
    begun: f64,
    /// The pacer's totals when the round began.
    sent_bytes_before: f64,
    acked_bytes_before: f64,
    /// What was sent of the probe so far.
    probe_messages: usize,
    probe_bytes: f64,
    /// The number of the first message after the probe. The round ends when that has arrived.
    closing_message: Option<u64>,
    first_arrival: Option<ProbeArrival>,
    last_arrival: Option<ProbeArrival>,
    min_queue_delay: Option<f64>,
    /// Whether at some time there was no backlog to send.
    was_idle: bool,
}

impl ProbeRound {
    /// The rate that the probe suggests, if the link has spread it out.
    fn rate_from_spread(&self) -> Option<f64> {
        let first = self.first_arrival?;
        let last = self.last_arrival?;
        let time_to_leave = last.message.sent_at - first.message.sent_at;
        let time_to_arrive = last.arrived_at - first.arrived_at;
        let bytes = last.message.cumulative_bytes - first.message.cumulative_bytes;

        let is_spread = time_to_arrive > SPREAD_FACTOR * time_to_leave + SPREAD_SLACK_S;
        is_spread.then(|| CAPACITY_SHARE * bytes / time_to_arrive)
    }
}

/// The congestion control of one session. The sender asks for an [`Allowance`], and reports each
/// message and each acknowledgement.
pub struct Pacer {
    limit: Option<f64>,
    rate: f64,
    /// When the limit allows the next message.
    limit_due: f64,
    /// When the rate allows the next part of the backlog.
    rate_due: f64,
    /// The unacknowledged messages, oldest first.
    in_flight: VecDeque<SentMessage>,
    sent_bytes: f64,
    acked_bytes: f64,
    /// When the site last sent an acknowledgement, even a repeated one.
    last_ack: f64,
    /// The time of a round trip without queueing delay.
    pub round_trip: f64,
    min_round_trip: WindowedMin,
    /// The shortest one-way delay, which includes the offset between the two clocks.
    min_delay: WindowedMin,
    round: ProbeRound,
    /// For how many more rounds the rate grows slowly, since it was too high.
    careful_rounds: u32,
}

impl Pacer {
    pub fn new(limit: Option<u64>, now: f64) -> Self {
        Self {
            limit: limit.map(|limit| limit as f64),
            rate: INITIAL_RATE,
            limit_due: now,
            rate_due: now,
            in_flight: VecDeque::new(),
            sent_bytes: 0.0,
            acked_bytes: 0.0,
            last_ack: now,
            round_trip: 0.0,
            min_round_trip: WindowedMin::new(now),
            min_delay: WindowedMin::new(now),
            round: ProbeRound { begun: now, ..ProbeRound::default() },
            careful_rounds: 0,
        }
    }

    /// How large the next message may be.
    pub fn allowance(&self, now: f64) -> Allowance {
        let unacked = self.sent_bytes - self.acked_bytes;

        // Live samples do not wait for the rate: the link's capacity may never have been probed.
        let window = (2.0 * self.rate * (self.round_trip + PROBE_S)).max(MIN_WINDOW_BYTES);
        if now < self.limit_due || unacked >= window {
            return Allowance::default();
        }
        let room = ((window - unacked) as usize).max(MIN_MESSAGE_BYTES);
        let total = message_bytes_at(self.limit.unwrap_or(f64::INFINITY)).min(room);

        let backlog_window =
            self.rate * (self.round_trip + PROBE_CYCLE_S) + 2.0 * MIN_MESSAGE_BYTES as f64;
        let is_backlog_due =
            (now >= self.rate_due && unacked < backlog_window) || self.in_flight.is_empty();
        let backlog = if is_backlog_due { message_bytes_at(self.rate).min(total) } else { 0 };
        Allowance { total, backlog }
    }

    /// When the allowance grows, unless an acknowledgement comes first.
    pub fn due(&self, now: f64) -> Option<f64> {
        [self.limit_due, self.rate_due].into_iter().filter(|due| *due > now).reduce(f64::min)
    }

    /// When the oldest unacknowledged message was sent.
    pub fn waits_since(&self) -> Option<f64> {
        self.in_flight.front().map(|message| message.sent_at)
    }

    /// Whether the oldest message in flight should have been acknowledged long ago.
    pub fn is_stalled(&self, now: f64) -> bool {
        let Some(oldest) = self.in_flight.front() else { return false };
        let expected =
            oldest.sent_at.max(self.last_ack) + self.round_trip + oldest.size / self.rate;
        now > expected + STALL_S
    }

    /// When a message was sent, unless it is acknowledged already.
    pub fn sent_at(&self, number: u64) -> Option<f64> {
        let position =
            self.in_flight.binary_search_by_key(&number, |message| message.number).ok()?;
        Some(self.in_flight[position].sent_at)
    }

    /// Whether the limit is what holds samples back, not the link.
    pub fn is_at_limit(&self) -> bool {
        self.limit.is_some_and(|limit| self.rate >= AT_LIMIT_SHARE * limit)
    }

    /// Charges bytes to the limit. [`Self::on_sent`] does that for data messages.
    pub fn charge(&mut self, now: f64, size: f64) {
        if let Some(limit) = self.limit {
            // The due time may lag a little, which lets a thread that overslept catch up.
            self.limit_due = self.limit_due.max(now - 2.0 * SLICE_S) + size / limit;
        }
    }

    /// Notes a message that was sent. `has_backlog` says whether older samples are waiting.
    pub fn on_sent(&mut self, now: f64, number: u64, size: f64, has_backlog: bool) {
        self.charge(now, size);

        let is_limited = self.limit.is_some_and(|limit| self.rate >= MAX_PROBED_LIMITS * limit);
        let is_probe = self.round.closing_message.is_none() && has_backlog && !is_limited;
        let pause = if is_probe {
            self.add_to_probe(number, size)
        } else {
            self.round.closing_message.get_or_insert(number);
            size / self.rate
        };
        self.round.was_idle |= !has_backlog;

        // Neither messages on an idle link nor a burst of live samples delay the backlog further.
        let pause_start = if self.in_flight.is_empty() {
            now
        } else {
            self.rate_due.clamp(now - SLICE_S, now + PROBE_CYCLE_S)
        };
        self.rate_due = pause_start + pause;

        self.sent_bytes += size;
        self.in_flight.push_back(SentMessage {
            number,
            sent_at: now,
            size,
            cumulative_bytes: self.sent_bytes,
            is_probe,
        });
    }

    /// Counts a message as part of the probe, and returns how long the backlog pauses after it.
    fn add_to_probe(&mut self, number: u64, size: f64) -> f64 {
        let round = &mut self.round;
        round.probe_messages += 1;
        round.probe_bytes += size;

        // A probe goes at twice the rate. The other half of its time is made up for at its end.
        let mut pause = size / self.rate / 2.0;
        let is_complete = round.probe_messages >= MIN_PROBE_MESSAGES
            && round.probe_bytes >= 2.0 * self.rate * PROBE_S;
        if is_complete {
            round.closing_message = Some(number + 1);
            pause += round.probe_bytes / self.rate / 2.0;
        }
        pause
    }

    /// Notes that all messages up to one are acknowledged. `arrived_at` is when that one arrived,
    /// by the receiver's clock.
    pub fn on_ack(&mut self, now: f64, number: u64, arrived_at: f64) {
        self.last_ack = now;
        let count = self.in_flight.partition_point(|message| message.number <= number);
        let Some(message) = self.in_flight.drain(..count).next_back() else { return };
        self.acked_bytes = message.cumulative_bytes;
        self.round_trip = self.min_round_trip.update(now, now - message.sent_at);

        // The offset between the clocks is in both delays, and cancels out.
        let delay = arrived_at - message.sent_at;
        let min_delay = self.min_delay.update(now, delay);
        let queue_delay = delay - min_delay - message.size / self.rate;

        let round = &mut self.round;
        let is_of_earlier_round = message.cumulative_bytes <= round.sent_bytes_before;
        if is_of_earlier_round {
            return;
        }
        round.min_queue_delay = Some(round.min_queue_delay.unwrap_or(queue_delay).min(queue_delay));
        if message.is_probe {
            let arrival = ProbeArrival { message, arrived_at };
            round.first_arrival.get_or_insert(arrival);
            round.last_arrival = Some(arrival);
        }

        let is_closed = round.closing_message.is_some_and(|closing| number >= closing);
        if is_closed && now - round.begun >= PROBE_CYCLE_S {
            self.rate = self.next_rate(now).max(MIN_RATE);
            self.round = ProbeRound {
                begun: now,
                sent_bytes_before: self.sent_bytes,
                acked_bytes_before: self.acked_bytes,
                ..ProbeRound::default()
            };
        }
    }

    /// Evaluates the round that ends now.
    fn next_rate(&mut self, now: f64) -> f64 {
        let round = &self.round;
        let rate = self.rate;
        let duration = now - round.begun;
        let send_rate = (self.sent_bytes - round.sent_bytes_before) / duration;
        let delivery_rate = (self.acked_bytes - round.acked_bytes_before) / duration;

        let is_congested = round.min_queue_delay.is_some_and(|delay| delay > MAX_QUEUE_DELAY_S);
        if is_congested {
            self.careful_rounds = CAREFUL_ROUNDS;
            let reduced = CONGESTION_BACKOFF * rate.min(delivery_rate);
            return reduced.max(MIN_SHARE_AFTER_CONGESTION * rate);
        }

        self.careful_rounds = self.careful_rounds.saturating_sub(1);
        let growth = if self.careful_rounds > 0 { MAX_CAREFUL_GROWTH } else { MAX_GROWTH };
        let max_rate = rate * growth;
        let probed = if round.was_idle {
            rate
        } else if let Some(measured) = round.rate_from_spread() {
            measured.clamp(MIN_SHARE_AFTER_PROBE * rate, max_rate)
        } else {
            // A rate that the sender does not reach has not been tested.
            max_rate.min(rate.max(2.0 * send_rate))
        };

        // The capacity is at least what the link has just delivered.
        probed.max(CAPACITY_SHARE * delivery_rate)
    }
}

/// The size of a message that takes one slice of the link's time at this rate.
fn message_bytes_at(rate: f64) -> usize {
    ((rate * SLICE_S) as usize).clamp(MIN_MESSAGE_BYTES, MAX_MESSAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a minute with an endless backlog and a live sample every 20 ms, over a link with
    /// an unbounded queue. Returns the rate in its second half, and the longest delay of a live
    /// sample.
    fn simulate_minute(
        capacity_at: impl Fn(f64) -> f64,
        delay: f64,
        limit: Option<u64>,
    ) -> (f64, f64) {
        let mut pacer = Pacer::new(limit, 0.0);
        let mut link_free_at = 0.0_f64;
        let mut number = 0;
        let mut next_live_at = 0.0;
        let mut worst = 0.0_f64;
        let mut second_half_bytes = 0.0;
        let mut acks: VecDeque<(u64, f64)> = VecDeque::new();
        for tick in 0..600_000 {
            let now = f64::from(tick) / 10_000.0;
            while let Some((number, arrived_at)) =
                acks.pop_front_if(|(_, arrived_at)| *arrived_at + delay <= now)
            {
                // The receiver's clock has an offset.
                pacer.on_ack(now, number, arrived_at + 1234.5);
            }
            let allowance = pacer.allowance(now);
            let is_live = next_live_at <= now && allowance.total > 0;
            if is_live || allowance.backlog > 0 {
                let size = if is_live { 150.0 } else { allowance.backlog as f64 };
                number += 1;
                link_free_at = link_free_at.max(now) + size / capacity_at(now);
                pacer.on_sent(now, number, size, true);
                acks.push_back((number, link_free_at + delay));
                second_half_bytes += if now >= 30.0 { size } else { 0.0 };
            }
            if is_live {
                // A link that has become slower builds a queue before the sender can notice.
                let is_settled = capacity_at(now) == capacity_at((now - 10.0).max(0.0));
                if is_settled {
                    worst = worst.max(link_free_at - next_live_at);
                }
                next_live_at += 0.02;
            }
        }
        (second_half_bytes / 30.0, worst)
    }

    #[test]
    fn old_samples_take_most_of_any_link_and_live_ones_do_not_wait_for_them() {
        for carries in [64e3, 250e3, 1.25e6, 12.5e6, 125e6] {
            for delay in [0.0005, 0.02, 0.3] {
                let (rate, worst) = simulate_minute(|_| carries, delay, None);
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
            let (rate, worst) =
                simulate_minute(|now| if now < 15.0 { before } else { after }, 0.3, None);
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
                let (rate, worst) = simulate_minute(|_| 12.5e6, delay, Some(limit));
                let is_near = (rate / limit as f64 - 1.0).abs() < 0.02;
                assert!(is_near && worst < 0.1, "{limit} B/s, {delay} s: {rate} B/s, {worst} s");
            }
        }
    }
}
