//! Which recorder of a cluster evaluates the rules, and how the others learn of its alerts.
//!
//! The leader of each group evaluates, and commits every change to its group's Raft log before any
//! receiver hears of it. Its successor goes on from there, and a recorder that is cut off can commit
//! nothing, and so sends nothing. The log holds each member of [`SavedAlertState`] as a *part*.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Map, Value};
use tidewire_cluster::{LeaderState, Leadership, View};

use crate::alert::{Labels, NAME_LABEL, SUMMARY};
use crate::find::Finding;
use crate::notification::AlertPlace;
use crate::receivers::LeadCheck;
use crate::state::SavedAlertState;

/// The name of the alert that a recorder sends when it has no leader.
const NO_LEADER_ALERT: &str = "NoLeader";

/// Elections and restarts take less than this.
pub(crate) const NO_LEADER_PENDING_PERIOD: Duration = Duration::from_secs(60);

/// A leader has begun to evaluate a rule after this time, if it has that rule.
const TAKEOVER_TIME: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duty {
    /// It evaluates and sends, as a single server does.
    Sends,
    /// It leads a group that does not coordinate the cluster, and notifies only Alertmanagers, which
    /// drop duplicates.
    Evaluates,
    /// It shows what its leader has committed.
    Mirrors,
}

/// A new duty, or a new state to mirror.
pub(crate) struct Turn {
    pub duty: Duty,
    /// `None` if no leader has committed a state yet.
    pub state: Option<SavedAlertState>,
}

#[derive(Clone, Copy, PartialEq)]
struct Lead {
    term: u64,
    duty: Duty,
}

pub(crate) struct ClusterMember {
    view: View,
    leadership: Leadership,
    /// Since when the leader and this recorder's rules have been the same.
    steady_since: Instant,
    /// This is set while the alerts in memory continue those in the log.
    lead: Option<Lead>,
    /// The state in the log, as far as this recorder has read or committed it.
    committed: LeaderState,
    /// Whether the alerts in memory are a copy of `committed`.
    is_mirrored: bool,
}

impl ClusterMember {
    pub fn new(view: View) -> Self {
        Self {
            leadership: view.leadership(),
            view,
            steady_since: Instant::now(),
            lead: None,
            committed: LeaderState::default(),
            is_mirrored: false,
        }
    }

    /// Returns what to go on with, if that has changed.
    pub fn next_turn(&mut self) -> Option<Turn> {
        let leadership = self.view.leadership();
        if leadership != self.leadership {
            self.leadership = leadership;
            self.steady_since = Instant::now();
        }

        let lead = self.wanted_lead();
        if lead.is_some() && lead == self.lead {
            return None;
        }
        // Once an entry of its own is applied, a leader has all that its predecessors committed.
        self.lead = lead.filter(|lead| self.view.commit_leader_state(lead.term, BTreeMap::new()));

        let is_current = self.is_mirrored && self.lead.is_none();
        self.committed =
            self.view.leader_state_after(is_current.then_some(self.committed.version))?;
        self.is_mirrored = self.lead.is_none();
        let duty = self.lead.map_or(Duty::Mirrors, |lead| lead.duty);
        Some(Turn { duty, state: state_of(&self.committed.parts) })
    }

    fn wanted_lead(&self) -> Option<Lead> {
        let Leadership::Leads { term } = self.leadership else { return None };
        let duty = if self.view.is_in_coordinating_group() { Duty::Sends } else { Duty::Evaluates };
        Some(Lead { term, duty })
    }

    /// Commits the parts that have changed. After `false`, the next turn starts from the log again.
    /// The series change with every row, so they are left out unless `has_new_series`.
    pub fn commit(&mut self, state: &SavedAlertState, has_new_series: bool) -> bool {
        let Some(lead) = self.lead else { return false };
        let mut parts = parts_of(state);
        parts.retain(|name, text| match self.committed.parts.get(name) {
            Some(_) if name == "series" && !has_new_series => false,
            committed => committed != Some(text),
        });
        if !parts.is_empty() && !self.view.commit_leader_state(lead.term, parts.clone()) {
            self.lead = None;
            return false;
        }
        self.committed.parts.extend(parts);
        true
    }

    /// What a sender asks before each request.
    pub fn lead_check(&self) -> Option<LeadCheck> {
        let (view, term) = (self.view.clone(), self.lead?.term);
        Some(Arc::new(move || view.confirm_lead(term)))
    }

    pub fn note_new_rules(&mut self) {
        self.steady_since = Instant::now();
    }

    /// Whether this recorder follows a leader that should be evaluating its rules by now.
    pub fn is_takeover_due(&self) -> bool {
        matches!(self.leadership, Leadership::Follows { .. })
            && self.steady_since.elapsed() > TAKEOVER_TIME
    }

    /// Whether the state is that of the current leader. One without any rules commits none.
    pub fn has_leader_taken_over(&self) -> bool {
        self.leadership == Leadership::Follows { term: self.committed.term }
    }

    /// The finding of the alert `NoLeader`.
    pub fn lack_of_leader(&self) -> Option<Finding> {
        let Leadership::Leaderless(why) = &self.leadership else { return None };
        let recorder = self.view.address().to_owned();
        let summary = format!("{recorder} has no leader, and cannot tell which alerts fire: {why}");
        let labels = [(NAME_LABEL, NO_LEADER_ALERT), ("recorder", &recorder)];
        Some(Finding {
            labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            annotations: Labels::from([(SUMMARY.to_owned(), summary)]),
            place: AlertPlace { machine: recorder, ..AlertPlace::default() },
            ..Finding::default()
        })
    }
}

fn parts_of(state: &SavedAlertState) -> BTreeMap<String, String> {
    let Ok(Value::Object(members)) = serde_json::to_value(state) else { return BTreeMap::new() };
    let shared = members.into_iter().filter(|(name, _)| name != "own");
    shared.map(|(name, value)| (name, value.to_string())).collect()
}

fn state_of(parts: &BTreeMap<String, String>) -> Option<SavedAlertState> {
    if parts.is_empty() {
        return None;
    }
    let members = parts.iter().map(|(name, text)| Ok((name.clone(), serde_json::from_str(text)?)));
    let members: serde_json::Result<Map<String, Value>> = members.collect();
    let state = members.and_then(|members| serde_json::from_value(members.into()));
    state.inspect_err(|error| tracing::warn!(%error, "the cluster's alerts cannot be read")).ok()
}
