//! Finishes a *statement*, a correction or a removal, that has reached only some groups.
//!
//! The coordinator's group commits it first, with a *ticket* that names the other groups. It stays
//! *unfinished* there until all have it. Its proposer passes it on, and so does the coordinator,
//! until one of them succeeds. A group applies each ticket once. A group that was down also asks for
//! what it has missed, so that the statement spares its later writes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tokio::time::timeout;

use super::fan_out::with_note;
use super::link::{GroupLink, Recipient};
use crate::command::{CommandHeader, Fence};
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse};

/// A ticket is passed on for seconds after it is finished, so a group need not remember many.
const MAX_APPLIED_TICKETS: usize = 1024;

/// A new leader waits this long for the coordinator, whose outage must not stop other groups.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Ticket {
    /// A random number.
    pub id: u64,
    /// The groups to which the statement has to be passed on. Their own tickets name none.
    pub groups: Vec<GroupId>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnfinishedStatement {
    pub ticket: Ticket,
    pub statement: Box<CommandHeader>,
}

/// The tickets in a group's log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Tickets {
    applied: VecDeque<u64>,
    /// They are in the order of the log.
    pub unfinished: Vec<UnfinishedStatement>,
}

impl Tickets {
    /// Notes a committed ticket, and returns whether its statement is new.
    pub fn note(&mut self, ticket: Ticket, statement: &CommandHeader) -> bool {
        if self.applied.contains(&ticket.id) {
            return false;
        }
        if self.applied.len() == MAX_APPLIED_TICKETS {
            self.applied.pop_front();
        }
        self.applied.push_back(ticket.id);
        if !ticket.groups.is_empty() {
            let statement = statement.clone().into();
            self.unfinished.push(UnfinishedStatement { ticket, statement });
        }
        true
    }

    pub fn finish(&mut self, id: u64) {
        self.unfinished.retain(|unfinished| unfinished.ticket.id != id);
    }
}

impl UnfinishedStatement {
    /// Returns the command that passes it on to one of its groups.
    fn command_for(&self, group: GroupId) -> CommandHeader {
        CommandHeader {
            ticket: Some(Ticket { id: self.ticket.id, groups: Vec::new() }),
            // No rows are copied between groups while a statement is unfinished.
            fence: Fence::any_version(group),
            ..CommandHeader::clone(&self.statement)
        }
    }
}

impl Recorder {
    /// Commits a statement in the coordinator's group, and passes it on to the others of `groups`.
    /// Returns `false` if the coordinator has another map.
    pub(super) fn commit_with_ticket(
        self: &Arc<Self>,
        map: &ShardMap,
        statement: &CommandHeader,
        mut groups: Vec<GroupId>,
    ) -> Result<bool, StoreError> {
        groups.retain(|group| *group != map.coordinator());
        let ticket = Ticket { id: rand::random(), groups };
        let header = CommandHeader { ticket: Some(ticket.clone()), ..statement.clone() };
        if !self.commit_under(map, &header, vec![map.coordinator()])? {
            return Ok(false);
        }

        // It is passed on even if the coordinator has been faster. Only so does this recorder learn
        // which entries its next query has to see.
        let finished = self.unfinished_statements(map).and_then(|mut statements| {
            let place = statements.iter().position(|other| other.ticket.id == ticket.id);
            statements.truncate(place.unwrap_or(0));
            statements.push(UnfinishedStatement { ticket, statement: statement.clone().into() });
            self.finish_statements(map, &statements)
        });
        let note =
            "the statement is committed, and finishes by itself once all groups are available";
        finished.map(|()| true).map_err(|error| with_note(error, note))
    }

    /// Whether a statement for some groups needs a ticket, and all their members can apply one.
    pub(super) fn takes_ticket(self: &Arc<Self>, map: &ShardMap, groups: &[GroupId]) -> bool {
        if groups.len() < 2 || !groups.contains(&map.coordinator()) {
            return false;
        }
        let version = map.version;
        let ask = move |link: Arc<GroupLink>, group| async move {
            let response = link.ask(group, Recipient::Any, GroupRequest::Map { version }).await;
            matches!(response, Ok(GroupResponse::Map { applies_tickets: true, .. }))
        };
        let groups = groups.to_vec();
        let answers =
            self.block_on(|recorder| async move { recorder.link.in_parallel(groups, ask).await });
        answers.is_some_and(|answers| answers.into_iter().all(|applies| applies))
    }

    /// Whether all members of this group have announced a release that applies tickets.
    pub(super) fn applies_tickets(&self) -> bool {
        let membership = self.membership();
        let able = &self.corrections.lock().able_members;
        membership.nodes().all(|(id, _)| able.contains(id))
    }

    /// Passes statements on in their order. It stops at the first that does not reach all groups.
    pub(super) fn finish_statements(
        self: &Arc<Self>,
        map: &ShardMap,
        statements: &[UnfinishedStatement],
    ) -> Result<(), StoreError> {
        for unfinished in statements {
            let groups = unfinished.ticket.groups.iter().filter(|id| map.group(**id).is_some());
            let commands = groups.map(|group| (unfinished.command_for(*group), Vec::new()));
            for applied in self.propose_all(commands.collect()) {
                applied?;
            }
            let finished = CommandHeader {
                finished_ticket: Some(unfinished.ticket.id),
                fence: Fence::any_version(map.coordinator()),
                ..CommandHeader::default()
            };
            self.propose(finished, Vec::new())?;
        }
        Ok(())
    }

    /// Asks the coordinator for the unfinished statements.
    fn unfinished_statements(
        self: &Arc<Self>,
        map: &ShardMap,
    ) -> Result<Vec<UnfinishedStatement>, StoreError> {
        let group = map.coordinator();
        let asked = self.block_on(|recorder| async move { recorder.ask_unfinished(group).await });
        asked.ok_or(StoreError::Closed)?
    }

    async fn ask_unfinished(
        &self,
        coordinator: GroupId,
    ) -> Result<Vec<UnfinishedStatement>, StoreError> {
        let request = GroupRequest::UnfinishedStatements;
        match self.link.ask(coordinator, Recipient::Leader, request).await? {
            GroupResponse::UnfinishedStatements(unfinished) => Ok(unfinished),
            other => Err(self.link.unavailable(coordinator, other.into_error())),
        }
    }

    /// Commits the statements that this group has missed, once after this recorder has become its
    /// leader. Returns `None` if it no longer leads.
    pub async fn commit_missed_statements(&self) -> Option<()> {
        let Some(Route { own_group, map }) = self.share.get() else { return Some(()) };
        if own_group == map.coordinator() {
            return Some(());
        }
        let mut caught_up_term = self.shard_state.caught_up_term.lock().await;
        let term = self.raft.server_metrics().borrow().vote.leader_id.term;
        if *caught_up_term == Some(term) {
            return Some(());
        }
        if !self.is_leader() {
            return None;
        }

        let asked = timeout(COORDINATOR_TIMEOUT, self.ask_unfinished(map.coordinator())).await;
        for unfinished in asked.ok().and_then(Result::ok).unwrap_or_default() {
            if unfinished.ticket.groups.contains(&own_group) {
                let command =
                    self.link.session.begin(unfinished.command_for(own_group), Vec::new());
                self.batcher.submit(command.bytes.clone()).await?;
            }
        }
        *caught_up_term = Some(term);
        Some(())
    }

    /// Keeps a statement for some `groups` from overtaking an earlier one there.
    pub(super) fn finish_earlier_statements(
        self: &Arc<Self>,
        map: &ShardMap,
        groups: &[GroupId],
    ) -> Result<(), StoreError> {
        if groups.iter().all(|group| *group == map.coordinator()) {
            return Ok(());
        }
        // An earlier release has no tickets, and a deletion may not need the coordinator at all.
        let unfinished = self.unfinished_statements(map).unwrap_or_default();
        let mut waiting_groups = unfinished.iter().flat_map(|unfinished| &unfinished.ticket.groups);
        if !waiting_groups.any(|group| groups.contains(group)) {
            return Ok(());
        }
        self.finish_statements(map, &unfinished)
    }
}
