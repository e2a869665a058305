//! Receives what one site sends, and only appends it to the logs. So no local reader can block the link: a full log in memory
//! pauses its own feed alone.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crossbeam_channel::Receiver;
use tidewire_bus::now_ns;

use super::batch::{Batch, MAX_BATCH_BYTES};
use super::message::{Fragment, Greeting, Interest, Message, Request, Response, VERSION, run_id};
use super::transport::Link;
use crate::context::Context;
use crate::log::Log;
use crate::log::feed::Feed;
use crate::log::topic::{FeedMeta, FeedSource, WriterList};
use crate::options::is_site;
use crate::{Error, trim};

/// Limits on a session's lanes, and on the bytes of its incomplete batches.
const MAX_LANES: usize = 8192;
const MAX_PARTIAL_BYTES: usize = 4 * MAX_BATCH_BYTES;

const MIN_SHARED_FRAGMENT_BYTES: usize = 64 << 10;

const MAX_HOPS: usize = 32;

/// A bridge of release 0.1 cannot be paused. Its session is refused when a feed in memory has a backlog of this size.
const MAX_UNPAUSED_BACKLOG_BYTES: usize = 32 << 20;

/// Chunks of uploads that may wait for the inbox.
const MAX_UNSTORED_CHUNKS: u64 = 16;

/// How often the interests are sent again. A lost end of a pause would otherwise stop a feed for good.
const INTERESTS_INTERVAL: Duration = Duration::from_secs(2);

/// Creating hundreds of feeds on disk takes seconds. Acknowledgements at this interval tell the site that the link is well.
const BUSY_ACK_INTERVAL: Duration = Duration::from_millis(250);

/// How long the receiver waits for a message before it looks at paused feeds, at unsynced messages, or at anything else.
const PAUSED_POLL: Duration = Duration::from_millis(2);
const UNSYNCED_POLL: Duration = Duration::from_millis(50);
const IDLE_POLL: Duration = Duration::from_millis(100);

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
        "a newer bridge has the site name {0:?}, and has taken its place: give each its own --site"
    )]
    Displaced(String),
    #[error(transparent)]
    Log(#[from] Error),
}

pub struct LinkReceiver {
    context: Arc<Context>,
    link: Arc<Link>,
    clock: Instant,
    /// When it last acknowledged something, or had nothing to acknowledge.
    last_ack: Instant,
    session: Option<Session>,
    /// A session between the site and another bridge that has this one's name. Any response would disturb it.
    foreign_session: Option<u32>,
    /// The last displaced bridge that was reported.
    reported_run: Option<u64>,
}

#[derive(Default)]
struct Session {
    id: u32,
    /// Whether the site obeys interests.
    is_current_release: bool,
    /// How many sites had been forgotten when it began. After another one the site needs the list of neighbours again.
    forgotten: u64,
    /// The last message received, and when.
    number: u64,
    micros: u64,
    /// The last message on disk, and both numbers as last acknowledged.
    synced: u64,
    acked: (u64, u64),
    /// The last message before each pending sync.
    unsynced: VecDeque<(u64, u64)>,
    lanes: HashMap<u64, Lane>,
    partial_bytes: usize,
    /// By track, the feeds that are on demand or have been full.
    watched: BTreeMap<u64, TrackFeed>,
    /// The interests as last reported, and when that was.
    interests: Vec<(u64, Interest)>,
    reported: Option<Instant>,
}

#[derive(Clone)]
struct TrackFeed {
    feed: Arc<Feed>,
    /// As the site describes it now. A bridge of release 0.1 has stored the feed without that.
    is_on_demand: bool,
}

#[derive(Default)]
struct Lane {
    /// `None` until it is described, and where it is not wanted here.
    feed: Option<TrackFeed>,
    /// The fragments of an incomplete batch.
    parts: Vec<Bytes>,
}

impl LinkReceiver {
    pub fn new(context: Arc<Context>, link: Arc<Link>) -> Self {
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
    pub fn run(mut self, requests: &Receiver<(u32, Request, Instant)>) {
        while !self.context.has_ended() {
            let timeout = self.session.as_ref().map_or(IDLE_POLL, Session::poll_interval);
            let first = requests.recv_timeout(timeout);
            self.last_ack = Instant::now();
            // Bounded, since the site waits for an acknowledgement.
            for (id, request, received) in first.into_iter().chain(requests.try_iter().take(16)) {
                if let Err(refusal) = self.take(id, request, received) {
                    self.session.take_if(|own| own.id == id);
                    self.link.send(&Message::Response(id, Response::Refusal(refusal.to_string())));
                }
            }
            self.respond();
        }
        self.respond();
    }

    fn take(&mut self, id: u32, request: Request, received: Instant) -> Result<(), Refusal> {
        let forgotten = self.context.store.forgotten.load(Ordering::Relaxed);
        match request {
            Request::Hello { greeting: Some(it), .. } if it.to_run != self.link.own_run => {
                self.foreign_session = Some(id);
            }
            Request::Data { .. } if self.foreign_session == Some(id) => {}
            Request::Hello { version: VERSION, greeting } => {
                if let Some(greeting) = &greeting {
                    self.refuse_displaced(greeting.from_run)?;
                    self.learn_from(greeting);
                }
                let is_current_release = greeting.is_some();
                self.session =
                    Some(Session { id, forgotten, is_current_release, ..Session::default() });
                let welcome = Response::Welcome(self.context.subscription());
                self.link.send(&Message::Response(id, welcome));
            }
            Request::Hello { .. } => return Err(Refusal::Version),
            Request::Data { number, behind, fragments } => {
                let is_next =
                    |it: &Session| (it.id, it.number + 1, it.forgotten) == (id, number, forgotten);
                let session = self.session.as_mut().filter(|it| is_next(it)).ok_or(Refusal::Gap)?;
                for fragment in fragments {
                    session.take(fragment, &self.context, &self.link.site)?;
                    if self.last_ack.elapsed() > BUSY_ACK_INTERVAL {
                        self.last_ack = Instant::now();
                        self.link.send(&session.acknowledge());
                    }
                }
                session.number = number;
                session.micros = (received - self.clock).as_micros() as u64;
                let sync = self.context.syncs.next();
                session.unsynced.pop_back_if(|(same, _)| *same == sync);
                session.unsynced.push_back((sync, number));
                self.link.state.lock().to_come = behind;
            }
        }
        Ok(())
    }

    /// Of two bridges with one site name, only the newer has the link. So a robot that has rebooted need not wait for its former self.
    fn refuse_displaced(&mut self, run: u64) -> Result<(), Refusal> {
        if !self.link.state.lock().displaced_runs.iter().any(|it| run_id(it) == run) {
            return Ok(());
        }
        let refusal = Refusal::Displaced(self.link.site.clone());
        if self.reported_run.replace(run) != Some(run) {
            tracing::warn!("a bridge is refused, since {refusal}");
        }
        Err(refusal)
    }

    /// The site's clock must be known before its first sample is checked for its age.
    fn learn_from(&self, greeting: &Greeting) {
        let store = &self.context.store;
        let site = &self.link.site;
        store.admit(site);
        if let Some(peer) = store.peers.lock().get_mut(site) {
            peer.observe_clock(greeting.clock, None, now_ns());
        }
        store.drop_writers_of(site, Some(greeting.store_id));
    }

    fn respond(&mut self) {
        let Some(session) = &mut self.session else { return };
        // IMPORTANT: a pause goes before the acknowledgement, which lets the site send more.
        if let Some(interests) = session.interests_to_report(&self.context) {
            self.link.send(&Message::Response(session.id, Response::Interests(interests)));
        }
        while let Some((_, number)) =
            session.unsynced.pop_front_if(|(sync, _)| self.context.is_synced(*sync))
        {
            session.synced = number;
        }
        let Session { number, synced, .. } = *session;
        // While more is coming, the next acknowledgement will report what is on disk.
        if number > session.acked.0 || synced > session.acked.1 && session.unsynced.is_empty() {
            self.link.send(&session.acknowledge());
        }
    }
}

impl Session {
    fn acknowledge(&mut self) -> Message {
        let Self { id, number, micros, synced, .. } = *self;
        self.acked = (number, synced);
        Message::Response(id, Response::Ack { number, micros, synced, clock: Some(now_ns()) })
    }

    fn poll_interval(&self) -> Duration {
        if self.interests.iter().any(|(_, interest)| *interest == Interest::Paused) {
            PAUSED_POLL
        } else if self.unsynced.is_empty() {
            IDLE_POLL
        } else {
            UNSYNCED_POLL
        }
    }

    fn interests_to_report(&mut self, context: &Context) -> Option<Vec<(u64, Interest)>> {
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

    fn take(&mut self, fragment: Fragment, context: &Context, site: &str) -> Result<(), Refusal> {
        let lane_number = fragment.lane;
        let Some(whole) = self.assemble(fragment)? else { return Ok(()) };
        let batch = Batch::decode(whole).ok_or(Refusal::Malformed)?;
        let lane = self.lanes.entry(lane_number).or_default();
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
        if let Log::Memory(log) = &feed.log
            && !self.is_current_release
            && !trim::make_space(context, feed)
            && log.backlog_bytes() > MAX_UNPAUSED_BACKLOG_BYTES
        {
            return Err(Refusal::ReaderStalled(feed.meta.topic.name.clone()));
        }
        context.points.note(feed, batch.entries.iter().map(|entry| &entry.sample.info));
        let taken = feed.take(batch.entries);
        context
            .note("samples of other sites cannot be stored, and stay queued there", taken.as_ref());
        taken?;
        if track.is_on_demand || !has_space(context, feed) {
            self.watched.insert(lane_number / 2, track.clone());
        }
        if feed.is_sent {
            context.store.events.raise();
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
            // A small fragment must not keep the whole message that it came in.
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
fn open_feed(context: &Context, site: &str, meta: FeedMeta) -> Result<Option<Arc<Feed>>, Refusal> {
    let route = &meta.route;
    let is_valid = route.len() <= MAX_HOPS
        && route.last().is_some_and(|last| last == site)
        && route.iter().all(|passed| is_site(passed))
        && meta.source != FeedSource::Program;
    if !is_valid {
        return Err(Refusal::Malformed);
    }
    if !context.receives(&meta.topic.name) || route.contains(&context.store.site) {
        return Ok(None);
    }
    Ok(Some(context.store.feed(meta)?))
}

/// The origin site's own list always counts. A relayed one may have been overtaken on another route.
fn update_writers(feed: &Feed, site: &str, writers: WriterList) {
    let known = feed.writers();
    if *known != writers && (feed.meta.origin() == site || writers.version > known.version) {
        feed.set_writers(Arc::new(writers));
    }
}

/// Uploads wait at their own site while the inbox lags, since nothing evicts them here.
fn has_space(context: &Context, feed: &Feed) -> bool {
    if !feed.is_upload() {
        return trim::make_space(context, feed);
    }
    let stored = context.positions.lock().get(&feed.key).map_or(0, |position| position.index());
    feed.log.next().saturating_sub(stored) < MAX_UNSTORED_CHUNKS
}

fn interest(context: &Context, TrackFeed { feed, is_on_demand }: &TrackFeed) -> Interest {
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
