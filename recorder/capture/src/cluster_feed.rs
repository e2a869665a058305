//! Replicates captured samples in a cluster whose recorders all read the same writers.
//!
//! Each recorder buffers what it receives until the cluster has committed it. For each topic one recorder, the primary,
//! proposes the samples at once. The others wait, and then propose what is still missing, so nothing is lost if the
//! primary fails. Samples that the primary has missed they propose as soon as it has proposed later ones. The cluster
//! deduplicates.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_idl::{Guid, InstanceState, Sample};
use tidewire_memory::Charge;
use tidewire_store::replication::{Captured, Change, Replicator, Samples, Span};
use tidewire_store::{Batch, Store, StoreError, TopicId, TopicMeta};
use tidewire_text::{hex, unhex};

use crate::error::CaptureError;
use crate::rows::{self, RowError};
use crate::topic::{Appended, TopicRecorder};

/// How long a recorder waits for the primary to propose a sample, multiplied by its own rank.
const TAKEOVER_DELAY: Duration = Duration::from_secs(2);

const MAX_BATCH_BYTES: usize = 1 << 20;
const MAX_BATCH_ROWS: usize = 8192;

/// Payload bytes buffered while the cluster commits nothing. Beyond them the oldest payloads are evicted.
const MAX_PENDING_BYTES: usize = 256 << 20;

/// With or without payload. Beyond them the oldest samples count as lost.
const MAX_PENDING_SAMPLES: usize = 1 << 20;

/// How long a healthy cluster may take to commit a sample whose payload was evicted here, before it counts as lost.
const MISSING_TIMEOUT: Duration = Duration::from_secs(30);

/// How often the buffers are compared with what is committed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How often the topics are assigned to the live recorders.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(1);

/// The pause after a failed proposal.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A sample that may not be committed yet.
struct PendingSample {
    sample: Sample,
    since: Instant,
    /// This recorder has proposed it.
    proposed: bool,
    /// Its payload was evicted.
    is_evicted: bool,
    /// It cannot be converted to a row.
    invalid: bool,
}

/// The pending samples of one writer, in sequence order.
struct WriterQueue {
    topic: usize,
    /// `None` if they become rows.
    id: Option<TopicId>,
    waiting: VecDeque<PendingSample>,
    /// Samples that were dropped from the full buffer.
    missed: u64,
}

/// This recorder's role for a topic.
struct Role {
    rank: usize,
    /// It proposes the samples at once.
    is_primary: bool,
}

/// One proposal: topic registrations, and then samples.
struct Proposal {
    topics: Vec<Change>,
    samples: Vec<Captured>,
    /// The indices of their topics.
    of: Vec<usize>,
}

/// The result of a proposal: how many of its samples were already committed.
struct ProposalResult {
    proposal: Proposal,
    known: Result<u64, StoreError>,
}

pub(crate) struct ClusterFeed {
    store: Arc<Store>,
    peers: Arc<dyn Replicator>,
    queues: HashMap<Guid, WriterQueue>,
    parts: Vec<Role>,
    /// Topic registrations that may not be replicated yet.
    topics: Vec<Change>,
    /// Pending payload bytes.
    bytes: usize,
    /// Pending samples.
    count: usize,
    propose: SyncSender<Proposal>,
    proposed: Receiver<ProposalResult>,
    busy: bool,
    polled: Instant,
    reviewed: Option<Instant>,
    charge: Charge,
    /// Whether the cluster cannot commit now, and when that last was so.
    has_trouble: bool,
    last_failure: Instant,
    /// Nothing is proposed before this time.
    retry_at: Instant,
    /// This recorder is stopping, and no longer waits for primaries.
    hurry: bool,
}

/// The outcome of one poll.
#[derive(Default)]
pub(crate) struct PollOutcome {
    /// Whether there was anything to do.
    pub moved: bool,
    /// Why the cluster rejects proposals; `None` if no proposal has finished.
    pub refusing: Option<Option<String>>,
    /// Samples that cannot be converted to rows, by topic.
    pub invalid: Vec<(usize, RowError)>,
}

impl ClusterFeed {
    /// `None` if the store is not replicated.
    pub fn of(store: &Arc<Store>, bus: &Participant) -> Result<Option<Self>, CaptureError> {
        let Some(peers) = store.replicator() else { return Ok(None) };
        // Writers would otherwise block on the readers of a dead recorder.
        let own = hex(&bus.guid_prefix());
        let bus = bus.clone();
        peers.introduce(Some((own, Box::new(move |dead| declare_dead(&bus, dead)))));
        let (propose, loads) = sync_channel::<Proposal>(1);
        let (sender, proposed) = sync_channel(1);
        let carrier = peers.clone();
        let carry = move || {
            for mut proposal in loads {
                let samples = std::mem::take(&mut proposal.samples);
                let mut topics = proposal.topics.iter().cloned();
                let known = topics.try_for_each(|topic| carrier.change(topic));
                let mut samples = samples.into_iter().map(|samples| carrier.captured(samples));
                let known = known.and_then(|()| samples.try_fold(0, |sum, known| Ok(sum + known?)));
                if sender.send(ProposalResult { proposal, known }).is_err() {
                    return;
                }
            }
        };
        std::thread::Builder::new()
            .name("tidewire-bring".into())
            .spawn(carry)
            .map_err(CaptureError::Thread)?;
        let now = Instant::now();
        Ok(Some(Self {
            store: store.clone(),
            peers,
            queues: HashMap::new(),
            parts: Vec::new(),
            topics: Vec::new(),
            bytes: 0,
            count: 0,
            propose,
            proposed,
            busy: false,
            polled: now,
            reviewed: None,
            charge: Charge::default(),
            has_trouble: false,
            last_failure: now,
            retry_at: now,
            hurry: false,
        }))
    }

    /// Replicates a topic's registration ahead of its samples.
    pub fn begin(&mut self, meta: TopicMeta) {
        self.topics.push(Change::Topic { meta: Box::new(meta) });
    }

    /// Buffers a sample of the topic with this index until it is committed.
    pub fn add(&mut self, topic: usize, id: Option<TopicId>, sample: &Sample) -> Appended {
        // A dispose or unregister does not become a row.
        let is_end = sample.info.state != InstanceState::Alive;
        // Each reader generates its own when a writer is lost.
        let is_own = is_end && sample.info.sequence == 0 && sample.payload.is_empty();
        if is_own || is_end && id.is_none() {
            return Appended::At(0);
        }
        let new = || WriterQueue { topic, id, waiting: VecDeque::new(), missed: 0 };
        let queue = self.queues.entry(sample.info.writer).or_insert_with(new);
        // It changes when a node describes the type.
        queue.id = id;
        self.bytes += sample.payload.len();
        self.count += 1;
        let (sample, since) = (sample.clone(), Instant::now());
        let (proposed, is_evicted, invalid) = Default::default();
        queue.waiting.push_back(PendingSample { sample, since, proposed, is_evicted, invalid });
        if self.bytes > MAX_PENDING_BYTES {
            self.evict_payloads();
        }
        if self.count > MAX_PENDING_SAMPLES {
            self.drop_oldest();
        }
        Appended::Later
    }

    /// Whether further samples should stay with their readers, which then slow down the writers. That is only for a cluster that is
    /// slow: a recorder that is cut off must not hold up what the others record.
    pub fn is_behind(&self) -> bool {
        let is_half_full = self.bytes > MAX_PENDING_BYTES / 2
            || self.count > MAX_PENDING_SAMPLES / 2
            || !self.charge.has_room();
        is_half_full && !self.hurry && !self.has_trouble
    }

    /// From now on proposes everything, without waiting for primaries.
    pub fn begin_shutdown(&mut self) {
        self.hurry = true;
    }

    /// Whether everything is committed, or can no longer be proposed from here.
    pub fn is_done(&self) -> bool {
        !self.busy && self.count == 0 || self.peers.is_over()
    }

    pub fn len(&self) -> usize {
        self.count
    }

    /// Evicts the payloads of the older half. Their identities stay, since other recorders may have proposed them.
    fn evict_payloads(&mut self) {
        for queue in self.queues.values_mut() {
            let held = queue.waiting.iter().filter(|it| !it.is_evicted).count();
            let old = queue.waiting.iter_mut().filter(|it| !it.is_evicted).take(held.div_ceil(2));
            for waiting in old {
                self.bytes -= waiting.sample.payload.len();
                (waiting.sample.payload, waiting.is_evicted) = (Default::default(), true);
            }
        }
    }

    /// Drops the older half, which counts as lost.
    fn drop_oldest(&mut self) {
        for queue in self.queues.values_mut() {
            let old = queue.waiting.len().div_ceil(2);
            self.bytes -=
                queue.waiting.drain(..old).map(|it| it.sample.payload.len()).sum::<usize>();
            self.count -= old;
            queue.missed += old as u64;
        }
    }

    /// Determines the live recorders, and this one's role for each topic.
    fn assign_roles(&mut self, topics: &[TopicRecorder], now: Instant) {
        self.has_trouble = self.peers.trouble().is_some() || self.store.refusal().is_some();
        if self.has_trouble {
            self.last_failure = now;
        }
        for (at, topic) in topics.iter().enumerate() {
            let rank = self.peers.rank(&topic.stats.topic);
            match self.parts.get_mut(at) {
                Some(part) if part.rank == rank => {}
                Some(part) => *part = Role { rank, is_primary: rank == 0 },
                None => self.parts.push(Role { rank, is_primary: rank == 0 }),
            }
        }
    }

    /// Counts what has been committed, and proposes what is due.
    pub fn poll(&mut self, topics: &mut [TopicRecorder]) -> PollOutcome {
        let (now, mut round) = (Instant::now(), PollOutcome::default());
        let is_old =
            self.reviewed.is_none_or(|last| now.duration_since(last) >= MEMBERSHIP_INTERVAL);
        if is_old || self.parts.len() < topics.len() {
            self.reviewed = Some(now);
            self.assign_roles(topics, now);
        }
        match self.proposed.try_recv() {
            Ok(ProposalResult { proposal, known }) => {
                self.busy = false;
                round.moved = true;
                self.end(proposal, &known, now);
                // The error's advice to send again does not apply to samples from the bus.
                round.refusing = Some(known.err().map(|error| match error {
                    StoreError::Alone { what } => what,
                    error => error.to_string(),
                }));
            }
            Err(TryRecvError::Empty | TryRecvError::Disconnected) => {}
        }
        if now.duration_since(self.polled) >= POLL_INTERVAL {
            self.polled = now;
            round.moved |= self.release_committed(topics);
        }
        if !self.busy && now >= self.retry_at {
            self.propose(topics, now, &mut round.invalid);
        }
        self.charge.set(self.bytes);
        round
    }

    fn end(&mut self, proposal: Proposal, known: &Result<u64, StoreError>, now: Instant) {
        match known {
            // Another recorder proposes them, too, and is faster.
            Ok(known) if *known > 0 => {
                for topic in proposal.of {
                    let part = &mut self.parts[topic];
                    part.is_primary = part.rank == 0;
                }
            }
            Ok(_) => {}
            Err(_) => {
                self.retry_at = now + RETRY_DELAY;
                self.topics.splice(0..0, proposal.topics);
                let all = self.queues.values_mut().flat_map(|queue| &mut queue.waiting);
                all.for_each(|waiting| waiting.proposed = false);
            }
        }
    }

    /// Releases the samples that are committed.
    fn release_committed(&mut self, topics: &mut [TopicRecorder]) -> bool {
        let mut moved = false;
        for queue in self.queues.values_mut() {
            let topic = &mut topics[queue.topic];
            topic.missed += std::mem::take(&mut queue.missed);
            if queue.waiting.is_empty() {
                continue;
            }
            let mut infos = queue.waiting.iter().map(|waiting| &waiting.sample.info);
            let known = self.peers.known(&mut infos);
            let mut last = 0;
            self.count -= known;
            for PendingSample { sample, invalid, .. } in queue.waiting.drain(..known) {
                self.bytes -= sample.payload.len();
                last = sample.info.reception_time;
                topic.count(&sample, if invalid { Appended::Rejected } else { Appended::At(0) });
            }
            if known > 0 {
                // It is on the disks of a majority.
                topic.settle(0, last);
                moved = true;
            }
        }
        // Writers end, and their successors have new GUIDs.
        if self.queues.len() > 4096 {
            self.queues.retain(|_, queue| !queue.waiting.is_empty());
        }
        moved
    }

    /// Proposes the samples of this recorder's topics, and those that have waited too long for their primary.
    fn propose(
        &mut self,
        topics: &mut [TopicRecorder],
        now: Instant,
        invalid: &mut Vec<(usize, RowError)>,
    ) {
        let (mut samples, mut of) = (Samples::default(), Vec::new());
        // Samples that become rows, their size, and their positions in the queues.
        let (mut as_rows, mut size, mut indices) = (Vec::new(), 0, Vec::new());
        // What the write hook reports, and which samples it rejects.
        let (mut hook_batch, mut stopped) = (None, Vec::new());
        let is_known = |waiting: &PendingSample| {
            self.peers.known(&mut std::iter::once(&waiting.sample.info)) > 0
        };
        for (writer, queue) in &mut self.queues {
            // A sample that is uncommitted and evicted will never arrive.
            let is_missing = |first: &PendingSample| {
                first.is_evicted
                    && now.duration_since(first.since.max(self.last_failure)) > MISSING_TIMEOUT
            };
            while queue.waiting.front().is_some_and(is_missing) {
                topics[queue.topic].missed += 1;
                self.count -= 1;
                queue.waiting.pop_front();
            }
            let part = &mut self.parts[queue.topic];
            let delay = TAKEOVER_DELAY * (part.rank as u32 + 1);
            let late = |waiting: &PendingSample| now.duration_since(waiting.since) > delay;
            let is_late = self.hurry || queue.waiting.front().is_some_and(late);
            let end = match part.is_primary || is_late {
                true => queue.waiting.len(),
                // The primary has skipped the earlier ones.
                false => {
                    let indices = std::iter::successors(Some(1), |at| Some(2 * at));
                    let mut indices = indices.take_while(|at| *at < queue.waiting.len());
                    indices.find(|at| is_known(&queue.waiting[*at])).unwrap_or(0)
                }
            };
            let mut any = false;
            for (at, waiting) in queue.waiting.iter_mut().enumerate().take(end) {
                if samples.len() + size >= MAX_BATCH_BYTES || as_rows.len() >= MAX_BATCH_ROWS {
                    break;
                }
                if waiting.proposed || waiting.is_evicted {
                    continue;
                }
                // Other recorders may have proposed some samples, but not those before them.
                if (is_late || !part.is_primary) && is_known(waiting) {
                    waiting.proposed = true;
                    continue;
                }
                let release_committed =
                    |id| (id, self.store.inspect(id, &waiting.sample, &mut hook_batch));
                match queue.id.map(release_committed) {
                    Some((_, Err(_))) => continue,
                    Some((_, Ok(false))) => {
                        size += waiting.sample.payload.len();
                        let info = &waiting.sample.info;
                        stopped.push(Span::of(&info.writer, info.sequence));
                    }
                    Some((id, _)) if samples.add(&self.store, id, &waiting.sample).is_err() => {
                        continue;
                    }
                    Some(_) => {}
                    None => {
                        size += waiting.sample.payload.len();
                        as_rows.push((queue.topic, waiting.sample.clone()));
                        indices.push((*writer, at));
                    }
                }
                (waiting.proposed, any) = (true, true);
            }
            if any {
                part.is_primary |= is_late;
                of.push(queue.topic);
            }
        }
        let mut proposal =
            Proposal { topics: std::mem::take(&mut self.topics), samples: Vec::new(), of };
        if !samples.is_empty() {
            proposal.samples.push(Captured::Samples(samples.into_bytes()));
        }
        if let Some(hook_batch) =
            hook_batch.filter(|hook_batch| !hook_batch.is_empty() || !stopped.is_empty())
        {
            proposal.samples.push(self.encode_rows(hook_batch, stopped));
        }
        let mut problems = Vec::new();
        proposal.samples.extend(self.rows(&as_rows, topics, &mut problems));
        for (at, error) in problems {
            let (writer, index) = indices[at];
            let waiting = self.queues.get_mut(&writer).and_then(|it| it.waiting.get_mut(index));
            // It may be proposed more than once.
            if waiting.is_some_and(|waiting| !std::mem::replace(&mut waiting.invalid, true)) {
                invalid.push((as_rows[at].0, error));
            }
        }
        if !proposal.samples.is_empty() || !proposal.topics.is_empty() {
            self.busy = self.propose.send(proposal).is_ok();
        }
    }

    /// Converts samples to rows, with their identities. `invalid` receives the index of each that cannot be converted.
    fn rows(
        &self,
        samples: &[(usize, Sample)],
        topics: &[TopicRecorder],
        invalid: &mut Vec<(usize, RowError)>,
    ) -> Vec<Captured> {
        let (mut retry_at, mut loads) = (samples, Vec::new());
        while !retry_at.is_empty() {
            let mut batch = self.store.routed_batch();
            let before = samples.len() - retry_at.len();
            let mut note = |at: usize, error| invalid.push((before + at, error));
            let table = |topic: usize| &topics[topic].table;
            let taken = rows::fill(&mut batch, &self.store, retry_at, table, &mut note);
            let (done, left) = retry_at.split_at(taken);
            let names =
                done.iter().map(|(_, sample)| Span::of(&sample.info.writer, sample.info.sequence));
            let mut from: Vec<Span> = Vec::new();
            for name in names {
                match from
                    .last_mut()
                    .filter(|it| it.writer == name.writer && it.last + 1 == name.first)
                {
                    Some(span) => span.last = name.last,
                    None => from.push(name),
                }
            }
            loads.push(self.encode_rows(batch, from));
            retry_at = left;
        }
        loads
    }

    /// Encodes rows together with the samples that they stand for.
    fn encode_rows(&self, batch: Batch, from: Vec<Span>) -> Captured {
        let batch = self.store.pack(batch).unwrap_or_else(|error| {
            tracing::error!(%error, "samples are not recorded");
            None
        });
        Captured::Rows { batch: batch.unwrap_or_default(), from }
    }
}

impl Drop for ClusterFeed {
    fn drop(&mut self) {
        // The callback holds the participant.
        self.peers.introduce(None);
    }
}

/// Announces to the domain that a killed recorder is gone. `dead` is its GUID prefix in hexadecimal.
fn declare_dead(bus: &Participant, dead: &str) {
    if let Some(prefix) =
        dead.get(..24).and_then(unhex).and_then(|bytes| <[u8; 12]>::try_from(bytes).ok())
    {
        tracing::info!("another recorder has failed: writers no longer wait for it");
        bus.declare_dead(&prefix);
    }
}
