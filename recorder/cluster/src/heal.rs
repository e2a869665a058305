//! Healing: a recorder with damaged files replaces its recording with that of a good replica, and
//! keeps its log.
//!
//! The damaged recorder polls one peer after the other ([`watch`]). The first poll makes the peer
//! start sending a snapshot ([`HealTransfers`]). No poll ever reports the end: once the snapshot
//! has arrived, the damaged recorder stops Raft and restarts to install it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::error::{Fatal, RaftError};
use openraft::metrics::WaitError;
use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::repair::ASIDE;
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::sleep;

use crate::raft::Raft;
use crate::raft::log::RaftLog;
use crate::recorder::Recorder;
use crate::rpc::{Peer, Request, Response};
use crate::snapshot::{self, Purpose};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Pause after no peer could send its files.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How long a source may take to build its snapshot.
const SAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a recorder does not heal its peer. The peer logs the text, in which "it" is the sender.
#[derive(Debug, thiserror::Error)]
pub enum HealError {
    #[error("it was repaired and may lack rows; remove its folder `{ASIDE}` to accept that")]
    Repaired,
    #[error("it has no rows yet")]
    NoSnapshot,
    #[error("its files were sent before")]
    AlreadySent,
    #[error(transparent)]
    RaftStopped(#[from] Box<Fatal<u64>>),
    #[error(transparent)]
    Raft(#[from] Box<RaftError<u64>>),
    #[error(transparent)]
    SnapshotNotBuilt(#[from] WaitError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Requests a snapshot from the peers whenever the scrub has found damage.
pub async fn watch(recorder: Arc<Recorder>, store: Arc<Store>, log: RaftLog) {
    let mut reported = String::new();
    loop {
        sleep(POLL_INTERVAL).await;
        if recorder.other_members().is_empty()
            || block_in_place(|| snapshot::damage(&store)).is_none()
        {
            continue;
        }

        // The snapshot is a little older than the log, which must reach back to it.
        let pinned = log.pin(recorder.node_id, 0);
        let mut reasons = Vec::new();
        for peer in recorder.other_members() {
            let reason = poll_until_failure(&recorder, &peer).await;
            reasons.push(format!("{}: {reason}", peer.address));
        }
        log.release(pinned);

        if recorder.has_raft_stopped() {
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

/// Polls a peer for as long as it is sending a snapshot, and returns why it no longer does.
async fn poll_until_failure(recorder: &Recorder, peer: &Peer) -> String {
    loop {
        let address = recorder.handshaker.address.clone();
        match peer.request(Request::Heal { node: recorder.node_id, address }).await {
            Ok(Response::Failed { what }) => return what,
            Ok(_) => sleep(POLL_INTERVAL).await,
            Err(error) => return error.to_string(),
        }
    }
}

/// The snapshots that are being sent to damaged recorders, by their node ids.
#[derive(Default)]
pub struct HealTransfers(Mutex<HashMap<u64, TransferTask>>);

/// The task that sends one snapshot. Its result is `None` if this recorder has stopped first.
type TransferTask = JoinHandle<Option<Result<(), HealError>>>;

impl HealTransfers {
    /// Starts a transfer unless one is running. A finished one is an error: a recorder that still
    /// polls was not healed by it.
    pub async fn poll(
        &self,
        recorder: &Arc<Recorder>,
        store: &Arc<Store>,
        log: &RaftLog,
        node: u64,
        address: String,
    ) -> Result<(), HealError> {
        let finished = {
            let mut transfers = self.0.lock();
            let transfer = transfers.entry(node).or_insert_with(|| {
                let peer = Peer::new(address, Some(node), recorder.handshaker.clone());
                let sending = send(recorder.raft.clone(), store.clone(), log.clone(), peer);
                recorder.link.tasks.spawn(sending)
            });
            if transfer.is_finished() { transfers.remove(&node) } else { None }
        };

        let Some(finished) = finished else { return Ok(()) };
        match finished.await {
            Ok(Some(Err(error))) => Err(error),
            _ => Err(HealError::AlreadySent),
        }
    }
}

/// Builds a fresh snapshot, and sends it to a damaged peer.
async fn send(raft: Raft, store: Arc<Store>, log: RaftLog, peer: Peer) -> Result<(), HealError> {
    if store.dir().join(ASIDE).exists() {
        return Err(HealError::Repaired);
    }

    let applied = raft.metrics().borrow().last_applied;
    raft.trigger().snapshot().await.map_err(Box::new)?;
    let wait = raft.wait(Some(SAVE_TIMEOUT));
    let metrics = wait.metrics(|metrics| metrics.snapshot >= applied, "saved").await?;
    let built = raft.get_snapshot().await.map_err(Box::new)?.ok_or(HealError::NoSnapshot)?;

    snapshot::send(&peer, &store, &log, metrics.vote, *built.snapshot, Purpose::Heal).await?;
    Ok(())
}
