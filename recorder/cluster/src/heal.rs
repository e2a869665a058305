//! Healing: a recorder with damaged files replaces its recording with that of a good replica, and keeps its log.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::Store;
use tidewire_store::repair::ASIDE;
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::sleep;

use crate::link::{Answer, Call, Peer};
use crate::raft::log::Log;
use crate::snapshot::{self, Purpose};
use crate::voice::Voice;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Pause after no other recorder could help.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How long a source may take to write down how far its recording has come.
const SAVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Asks the others for their files whenever the scrub has found damage.
pub async fn watch(voice: Arc<Voice>, store: Arc<Store>, log: Log) {
    let mut reported = String::new();
    loop {
        sleep(POLL_INTERVAL).await;
        if voice.others().is_empty() || block_in_place(|| snapshot::damage(&store)).is_none() {
            continue;
        }
        // The files that come are a little older than the log, which must reach back to them.
        let hold = log.hold(voice.me, 0);
        let mut reasons = Vec::new();
        for (address, peer) in voice.others() {
            let call = || Call::Heal { node: voice.me, address: voice.greeter.name.clone() };
            let reason = loop {
                match peer.call(call(), Bytes::new()).await {
                    Ok(Answer::Failed { what }) => break what,
                    Ok(_) => sleep(POLL_INTERVAL).await,
                    Err(error) => break error.to_string(),
                }
            };
            reasons.push(format!("{address}: {reason}"));
        }
        log.release(hold);
        if voice.raft.metrics().borrow().running_state.is_err() {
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

/// Recordings on their way to damaged recorders.
#[derive(Default)]
pub struct Transfers(Mutex<HashMap<u64, JoinHandle<Result<(), String>>>>);

impl Transfers {
    /// Starts a transfer unless it runs. Its end is an error: a recorder that still asks was not healed by it.
    pub async fn poll(
        &self,
        voice: &Arc<Voice>,
        store: &Arc<Store>,
        log: &Log,
        node: u64,
        address: String,
    ) -> Result<(), String> {
        let ended = {
            let mut all = self.0.lock();
            let start = || {
                let peer = Peer::new(address, Some(node), voice.greeter.clone());
                tokio::spawn(send(voice.clone(), store.clone(), log.clone(), peer))
            };
            let is_finished = all.entry(node).or_insert_with(start).is_finished();
            if is_finished { all.remove(&node) } else { None }
        };
        match ended {
            None => Ok(()),
            Some(ended) => Err(match ended.await {
                Ok(Err(error)) => error,
                _ => "its files were sent before".to_owned(),
            }),
        }
    }
}

async fn send(voice: Arc<Voice>, store: Arc<Store>, log: Log, peer: Peer) -> Result<(), String> {
    let text = |error: &dyn std::fmt::Display| error.to_string();
    if store.dir().join(ASIDE).exists() {
        return Err(format!(
            "it was repaired and may lack rows; remove its folder `{ASIDE}` to accept that"
        ));
    }
    let raft = &voice.raft;
    let applied = raft.metrics().borrow().last_applied;
    raft.trigger().snapshot().await.map_err(|error| text(&error))?;
    let wait = raft.wait(Some(SAVE_TIMEOUT));
    let now =
        wait.metrics(|now| now.snapshot >= applied, "saved").await.map_err(|error| text(&error))?;
    let saved = raft.get_snapshot().await.map_err(|error| text(&error))?;
    let saved = *saved.ok_or("it has no rows yet")?.snapshot;
    let sent = snapshot::send(&peer, &store, &log, now.vote, saved, Purpose::Heal).await;
    sent.map(drop).map_err(|error| text(&error))
}
