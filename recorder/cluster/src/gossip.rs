//! Replicated state outside the Raft log, such as tokens. Each recorder pulls it from its group and
//! from some others, and merges it, so it needs no quorum (`docs/decisions/0020-gossip.md`).
//!
//! A request has the digest of a state that the caller has merged already. A peer whose state has
//! that digest sends nothing.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::recorder::Recorder;
use crate::rpc::{PROBE_TIMEOUT, Request, Response};

/// The pause between two rounds of pulls.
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
pub type GossipStates = BTreeMap<String, Arc<dyn Gossip>>;

fn digest(state: &[u8]) -> String {
    tidewire_text::hex(&Sha256::digest(state))
}

/// Why [`Gossip::state`] has failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UnreadableState(String);

/// Returns the state called `name` for a peer. It is empty if the peer would learn nothing new.
pub fn serve(
    states: &GossipStates,
    name: &str,
    known_digest: &str,
) -> Result<Bytes, UnreadableState> {
    let Some(state) = states.get(name) else { return Ok(Bytes::new()) };
    let state = state.state().map_err(UnreadableState)?;
    Ok(if digest(&state) == known_digest { Bytes::new() } else { state.into() })
}

/// Pulls one state for as long as the cluster runs.
pub async fn pull(recorder: Arc<Recorder>, name: String, state: Arc<dyn Gossip>) {
    let mut puller = GossipPuller {
        name,
        state,
        own_digest: String::new(),
        merged_digests: HashMap::new(),
        logged_error: None,
    };

    // The recorder does not count as ready until one round has succeeded.
    while !puller.run_round(&recorder).await {
        sleep(FIRST_INTERVAL).await;
    }
    recorder.unsynced_gossip.fetch_sub(1, Ordering::AcqRel);

    loop {
        sleep(INTERVAL).await;
        puller.run_round(&recorder).await;
    }
}

struct GossipPuller {
    name: String,
    state: Arc<dyn Gossip>,
    own_digest: String,
    /// The digest of what was last merged from each peer, by its address. It is cleared when this
    /// recorder's state changes.
    merged_digests: HashMap<String, String>,
    /// The last error of a merge, so that it is not logged in every round.
    logged_error: Option<String>,
}

impl GossipPuller {
    /// Pulls from the peers once. Returns whether one has responded, or none needs to.
    async fn run_round(&mut self, recorder: &Recorder) -> bool {
        self.refresh_own_digest();

        let mut calls = JoinSet::new();
        let members = recorder.other_members();
        let is_alone = members.is_empty();
        for peer in members.into_iter().chain(recorder.gossip_partners()) {
            let address = peer.address.clone();
            let known = self.merged_digests.get(&address).unwrap_or(&self.own_digest).clone();
            let request = Request::Gossip { name: self.name.clone(), known };
            calls.spawn(async move { (address, peer.fetch(request, PROBE_TIMEOUT).await) });
        }

        // A new group waits for another one. After a restart it does not depend on any.
        let needs_no_peer = calls.is_empty() || (is_alone && recorder.share.get().is_some());
        let mut is_synced = needs_no_peer && recorder.leader().is_some();
        while let Some(Ok((address, response))) = calls.join_next().await {
            let Ok((response, peer_state)) = response else { continue };
            // Even a refusal counts, because an older release has nothing to share.
            is_synced = true;
            if matches!(response, Response::Bytes) && !peer_state.is_empty() {
                self.merge(address, &peer_state);
            }
        }
        is_synced
    }

    fn refresh_own_digest(&mut self) {
        let state = block_in_place(|| self.state.state());
        let current_digest = state.map(|state| digest(&state)).unwrap_or_default();
        if current_digest != self.own_digest {
            self.merged_digests.clear();
            self.own_digest = current_digest;
        }
    }

    fn merge(&mut self, address: String, peer_state: &[u8]) {
        match block_in_place(|| self.state.merge(peer_state)) {
            Ok(()) => {
                self.merged_digests.insert(address, digest(peer_state));
            }
            Err(error) if self.logged_error.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::error!("cannot merge the {} of {address}: {error}", self.name);
                self.logged_error = Some(error);
            }
        }
    }
}
