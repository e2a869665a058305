use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::{Datagram, Receiver};
use crate::intake::Intake;
use crate::options::Network;
use crate::rate::Rate;
use crate::split::{self, Piece};
use crate::stats::EndpointStats;
use crate::{Format, IngressError, IngressOptions, Reason, Reject};

/// How long to wait for datagrams before checking the stop flag and the kernel's counters.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// How long datagrams are still accepted after the stop.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

pub(crate) struct Job<'a, 'b> {
    pub format: Format,
    pub options: &'a IngressOptions,
    pub sources: &'a [Network],
    pub intake: &'a Intake<'b>,
    pub stats: &'a EndpointStats,
}

impl Job<'_, '_> {
    /// Receives until `stopped`; then what has arrived.
    pub fn run(
        &self,
        receiver: &mut Receiver,
        stopped: &impl Fn() -> bool,
    ) -> Result<(), IngressError> {
        let mut rate = Rate::new(self.options.max_rate);
        let mut last_fallback_poll = Instant::now();
        let mut damaged = 0;
        let failed = IngressError::system(receiver.address(), "receive");
        let mut receive = |timeout| {
            receiver_step(self, receiver, timeout, &mut rate, &mut last_fallback_poll, &mut damaged)
        };
        let result = (|| {
            while !stopped() {
                receive(POLL_TIMEOUT)?;
            }
            let end = Instant::now() + SHUTDOWN_GRACE;
            while receive(Duration::ZERO)? > 0 && Instant::now() < end {}
            Ok(())
        })();
        result.map_err(failed)
    }

    pub fn take(&self, datagram: Datagram<'_>, rate: &mut Rate) {
        let Datagram { source, bytes } = datagram;
        EndpointStats::add(&self.stats.datagrams, 1);
        if !self.sources.is_empty() && !self.sources.iter().any(|net| net.holds(*source.ip())) {
            EndpointStats::add(&self.stats.foreign, 1);
            return;
        }
        if rate.take().is_err() {
            EndpointStats::add(&self.stats.over_rate, 1);
            return;
        }
        split::datagram(self.format, self.options.max_frame, bytes, |piece| {
            let refused = match piece {
                Piece::Whole(bytes) => {
                    self.intake.take(self.format, bytes, self.stats).result.err()
                }
                Piece::Skipped(reject, _) | Piece::Lost(reject) => Some(reject),
            };
            // Never reply: a forged source address would turn us into a reflector.
            if let Some(reject) = refused {
                self.stats.reject(&reject, &source);
            }
        });
    }
}

fn receiver_step(
    job: &Job<'_, '_>,
    receiver: &mut Receiver,
    timeout: Duration,
    rate: &mut Rate,
    last_fallback_poll: &mut Instant,
    damaged: &mut u64,
) -> std::io::Result<usize> {
    let count = receiver.receive(timeout, |datagram| job.take(datagram, rate))?;
    if last_fallback_poll.elapsed() >= POLL_TIMEOUT || timeout.is_zero() {
        *last_fallback_poll = Instant::now();
        job.stats.dropped_by_kernel.store(receiver.dropped(), Ordering::Relaxed);
        let now = receiver.damaged();
        for _ in *damaged..now {
            let reject = Reject::new(Reason::Malformed, "a datagram with a wrong checksum");
            job.stats.reject(&reject, &"the network");
        }
        *damaged = now;
    }
    Ok(count)
}
