//! Sends one site all that it lacks: by priority, and within a priority live samples before the
//! backlog.
//!
//! The sender repeats a hello until the site welcomes it, which opens a *session*. The session has
//! a *track* for each feed that the site wants, and each track has two *lanes*: one for *live*
//! samples, and one for the *backlog* of an outage. Each data message takes a fragment from as many
//! lanes as the pacer allows.
//!
//! Entries count as delivered only when the site has acknowledged them as being on disk. So any
//! failure simply ends the session, and the next one sends the rest again.
//!
//! Times of the type `f64` are in seconds, and count from the start of the sender.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;
use tidewire_bus::now_ns;
use tidewire_text::duration::saturating_nanos;

use super::message::{Fragment, Greeting, Interest, Message, Request, Response, VERSION, run_id};
use super::note::Note;
use super::pacer::{Allowance, Pacer};
use super::track::{LaneClass, Track, TrackStart};
use super::transport::{Link, PACKET_HEADER_BYTES, wire_size};
use crate::Error;
use crate::context::BridgeContext;
use crate::log::feed::Feed;
use crate::log::peer::{REVISION, Subscription};
use crate::log::random_id;
use crate::log::topic::FeedMeta;

/// How long the sender waits before it repeats a hello, or tries again after an error.
const RETRY_S: f64 = 1.0;

/// A sender without samples sends an empty data message at this interval. Its acknowledgement
/// measures the site's clock, and shows that no earlier message was lost.
const KEEP_ALIVE_S: f64 = 2.0;

/// While nothing crosses in either direction, the interval is this. Fleets pay for each byte.
const IDLE_KEEP_ALIVE_S: f64 = 30.0;

/// A note is repeated at this interval, for the free space that it reports.
const NOTE_INTERVAL_S: f64 = 300.0;

/// A message that is not acknowledged within this time counts as unanswered.
const UNANSWERED_S: f64 = 4.0;

/// If the wall clock has gained or lost this much on the steady one, it was set.
const CLOCK_STEP_NS: i64 = 100_000_000;

/// A session ends when a message has not been acknowledged for this long.
const SILENCE_TIMEOUT_S: f64 = 120.0;

/// A sender with messages under way wakes at least this often, since no event tells that the link
/// has stalled.
const MAX_WAIT_S: f64 = RETRY_S / 4.0;

/// An event for the sender.
pub enum LinkEvent {
    /// The site became reachable or unreachable. Messages in flight may be lost.
    Reachable(bool),
    /// The site has responded in the session with this id.
    Response(u32, Response),
}

pub struct LinkSender {
    context: Arc<BridgeContext>,
    link: Arc<Link>,
    clock: Instant,
    /// What the wall clock showed at the start of `clock`, by the last comparison of the two.
    clock_origin_ns: i64,
    is_reachable: bool,
    /// The id of the session that is open, or that the hellos ask for.
    session_id: u32,
    /// When to send the next hello.
    next_hello: f64,
    session: Option<SendSession>,
}

/// A session that the site has accepted.
struct SendSession {
    /// Whether the site runs a release after 0.1.
    is_current_release: bool,
    /// See [`Subscription::keeps_history`].
    keeps_history: bool,
    /// A track's position in here is its number in the protocol.
    tracks: Vec<Track>,
    /// How many of the store's feeds were examined.
    known_feeds: usize,
    /// How many feeds existed when the session began.
    initial_feeds: usize,
    pacer: Pacer,
    /// The number of the last data message, and when that was sent.
    number: u64,
    last_sent: f64,
    /// When the next note is due, unless the requests change.
    next_note: f64,
    /// Whether samples have crossed in either direction since the last keep-alive.
    is_active: bool,
    /// The batches that are not on the site's disk yet, oldest first.
    unsynced: VecDeque<SentBatch>,
}

struct SentBatch {
    /// The number of the message with the batch's last fragment.
    message: u64,
    track: usize,
    /// The batch's entries in the feed's log.
    indexes: Range<u64>,
}

#[derive(Clone, Copy)]
struct LaneId {
    track: usize,
    class: LaneClass,
}

impl LinkSender {
    pub fn new(context: Arc<BridgeContext>, link: Arc<Link>) -> Self {
        let clock = Instant::now();
        Self {
            context,
            link,
            clock,
            clock_origin_ns: now_ns(),
            is_reachable: false,
            session_id: 0,
            next_hello: 0.0,
            session: None,
        }
    }

    /// Runs until the bridge ends, or the transport is closed.
    pub fn run(mut self, events: &Receiver<LinkEvent>) {
        self.context.store.senders.add(&self.link.events);
        self.link.state.lock().sender.add(&self.link.events);
        loop {
            // The count is read first, so that the end of the bridge also ends the wait below.
            let seen = self.link.events.count();
            if self.context.has_ended() {
                return;
            }
            if self.link.is_closed.load(Ordering::Acquire) {
                return self.handle(LinkEvent::Reachable(false));
            }
            for event in events.try_iter() {
                self.handle(event);
            }

            let wait = match self.send_next(self.now()) {
                Ok(wait) => wait,
                Err(error) => {
                    self.restart_session(RETRY_S, Some(error.to_string()));
                    RETRY_S
                }
            };
            if wait > 0.0 {
                let wait = if self.is_idle() { KEEP_ALIVE_S } else { wait.min(MAX_WAIT_S) };
                self.link.events.wait(seen, Duration::from_secs_f64(wait));
            }
        }
    }

    /// Whether only an event, or the time for a keep-alive, can give the sender work.
    fn is_idle(&self) -> bool {
        !self.is_reachable || self.session.as_ref().is_some_and(SendSession::is_idle)
    }

    /// Whether the wall clock was set since the last call.
    fn was_clock_set(&mut self) -> bool {
        // The thread may be held up between two readings, so the origin is known only as a range.
        let before_ns = now_ns();
        let elapsed_ns = saturating_nanos(self.clock.elapsed());
        let earliest = before_ns - elapsed_ns;
        let latest = now_ns() - elapsed_ns;

        let was_set =
            !(earliest - CLOCK_STEP_NS..latest + CLOCK_STEP_NS).contains(&self.clock_origin_ns);
        self.clock_origin_ns = self.clock_origin_ns.min(latest).max(earliest);
        was_set
    }

    fn now(&self) -> f64 {
        self.clock.elapsed().as_secs_f64()
    }

    /// Ends the session, and asks for another one after `delay` seconds. The status shows `error`
    /// as the reason.
    fn restart_session(&mut self, delay: f64, error: Option<String>) {
        self.session_id = random_id() as u32;
        self.next_hello = self.now() + delay;
        self.session = None;

        let mut state = self.link.state.lock();
        if state.error != error
            && let Some(error) = &error
        {
            tracing::warn!("samples do not reach site {:?}: {error}", self.link.site);
        }
        state.is_joined = false;
        state.error = error;
    }

    fn handle(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Reachable(is_reachable) => {
                // An idle link is seldom heard, but zenoh has watched it until now.
                if self.session.as_ref().is_some_and(SendSession::is_idle)
                    && let Some(peer) = self.context.store.peers.lock().get_mut(&self.link.site)
                {
                    peer.heard = Some(now_ns());
                }
                self.is_reachable = is_reachable;
                if is_reachable && self.context.store.is_in_memory() {
                    // Samples from now on are kept for it, although the handshake takes a while.
                    self.context.store.admit(&self.link.site);
                }
                self.restart_session(0.0, None);
            }
            LinkEvent::Response(id, response) => {
                if id == self.session_id && self.is_reachable {
                    self.on_response(response);
                }
            }
        }
    }

    fn on_response(&mut self, response: Response) {
        match response {
            // The site only asks for a new session, as after a lost message.
            Response::Refusal(why) if why.is_empty() => self.restart_session(0.0, None),
            Response::Refusal(why) => {
                self.restart_session(RETRY_S, Some(format!("it reports: {why}")))
            }
            Response::Welcome(subscription) if self.session.is_none() => {
                self.on_welcome(subscription)
            }
            // A repeated hello is welcomed again.
            Response::Welcome(_) => {}
            Response::Ack { number, micros, synced, clock } => {
                self.on_ack(number, micros, synced, clock);
            }
            Response::Interests(interests) => {
                if let Some(session) = &mut self.session
                    && let Err(error) = session.set_interests(&interests)
                {
                    self.restart_session(RETRY_S, Some(error.to_string()));
                }
            }
        }
    }

    fn on_welcome(&mut self, subscription: Subscription) {
        let store = &self.context.store;
        let now = self.now();
        let is_current_release = subscription.revision >= REVISION;
        tracing::info!(site = self.link.site, is_current_release, "a site has joined");
        let keeps_history = subscription.keeps_history;
        store.subscribe(&self.link.site, subscription);
        self.session = Some(SendSession {
            is_current_release,
            keeps_history,
            tracks: Vec::new(),
            known_feeds: 0,
            initial_feeds: store.feeds().len(),
            pacer: Pacer::new(store.options.bandwidth, now),
            number: 0,
            // A keep-alive goes at once, so that its acknowledgement measures the round trip.
            last_sent: now - KEEP_ALIVE_S,
            next_note: now,
            is_active: true,
            unsynced: VecDeque::new(),
        });
        self.link.state.lock().is_joined = true;
    }

    /// Handles the fields of a [`Response::Ack`]: updates the pacer and the site's clock, and marks
    /// what is on the site's disk as delivered.
    fn on_ack(&mut self, number: u64, micros: u64, synced: u64, clock: Option<i64>) {
        let now = self.now();
        let received = now_ns();
        let Some(session) = &mut self.session else { return };

        // The pacer forgets an acknowledged message, so its time is converted to the wall clock
        // first.
        let sent =
            session.pacer.sent_at(number).map(|sent_at| received - ((now - sent_at) * 1e9) as i64);
        session.pacer.on_ack(now, number, micros as f64 / 1e6);
        // TCP acknowledges a response in a packet of its own, unless data leave soon.
        session.pacer.charge(now, (PACKET_HEADER_BYTES / 2) as f64);
        self.link.state.lock().acknowledged_at = Some(Instant::now());

        let mut peers = self.context.store.peers.lock();
        let Some(peer) = peers.get_mut(&self.link.site) else {
            // The operator had the site forgotten, but it is connected. A new session admits it
            // again.
            drop(peers);
            return self.restart_session(0.0, None);
        };
        peer.heard = Some(received);
        if let Some(clock) = clock
            && sent.is_some()
        {
            peer.observe_clock(clock, sent, received);
        }

        let mut has_delivered = false;
        while let Some(batch) = session.unsynced.pop_front_if(|batch| batch.message <= synced) {
            let track = &mut session.tracks[batch.track];
            track.confirm(&batch.indexes);
            peer.delivered_mut(&track.feed.key).add(batch.indexes);
            has_delivered = true;
        }
        drop(peers);

        let mut state = self.link.state.lock();
        state.round_trip = session.pacer.round_trip;
        state.is_at_limit = session.pacer.is_at_limit();
        if has_delivered {
            state.error = None;
        }
    }

    /// Sends one message if one is due, and returns for how many seconds there is nothing to do.
    fn send_next(&mut self, now: f64) -> Result<f64, Error> {
        // A hello makes both sites measure the clocks at once, which an idle link seldom does.
        if self.was_clock_set() && self.session.as_ref().is_some_and(SendSession::is_idle) {
            self.restart_session(0.0, None);
        }
        let Some(session) = &mut self.session else { return Ok(self.send_hello_if_due(now)) };
        let waited = session.pacer.waits_since().map_or(0.0, |since| now - since);
        self.link.state.lock().is_unanswered = waited > UNANSWERED_S;
        if waited > SILENCE_TIMEOUT_S {
            self.restart_session(0.0, Some("it does not respond".to_owned()));
            return Ok(0.0);
        }

        if let Some(note) = session.due_note(&self.context, &self.link, now) {
            let size = self.link.send(&Message::Request(self.session_id, Request::Note(note)));
            session.pacer.charge(now, wire_size(size) as f64);
        }

        session.review(&self.context, &self.link, now);
        // The responses of this site's receiver go the same way, and count against the same limit.
        let response_bytes = self.link.response_bytes.swap(0, Ordering::Relaxed);
        session.pacer.charge(now, response_bytes as f64);

        session.is_active |= self.link.is_site_active.swap(false, Ordering::Relaxed);
        let Some(data) = session.next_message(now)? else {
            return Ok(session.pacer.due(now).map_or(RETRY_S, |due| due - now));
        };
        let size = self.link.send(&Message::Request(self.session_id, data));

        let has_backlog = session.tracks.iter().any(|track| track.can_send(LaneClass::Backlog));
        session.pacer.on_sent(now, session.number, wire_size(size) as f64, has_backlog);
        let mut sent_samples = 0;
        for track in &mut session.tracks {
            sent_samples += std::mem::take(&mut track.sent_samples);
        }
        self.link.state.lock().sent_samples += sent_samples;
        session.release_best_effort(&self.context, &self.link.site);
        Ok(0.0)
    }

    /// Returns the seconds until the next hello may be due.
    fn send_hello_if_due(&mut self, now: f64) -> f64 {
        if !self.is_reachable {
            return RETRY_S;
        }
        if now >= self.next_hello {
            self.next_hello = now + RETRY_S;
            let greeting = Some(Greeting {
                store_id: self.context.store.id,
                clock: now_ns(),
                from_run: self.link.own_run,
                to_run: run_id(&self.link.state.lock().run),
            });
            let hello = Request::Hello { version: VERSION, greeting };
            self.link.send(&Message::Request(self.session_id, hello));
        }
        self.next_hello - now
    }
}

impl SendSession {
    /// Whether the site has all that this one has for it.
    fn is_idle(&self) -> bool {
        self.pacer.waits_since().is_none()
            && self.unsynced.is_empty()
            && self.tracks.iter().all(Track::has_sent_all)
    }

    fn due_note(&mut self, context: &BridgeContext, link: &Link, now: f64) -> Option<Note> {
        let mut state = link.state.lock();
        let have_requests_changed = std::mem::take(&mut state.is_note_due);
        if !have_requests_changed && now < self.next_note {
            return None;
        }
        self.next_note = now + NOTE_INTERVAL_S;
        Some(Note::of_this_site(context, state.own_requests.clone()))
    }

    /// Adds tracks for new feeds, and moves live samples that waited too long to the backlog.
    fn review(&mut self, context: &BridgeContext, link: &Link, now: f64) {
        let site = &link.site;
        for feed in context.store.feeds_from(self.known_feeds) {
            self.known_feeds += 1;
            if feed.is_sent {
                self.add_track(context, link, feed);
            }
        }

        let is_link_stalled = self.pacer.is_stalled(now);
        for track in &mut self.tracks {
            // What a track skips counts as delivered, so that it can be trimmed.
            for skipped in track.review(now, is_link_stalled) {
                if let Some(peer) = context.store.peers.lock().get_mut(site) {
                    peer.delivered_mut(&track.feed.key).add(skipped);
                }
            }
        }
    }

    /// Adds a track for a feed, if the site gets that feed.
    fn add_track(&mut self, context: &BridgeContext, link: &Link, feed: Arc<Feed>) {
        let site = &link.site;
        let mut peers = context.store.peers.lock();
        let Some(peer) = peers.get_mut(site) else { return };
        let Some(name) = peer.name_of(site, &feed, &context.routes) else { return };

        let meta = describe_for_peer(&feed, name, &context.store.site);
        if feed.rule.max_age.is_some() && !self.is_current_release {
            tracing::warn!(
                "site {site:?} runs release 0.1, and publishes samples of {:?} that grow too old on the link: upgrade it",
                meta.topic.name
            );
        }

        let start = TrackStart {
            number: self.tracks.len() as u64,
            meta,
            delivered: peer.delivered_mut(&feed.key),
            is_new: self.known_feeds > self.initial_feeds,
            is_current_release: self.is_current_release,
            keeps_history: self.keeps_history,
            predecessors: self.predecessors_of(&feed),
        };
        feed.senders.add(&link.events);
        self.tracks.push(Track::new(feed, start));
    }

    /// The tracks of the same topic and origin that began before a feed, if that has to keep its
    /// order.
    fn predecessors_of(&self, feed: &Feed) -> Vec<usize> {
        if !feed.is_in_order() {
            return Vec::new();
        }
        (0..self.tracks.len())
            .filter(|&track| feed.meta.follows(&self.tracks[track].feed.meta))
            .collect()
    }

    /// Applies what the site wants of each track. One that it does not mention has its default.
    fn set_interests(&mut self, interests: &[(u64, Interest)]) -> Result<(), Error> {
        let reported: HashMap<u64, Interest> = interests.iter().copied().collect();
        for (number, track) in (0..).zip(&mut self.tracks) {
            let interest = reported.get(&number).copied().unwrap_or(track.default_interest());
            track.set_interest(interest)?;
        }
        Ok(())
    }

    /// A log in memory never sends a BEST_EFFORT sample twice, so it does not keep those that are
    /// in flight.
    fn release_best_effort(&self, context: &BridgeContext, site: &str) {
        if !context.store.is_in_memory() {
            return;
        }
        let just_sent = self.unsynced.iter().rev().take_while(|batch| batch.message == self.number);
        for batch in just_sent {
            let feed = &self.tracks[batch.track].feed;
            if !feed.is_reliable()
                && let Some(peer) = context.store.peers.lock().get_mut(site)
            {
                peer.delivered_mut(&feed.key).add(batch.indexes.clone());
            }
        }
    }

    /// The next message, if one may go now.
    fn next_message(&mut self, now: f64) -> Result<Option<Request>, Error> {
        let allowance = self.pacer.allowance(now);
        if allowance.total == 0 {
            return Ok(None);
        }

        let number = self.number + 1;
        let fragments = self.take_fragments(number, allowance)?;
        let is_busy = self.is_active || !self.is_idle();
        let keep_alive = if is_busy { KEEP_ALIVE_S } else { IDLE_KEEP_ALIVE_S };
        if fragments.is_empty() && now - self.last_sent < keep_alive {
            return Ok(None);
        }

        self.is_active = !fragments.is_empty();
        self.number = number;
        self.last_sent = now;
        let behind = self.tracks.iter().map(Track::backlog_samples).sum();
        Ok(Some(Request::Data { number, behind, fragments }))
    }

    /// Fills the message with this number with a fragment of each lane, as far as the allowance
    /// goes.
    fn take_fragments(
        &mut self,
        message: u64,
        mut allowance: Allowance,
    ) -> Result<Vec<Fragment>, Error> {
        let mut fragments = Vec::new();
        for lane in self.ready_lanes() {
            let track = &mut self.tracks[lane.track];
            let bytes = match lane.class {
                LaneClass::Live => allowance.total,
                LaneClass::Backlog => allowance.backlog.min(allowance.total),
            };
            // The track's other lane may just have begun a batch that this one has to wait for.
            if bytes == 0 || !track.can_send(lane.class) {
                continue;
            }

            let (fragment, completed) = track.next_fragment(lane.class, bytes)?;
            allowance.total = allowance.total.saturating_sub(fragment.bytes.len());
            if lane.class == LaneClass::Backlog {
                allowance.backlog = allowance.backlog.saturating_sub(fragment.bytes.len());
            }

            track.last_message = message;
            if let Some(indexes) = completed {
                self.unsynced.push_back(SentBatch { message, track: lane.track, indexes });
            }
            fragments.push(fragment);
        }
        Ok(fragments)
    }

    /// The lanes that have something to send: by priority, then live before backlog, and then the
    /// one first that has waited longest.
    fn ready_lanes(&self) -> Vec<LaneId> {
        let mut lanes = Vec::new();
        for (number, track) in self.tracks.iter().enumerate() {
            for class in [LaneClass::Live, LaneClass::Backlog] {
                if track.can_send(class) {
                    lanes.push(LaneId { track: number, class });
                }
            }
        }

        // In an ordered topic, the samples of writers that are gone go first.
        let busy: Vec<usize> = lanes.iter().map(|lane| lane.track).collect();
        let goes_first =
            |track: &usize| busy.contains(track) && !self.tracks[*track].feed.has_writers();
        lanes.retain(|lane| !self.tracks[lane.track].predecessors.iter().any(goes_first));

        lanes.sort_by_key(|lane| {
            let track = &self.tracks[lane.track];
            (Reverse(track.feed.rule.priority), lane.class, track.last_message)
        });
        lanes
    }
}

/// The description of a feed for a site that gets its topic under this name.
fn describe_for_peer(feed: &Feed, name: String, own_site: &str) -> FeedMeta {
    let mut meta = feed.meta.clone();
    // A topic changes its name only if it is in the namespace of that site, and so meant for it
    // alone.
    meta.is_addressed |= name != meta.topic.name;
    meta.topic.name = name;
    meta.topic.limit_age(feed.rule.max_age);
    if !feed.is_own {
        meta.route.push(own_site.to_owned());
    }
    meta
}
