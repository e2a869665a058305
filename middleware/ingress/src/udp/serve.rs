//! The thread of a UDP endpoint: filters datagrams by sender and rate, cuts them into frames or
//! lines, and passes those on. Whatever is dropped on the way is counted.

use std::io;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{Datagram, Receiver};
use crate::intake::Intake;
use crate::options::Ipv4Network;
use crate::rate::RateLimiter;
use crate::split::{self, Piece};
use crate::stats::EndpointStats;
use crate::{Format, IngressError, IngressOptions, Reject};

/// How long to wait for datagrams before checking the stop flag and the kernel's counters.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// How long datagrams are still accepted after the stop.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

pub(crate) struct DatagramServer<'a, 'b> {
    pub format: Format,
    pub options: &'a IngressOptions,
    /// The accepted senders. If there are none, all are accepted.
    pub sources: &'a [Ipv4Network],
    pub intake: &'a Intake<'b>,
    pub stats: &'a EndpointStats,
}

impl DatagramServer<'_, '_> {
    /// Receives until `stopped`. What has arrived by then is still taken.
    pub fn run(
        &self,
        receiver: &mut Receiver,
        stopped: &impl Fn() -> bool,
    ) -> Result<(), IngressError> {
        self.receive_until(receiver, stopped)
            .map_err(IngressError::system(receiver.address(), "receive"))
    }

    fn receive_until(
        &self,
        receiver: &mut Receiver,
        stopped: &impl Fn() -> bool,
    ) -> io::Result<()> {
        let mut rate = RateLimiter::new(self.options.max_rate);
        let mut losses = LossReporter { reported_at: Instant::now(), reported_damaged: 0 };
        while !stopped() {
            receiver.receive(POLL_TIMEOUT, |datagram| self.handle_datagram(datagram, &mut rate))?;
            if losses.reported_at.elapsed() >= POLL_TIMEOUT {
                losses.report(receiver, self.stats);
            }
        }

        // The deadline keeps a sender that never pauses from holding up the stop.
        let deadline = Instant::now() + SHUTDOWN_GRACE;
        loop {
            let count = receiver
                .receive(Duration::ZERO, |datagram| self.handle_datagram(datagram, &mut rate))?;
            losses.report(receiver, self.stats);
            if count == 0 || Instant::now() >= deadline {
                return Ok(());
            }
        }
    }

    pub fn handle_datagram(&self, datagram: Datagram<'_>, rate: &mut RateLimiter) {
        let Datagram { source, bytes } = datagram;
        EndpointStats::add(&self.stats.datagrams, 1);

        let is_accepted = self.sources.is_empty()
            || self.sources.iter().any(|network| network.contains(*source.ip()));
        if !is_accepted {
            EndpointStats::add(&self.stats.foreign, 1);
            return;
        }
        if rate.take().is_err() {
            EndpointStats::add(&self.stats.over_rate, 1);
            return;
        }

        split::datagram(self.format, self.options.max_frame, bytes, |piece| {
            let result = match piece {
                Piece::Whole(bytes) => self.intake.ingest(self.format, bytes, self.stats).result,
                Piece::Skipped(reject, _) | Piece::Lost(reject) => Err(reject),
            };
            // Never reply: a forged source address would turn us into a reflector.
            if let Err(reject) = result {
                self.stats.reject(&reject, &source);
            }
        });
    }
}

/// Copies a receiver's counts of dropped and damaged datagrams to the endpoint's counters.
struct LossReporter {
    reported_at: Instant,
    reported_damaged: u64,
}

impl LossReporter {
    fn report(&mut self, receiver: &Receiver, stats: &EndpointStats) {
        self.reported_at = Instant::now();
        stats.dropped_by_kernel.store(receiver.dropped(), Ordering::Relaxed);

        let damaged = receiver.damaged();
        for _ in self.reported_damaged..damaged {
            stats.reject(&Reject::malformed("a datagram with a wrong checksum"), &"the network");
        }
        self.reported_damaged = damaged;
    }
}
