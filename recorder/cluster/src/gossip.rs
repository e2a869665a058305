//! State beside the rows that all recorders have alike, such as tokens. Each pulls it from all others and merges it, so it needs no
//! quorum (`docs/decisions/0020-gossip.md`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{sleep, timeout};

use crate::link::{Answer, Call};
use crate::voice::{SOON, Voice};

/// Pause between rounds.
const INTERVAL: Duration = Duration::from_millis(250);

/// The same until the first round has succeeded.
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
    /// Why it cannot be changed. It is tried again.
    fn merge(&self, other: &[u8]) -> Result<(), String>;
}

/// All of them, by name.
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
pub async fn pull(voice: Arc<Voice>, name: String, state: Arc<dyn Gossip>) {
    // The digest of what was last merged from each peer, as long as the own state stays the same.
    let (mut merged, mut own) = (HashMap::<String, String>::new(), String::new());
    let (mut is_synced, mut reported) = (false, None);
    loop {
        let now = block_in_place(|| state.state()).map(|it| digest(&it)).unwrap_or_default();
        if now != own {
            (merged, own) = (HashMap::new(), now);
        }
        let mut calls = JoinSet::new();
        for (address, peer) in voice.others() {
            let known = merged.get(&address).unwrap_or(&own).clone();
            let call = Call::Gossip { name: name.clone(), known };
            calls
                .spawn(async move { (address, timeout(SOON, peer.ask(call, Bytes::new())).await) });
        }
        let mut has_answer = calls.is_empty() && voice.leader().is_some();
        while let Some(Ok((address, answer))) = calls.join_next().await {
            let Ok(Ok((answer, theirs))) = answer else { continue };
            // An older release has nothing to share.
            has_answer = true;
            if matches!(answer, Answer::Bytes) && !theirs.is_empty() {
                match block_in_place(|| state.merge(&theirs)) {
                    Ok(()) => drop(merged.insert(address, digest(&theirs))),
                    Err(error) if reported.as_ref() == Some(&error) => {}
                    Err(error) => {
                        tracing::error!("cannot take over the {name} of {address}: {error}");
                        reported = Some(error);
                    }
                }
            }
        }
        if has_answer && !std::mem::replace(&mut is_synced, true) {
            voice.unsynced.fetch_sub(1, Ordering::AcqRel);
        }
        sleep(if is_synced { INTERVAL } else { FIRST_INTERVAL }).await;
    }
}
