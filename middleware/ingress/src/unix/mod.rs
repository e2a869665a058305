//! Accepts the clients of a Unix domain socket.
//!
//! The `listener` owns the socket and its file, and `peer` decides who may connect. Each
//! `connection` gets a thread, so that a client whose topic is full waits alone.

mod connection;
mod listener;
mod peer;
mod replies;

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::SocketType;

pub(crate) use connection::Connection;
pub(crate) use listener::Listener;

use crate::intake::Intake;
use crate::stats::EndpointStats;
use crate::{Format, IngressError, IngressOptions, Reason, Reject};
use peer::AllowedPeers;

/// The longest sleep between checks of the stop flag.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SocketKind {
    /// A stream of bytes, in which a frame or line may span several reads.
    Stream,
    /// A sequence of packets, each with whole frames or lines.
    Packets,
}

impl SocketKind {
    pub fn socket_type(self) -> SocketType {
        match self {
            Self::Stream => SocketType::STREAM,
            Self::Packets => SocketType::SEQPACKET,
        }
    }
}

/// Accepts clients until `stopped`, and returns when all their connections have ended.
pub(crate) fn serve(
    listener: &Listener,
    format: Format,
    options: &IngressOptions,
    intake: &Intake<'_>,
    stats: &EndpointStats,
    stopped: &(impl Fn() -> bool + Sync),
) -> Result<(), IngressError> {
    let admission = Admission {
        allowed_peers: AllowedPeers::new(options),
        max_connections: options.max_connections,
        connected: AtomicUsize::new(0),
    };
    std::thread::scope(|scope| {
        let mut client_number = 0_u64;
        while let Some(accepted) = next_client(listener, stopped) {
            let fd = match accepted {
                Ok(fd) => fd,
                // Descriptors or memory have run out. Queued clients may be accepted later.
                Err(error) => {
                    let text = format!("cannot accept a client: {error}");
                    stats.reject(&Reject::new(Reason::Peer, text), &"accept");
                    std::thread::sleep(POLL_TIMEOUT);
                    continue;
                }
            };
            EndpointStats::add(&stats.connections, 1);
            client_number += 1;

            let connection = Connection::new(fd, listener.kind(), format, options);
            let permit = match admission.admit(connection.fd()) {
                Ok(permit) => permit,
                Err(reject) => {
                    connection.reject_client(&reject, stats);
                    continue;
                }
            };

            let thread = std::thread::Builder::new().name(format!("ingress-{client_number}"));
            let spawned = thread.spawn_scoped(scope, move || {
                let _permit = permit;
                connection.serve(intake, stats, stopped);
            });
            if let Err(error) = spawned {
                let text = format!("cannot start a thread for a client: {error}");
                stats.reject(&Reject::new(Reason::Peer, text), &"accept");
            }
        }
    });
    Ok(())
}

/// Decides whether a new client is served.
struct Admission {
    allowed_peers: AllowedPeers,
    max_connections: usize,
    connected: AtomicUsize,
}

impl Admission {
    fn admit(&self, client: BorrowedFd<'_>) -> Result<ConnectionPermit<'_>, Reject> {
        self.allowed_peers.check(client)?;

        // Only the accepting thread adds to the count, so it cannot rise between these two steps.
        if self.connected.load(Ordering::Acquire) >= self.max_connections {
            let text = format!("{} clients are connected (max_connections)", self.max_connections);
            return Err(Reject::new(Reason::Peer, text));
        }
        self.connected.fetch_add(1, Ordering::AcqRel);
        Ok(ConnectionPermit { connected: &self.connected })
    }
}

/// Counts towards `max_connections` until it is dropped, however the client's thread ends.
struct ConnectionPermit<'a> {
    connected: &'a AtomicUsize,
}

impl Drop for ConnectionPermit<'_> {
    fn drop(&mut self) {
        self.connected.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Waits for a client. Returns `None` once `stopped`, but only after the clients that have
/// connected before the stop.
fn next_client(listener: &Listener, stopped: &impl Fn() -> bool) -> Option<Result<OwnedFd, Errno>> {
    loop {
        match listener.accept() {
            Ok(fd) => return Some(Ok(fd)),
            Err(Errno::INTR | Errno::CONNABORTED) => {}
            Err(_) if stopped() => return None,
            Err(Errno::AGAIN) => wait(listener.as_fd(), PollFlags::IN),
            Err(error) => return Some(Err(error)),
        }
    }
}

/// Waits for `events` on a socket, at most [`POLL_TIMEOUT`].
fn wait(fd: BorrowedFd<'_>, events: PollFlags) {
    let timeout = Timespec { tv_sec: 0, tv_nsec: POLL_TIMEOUT.as_nanos() as i64 };
    // A signal only ends the wait early, and the caller tries its operation again in any case.
    let _ = poll(&mut [PollFd::from_borrowed_fd(fd, events)], Some(&timeout));
}
