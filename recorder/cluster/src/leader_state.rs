//! State that only a group's leader changes, and that its successor must find, such as that of
//! alerts and their delivery.
//!
//! It is a set of named texts. A change goes through the Raft log, but unlike a write it is never
//! forwarded or retried: a recorder that no longer leads must not act on what it has computed.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::View;
use crate::command::CommandHeader;
use crate::proposer::PROPOSAL_TIMEOUT;
use crate::recorder::Recorder;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LeaderState {
    /// The index of the entry with the last change.
    pub version: u64,
    /// The term of the leader that has made it.
    pub term: u64,
    pub parts: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeaderStateChange {
    term: u64,
    /// These replace the parts of their names.
    parts: BTreeMap<String, String>,
}

impl LeaderState {
    pub(crate) fn apply(&mut self, change: LeaderStateChange, entry: u64) {
        // A deposed leader's change may have waited in its queue until it was elected again.
        if change.term >= self.term {
            self.version = entry;
            self.term = change.term;
            self.parts.extend(change.parts);
        }
    }
}

/// This recorder's place in its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leadership {
    Leads {
        term: u64,
    },
    Follows {
        term: u64,
    },
    /// It cannot commit anything, for this reason.
    Leaderless(String),
}

impl Recorder {
    fn term(&self) -> u64 {
        self.raft.server_metrics().borrow().vote.leader_id().term
    }

    fn leads_in(&self, term: u64) -> bool {
        self.is_leader() && self.term() == term
    }

    async fn commit_leader_state(self: Arc<Self>, change: LeaderStateChange) -> bool {
        let term = change.term;
        if !self.leads_in(term) {
            return false;
        }
        let header = CommandHeader { leader_state: Some(change), ..CommandHeader::default() };
        let command = self.link.session.begin(header, Vec::new());
        let applied = timeout(PROPOSAL_TIMEOUT, self.batcher.submit(command.bytes.clone())).await;
        matches!(applied, Ok(Some(_))) && self.leads_in(term)
    }
}

#[doc(hidden)]
impl View {
    pub fn leadership(&self) -> Leadership {
        let term = self.0.term();
        match self.0.why_unwritable() {
            Some(why) => Leadership::Leaderless(why),
            None if self.0.leads_in(term) => Leadership::Leads { term },
            None => Leadership::Follows { term },
        }
    }

    /// Asks a quorum whether this recorder still leads. One that was suspended believes so for a
    /// moment after it has been replaced. It blocks.
    pub fn confirm_lead(&self, term: u64) -> bool {
        let is_confirmed = self.0.block_on(|recorder| async move {
            let confirmed = timeout(PROPOSAL_TIMEOUT, recorder.raft.get_read_log_id()).await;
            matches!(confirmed, Ok(Ok(_))) && recorder.leads_in(term)
        });
        is_confirmed == Some(true)
    }

    /// Whether this recorder's group coordinates the cluster, as an only group does.
    pub fn is_in_coordinating_group(&self) -> bool {
        match self.0.route() {
            Ok(Some(route)) => route.own_group == route.map.coordinator(),
            Ok(None) => true,
            Err(_) => false,
        }
    }

    /// The address at which its peers reach this recorder.
    pub fn address(&self) -> &str {
        &self.0.handshaker.address
    }

    /// The state that this recorder has applied, unless it still has this version.
    pub fn leader_state_after(&self, version: Option<u64>) -> Option<LeaderState> {
        let state = self.0.leader_state.lock();
        (Some(state.version) != version).then(|| state.clone())
    }

    /// Replaces parts of the state, and returns once this recorder has applied that and all
    /// before it. After `false` the change may or may not be in the log. It blocks.
    pub fn commit_leader_state(&self, term: u64, parts: BTreeMap<String, String>) -> bool {
        let change = LeaderStateChange { term, parts };
        self.0.block_on(|recorder| recorder.commit_leader_state(change)) == Some(true)
    }
}
