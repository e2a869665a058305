//! Replicated state outside the Raft log, such as tokens. Each recorder pulls it from its group and from some others, and merges it, so it needs no
//! quorum (`docs/decisions/0020-gossip.md`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::proposer::Proposer;
use crate::rpc::{PROBE_TIMEOUT, Request, Response};

const INTERVAL: Duration = Duration::from_millis(250);

/// The interval until the first round has succeeded.
const FIRST_INTERVAL: Duration = Duration::from_millis(20);

/// State that converges: merging in any order, and more than once, gives the same result.
pub trait Gossip: Send + Sync {
    /// This recorder's state.
    ///
    /// # Errors
    /// Why it cannot be read.
    fn state(&self) -> Result<Vec<u8>, String>;

    /// Merges the state of another recorder into it.
    ///
    /// # Errors
    /// The merge failed. It is retried.
    fn merge(&self, other: &[u8]) -> Result<(), String>;
}

/// Gossiped states, by name.
pub type States = BTreeMap<String, Arc<dyn Gossip>>;

fn digest(state: &[u8]) -> String {
    format!("{:x}", Sha256::digest(state))
}

/// A state for a peer that has merged the one with the digest `known`; empty if there is nothing new.
pub fn serve(states: &States, name: &str, known: &str) -> Result<Bytes, String> {
    let Some(state) = states.get(name) else { return Ok(Bytes::new()) };
    let state = state.state()?;
    Ok(if digest(&state) == known { Bytes::new() } else { state.into() })
}

/// Pulls one state for as long as the cluster runs.
pub async fn pull(proposer: Arc<Proposer>, name: String, state: Arc<dyn Gossip>) {
    // The digest of what was last merged from each peer, as long as the own state stays the same.
    let (mut merged, mut own) = (HashMap::<String, String>::new(), String::new());
    let (mut is_synced, mut reported) = (false, None);
    loop {
        let now = block_in_place(|| state.state()).map(|it| digest(&it)).unwrap_or_default();
        if now != own {
            (merged, own) = (HashMap::new(), now);
        }
        let mut calls = JoinSet::new();
        let members = proposer.others();
        let is_alone = members.is_empty();
        for (address, peer) in members.into_iter().chain(proposer.gossip_partners()) {
            let known = merged.get(&address).unwrap_or(&own).clone();
            let call = Request::Gossip { name: name.clone(), known };
            calls.spawn(async move { (address, peer.fetch(call, PROBE_TIMEOUT).await) });
        }
        // A new group waits for another one. After a restart it does not depend on any.
        let needs_none = calls.is_empty() || is_alone && proposer.share.get().is_some();
        let mut has_response = needs_none && proposer.leader().is_some();
        while let Some(Ok((address, response))) = calls.join_next().await {
            let Ok((response, theirs)) = response else { continue };
            // An older release has nothing to share.
            has_response = true;
            if matches!(response, Response::Bytes) && !theirs.is_empty() {
                match block_in_place(|| state.merge(&theirs)) {
                    Ok(()) => drop(merged.insert(address, digest(&theirs))),
                    Err(error) if reported.as_ref() == Some(&error) => {}
                    Err(error) => {
                        tracing::error!("cannot merge the {name} of {address}: {error}");
                        reported = Some(error);
                    }
                }
            }
        }
        if has_response && !std::mem::replace(&mut is_synced, true) {
            proposer.unsynced.fetch_sub(1, Ordering::AcqRel);
        }
        sleep(if is_synced { INTERVAL } else { FIRST_INTERVAL }).await;
    }
}
