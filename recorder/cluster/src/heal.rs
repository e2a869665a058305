//! Healing: a recorder with damaged files replaces its recording with that of a good replica, and keeps its log.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::repair::ASIDE;
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::sleep;

use crate::error::text;
use crate::proposer::Proposer;
use crate::raft::Raft;
use crate::raft::log::Log;
use crate::rpc::{Peer, Request, Response};
use crate::snapshot::{self, Purpose};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Pause after no peer could send its files.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How long a source may take to build its snapshot.
const SAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Requests a snapshot from the peers whenever the scrub has found damage.
pub async fn watch(proposer: Arc<Proposer>, store: Arc<Store>, log: Log) {
    let mut reported = String::new();
    loop {
        sleep(POLL_INTERVAL).await;
        if proposer.others().is_empty() || block_in_place(|| snapshot::damage(&store)).is_none() {
            continue;
        }
        // The snapshot is a little older than the log, which must reach back to it.
        let pinned = log.pin(proposer.node_id, 0);
        let mut reasons = Vec::new();
        for (address, peer) in proposer.others() {
            let (node, own) = (proposer.node_id, &proposer.handshaker.name);
            let reason = loop {
                match peer.request(Request::Heal { node, address: own.clone() }).await {
                    Ok(Response::Failed { what }) => break what,
                    Ok(_) => sleep(POLL_INTERVAL).await,
                    Err(error) => break error.to_string(),
                }
            };
            reasons.push(format!("{address}: {reason}"));
        }
        log.release(pinned);
        if proposer.raft.metrics().borrow().running_state.is_err() {
            return;
        }
        let reasons = reasons.join("; ");
        if reasons != reported {
            tracing::warn!("no other recorder can replace the damaged files yet ({reasons})");
            reported = reasons;
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Snapshots being sent to damaged recorders.
#[derive(Default)]
pub struct Transfers(Mutex<HashMap<u64, Transfer>>);

/// The task that sends them, and its result.
type Transfer = JoinHandle<Option<Result<(), String>>>;

impl Transfers {
    /// Starts a transfer unless one is running. A finished one is an error: a recorder that still polls was not healed by it.
    pub async fn poll(
        &self,
        proposer: &Arc<Proposer>,
        store: &Arc<Store>,
        log: &Log,
        node: u64,
        address: String,
    ) -> Result<(), String> {
        let ended = {
            let mut all = self.0.lock();
            let start = || {
                let peer = Peer::new(address, Some(node), proposer.handshaker.clone());
                proposer.link.tasks.spawn(send(
                    proposer.raft.clone(),
                    store.clone(),
                    log.clone(),
                    peer,
                ))
            };
            let is_finished = all.entry(node).or_insert_with(start).is_finished();
            if is_finished { all.remove(&node) } else { None }
        };
        let Some(ended) = ended else { return Ok(()) };
        Err(ended
            .await
            .ok()
            .flatten()
            .and_then(Result::err)
            .unwrap_or("its files were sent before".into()))
    }
}

async fn send(raft: Raft, store: Arc<Store>, log: Log, peer: Peer) -> Result<(), String> {
    if store.dir().join(ASIDE).exists() {
        return Err(format!(
            "it was repaired and may lack rows; remove its folder `{ASIDE}` to accept that"
        ));
    }
    let applied = raft.metrics().borrow().last_applied;
    raft.trigger().snapshot().await.map_err(text)?;
    let wait = raft.wait(Some(SAVE_TIMEOUT));
    let now = wait.metrics(|now| now.snapshot >= applied, "saved").await.map_err(text)?;
    let saved = raft.get_snapshot().await.map_err(text)?;
    let saved = *saved.ok_or("it has no rows yet")?.snapshot;
    let sent = snapshot::send(&peer, &store, &log, now.vote, saved, Purpose::Heal).await;
    sent.map(drop).map_err(text)
}
