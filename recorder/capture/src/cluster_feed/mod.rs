//! Replicates captured samples in a cluster whose recorders all read the same writers.
//!
//! In a cluster, a recorder does not append samples to its store. It *proposes* them to the
//! replicated log, and keeps them as *pending* until the cluster has *committed* them, whichever
//! recorder proposed them. The cluster deduplicates by writer and sequence number.
//!
//! For each topic one recorder, the *primary*, proposes the samples at once. The others wait, and
//! then propose what is still missing, so nothing is lost if the primary fails. They propose a
//! sample that the primary has missed as soon as the primary has proposed later ones.
//!
//! This file decides what is proposed, and when. `queue` holds the pending samples of one writer,
//! `builder` encodes a proposal, and `proposer` is the thread that waits for its commit. Topics are
//! identified by their index in the recorder's list.

mod builder;
mod proposer;
mod queue;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_idl::{Guid, InstanceState, Sample};
use tidewire_memory::{Charge, Share};
use tidewire_store::replication::{Change, Membership, ReplicatedLog};
use tidewire_store::{Store, StoreError, TopicId, TopicMeta};
use tidewire_text::{hex, unhex};

use crate::error::CaptureError;
use crate::topic::{Appended, NO_SYNC_NEEDED, TopicRecorder};
use builder::{InvalidRow, ProposalBuilder};
use proposer::{FinishedProposal, Proposal, Proposer};
use queue::WriterQueue;

/// How long a recorder waits for another one to propose a sample. It is multiplied by the
/// recorder's rank plus one, so that the recorders take over one after another.
const TAKEOVER_DELAY: Duration = Duration::from_secs(2);

/// Payload bytes buffered while the cluster commits nothing. Beyond them the oldest payloads are
/// evicted.
const PENDING_MEMORY: Share = Share::one_in(4).at_most(256 << 20);

/// Beyond this many pending samples, with or without payload, the oldest ones count as lost.
const MAX_PENDING_SAMPLES: usize = 1 << 20;

/// Beyond this many queues the empty ones are removed. They pile up because writers end, and their
/// successors have new GUIDs.
const MAX_IDLE_QUEUES: usize = 4096;

/// How often the queues are compared with what is committed.
const RELEASE_INTERVAL: Duration = Duration::from_millis(5);

/// How often the topics are assigned to the live recorders.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a failed proposal.
const RETRY_DELAY: Duration = Duration::from_millis(100);

const GUID_PREFIX_BYTES: usize = 12;

/// This recorder's role for a topic.
struct TopicRole {
    /// How many live recorders precede this one in proposing the topic's samples.
    rank: usize,
    /// Whether it proposes the samples at once, because it ranks first or has taken over.
    is_primary: bool,
}

impl TopicRole {
    fn with_rank(rank: usize) -> Self {
        Self { rank, is_primary: rank == 0 }
    }

    fn takeover_delay(&self) -> Duration {
        TAKEOVER_DELAY * (self.rank as u32 + 1)
    }
}

/// The way from one recorder's readers into the replicated log.
pub(crate) struct ClusterFeed {
    store: Arc<Store>,
    log: Arc<dyn ReplicatedLog>,
    /// Tells the peers this recorder's name on the bus.
    membership: Arc<dyn Membership>,
    queues: HashMap<Guid, WriterQueue>,
    /// The role for each topic, by the topic's index.
    roles: Vec<TopicRole>,
    /// Topic registrations that may not be replicated yet.
    registrations: Vec<Change>,
    /// The payload bytes in all queues.
    pending_bytes: usize,
    pending_samples: usize,
    proposer: Proposer,
    released_at: Instant,
    roles_assigned_at: Option<Instant>,
    /// Books `pending_bytes` against the memory budget of the process.
    memory: Charge,
    /// Whether this recorder could not commit at the last check, while the others perhaps could.
    is_cut_off: bool,
    /// When the cluster or the local store was last found to refuse writes.
    last_failure: Instant,
    /// Nothing is proposed before this time.
    retry_at: Instant,
    /// A recorder that is stopping no longer waits for primaries.
    is_stopping: bool,
}

/// What one call of [`ClusterFeed::poll`] has found.
#[derive(Default)]
pub(crate) struct PollOutcome {
    /// Whether a proposal has finished, or samples were committed.
    pub has_progressed: bool,
    /// How the last proposal has ended, if it has since the previous poll.
    pub proposal_result: Option<Result<(), StoreError>>,
    /// Samples that cannot be converted to rows. Each is returned only once.
    pub invalid_rows: Vec<InvalidRow>,
}

impl ClusterFeed {
    /// Starts the feed of a replicated store. Returns `None` for any other store.
    pub fn start(
        store: &Arc<Store>,
        participant: &Participant,
    ) -> Result<Option<Self>, CaptureError> {
        let Some(cluster) = store.attached_cluster() else { return Ok(None) };
        let log = cluster.replication.log;
        let membership = cluster.membership;
        advertise(&*membership, participant);

        let proposer = Proposer::start(log.clone()).map_err(CaptureError::Thread)?;
        let now = Instant::now();
        Ok(Some(Self {
            store: store.clone(),
            log,
            membership,
            queues: HashMap::new(),
            roles: Vec::new(),
            registrations: Vec::new(),
            pending_bytes: 0,
            pending_samples: 0,
            proposer,
            released_at: now,
            roles_assigned_at: None,
            memory: Charge::default(),
            is_cut_off: false,
            last_failure: now,
            retry_at: now,
            is_stopping: false,
        }))
    }

    /// Tells the cluster of the participant that reads for this recorder from now on.
    pub fn move_to(&self, participant: &Participant) {
        advertise(&*self.membership, participant);
    }

    /// Replicates a topic's registration ahead of its samples.
    pub fn register_topic(&mut self, meta: TopicMeta) {
        self.registrations.push(Change::Topic { meta: Box::new(meta) });
    }

    /// Buffers a sample until it is committed. Without a `store_id` it becomes a row of a table.
    pub fn add(&mut self, topic: usize, store_id: Option<TopicId>, sample: &Sample) -> Appended {
        if !needs_replication(sample, store_id) {
            return Appended::At(NO_SYNC_NEEDED);
        }

        let queue =
            self.queues.entry(sample.info.writer).or_insert_with(|| WriterQueue::new(topic));
        // The ID changes when a ROS 2 node describes the topic's type.
        queue.store_id = store_id;
        queue.push(sample.clone());
        self.pending_bytes += sample.payload.len();
        self.pending_samples += 1;

        self.enforce_limits();
        Appended::Later
    }

    fn enforce_limits(&mut self) {
        if self.pending_bytes > PENDING_MEMORY.bytes() {
            for queue in self.queues.values_mut() {
                self.pending_bytes -= queue.evict_older_payloads();
            }
        }
        if self.pending_samples > MAX_PENDING_SAMPLES {
            for queue in self.queues.values_mut() {
                let older_half = queue.pending.len().div_ceil(2);
                self.pending_bytes -= queue.drop_oldest(older_half);
                self.pending_samples -= older_half;
            }
        }
    }

    /// Whether further samples should stay with their readers, which then slow down the writers.
    /// That is for a cluster that is slow or has no quorum: a recorder that is cut off must not
    /// hold up what the others record.
    pub fn is_behind(&self) -> bool {
        let is_filling_up = self.pending_bytes > PENDING_MEMORY.bytes() / 2
            || self.pending_samples > MAX_PENDING_SAMPLES / 2
            || !self.memory.has_room();
        is_filling_up && !self.is_stopping && !self.is_cut_off
    }

    /// From now on proposes everything, without waiting for primaries.
    pub fn begin_shutdown(&mut self) {
        self.is_stopping = true;
    }

    /// Whether everything is committed, or this recorder has left the cluster.
    pub fn is_done(&self) -> bool {
        let is_all_committed = !self.proposer.is_busy() && self.pending_samples == 0;
        is_all_committed || self.log.is_stopped()
    }

    pub fn pending_samples(&self) -> usize {
        self.pending_samples
    }

    /// Counts what has been committed, and proposes what is due. It does not wait for a commit.
    pub fn poll(&mut self, topics: &mut [TopicRecorder], participant: &Participant) -> PollOutcome {
        let now = Instant::now();
        let mut outcome = PollOutcome::default();

        let are_roles_stale = self
            .roles_assigned_at
            .is_none_or(|assigned| now.duration_since(assigned) >= MEMBERSHIP_INTERVAL);
        if are_roles_stale || self.roles.len() < topics.len() {
            self.roles_assigned_at = Some(now);
            self.check_health(participant, now);
            self.assign_roles(topics);
        }

        if let Some(finished) = self.proposer.take_finished() {
            outcome.has_progressed = true;
            outcome.proposal_result = Some(self.conclude(finished, now));
        }

        if now.duration_since(self.released_at) >= RELEASE_INTERVAL {
            self.released_at = now;
            outcome.has_progressed |= self.release_committed(topics);
        }

        if !self.proposer.is_busy() && now >= self.retry_at {
            outcome.invalid_rows = self.propose(topics, now);
        }

        self.memory.set(self.pending_bytes);
        outcome
    }

    fn check_health(&mut self, participant: &Participant, now: Instant) {
        self.is_cut_off = false;
        if self.log.error().is_none() && self.store.refusal().is_none() {
            return;
        }
        self.last_failure = now;
        let present = participant.participants();
        let is_on_bus = |bus_id: &str| present.iter().any(|other| hex(&other.prefix) == bus_id);
        self.is_cut_off = self.membership.may_others_commit(&is_on_bus);
    }

    /// Updates this recorder's role for each topic. The ranks change with the live recorders.
    fn assign_roles(&mut self, topics: &[TopicRecorder]) {
        for (index, topic) in topics.iter().enumerate() {
            let rank = self.log.rank(&topic.stats.topic);
            match self.roles.get_mut(index) {
                // A recorder that has taken over stays primary.
                Some(role) if role.rank == rank => {}
                Some(role) => *role = TopicRole::with_rank(rank),
                None => self.roles.push(TopicRole::with_rank(rank)),
            }
        }
    }

    /// Acts on the result of a proposal, and passes its error on.
    fn conclude(&mut self, finished: FinishedProposal, now: Instant) -> Result<(), StoreError> {
        let FinishedProposal { proposal, duplicates } = finished;
        match duplicates {
            Ok(0) => Ok(()),
            Ok(_) => {
                // Another recorder proposes these samples, too, and is faster. That ends a
                // takeover.
                for topic in proposal.topics {
                    let role = &mut self.roles[topic];
                    role.is_primary = role.rank == 0;
                }
                Ok(())
            }
            Err(error) => {
                self.schedule_retry(proposal, now);
                Err(error)
            }
        }
    }

    fn schedule_retry(&mut self, failed: Proposal, now: Instant) {
        self.retry_at = now + RETRY_DELAY;
        // The failed registrations go before those that were added meanwhile.
        self.registrations.splice(0..0, failed.registrations);
        for pending in self.queues.values_mut().flat_map(|queue| &mut queue.pending) {
            pending.is_proposed = false;
        }
    }

    /// Removes the committed samples from the queues, and counts them. Returns whether there were
    /// any.
    fn release_committed(&mut self, topics: &mut [TopicRecorder]) -> bool {
        let mut has_released = false;
        for queue in self.queues.values_mut() {
            let topic = &mut topics[queue.topic];
            topic.lost_in_cluster += std::mem::take(&mut queue.dropped);

            let committed = queue.committed_prefix(&*self.log);
            if committed == 0 {
                continue;
            }

            // A committed sample is on the disks of a majority, so it waits for no local sync.
            self.pending_samples -= committed;
            let mut last_received = 0;
            for pending in queue.pending.drain(..committed) {
                self.pending_bytes -= pending.sample.payload.len();
                last_received = pending.sample.info.reception_time;
                let appended = if pending.is_invalid {
                    Appended::Rejected
                } else {
                    Appended::At(NO_SYNC_NEEDED)
                };
                topic.count(&pending.sample, appended);
            }
            topic.end_batch(NO_SYNC_NEEDED, last_received);
            has_released = true;
        }

        if self.queues.len() > MAX_IDLE_QUEUES {
            self.queues.retain(|_, queue| !queue.pending.is_empty());
        }
        has_released
    }

    /// Proposes the samples of this recorder's topics, and those that their primary has left out.
    /// Returns the samples that have just turned out not to be valid rows.
    fn propose(&mut self, topics: &mut [TopicRecorder], now: Instant) -> Vec<InvalidRow> {
        let mut builder = ProposalBuilder::new(&self.store, &*self.log);
        for queue in self.queues.values_mut() {
            let missing = queue.drop_missing(now, self.last_failure);
            topics[queue.topic].lost_in_cluster += missing as u64;
            self.pending_samples -= missing;

            let role = &mut self.roles[queue.topic];
            let is_overdue = self.is_stopping || queue.has_waited_over(role.takeover_delay(), now);
            let due = if role.is_primary || is_overdue {
                queue.pending.len()
            } else {
                queue.overtaken_prefix(&*self.log)
            };
            // Other recorders may have proposed some samples, but not those before them.
            let skips_committed = is_overdue || !role.is_primary;
            let has_added = builder.add_queue(queue, due, skips_committed);
            if has_added && is_overdue {
                role.is_primary = true;
            }
        }

        let registrations = std::mem::take(&mut self.registrations);
        let (proposal, invalid_rows) = builder.finish(registrations, topics);
        let newly_invalid = self.mark_invalid(invalid_rows);
        if !proposal.is_empty() {
            self.proposer.submit(proposal);
        }
        newly_invalid
    }

    /// Marks samples as invalid rows, and returns those that were not marked yet. A sample may be
    /// proposed more than once.
    fn mark_invalid(&mut self, rows: Vec<InvalidRow>) -> Vec<InvalidRow> {
        let mut newly_invalid = Vec::new();
        for row in rows {
            if let Some(queue) = self.queues.get_mut(&row.writer)
                && let Some(pending) = queue.pending.get_mut(row.queue_position)
                && !pending.is_invalid
            {
                pending.is_invalid = true;
                newly_invalid.push(row);
            }
        }
        newly_invalid
    }
}

impl Drop for ClusterFeed {
    fn drop(&mut self) {
        // The callback for failed peers would keep the participant alive.
        self.membership.advertise(None);
    }
}

fn needs_replication(sample: &Sample, store_id: Option<TopicId>) -> bool {
    if sample.info.state == InstanceState::Alive {
        return true;
    }
    // When a writer is lost, each reader generates such an end of its instances by itself.
    let is_generated = sample.info.sequence == 0 && sample.payload.is_empty();
    // A dispose or unregister does not become a row.
    let is_for_table = store_id.is_none();
    !is_generated && !is_for_table
}

/// The recorders exchange their GUID prefixes, so that each can declare a failed one dead. Writers
/// would otherwise block on its readers.
fn advertise(membership: &dyn Membership, participant: &Participant) {
    let own_prefix = hex(&participant.guid_prefix());
    let participant = participant.clone();
    let on_peer_down = Box::new(move |prefix: &str| declare_dead(&participant, prefix));
    membership.advertise(Some((own_prefix, on_peer_down)));
}

/// Announces to the domain that a killed recorder is gone.
fn declare_dead(participant: &Participant, hex_prefix: &str) {
    if let Some(prefix) = parse_guid_prefix(hex_prefix) {
        tracing::info!("another recorder has failed: writers no longer wait for it");
        participant.declare_dead(&prefix);
    }
}

fn parse_guid_prefix(text: &str) -> Option<[u8; GUID_PREFIX_BYTES]> {
    let digits = text.get(..2 * GUID_PREFIX_BYTES)?;
    unhex(digits)?.try_into().ok()
}
