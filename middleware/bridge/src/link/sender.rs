//! Sends one site all that it lacks: by priority, and within a priority live samples before the backlog.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;
use tidewire_bus::now_ns;

use super::message::{Greeting, Interest, Message, Request, Response, VERSION, run_id};
use super::pacer::{Allowance, Pacer};
use super::track::{Class, Track, TrackStart};
use super::transport::{Link, PACKET_HEADER_BYTES, on_wire};
use crate::Error;
use crate::context::Context;
use crate::log::feed::Feed;
use crate::log::peer::{REVISION, Subscription};
use crate::log::random;

/// Seconds until a handshake is retried, until an idle link is probed, and until a silent site is given up.
const RETRY_S: f64 = 1.0;
const KEEP_ALIVE_S: f64 = 2.0;
const SILENCE_TIMEOUT_S: f64 = 120.0;

/// An event for the sender.
pub enum LinkEvent {
    /// The site became reachable or unreachable. Messages in flight may be lost.
    Reachable(bool),
    Response(u32, Response),
}

pub struct LinkSender {
    context: Arc<Context>,
    link: Arc<Link>,
    clock: Instant,
    is_reachable: bool,
    session: u32,
    /// When to send the next hello.
    next_hello: f64,
    open: Option<Session>,
}

/// A session that the site has accepted.
struct Session {
    is_current_release: bool,
    tracks: Vec<Track>,
    /// How many of the store's feeds were examined, and how many existed when the session began.
    known: usize,
    before: usize,
    pacer: Pacer,
    number: u64,
    last: f64,
    /// Batches that are not on the site's disk yet: the message with the last fragment, the track, and the indexes.
    unsynced: VecDeque<(u64, usize, Range<u64>)>,
}

impl LinkSender {
    pub fn new(context: Arc<Context>, link: Arc<Link>) -> Self {
        let clock = Instant::now();
        Self { context, link, clock, is_reachable: false, session: 0, next_hello: 0.0, open: None }
    }

    /// Runs until the bridge ends.
    pub fn run(mut self, events: &Receiver<LinkEvent>) {
        while !self.context.has_ended() {
            let seen = self.context.store.events.count();
            events.try_iter().for_each(|event| self.handle(event));
            let now = self.now();
            let wait = self.work(now).unwrap_or_else(|error| {
                self.begin(RETRY_S, Some(error.to_string()));
                RETRY_S
            });
            if wait > 0.0 {
                let wait = Duration::from_secs_f64(wait.min(RETRY_S / 4.0));
                self.context.store.events.wait(seen, wait);
            }
        }
    }

    fn now(&self) -> f64 {
        self.clock.elapsed().as_secs_f64()
    }

    /// Ends the session, and begins another one after `after` seconds.
    fn begin(&mut self, after: f64, trouble: Option<String>) {
        (self.session, self.next_hello, self.open) = (random() as u32, self.now() + after, None);
        let mut state = self.link.state.lock();
        if let Some(trouble) = trouble.as_ref().filter(|_| state.trouble != trouble) {
            tracing::warn!("samples do not reach site {:?}: {trouble}", self.link.site);
        }
        (state.is_joined, state.trouble) = (false, trouble);
    }

    fn handle(&mut self, event: LinkEvent) {
        let response = match event {
            LinkEvent::Reachable(is_reachable) => {
                self.is_reachable = is_reachable;
                if is_reachable && self.context.store.is_in_memory() {
                    // Samples from now on are kept for it, although the handshake takes a while.
                    self.context.store.admit(&self.link.site);
                }
                return self.begin(0.0, None);
            }
            LinkEvent::Response(id, _) if id != self.session || !self.is_reachable => return,
            LinkEvent::Response(_, response) => response,
        };
        match response {
            Response::Refusal(why) if why.is_empty() => self.begin(0.0, None),
            Response::Refusal(why) => self.begin(RETRY_S, Some(format!("it reports: {why}"))),
            Response::Welcome(subscription) if self.open.is_none() => self.welcome(subscription),
            Response::Welcome(_) => {}
            Response::Ack { number, micros, synced, clock } => {
                self.acknowledge(number, micros, synced, clock);
            }
            Response::Interests(interests) => {
                let obeyed = self.open.as_mut().map_or(Ok(()), |open| open.obey(&interests));
                if let Err(error) = obeyed {
                    self.begin(RETRY_S, Some(error.to_string()));
                }
            }
        }
    }

    fn welcome(&mut self, subscription: Subscription) {
        let store = &self.context.store;
        let now = self.now();
        let is_current_release = subscription.revision >= REVISION;
        tracing::info!(site = self.link.site, is_current_release, "a site has joined");
        store.subscribe(&self.link.site, subscription);
        self.open = Some(Session {
            is_current_release,
            tracks: Vec::new(),
            known: 0,
            before: store.feeds().len(),
            pacer: Pacer::new(store.options.bandwidth, now),
            number: 0,
            // It sends at once: the first acknowledgement measures the round trip.
            last: now - KEEP_ALIVE_S,
            unsynced: VecDeque::new(),
        });
        self.link.state.lock().is_joined = true;
    }

    fn acknowledge(&mut self, number: u64, micros: u64, synced: u64, clock: Option<i64>) {
        let now = self.now();
        let received = now_ns();
        let Some(open) = &mut self.open else { return };
        let sent = open.pacer.sent_at(number).map(|then| received - ((now - then) * 1e9) as i64);
        open.pacer.arrived(now, number, micros as f64 / 1e6);
        // TCP acknowledges a response in a packet of its own, unless data leave soon.
        open.pacer.charge(now, (PACKET_HEADER_BYTES / 2) as f64);
        let mut peers = self.context.store.peers.lock();
        let Some(peer) = peers.get_mut(&self.link.site) else {
            // The operator had it forgotten, but it is connected.
            drop(peers);
            return self.begin(0.0, None);
        };
        peer.heard = Some(received);
        if let (Some(clock), Some(_)) = (clock, sent) {
            peer.observe_clock(clock, sent, received);
        }
        let mut is_synced = false;
        while let Some((_, at, indexes)) = open.unsynced.pop_front_if(|it| it.0 <= synced) {
            open.tracks[at].confirm(&indexes);
            peer.of(&open.tracks[at].feed.key).add(indexes);
            is_synced = true;
        }
        drop(peers);
        let mut state = self.link.state.lock();
        state.round_trip = open.pacer.round_trip;
        state.is_at_limit = open.pacer.is_at_limit();
        if is_synced {
            state.trouble = None;
        }
    }

    /// Sends one message if one is due, and returns for how many seconds there is nothing to do.
    fn work(&mut self, now: f64) -> Result<f64, Error> {
        let Some(open) = &mut self.open else {
            if self.is_reachable && now >= self.next_hello {
                self.next_hello = now + RETRY_S;
                let greeting = Some(Greeting {
                    store_id: self.context.store.id,
                    clock: now_ns(),
                    from_run: self.link.own_run,
                    to_run: run_id(&self.link.state.lock().run),
                });
                let hello = Request::Hello { version: VERSION, greeting };
                self.link.send(&Message::Request(self.session, hello));
            }
            return Ok(if self.is_reachable { self.next_hello - now } else { RETRY_S });
        };
        if open.pacer.waits_since().is_some_and(|since| now - since > SILENCE_TIMEOUT_S) {
            self.begin(0.0, Some("it does not respond".to_owned()));
            return Ok(0.0);
        }
        open.review(&self.context, &self.link.site, now);
        open.pacer.charge(now, self.link.response_bytes.swap(0, Ordering::Relaxed) as f64);
        let Some(data) = open.next(now)? else {
            return Ok(open.pacer.due(now).map_or(RETRY_S, |due| due - now));
        };
        let size = on_wire(self.link.send(&Message::Request(self.session, data)));
        let has_backlog = open.tracks.iter().any(|track| track.has(Class::Backlog));
        open.pacer.sent(now, open.number, size as f64, has_backlog);
        let samples = open.tracks.iter_mut().map(|track| std::mem::take(&mut track.sent_samples));
        self.link.state.lock().sent_samples += samples.sum::<u64>();
        open.release_best_effort(&self.context, &self.link.site);
        Ok(0.0)
    }
}

impl Session {
    /// Adds tracks for new feeds, and moves live samples that waited too long to the backlog.
    fn review(&mut self, context: &Context, site: &str, now: f64) {
        for feed in context.store.feeds_from(self.known) {
            self.known += 1;
            self.add_track(context, site, feed);
        }
        let is_link_stalled = self.pacer.is_stalled(now);
        for track in &mut self.tracks {
            for skipped in track.review(now, is_link_stalled) {
                if let Some(peer) = context.store.peers.lock().get_mut(site) {
                    peer.of(&track.feed.key).add(skipped);
                }
            }
        }
    }

    fn add_track(&mut self, context: &Context, site: &str, feed: Arc<Feed>) {
        let mut peers = context.store.peers.lock();
        let Some(peer) = peers.get_mut(site) else { return };
        let Some(name) = peer.name_of(site, &feed, &context.routes) else { return };
        let mut meta = feed.meta.clone();
        meta.is_addressed |= name != meta.topic.name;
        meta.topic.name = name;
        meta.topic.limit_age(feed.rule.max_age);
        if feed.rule.max_age.is_some() && !self.is_current_release {
            tracing::warn!(
                "site {site:?} runs release 0.1, and publishes samples of {:?} that grow too old on the link: upgrade it",
                meta.topic.name
            );
        }
        if !feed.is_own {
            meta.route.push(context.store.site.clone());
        }
        let is_former =
            |at: &usize| feed.is_in_order() && feed.meta.follows(&self.tracks[*at].feed.meta);
        let former = (0..self.tracks.len()).filter(is_former).collect();
        let start = TrackStart {
            number: self.tracks.len() as u64,
            meta,
            has: peer.of(&feed.key),
            is_new: self.known > self.before,
            is_current_release: self.is_current_release,
        };
        let mut track = Track::new(feed, start);
        track.former = former;
        self.tracks.push(track);
    }

    fn obey(&mut self, interests: &[(u64, Interest)]) -> Result<(), Error> {
        let reported: HashMap<u64, Interest> = interests.iter().copied().collect();
        for (number, track) in (0..).zip(&mut self.tracks) {
            track
                .set_interest(reported.get(&number).copied().unwrap_or(track.default_interest()))?;
        }
        Ok(())
    }

    /// A log in memory never sends a BEST_EFFORT sample twice, so it does not keep those that are in flight.
    fn release_best_effort(&self, context: &Context, site: &str) {
        if !context.store.is_in_memory() {
            return;
        }
        let just_sent =
            self.unsynced.iter().rev().take_while(|(number, ..)| *number == self.number);
        for (_, at, indexes) in just_sent {
            let feed = &self.tracks[*at].feed;
            if !feed.is_reliable()
                && let Some(peer) = context.store.peers.lock().get_mut(site)
            {
                peer.of(&feed.key).add(indexes.clone());
            }
        }
    }

    /// The next message, if one may go now.
    fn next(&mut self, now: f64) -> Result<Option<Request>, Error> {
        let mut allowance = self.pacer.allowance(now);
        if allowance.all == 0 {
            return Ok(None);
        }
        let lanes = (0..self.tracks.len()).flat_map(|at| [(at, Class::Live), (at, Class::Backlog)]);
        let mut lanes: Vec<_> = lanes.filter(|(at, class)| self.tracks[*at].has(*class)).collect();
        // In an ordered topic, the samples of writers that are gone go first.
        let busy: Vec<usize> = lanes.iter().map(|(at, _)| *at).collect();
        let goes_first = |at: &usize| busy.contains(at) && !self.tracks[*at].feed.has_writers();
        lanes.retain(|(at, _)| !self.tracks[*at].former.iter().any(goes_first));
        lanes.sort_by_key(|(at, class)| {
            (Reverse(self.tracks[*at].feed.rule.priority), *class, self.tracks[*at].served)
        });
        let (number, mut fragments) = (self.number + 1, Vec::new());
        for (at, class) in lanes {
            let (track, Allowance { all, old }) = (&mut self.tracks[at], allowance);
            let own = if class == Class::Backlog { old.min(all) } else { all };
            if own == 0 || !track.has(class) {
                continue;
            }
            let (fragment, indexes) = track.fragment(class, own)?;
            allowance.all = all.saturating_sub(fragment.bytes.len());
            if class == Class::Backlog {
                allowance.old = old.saturating_sub(fragment.bytes.len());
            }
            track.served = number;
            self.unsynced.extend(indexes.map(|indexes| (number, at, indexes)));
            fragments.push(fragment);
        }
        if fragments.is_empty() && now - self.last < KEEP_ALIVE_S {
            return Ok(None);
        }
        (self.number, self.last) = (number, now);
        let behind = self.tracks.iter().map(Track::behind).sum();
        Ok(Some(Request::Data { number, behind, fragments }))
    }
}
