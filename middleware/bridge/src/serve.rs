//! Serves the requests of other sites. Each site has a thread, so that a slow link blocks no other.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use parking_lot::Mutex;
use tidewire_idl::TypeHandle;
use zenoh::Wait;
use zenoh::query::Query;

use crate::BridgeStats;
use crate::log::{Budget, Kind, Log, Loss, weight};
use crate::signal::{Signal, poll_until};
use crate::wire::{Request, feed_of};

/// How long a request stays open while nothing is written.
const MAX_IDLE: Duration = Duration::from_secs(30);

/// How long it stays open after the last and after the first sample. Only the next request acknowledges them: if the site left
/// before that, they would count as lost.
const ACK_DELAY: Duration = Duration::from_millis(200);
const MAX_ACK_DELAY: Duration = Duration::from_secs(5);

/// Bytes of a topic that are sent before it is another one's turn.
const BYTES_PER_TURN: usize = 64 << 10;

/// How a topic's turn went.
enum Sent {
    Nothing,
    /// It has used up its turn.
    More,
    /// The request is complete: the site sends another.
    Last,
}

/// The logs of this site's topics, and the threads that serve them.
#[derive(Default)]
pub struct FeedServer {
    logs: Mutex<HashMap<String, Arc<Mutex<Log>>>>,
    /// By topic, where known.
    types: Mutex<HashMap<String, TypeHandle>>,
    /// A thread per site.
    workers: Mutex<HashMap<String, Sender<OpenRequest>>>,
    /// Raised when samples or requests have come.
    events: Signal,
    /// Nothing more will be written: requests get what is there.
    closing: AtomicBool,
    ended: AtomicBool,
    stats: BridgeStats,
}

/// A request that is being served.
struct OpenRequest {
    query: Query,
    log: Arc<Mutex<Log>>,
    request: Request,
    topic: String,
    /// Still to be sent, with the first sample that the site gets.
    ty: Option<TypeHandle>,
    credit: usize,
    since: Instant,
    /// When the first and the last sample were sent.
    sent: Option<(Instant, Instant)>,
}

impl OpenRequest {
    /// Whether to complete it, when there is nothing to send now.
    fn is_over(&self) -> bool {
        let is_ack_due = |(first, last): (Instant, Instant)| {
            last.elapsed() >= ACK_DELAY || first.elapsed() >= MAX_ACK_DELAY
        };
        self.since.elapsed() >= MAX_IDLE || self.sent.is_some_and(is_ack_due)
    }
}

impl FeedServer {
    pub fn new(stats: &BridgeStats) -> Arc<Self> {
        Arc::new(Self { stats: stats.clone(), ..Self::default() })
    }

    /// The queue for queries from zenoh's threads, which must not block. Even dropping a query sends a message.
    pub fn query_queue(self: &Arc<Self>) -> std::io::Result<Sender<Query>> {
        let (queries, queue) = crossbeam_channel::unbounded();
        let server = self.clone();
        let work = move || queue.iter().for_each(|query| server.take(query));
        std::thread::Builder::new().name("bridge-asked".into()).spawn(work)?;
        Ok(queries)
    }

    pub fn open(&self, topic: &str, kind: Kind, budget: &Arc<Budget>) -> Arc<Mutex<Log>> {
        let others = self.stats.sites.lock();
        let present = others.iter().map(|(site, run)| (site.as_str(), run.as_str()));
        let log = Arc::new(Mutex::new(Log::new(kind, budget.clone(), present)));
        self.logs.lock().insert(topic.to_owned(), log.clone());
        log
    }

    /// Call it before the topic's log is opened.
    pub fn set_type(&self, topic: &str, ty: TypeHandle) {
        self.types.lock().insert(topic.to_owned(), ty);
    }

    /// Counts samples that were appended to logs.
    pub fn count_appended(&self, samples: u64) {
        self.stats.taken.fetch_add(samples, Ordering::Relaxed);
        self.events.raise();
    }

    fn take(self: &Arc<Self>, query: Query) {
        let Some((_, _, topic)) = feed_of(query.key_expr().as_str()) else { return };
        let Some(log) = self.logs.lock().get(&topic).cloned() else { return };
        let payload = query.payload().map(|bytes| bytes.to_bytes()).unwrap_or_default();
        let request: Request = match serde_json::from_slice(&payload) {
            Ok(request) => request,
            Err(error) => return tracing::warn!(%topic, %error, "a site's request is malformed"),
        };
        let (site, since) = (request.site.clone(), Instant::now());
        let credit = usize::try_from(request.room).unwrap_or(usize::MAX);
        let ty = self.types.lock().get(&topic).filter(|_| request.after.is_none()).cloned();
        let open_request =
            OpenRequest { query, log, request, topic, ty, credit, since, sent: None };
        let mut workers = self.workers.lock();
        let worker = workers.entry(site.clone()).or_insert_with(|| self.worker(site));
        // Its thread ends with the bridge.
        let _ = worker.send(open_request);
        drop(workers);
        self.events.raise();
    }

    fn worker(self: &Arc<Self>, site: String) -> Sender<OpenRequest> {
        let (sender, queue) = crossbeam_channel::unbounded();
        let server = self.clone();
        let work = move || server.serve_site(&site, &queue);
        if let Err(error) = std::thread::Builder::new().name("bridge-serve".into()).spawn(work) {
            tracing::error!(%error, "cannot start a thread for another site: nothing is sent to it");
        }
        sender
    }

    /// Serves one site until the bridge ends: some samples of each topic in turn.
    fn serve_site(&self, site: &str, queue: &Receiver<OpenRequest>) {
        let mut open: HashMap<String, OpenRequest> = HashMap::new();
        while !self.ended.load(Ordering::Acquire) {
            let seen = self.events.count();
            for open_request in queue.try_iter() {
                self.acknowledge(&open_request.topic, &open_request.log, &open_request.request);
                open.insert(open_request.topic.clone(), open_request);
            }
            let mut is_idle = true;
            open.retain(|_, it| match self.send_next(site, it) {
                Sent::More => {
                    is_idle = false;
                    true
                }
                Sent::Nothing => !self.closing.load(Ordering::Acquire) && !it.is_over(),
                Sent::Last => false,
            });
            if is_idle {
                let is_unacked = open.values().any(|open_request| open_request.sent.is_some());
                self.events.wait(seen, if is_unacked { ACK_DELAY } else { Duration::from_secs(1) });
            }
        }
    }

    /// Records a site's acknowledgement. If the site left while its request was queued, nothing is kept for it.
    fn acknowledge(&self, topic: &str, log: &Mutex<Log>, request: &Request) {
        let others = self.stats.sites.lock();
        let mut locked = log.lock();
        let loss = locked.request(request);
        if others.get(&request.site) != Some(&request.run) {
            locked.leave(&request.site, &request.run);
        }
        drop((locked, others));
        self.count(topic, loss);
    }

    /// Sends the next samples of a topic, a few, so that other topics have their turn.
    fn send_next(&self, site: &str, open_request: &mut OpenRequest) -> Sent {
        let mut turn = BYTES_PER_TURN;
        while turn > 0 {
            if open_request.credit == 0 {
                return Sent::Last;
            }
            let next = open_request.log.lock().next(site);
            let Some(outgoing) = next else {
                return if turn == BYTES_PER_TURN { Sent::Nothing } else { Sent::More };
            };
            let weight = weight(outgoing.payload.len());
            open_request.credit = open_request.credit.saturating_sub(weight);
            turn = turn.saturating_sub(weight);
            let ty = open_request.ty.take();
            let attachment = outgoing.position.before_typed(&outgoing.header, ty.as_deref());
            let key = open_request.query.key_expr();
            let reply = open_request.query.reply(key, outgoing.payload).attachment(attachment);
            if let Err(error) = reply.wait() {
                // The site requests again what it has not received.
                tracing::debug!(site, %error, "a reply could not be sent");
                return Sent::Last;
            }
            let now = Instant::now();
            open_request.sent = Some((open_request.sent.map_or(now, |(first, _)| first), now));
            self.stats.sent.fetch_add(1, Ordering::Relaxed);
        }
        Sent::More
    }

    pub fn count_unsent(&self, samples: u64) {
        self.stats.unsent.fetch_add(samples, Ordering::Relaxed);
    }

    /// Counts and logs what a site will not get.
    fn count(&self, topic: &str, losses: impl IntoIterator<Item = Loss>) {
        for Loss { site, samples } in losses {
            self.count_unsent(samples as u64);
            tracing::warn!(
                "{samples} samples of topic {topic:?} did not reach site {site:?}: the link to it broke, or \
                 its bridge stopped, before they were written there"
            );
        }
    }

    /// A bridge has become reachable.
    pub fn come(&self, site: &str, run: &str) {
        let mut others = self.stats.sites.lock();
        others.insert(site.to_owned(), run.to_owned());
        self.logs.lock().values().for_each(|log| log.lock().come(site, run));
    }

    /// A bridge has gone, or its link has broken.
    pub fn leave(&self, site: &str, run: &str) {
        let mut others = self.stats.sites.lock();
        if others.get(site).is_some_and(|known| known == run) {
            others.remove(site);
        }
        self.logs.lock().values().for_each(|log| log.lock().leave(site, run));
    }

    /// Gives up sites that have been away for long.
    pub fn review(&self) {
        let now = Instant::now();
        for (topic, log) in self.logs.lock().iter() {
            let losses = log.lock().review(now);
            self.count(topic, losses);
        }
    }

    /// Waits at most `limit` until all connected sites have everything, and then stops the threads.
    pub fn close(&self, limit: Duration) {
        self.closing.store(true, Ordering::Release);
        self.events.raise();
        let logs: Vec<_> =
            self.logs.lock().iter().map(|(topic, log)| (topic.clone(), log.clone())).collect();
        poll_until(limit, || logs.iter().all(|(_, log)| log.lock().is_done()));
        for (topic, log) in &logs {
            let losses = log.lock().give_up();
            self.count(topic, losses);
        }
        self.ended.store(true, Ordering::Release);
        self.events.raise();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;
    use crate::testing::sample;

    #[test]
    fn a_site_that_left_before_its_request_was_read_is_not_waited_for() {
        let server = FeedServer::new(&BridgeStats::default());
        let kind = Kind { type_name: "T".into(), keyed: true, reliable: true, late: 0 };
        let budget = Arc::new(Budget { limit: 0, used: AtomicUsize::new(0) });
        let log = server.open("topic", kind, &budget);
        let request =
            Request { site: "there".into(), run: "a".into(), after: None, done: 0, room: 1 };
        let is_waited_for = || {
            let mut log = log.lock();
            log.append(&sample(1, 4));
            !log.is_done()
        };
        server.come("there", "a");
        server.acknowledge("topic", &log, &request);
        assert!(is_waited_for());
        server.leave("there", "a");
        server.acknowledge("topic", &log, &request);
        assert!(!is_waited_for());
        server.come("there", "a");
        assert!(is_waited_for());
    }
}
