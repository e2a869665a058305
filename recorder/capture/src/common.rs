//! Samples on their way into a cluster, whose recorders hear the same writers.
//!
//! Each recorder keeps what it hears until the cluster has it. For each topic one of them brings the samples at once. The
//! others wait, and bring what is still missing then: so nothing is lost if that one dies. What that one has not heard,
//! they bring as soon as it has brought later ones. The cluster takes each once.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_idl::{Guid, InstanceState, Sample};
use tidewire_store::agree::{Agree, Captured, Change, Samples, Span};
use tidewire_store::{Batch, Store, StoreError, TopicId, TopicMeta};

use crate::error::CaptureError;
use crate::rows::{self, NoRow};
use crate::topic::{Appended, TopicRecorder};

/// How long a sample waits for the recorder that is to bring it, and once more for each one that comes before this one.
const PATIENCE: Duration = Duration::from_secs(2);

/// Bytes that are brought at once.
const BATCH: usize = 1 << 20;

/// Samples of rows that are brought at once.
const ROWS: usize = 8192;

/// Payload bytes that wait while the cluster takes nothing. Beyond them the oldest samples are let go.
const MOST: usize = 256 << 20;

/// Samples that wait at most, with or without payload. Beyond them the oldest ones count as lost.
const NAMES: usize = 1 << 20;

/// How long others may take to say that they have a sample that was let go here, once there is no trouble.
const MISSING: Duration = Duration::from_secs(30);

/// How often it is looked at what the cluster has.
const LOOK: Duration = Duration::from_millis(5);

/// How often it is looked who is there.
const REVIEW: Duration = Duration::from_secs(1);

/// Pause after the cluster took nothing.
const RETRY: Duration = Duration::from_millis(100);

/// A sample that the cluster may not have.
struct Waiting {
    sample: Sample,
    since: Instant,
    /// This recorder is bringing it, or has.
    brought: bool,
    /// There was no room for its payload.
    gone: bool,
    /// It can be no row.
    wrong: bool,
}

/// Those of one writer, in its order.
struct Queue {
    topic: usize,
    /// `None` if they become rows.
    id: Option<TopicId>,
    waiting: VecDeque<Waiting>,
    /// Those that there was no room for.
    missed: u64,
}

/// What this recorder has to do for a topic.
struct Part {
    rank: usize,
    /// It brings the samples at once.
    mine: bool,
}

/// What is brought together: topics that all need to know, and then samples.
struct Load {
    topics: Vec<Change>,
    samples: Vec<Captured>,
    /// The places of their topics.
    of: Vec<usize>,
}

/// What became of it: how many of the samples others had brought.
struct Brought {
    load: Load,
    known: Result<u64, StoreError>,
}

pub(crate) struct Common {
    store: Arc<Store>,
    others: Arc<dyn Agree>,
    queues: HashMap<Guid, Queue>,
    parts: Vec<Part>,
    /// Those that the others may not know.
    topics: Vec<Change>,
    /// Payload bytes that wait.
    bytes: usize,
    /// Samples that wait.
    count: usize,
    bring: SyncSender<Load>,
    brought: Receiver<Brought>,
    busy: bool,
    looked: Instant,
    reviewed: Option<Instant>,
    /// When the cluster was last known to take nothing.
    trouble: Instant,
    /// Nothing is brought before.
    rest: Instant,
    /// This recorder is about to stop: it waits for nobody.
    hurry: bool,
}

/// What became of samples in one turn.
#[derive(Default)]
pub(crate) struct Turn {
    /// Whether there was anything to do.
    pub moved: bool,
    /// Why the cluster takes nothing; `None` if nothing was brought.
    pub refusing: Option<Option<String>>,
    /// Samples that are no rows, by topic.
    pub wrong: Vec<(usize, NoRow)>,
}

impl Common {
    /// `None` where the store is alone.
    pub fn of(store: &Arc<Store>, bus: &Participant) -> Result<Option<Self>, CaptureError> {
        let Some(others) = store.others() else { return Ok(None) };
        // Writers would wait for the dead one's readers.
        let own = bus.guid_prefix().iter().map(|byte| format!("{byte:02x}")).collect();
        let bus = bus.clone();
        others.introduce(Some((own, Box::new(move |dead| mourn(&bus, dead)))));
        let (bring, loads) = sync_channel::<Load>(1);
        let (tell, brought) = sync_channel(1);
        let carrier = others.clone();
        let carry = move || {
            for mut load in loads {
                let samples = std::mem::take(&mut load.samples);
                let mut topics = load.topics.iter().cloned();
                let known = topics.try_for_each(|topic| carrier.change(topic));
                let mut samples = samples.into_iter().map(|samples| carrier.captured(samples));
                let known = known.and_then(|()| samples.try_fold(0, |sum, known| Ok(sum + known?)));
                if tell.send(Brought { load, known }).is_err() {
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
            others,
            queues: HashMap::new(),
            parts: Vec::new(),
            topics: Vec::new(),
            bytes: 0,
            count: 0,
            bring,
            brought,
            busy: false,
            looked: now,
            reviewed: None,
            trouble: now,
            rest: now,
            hurry: false,
        }))
    }

    /// Has all know a topic before its samples come.
    pub fn begin(&mut self, meta: TopicMeta) {
        self.topics.push(Change::Topic { meta: Box::new(meta) });
    }

    /// Keeps a sample of the topic at some place until the cluster has it.
    pub fn add(&mut self, topic: usize, id: Option<TopicId>, sample: &Sample) -> Appended {
        // The end of a series is no row.
        let is_end = sample.info.state != InstanceState::Alive;
        // Each reader makes its own when a writer is lost.
        let is_own = is_end && sample.info.sequence == 0 && sample.payload.is_empty();
        if is_own || is_end && id.is_none() {
            return Appended::At(0);
        }
        let new = || Queue { topic, id, waiting: VecDeque::new(), missed: 0 };
        let queue = self.queues.entry(sample.info.writer).or_insert_with(new);
        // It changes when a node describes the type.
        queue.id = id;
        self.bytes += sample.payload.len();
        self.count += 1;
        let (sample, since) = (sample.clone(), Instant::now());
        let (brought, gone, wrong) = Default::default();
        queue.waiting.push_back(Waiting { sample, since, brought, gone, wrong });
        if self.bytes > MOST {
            self.let_go();
        }
        if self.count > NAMES {
            self.forget();
        }
        Appended::Later
    }

    /// Brings everything from now on, whoever else may be about to.
    pub fn hurry(&mut self) {
        self.hurry = true;
    }

    /// Whether the cluster has everything, or will never have more from here.
    pub fn is_done(&self) -> bool {
        !self.busy && self.count == 0 || self.others.is_over()
    }

    /// Samples that it may not have.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Lets go of the older half. The others may have brought it: the names stay.
    fn let_go(&mut self) {
        for queue in self.queues.values_mut() {
            let held = queue.waiting.iter().filter(|it| !it.gone).count();
            let old = queue.waiting.iter_mut().filter(|it| !it.gone).take(held.div_ceil(2));
            for waiting in old {
                self.bytes -= waiting.sample.payload.len();
                (waiting.sample.payload, waiting.gone) = (Default::default(), true);
            }
        }
    }

    /// Gives up the older half.
    fn forget(&mut self) {
        for queue in self.queues.values_mut() {
            let old = queue.waiting.len().div_ceil(2);
            self.bytes -=
                queue.waiting.drain(..old).map(|it| it.sample.payload.len()).sum::<usize>();
            self.count -= old;
            queue.missed += old as u64;
        }
    }

    /// Finds out who is there, and what each has to do.
    fn review(&mut self, topics: &[TopicRecorder], now: Instant) {
        if self.others.trouble().is_some() || self.store.refusal().is_some() {
            self.trouble = now;
        }
        for (at, topic) in topics.iter().enumerate() {
            let rank = self.others.rank(&topic.stats.topic);
            match self.parts.get_mut(at) {
                Some(part) if part.rank == rank => {}
                Some(part) => *part = Part { rank, mine: rank == 0 },
                None => self.parts.push(Part { rank, mine: rank == 0 }),
            }
        }
    }

    /// Counts what the cluster has by now, and brings what it is time for.
    pub fn turn(&mut self, topics: &mut [TopicRecorder]) -> Turn {
        let (now, mut turn) = (Instant::now(), Turn::default());
        let is_old = self.reviewed.is_none_or(|last| now.duration_since(last) >= REVIEW);
        if is_old || self.parts.len() < topics.len() {
            self.reviewed = Some(now);
            self.review(topics, now);
        }
        match self.brought.try_recv() {
            Ok(Brought { load, known }) => {
                self.busy = false;
                turn.moved = true;
                self.end(load, &known, now);
                // Who hears the bus has nothing to send again.
                turn.refusing = Some(known.err().map(|error| match error {
                    StoreError::Alone { what } => what,
                    error => error.to_string(),
                }));
            }
            Err(TryRecvError::Empty | TryRecvError::Disconnected) => {}
        }
        if now.duration_since(self.looked) >= LOOK {
            self.looked = now;
            turn.moved |= self.look(topics);
        }
        if !self.busy && now >= self.rest {
            self.bring(topics, now, &mut turn.wrong);
        }
        turn
    }

    fn end(&mut self, load: Load, known: &Result<u64, StoreError>, now: Instant) {
        match known {
            // Somebody else brings them, too, and comes first.
            Ok(known) if *known > 0 => {
                for topic in load.of {
                    let part = &mut self.parts[topic];
                    part.mine = part.rank == 0;
                }
            }
            Ok(_) => {}
            Err(_) => {
                self.rest = now + RETRY;
                self.topics.splice(0..0, load.topics);
                let all = self.queues.values_mut().flat_map(|queue| &mut queue.waiting);
                all.for_each(|waiting| waiting.brought = false);
            }
        }
    }

    /// Lets go of what the cluster has.
    fn look(&mut self, topics: &mut [TopicRecorder]) -> bool {
        let mut moved = false;
        for queue in self.queues.values_mut() {
            let topic = &mut topics[queue.topic];
            topic.missed += std::mem::take(&mut queue.missed);
            if queue.waiting.is_empty() {
                continue;
            }
            let mut infos = queue.waiting.iter().map(|waiting| &waiting.sample.info);
            let known = self.others.known(&mut infos);
            let mut last = 0;
            self.count -= known;
            for Waiting { sample, wrong, .. } in queue.waiting.drain(..known) {
                self.bytes -= sample.payload.len();
                last = sample.info.reception_time;
                topic.count(&sample, if wrong { Appended::Rejected } else { Appended::At(0) });
            }
            if known > 0 {
                // It is on the disks of most recorders.
                topic.settle(0, last);
                moved = true;
            }
        }
        // Writers end, and their successors have other names.
        if self.queues.len() > 4096 {
            self.queues.retain(|_, queue| !queue.waiting.is_empty());
        }
        moved
    }

    /// Sends what this recorder is to bring, and what nobody has brought for too long.
    fn bring(
        &mut self,
        topics: &mut [TopicRecorder],
        now: Instant,
        wrong: &mut Vec<(usize, NoRow)>,
    ) {
        let (mut samples, mut of) = (Samples::default(), Vec::new());
        // Those that become rows, how many bytes they have, and where they wait.
        let (mut as_rows, mut size, mut places) = (Vec::new(), 0, Vec::new());
        // What is told of samples, and which of them are not to be recorded.
        let (mut told, mut stopped) = (None, Vec::new());
        let is_known =
            |waiting: &Waiting| self.others.known(&mut std::iter::once(&waiting.sample.info)) > 0;
        for (writer, queue) in &mut self.queues {
            // What is missing and was let go will never come.
            let is_missing = |first: &Waiting| {
                first.gone && now.duration_since(first.since.max(self.trouble)) > MISSING
            };
            while queue.waiting.front().is_some_and(is_missing) {
                topics[queue.topic].missed += 1;
                self.count -= 1;
                queue.waiting.pop_front();
            }
            let part = &mut self.parts[queue.topic];
            let patience = PATIENCE * (part.rank as u32 + 1);
            let late = |waiting: &Waiting| now.duration_since(waiting.since) > patience;
            let is_late = self.hurry || queue.waiting.front().is_some_and(late);
            let end = match part.mine || is_late {
                true => queue.waiting.len(),
                // Whoever brings them has passed those before.
                false => {
                    let places = std::iter::successors(Some(1), |at| Some(2 * at));
                    let mut places = places.take_while(|at| *at < queue.waiting.len());
                    places.find(|at| is_known(&queue.waiting[*at])).unwrap_or(0)
                }
            };
            let mut any = false;
            for (at, waiting) in queue.waiting.iter_mut().enumerate().take(end) {
                if samples.len() + size >= BATCH || as_rows.len() >= ROWS {
                    break;
                }
                if waiting.brought || waiting.gone {
                    continue;
                }
                // Others may have brought some, and not those before them.
                if (is_late || !part.mine) && is_known(waiting) {
                    waiting.brought = true;
                    continue;
                }
                let look = |id| (id, self.store.inspect(id, &waiting.sample, &mut told));
                match queue.id.map(look) {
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
                        places.push((*writer, at));
                    }
                }
                (waiting.brought, any) = (true, true);
            }
            if any {
                part.mine |= is_late;
                of.push(queue.topic);
            }
        }
        let mut load = Load { topics: std::mem::take(&mut self.topics), samples: Vec::new(), of };
        if !samples.is_empty() {
            load.samples.push(Captured::Samples(samples.into_bytes()));
        }
        if let Some(told) = told.filter(|told| !told.is_empty() || !stopped.is_empty()) {
            load.samples.push(self.packed(told, stopped));
        }
        let mut problems = Vec::new();
        load.samples.extend(self.rows(&as_rows, topics, &mut problems));
        for (at, error) in problems {
            let (writer, place) = places[at];
            let waiting = self.queues.get_mut(&writer).and_then(|it| it.waiting.get_mut(place));
            // It may be brought more than once.
            if waiting.is_some_and(|waiting| !std::mem::replace(&mut waiting.wrong, true)) {
                wrong.push((as_rows[at].0, error));
            }
        }
        if !load.samples.is_empty() || !load.topics.is_empty() {
            self.busy = self.bring.send(load).is_ok();
        }
    }

    /// Samples as rows, with their names; `wrong` gets those that are none, by place.
    fn rows(
        &self,
        samples: &[(usize, Sample)],
        topics: &[TopicRecorder],
        wrong: &mut Vec<(usize, NoRow)>,
    ) -> Vec<Captured> {
        let (mut rest, mut loads) = (samples, Vec::new());
        while !rest.is_empty() {
            let mut batch = self.store.batch();
            let before = samples.len() - rest.len();
            let mut note = |at: usize, error| wrong.push((before + at, error));
            let taken = rows::fill(&mut batch, rest, |topic| &topics[topic].table, &mut note);
            let (done, left) = rest.split_at(taken);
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
            loads.push(self.packed(batch, from));
            rest = left;
        }
        loads
    }

    /// Rows, and the samples that they stand for.
    fn packed(&self, batch: Batch, from: Vec<Span>) -> Captured {
        let batch = self.store.pack(batch).unwrap_or_else(|error| {
            tracing::error!(%error, "samples are not recorded");
            None
        });
        Captured::Rows { batch: batch.unwrap_or_default(), from }
    }
}

impl Drop for Common {
    fn drop(&mut self) {
        // The participant goes with it.
        self.others.introduce(None);
    }
}

/// Tells the domain of a recorder that was killed, by its prefix as two digits for each byte.
fn mourn(bus: &Participant, dead: &str) {
    let byte = |at: usize| u8::from_str_radix(dead.get(2 * at..2 * at + 2)?, 16).ok();
    let mut prefix = [0; 12];
    if prefix.iter_mut().enumerate().all(|(at, to)| byte(at).map(|byte| *to = byte).is_some()) {
        tracing::info!("another recorder has died: its writers need not wait for it");
        bus.declare_dead(&prefix);
    }
}
