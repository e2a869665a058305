//! Receives what one site sends, and only appends it to the logs. So no local reader can block the
//! link: a full log in memory pauses its own feed alone.
//!
//! The site opens a *session* with a hello, and then sends numbered data messages. Any gap or error
//! ends the session with a refusal, after which the site resends what was not acknowledged as being
//! on disk.
//!
//! A message has *fragments* of batches, which are put together in their *lane*, an ordered stream
//! within the session. Each feed has a *track* of two lanes, for live samples and for the backlog.
//! The receiver reports an *interest* for a track to pause it, or to say that its topic has no
//! reader here.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crossbeam_channel::{Receiver, select};
use tidewire_bus::now_ns;

use super::batch::{Batch, History, MAX_BATCH_BYTES};
use super::message::{
    Fragment, Greeting, Interest, LANES_PER_TRACK, Message, Request, Response, VERSION, run_id,
};
use super::note::Note;
use super::transport::{Link, wire_size};
use crate::context::BridgeContext;
use crate::log::Log;
use crate::log::entry::LogEntry;
use crate::log::feed::Feed;
use crate::log::topic::{FeedMeta, FeedSource, WriterList};
use crate::options::is_site;
use crate::{Error, trim};

/// Limits on a session's lanes, and on the bytes of its incomplete batches.
const MAX_LANES: usize = 8192;
const MAX_PARTIAL_BYTES: usize = 4 * MAX_BATCH_BYTES;

/// A smaller fragment is copied, so that it does not keep the whole message that it came in.
const MIN_SHARED_FRAGMENT_BYTES: usize = 64 << 10;

/// A feed whose route has more sites than this counts as malformed.
const MAX_HOPS: usize = 32;

/// How many more queued requests are handled after the first before a response, for which the site
/// is waiting.
const MAX_FURTHER_REQUESTS: usize = 16;

/// A bridge of release 0.1 cannot be paused. Its session is refused when a feed in memory has a
/// backlog of this size.
const MAX_UNPAUSED_BACKLOG_BYTES: usize = 32 << 20;

/// Chunks of uploads that may wait for the inbox.
const MAX_UNSTORED_CHUNKS: u64 = 16;

/// How often the interests are sent again. A lost end of a pause would otherwise stop a feed for
/// good.
const INTERESTS_INTERVAL: Duration = Duration::from_secs(2);

/// Creating hundreds of feeds on disk takes seconds. Acknowledgements at this interval tell the
/// site that the link is well.
const BUSY_ACK_INTERVAL: Duration = Duration::from_millis(250);

/// An acknowledgement costs half as much as a small sample, so those of a trickle are this far
/// apart.
const TRICKLE_ACK_INTERVAL: Duration = Duration::from_millis(100);

/// More than this is acknowledged at once, since the site may be waiting for room.
const MAX_TRICKLE_BYTES: usize = 32 << 10;

/// How long the receiver waits for a message before it looks at paused feeds, at unsynced messages,
/// or at the demand for feeds.
const PAUSED_POLL: Duration = Duration::from_millis(2);
const UNSYNCED_POLL: Duration = Duration::from_millis(50);
const DEMAND_POLL: Duration = Duration::from_millis(100);

/// Otherwise only a message gives it work.
const IDLE_SLEEP: Duration = Duration::from_secs(60);

/// Why a session ends. The sender shows the text.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    /// An empty text only requests a new session.
    #[error("")]
    Gap,
    #[error("its bridge is of another release: run the same at all sites")]
    Version,
    #[error("a message is malformed: run the same release at all sites")]
    Malformed,
    #[error("more than 1 GiB of samples is in flight")]
    TooMuchInFlight,
    #[error("a reader of topic {0:?} takes no samples, and its bridge has no log on disk")]
    ReaderStalled(String),
    #[error(
        "the site name {0:?} is in use by another bridge: give each its own, or restart this one once the other has gone for good"
    )]
    NameInUse(String),
    #[error("it takes only the samples of the site that a certificate names: do not relay to it")]
    Relayed,
    #[error(transparent)]
    Log(#[from] Error),
}

/// A request as the transport hands it over.
pub struct ReceivedRequest {
    pub session_id: u32,
    pub request: Request,
    pub received: Instant,
}

pub struct LinkReceiver {
    context: Arc<BridgeContext>,
    link: Arc<Link>,
    /// The times in acknowledgements count from here.
    clock: Instant,
    /// When it last acknowledged something, or had nothing to acknowledge.
    last_ack: Instant,
    session: Option<ReceiveSession>,
    /// A session between the site and another bridge that has this one's name. Any response would
    /// disturb it.
    foreign_session: Option<u32>,
    /// The last refused bridge that was reported.
    reported_run: Option<u64>,
}

#[derive(Default)]
struct ReceiveSession {
    id: u32,
    /// Whether the site obeys interests.
    is_current_release: bool,
    /// How many sites had been forgotten when it began. After another one the site needs the list
    /// of neighbours again.
    forgotten: u64,
    /// The number of the last data message that was received.
    number: u64,
    /// When that was, in µs of the receiver's clock.
    micros: u64,
    /// The number of the last data message that is on disk.
    synced: u64,
    /// What the last acknowledgement said of `number` and `synced`.
    acked_number: u64,
    acked_synced: u64,
    /// Until when the next acknowledgement waits for more messages, if it does.
    ack_delayed_until: Option<Instant>,
    /// What has come since the last acknowledgement: the bytes of the messages, and those of their
    /// samples, which take room in the site's log.
    unacked_bytes: usize,
    unsynced: VecDeque<PendingSync>,
    lanes: HashMap<u64, ReceiveLane>,
    /// The memory that the incomplete batches of all lanes take.
    partial_bytes: usize,
    /// The tracks whose interest is reported, since their feed is on demand or has been full.
    watched: BTreeMap<u64, TrackFeed>,
    /// The interests as last reported, and when that was.
    interests: Vec<(u64, Interest)>,
    reported: Option<Instant>,
}

/// The messages up to `last_message` are on disk once this round of syncs is done.
struct PendingSync {
    round: u64,
    last_message: u64,
}

#[derive(Clone)]
struct TrackFeed {
    feed: Arc<Feed>,
    /// Also follows what the site says now, since a feed that release 0.1 has stored lacks this
    /// flag.
    is_on_demand: bool,
}

#[derive(Default)]
struct ReceiveLane {
    /// `None` until the site has described the feed, and if the feed is not wanted here.
    feed: Option<TrackFeed>,
    /// The fragments of an incomplete batch.
    parts: Vec<Bytes>,
    history: History,
}

impl LinkReceiver {
    pub fn new(context: Arc<BridgeContext>, link: Arc<Link>) -> Self {
        Self {
            context,
            link,
            clock: Instant::now(),
            last_ack: Instant::now(),
            session: None,
            foreign_session: None,
            reported_run: None,
        }
    }

    /// Runs until the bridge ends.
    pub fn run(mut self, requests: &Receiver<ReceivedRequest>) {
        while !self.context.has_ended() {
            let timeout = self.session.as_ref().map_or(IDLE_SLEEP, ReceiveSession::timeout);
            let first = select! {
                recv(requests) -> request => match request {
                    Ok(request) => Some(request),
                    // The transport was closed.
                    Err(_) => break,
                },
                recv(self.context.ended) -> _ => None,
                default(timeout) => None,
            };
            self.last_ack = Instant::now();

            let further = requests.try_iter().take(MAX_FURTHER_REQUESTS);
            for request in first.into_iter().chain(further) {
                self.handle(request);
            }
            self.respond();
        }

        if let Some(session) = &mut self.session {
            session.ack_delayed_until = None;
        }
        self.respond();
    }

    fn handle(&mut self, request: ReceivedRequest) {
        let ReceivedRequest { session_id, request, received } = request;
        let outcome = match request {
            Request::Hello { version, greeting } => self.on_hello(session_id, version, greeting),
            Request::Note(note) => return self.on_note(session_id, note),
            Request::Data { number, behind, fragments } => {
                self.on_data(session_id, number, behind, fragments, received)
            }
        };

        if let Err(refusal) = outcome {
            if self.session.as_ref().is_some_and(|session| session.id == session_id) {
                self.session = None;
            }
            self.link.send(&Message::Response(session_id, Response::Refusal(refusal.to_string())));
        }
    }

    /// Begins a session in place of the current one, unless the hello is meant for another bridge.
    fn on_hello(
        &mut self,
        id: u32,
        version: u64,
        greeting: Option<Greeting>,
    ) -> Result<(), Refusal> {
        let forgotten = self.context.store.forgotten.load(Ordering::Relaxed);
        if greeting.is_some_and(|greeting| greeting.to_run != self.link.own_run) {
            self.foreign_session = Some(id);
            return Ok(());
        }
        if version != VERSION {
            return Err(Refusal::Version);
        }
        if let Some(greeting) = &greeting {
            self.refuse_twin(greeting.from_run)?;
            if self.is_held_by_another(greeting.from_run) {
                // The hello has overtaken its bridge's token, and will be repeated.
                return Ok(());
            }
            self.learn_from(greeting);
        }

        // The site may greet because its clock was set, which the sender has to measure again.
        self.link.is_site_active.store(true, Ordering::Relaxed);
        self.link.events.raise();

        let is_current_release = greeting.is_some();
        self.session =
            Some(ReceiveSession { id, forgotten, is_current_release, ..ReceiveSession::default() });
        let welcome = Response::Welcome(self.context.subscription());
        self.link.send(&Message::Response(id, welcome));
        Ok(())
    }

    fn on_note(&self, id: u32, note: Note) {
        if self.session.as_ref().is_some_and(|session| session.id == id) {
            note.note_health(&self.context, &self.link.site);
            self.link.state.lock().its_requests = note.requests;
        }
    }

    /// Appends the batches that a data message completes, if it is the next one of the session.
    fn on_data(
        &mut self,
        id: u32,
        number: u64,
        behind: u64,
        fragments: Vec<Fragment>,
        received: Instant,
    ) -> Result<(), Refusal> {
        let forgotten = self.context.store.forgotten.load(Ordering::Relaxed);
        if self.foreign_session == Some(id) {
            return Ok(());
        }
        let Some(session) = &mut self.session else { return Err(Refusal::Gap) };
        if session.id != id || session.number + 1 != number || session.forgotten != forgotten {
            return Err(Refusal::Gap);
        }

        let is_keep_alive = fragments.is_empty();
        if !is_keep_alive {
            self.link.is_site_active.store(true, Ordering::Relaxed);
            let bytes = wire_size(fragments.iter().map(|fragment| fragment.bytes.len()).sum());
            session.unacked_bytes += bytes;
            if let Some(peer) = self.context.store.peers.lock().get_mut(&self.link.site) {
                peer.received.add(bytes as u64, now_ns());
            }
        }
        for fragment in fragments {
            session.on_fragment(fragment, &self.context, &self.link.site)?;
            if self.last_ack.elapsed() > BUSY_ACK_INTERVAL {
                self.last_ack = Instant::now();
                self.link.send(&session.acknowledge());
            }
        }
        session.number = number;
        session.micros = (received - self.clock).as_micros() as u64;
        // The site paces a backlog by the arrival of each message.
        if behind > 0 || session.unacked_bytes >= MAX_TRICKLE_BYTES {
            session.ack_delayed_until = None;
        }

        if is_keep_alive && session.unsynced.is_empty() {
            // It has nothing to sync, so one acknowledgement says all.
            session.synced = number;
        } else {
            // Only the last message before each sync needs to be remembered.
            let round = self.context.request_sync();
            session.unsynced.pop_back_if(|pending| pending.round == round);
            session.unsynced.push_back(PendingSync { round, last_message: number });
        }
        self.link.state.lock().to_come = behind;
        Ok(())
    }

    /// Of two bridges with one site name, the one that came first keeps the link.
    fn refuse_twin(&mut self, run: u64) -> Result<(), Refusal> {
        if !self.link.state.lock().twin_runs.iter().any(|twin| run_id(twin) == run) {
            return Ok(());
        }
        let refusal = Refusal::NameInUse(self.link.site.clone());
        if self.reported_run != Some(run) {
            self.reported_run = Some(run);
            tracing::warn!("a bridge is refused, since {refusal}");
        }
        Err(refusal)
    }

    /// Whether another run than this one holds the site's name.
    fn is_held_by_another(&self, run: u64) -> bool {
        let holder = &self.link.state.lock().run;
        !holder.is_empty() && run_id(holder) != run
    }

    /// Notes the site's clock, which must be known before its first sample is checked for its age,
    /// and drops the writers that an earlier log of the site has listed.
    fn learn_from(&self, greeting: &Greeting) {
        let store = &self.context.store;
        let site = &self.link.site;
        store.admit(site);
        if let Some(peer) = store.peers.lock().get_mut(site) {
            peer.observe_clock(greeting.clock, None, now_ns());
        }
        store.drop_writers_of(site, Some(greeting.store_id));
    }

    /// Sends the interests and an acknowledgement, as far as they are due.
    fn respond(&mut self) {
        let Some(session) = &mut self.session else { return };
        // IMPORTANT: a pause goes before the acknowledgement, which lets the site send more.
        if let Some(interests) = session.interests_to_report(&self.context) {
            self.link.send(&Message::Response(session.id, Response::Interests(interests)));
        }

        while let Some(done) =
            session.unsynced.pop_front_if(|pending| self.context.is_synced(pending.round))
        {
            session.synced = done.last_message;
        }

        if session.time_until_ack() == Some(Duration::ZERO) {
            self.link.send(&session.acknowledge());
        }
    }
}

impl ReceiveSession {
    fn acknowledge(&mut self) -> Message {
        let Self { id, number, micros, synced, .. } = *self;
        self.acked_number = number;
        self.acked_synced = synced;
        self.ack_delayed_until = Some(Instant::now() + TRICKLE_ACK_INTERVAL);
        self.unacked_bytes = 0;
        Message::Response(id, Response::Ack { number, micros, synced, clock: Some(now_ns()) })
    }

    /// `None` if there is nothing to acknowledge.
    fn time_until_ack(&self) -> Option<Duration> {
        let has_received_more = self.number > self.acked_number;
        // While more is coming, the next acknowledgement will report what is on disk.
        let has_synced_all = self.synced > self.acked_synced && self.unsynced.is_empty();
        if !has_received_more && !has_synced_all {
            return None;
        }
        let now = Instant::now();
        Some(self.ack_delayed_until.unwrap_or(now).saturating_duration_since(now))
    }

    /// How long the receiver may wait for a message.
    fn timeout(&self) -> Duration {
        self.poll_interval().min(self.time_until_ack().unwrap_or(IDLE_SLEEP))
    }

    fn poll_interval(&self) -> Duration {
        if self.interests.iter().any(|(_, interest)| *interest == Interest::Paused) {
            PAUSED_POLL
        } else if !self.unsynced.is_empty() {
            UNSYNCED_POLL
        } else if !self.watched.is_empty() {
            DEMAND_POLL
        } else {
            IDLE_SLEEP
        }
    }

    /// The interests, if they have changed or are due to be repeated. They then count as reported.
    fn interests_to_report(&mut self, context: &BridgeContext) -> Option<Vec<(u64, Interest)>> {
        if !self.is_current_release || self.watched.is_empty() {
            return None;
        }

        let watched = self.watched.iter();
        let interests: Vec<_> =
            watched.map(|(track, feed)| (*track, interest(context, feed))).collect();
        let is_recent = self.reported.is_some_and(|then| then.elapsed() < INTERESTS_INTERVAL);
        if is_recent && interests == self.interests {
            return None;
        }

        self.interests.clone_from(&interests);
        self.reported = Some(Instant::now());
        Some(interests)
    }

    /// Collects a fragment. If it completes a batch of a wanted feed, appends that to the log.
    fn on_fragment(
        &mut self,
        fragment: Fragment,
        context: &BridgeContext,
        site: &str,
    ) -> Result<(), Refusal> {
        let lane_number = fragment.lane;
        let Some(whole) = self.assemble(fragment)? else { return Ok(()) };
        let lane = self.lanes.entry(lane_number).or_default();
        let batch = Batch::decode(whole, &mut lane.history).ok_or(Refusal::Malformed)?;
        self.unacked_bytes += batch.entries.iter().map(LogEntry::size).sum::<usize>();

        if let Some(meta) = batch.meta {
            let on_demand = meta.on_demand;
            let feed = open_feed(context, site, meta)?;
            lane.feed =
                feed.map(|feed| TrackFeed { is_on_demand: on_demand || feed.is_on_demand(), feed });
        }
        let Some(track) = lane.feed.clone() else { return Ok(()) };

        let feed = &track.feed;
        if let Some(writers) = batch.writers {
            update_writers(feed, site, writers);
        }
        if !self.is_current_release && is_overrun(context, feed) {
            return Err(Refusal::ReaderStalled(feed.meta.topic.name.clone()));
        }

        context
            .points
            .observe_instances(feed, batch.entries.iter().map(|entry| &entry.sample.info));
        let appended = feed.append_received(batch.entries);
        context.report(
            "samples of other sites cannot be stored, and stay queued there",
            appended.as_ref(),
        );
        appended?;

        if track.is_on_demand || !has_space(context, feed) {
            self.watched.insert(lane_number / LANES_PER_TRACK, track.clone());
        }
        if feed.is_sent {
            // The senders that relay the feed have work now.
            feed.senders.raise();
        }
        Ok(())
    }

    /// The batch that a fragment completes, if it does.
    fn assemble(&mut self, fragment: Fragment) -> Result<Option<Bytes>, Refusal> {
        let Fragment { lane, is_last, bytes } = fragment;
        self.partial_bytes += bytes.len();
        if self.lanes.len() > MAX_LANES || self.partial_bytes > MAX_PARTIAL_BYTES {
            return Err(Refusal::TooMuchInFlight);
        }

        let parts = &mut self.lanes.entry(lane).or_default().parts;
        if !is_last {
            let is_small = bytes.len() < MIN_SHARED_FRAGMENT_BYTES;
            parts.push(if is_small { Bytes::copy_from_slice(&bytes) } else { bytes });
            self.partial_bytes += size_of::<Bytes>();
            return Ok(None);
        }

        self.partial_bytes -= parts.len() * size_of::<Bytes>();
        let whole = if parts.is_empty() {
            bytes
        } else {
            parts.push(bytes);
            std::mem::take(parts).concat().into()
        };
        self.partial_bytes -= whole.len();
        Ok(Some(whole))
    }
}

/// The feed that a site has described, if it is wanted here.
fn open_feed(
    context: &BridgeContext,
    site: &str,
    meta: FeedMeta,
) -> Result<Option<Arc<Feed>>, Refusal> {
    let route = &meta.route;
    let is_valid = route.len() <= MAX_HOPS
        && route.last().is_some_and(|last| last == site)
        && route.iter().all(|passed| is_site(passed))
        && meta.source != FeedSource::Program;
    if !is_valid {
        return Err(Refusal::Malformed);
    }

    // A site that has proved its name must not speak for another one.
    if context.binds_names.load(Ordering::Relaxed) {
        if route.len() > 1 {
            return Err(Refusal::Relayed);
        }
        if context.routes.belongs_to_another(site, &meta.topic.name) {
            let topic = &meta.topic.name;
            tracing::warn!(
                "topic {topic:?} of site {site:?} is ignored: it is in another site's namespace"
            );
            return Ok(None);
        }
    }

    // A feed that has passed this site before has come round a ring.
    if !context.receives(&meta.topic.name) || route.contains(&context.store.site) {
        return Ok(None);
    }
    Ok(Some(context.store.open_feed(meta)?))
}

/// Adopts a list of writers. The origin site's own list always counts, but a relayed one may have
/// been overtaken on another route.
fn update_writers(feed: &Feed, site: &str, writers: WriterList) {
    let known = feed.writers();
    if *known != writers && (feed.meta.origin() == site || writers.version > known.version) {
        feed.set_writers(Arc::new(writers));
    }
}

/// Whether a feed can take more, after trimming it. Uploads wait at their own site while the inbox
/// lags, since nothing evicts them here.
fn has_space(context: &BridgeContext, feed: &Feed) -> bool {
    if !feed.is_upload() {
        return trim::make_space(context, feed);
    }
    let stored = context.consumed_until(feed);
    feed.log.next_index().saturating_sub(stored) < MAX_UNSTORED_CHUNKS
}

/// Whether a log in memory has grown too far, under a sender that cannot be paused.
fn is_overrun(context: &BridgeContext, feed: &Feed) -> bool {
    let Log::Memory(log) = &feed.log else { return false };
    !trim::make_space(context, feed) && log.backlog_bytes() > MAX_UNPAUSED_BACKLOG_BYTES
}

/// What this site wants of a track now. Demand comes from a reader here, or from a site that the
/// feed is relayed to.
fn interest(context: &BridgeContext, TrackFeed { feed, is_on_demand }: &TrackFeed) -> Interest {
    let has_demand =
        feed.has_reader.load(Ordering::Relaxed) || feed.demand.load(Ordering::Relaxed) > 0;
    if *is_on_demand && !has_demand {
        Interest::NoReader
    } else if has_space(context, feed) {
        Interest::Wanted
    } else {
        Interest::Paused
    }
}
