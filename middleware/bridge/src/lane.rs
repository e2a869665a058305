//! A topic of other sites on its way to this domain. A thread writes it, and blocks while a reader is full; other topics have
//! threads of their own.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use zenoh::Wait;
use zenoh::query::{ConsolidationMode, Reply};
use zenoh::sample::Locality;

use crate::inbound::{Arrival, Inbound};
use crate::lanes::Shared;
use crate::log::weight;
use crate::source::{DueRequest, Source};
use crate::wire::{Header, Position, feed_key, type_in};

/// Unsolicited samples beyond this are refused.
const MAX_UNSOLICITED_BYTES: usize = 64 << 20;

/// One topic.
pub struct Lane {
    topic: String,
    shared: Arc<Shared>,
    state: Mutex<State>,
    wakeup: Condvar,
}

#[derive(Default)]
struct State {
    queue: VecDeque<Arrival>,
    /// By site.
    sources: HashMap<String, Source>,
    /// How many sources there have been.
    count: u64,
    /// Bytes of queued unsolicited samples.
    unsolicited: usize,
    /// Since when a sample is being written.
    writing: Option<Instant>,
    /// Nothing more is taken; the thread ends when everything is written.
    closing: bool,
    closed: bool,
}

enum Task {
    Write(Arrival),
    Request { site: String, run: String, due_request: DueRequest },
    End,
}

impl Lane {
    pub fn open(topic: &str, shared: &Arc<Shared>) -> Arc<Self> {
        let lane = Arc::new(Self {
            topic: topic.to_owned(),
            shared: shared.clone(),
            state: Mutex::default(),
            wakeup: Condvar::new(),
        });
        let work = {
            let lane = lane.clone();
            move || lane.work()
        };
        if let Err(error) = std::thread::Builder::new().name("bridge-write".into()).spawn(work) {
            tracing::error!(topic, %error, "cannot start a thread for a topic of other sites: it is not written");
            lane.state.lock().closed = true;
        }
        lane
    }

    /// A run of a site's bridge has the topic, or cannot be reached any more.
    pub fn offer(&self, site: &str, run: &str, is_reachable: bool) {
        let mut state = self.state.lock();
        let State { sources, count, .. } = &mut *state;
        if sources.get(site).is_none_or(|source| source.run != run) {
            if !is_reachable {
                return;
            }
            *count += 1;
            sources.insert(site.to_owned(), Source::new(*count, run));
        }
        if let Some(source) = sources.get_mut(site) {
            source.offer(is_reachable);
        }
        self.wakeup.notify_all();
    }

    /// Queues an unsolicited sample. False if the queue is full.
    pub fn put(&self, site: &str, header: Header, payload: Vec<u8>) -> bool {
        let mut state = self.state.lock();
        let waiting = state.unsolicited + weight(payload.len());
        if waiting > MAX_UNSOLICITED_BYTES {
            return false;
        }
        if !state.closing {
            state.unsolicited = waiting;
            state.queue.push_back(Arrival::new(site, header, payload));
            self.wakeup.notify_all();
        }
        true
    }

    /// How long the sample that is being written has waited for a reader.
    pub fn held(&self) -> Option<Duration> {
        self.state.lock().writing.map(|since| since.elapsed())
    }

    /// Lets the thread end when what has come is written.
    pub fn close(&self) {
        self.state.lock().closing = true;
        self.wakeup.notify_all();
    }

    /// Samples still to be written; `None` when the thread has ended.
    pub fn left(&self) -> Option<usize> {
        let state = self.state.lock();
        (!state.closed).then(|| state.queue.len() + usize::from(state.writing.is_some()))
    }

    fn work(self: &Arc<Self>) {
        let mut inbound = Inbound::new(&self.topic, &self.shared.bus);
        loop {
            match self.task() {
                Task::Write(arrival) => {
                    inbound.write(&arrival, &self.shared.stats);
                    self.written(&arrival);
                }
                Task::Request { site, run, due_request } => self.request(site, &run, &due_request),
                Task::End => return,
            }
        }
    }

    /// What to do next, once there is something.
    fn task(&self) -> Task {
        let mut state = self.state.lock();
        loop {
            let (now, closing) = (Instant::now(), state.closing);
            let due = state.sources.values().filter_map(|source| source.due(closing)).min();
            let is_due = |source: &Source| source.due(closing).is_some_and(|due| due <= now);
            if due.is_some_and(|due| due <= now)
                && let Some((site, source)) = state.sources.iter_mut().find(|(_, one)| is_due(one))
            {
                let due_request =
                    source.due_request((&self.shared.site, &self.shared.run), closing);
                return Task::Request { site: site.clone(), run: source.run.clone(), due_request };
            }
            if let Some(arrival) = state.queue.pop_front() {
                state.writing = Some(now);
                return Task::Write(arrival);
            }
            if closing {
                state.closed = true;
                return Task::End;
            }
            match due {
                Some(due) => {
                    self.wakeup.wait_until(&mut state, due);
                }
                None => self.wakeup.wait(&mut state),
            }
        }
    }

    fn written(&self, arrival: &Arrival) {
        let mut state = self.state.lock();
        state.writing = None;
        let size = weight(arrival.payload.len());
        let Some((id, at)) = arrival.position else {
            state.unsolicited -= size;
            return;
        };
        let source = state.sources.get_mut(&arrival.site).filter(|source| source.id == id);
        if let Some(source) = source {
            source.written(at, size);
        }
    }

    fn request(self: &Arc<Self>, site: String, run: &str, due_request: &DueRequest) {
        let key = feed_key(&site, run, &self.topic);
        let pending = PendingRequest {
            lane: self.clone(),
            site,
            number: due_request.number,
            is_first: due_request.request.after.is_none().into(),
            since: Instant::now(),
        };
        let request =
            serde_json::to_vec(&due_request.request).expect("numbers and strings always serialise");
        let get = self.shared.session.get(key).payload(request).timeout(due_request.timeout);
        let get = get.allowed_destination(Locality::Remote).consolidation(ConsolidationMode::None);
        if let Err(error) = get.callback(move |reply| pending.take(&reply)).wait() {
            tracing::debug!(topic = self.topic, %error, "a request to a site failed");
        }
    }
}

/// A pending request. zenoh drops it after the last reply.
struct PendingRequest {
    lane: Arc<Lane>,
    site: String,
    number: u64,
    /// Whether no sample of the source has come yet.
    is_first: AtomicBool,
    since: Instant,
}

impl PendingRequest {
    /// Runs on zenoh's thread of the link: it must not block.
    fn take(&self, reply: &Reply) {
        let Ok(sample) = reply.result() else {
            self.with_source(|_, source| source.cut_short());
            return;
        };
        let attachment = sample.attachment().map(|bytes| bytes.to_bytes()).unwrap_or_default();
        let (position, header) = match Position::parse(&attachment) {
            Ok(parsed) => parsed,
            Err(error) => return self.lane.shared.refuse(&self.lane.topic, &self.site, &error),
        };
        let payload = sample.payload().to_bytes().into_owned();
        let size = weight(payload.len());
        let is_first = self.is_first.swap(false, Ordering::Relaxed);
        let ty = if is_first { type_in(&attachment).map(Arc::new) } else { None };
        let arrived = self.with_source(|queue, source| {
            let is_next = source.arrive(self.number, position, size);
            if is_next {
                let position = Some((source.id, position.at));
                let arrival = Arrival::new(&self.site, header, payload);
                queue.push_back(Arrival { position, ty, ..arrival });
            }
            is_next
        });
        if arrived == Some(true) && position.missed > 0 {
            self.lane.shared.miss(&self.lane.topic, &self.site, position.missed);
        }
    }

    fn with_source<R>(
        &self,
        act: impl FnOnce(&mut VecDeque<Arrival>, &mut Source) -> R,
    ) -> Option<R> {
        let mut state = self.lane.state.lock();
        let State { queue, sources, .. } = &mut *state;
        let done = sources.get_mut(&self.site).map(|source| act(queue, source));
        self.lane.wakeup.notify_all();
        done
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        self.with_source(|_, source| source.finished(self.number, self.since));
    }
}
