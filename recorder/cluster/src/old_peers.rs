//! Keeps a recorder that has lost its disk from founding a second cluster at its old address.
//!
//! Its service starts it with the same command as on the first day, so nothing but the calls of its
//! *old peers* tells it of its cluster. They try its address five times a second.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::rpc::{Handshaker, Stream};

const LISTEN_TIME: Duration = Duration::from_millis(600);

/// Listens for a moment, and returns the address of a recorder that calls from an existing
/// cluster. `handshaker` must name no cluster, so that no joining recorder learns one from it.
pub async fn listen(listener: &TcpListener, handshaker: Arc<Handshaker>) -> Option<String> {
    handshaker.expect_old_peers();
    let end = Instant::now() + LISTEN_TIME;
    let mut handshakes = JoinSet::new();
    while handshaker.old_peer().is_none() {
        tokio::select! {
            Ok((stream, _)) = listener.accept() => {
                let handshaker = handshaker.clone();
                // The connection is closed after the handshake, and its caller tries again.
                handshakes.spawn(async move { Stream::accept(stream, &handshaker).await.is_ok() });
            }
            Some(_) = handshakes.join_next() => {}
            () = sleep_until(end) => break,
        }
    }
    handshaker.old_peer()
}

/// Why a recorder that has just founded a cluster takes no writes: an old peer has found it late.
pub fn refusal(peer: &str) -> String {
    format!(
        "{peer} of another cluster looks for a recorder at this address: if this one has lost its \
         disk, stop it, move its folder aside, and start it with --join {peer}; then import the rows \
         that it has taken meanwhile"
    )
}
