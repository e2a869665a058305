//! What distributed queries need of a cluster. The layer that replicates the store implements it.

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;

use super::assign::DataLocation;

/// The gRPC header in which the coordinator of a query sends its [`Peers::reached`]. A worker
/// passes that to [`Peers::show`] before it reads, so that it sees all that the coordinator would.
pub(super) const POSITION_HEADER: &str = "tidewire-reached";

/// The recorders that replicate the same rows.
pub trait Peers: Debug + Send + Sync {
    /// The addresses of those that can take part now, including this one.
    fn places(&self) -> Vec<String>;

    /// Connects to a peer, which passes its end to [`receive`](crate::PeerListener::receive).
    ///
    /// # Errors
    /// The peer is unreachable.
    fn visit(&self, place: &str) -> io::Result<TcpStream>;

    /// The smallest row count for which a distributed scan is faster than a local one.
    fn worth(&self) -> u64 {
        1 << 20
    }

    /// Whether the peers would make a scan of so many rows faster.
    #[doc(hidden)]
    fn pays_for(&self, rows: u64) -> bool {
        rows >= self.worth()
    }

    /// The time ranges that only some recorders store.
    fn homes(&self) -> Vec<DataLocation> {
        Vec::new()
    }

    /// This recorder's position in the replicated log.
    fn reached(&self) -> u64;

    /// Makes the log up to a position visible in this recorder's files. Returns `false` on timeout.
    fn show(&self, reached: u64) -> bool;

    /// Waits until this recorder has all that any peer has now, so that reads are monotonic.
    fn catch_up(&self);

    /// Reports a failed peer: the list of live peers must be refreshed.
    fn forget(&self);
}
