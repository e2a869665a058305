//! Sends one site all that it lacks: by priority, and within a priority live samples before the backlog.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;
use tidewire_bus::now_ns;

use super::message::{Message, Request, Response, VERSION};
use super::pacer::{Allowance, Pacer};
use super::track::{Class, Track};
use super::transport::{Link, PACKET_HEADER_BYTES, on_wire};
use crate::durable::disk::random;
use crate::durable::shared::Shared;
use crate::durable::{Error, NOT_LIVE};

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
    shared: Arc<Shared>,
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
    pub fn new(shared: Arc<Shared>, link: Arc<Link>) -> Self {
        let (clock, next_hello) = (Instant::now(), 0.0);
        Self { shared, link, clock, is_reachable: false, session: 0, next_hello, open: None }
    }

    /// Runs until the bridge ends.
    pub fn run(mut self, events: &Receiver<LinkEvent>) {
        while !self.shared.has_ended.load(Ordering::Acquire) {
            let seen = self.shared.store.events.count();
            events.try_iter().for_each(|event| self.handle(event));
            let now = self.now();
            let wait = self.work(now).unwrap_or_else(|error| {
                self.begin(RETRY_S, Some(error.to_string()));
                RETRY_S
            });
            if wait > 0.0 {
                let wait = Duration::from_secs_f64(wait.min(RETRY_S / 4.0));
                self.shared.store.events.wait(seen, wait);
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
        let (store, now) = (&self.shared.store, self.now());
        let response = match event {
            LinkEvent::Reachable(is_reachable) => {
                self.is_reachable = is_reachable;
                return self.begin(0.0, None);
            }
            LinkEvent::Response(id, _) if id != self.session || !self.is_reachable => return,
            LinkEvent::Response(_, response) => response,
        };
        match (response, &mut self.open) {
            (Response::Refusal(why), _) if why.is_empty() => self.begin(0.0, None),
            (Response::Refusal(why), _) => self.begin(RETRY_S, Some(format!("it reports: {why}"))),
            (Response::Welcome(subscription), None) => {
                let mut peers = store.peers.lock();
                let peer = peers.entry(self.link.site.clone()).or_default();
                peer.subscribe(subscription);
                peer.heard = Some(now_ns());
                drop(peers);
                let pacer = Pacer::new(store.options.bandwidth, now);
                let (before, (tracks, known, number, unsynced)) =
                    (store.feeds().len(), Default::default());
                // Sends at once: the first acknowledgement measures the round trip.
                let last = now - KEEP_ALIVE_S;
                self.open = Some(Session { tracks, known, before, pacer, number, last, unsynced });
                self.link.state.lock().is_joined = true;
            }
            (Response::Ack { number, micros, synced }, Some(open)) => {
                open.pacer.arrived(now, number, micros as f64 / 1e6);
                // TCP acknowledges a response in a packet of its own, unless data leave soon.
                open.pacer.charge(now, (PACKET_HEADER_BYTES / 2) as f64);
                let mut peers = store.peers.lock();
                let Some(peer) = peers.get_mut(&self.link.site) else {
                    // The operator had it forgotten, but it is connected.
                    drop(peers);
                    return self.begin(0.0, None);
                };
                peer.heard = Some(now_ns());
                let mut is_synced = false;
                while let Some((_, at, indexes)) = open.unsynced.pop_front_if(|it| it.0 <= synced) {
                    peer.of(&open.tracks[at].feed.key).add(indexes);
                    is_synced = true;
                }
                drop(peers);
                let mut state = self.link.state.lock();
                (state.round_trip, state.is_at_limit) =
                    (open.pacer.round_trip, open.pacer.is_at_limit());
                if is_synced {
                    state.trouble = None;
                }
            }
            _ => {}
        }
    }

    /// Sends one message if one is due, and returns for how many seconds there is nothing to do.
    fn work(&mut self, now: f64) -> Result<f64, Error> {
        let Some(open) = &mut self.open else {
            if self.is_reachable && now >= self.next_hello {
                self.next_hello = now + RETRY_S;
                self.link
                    .send(&Message::Request(self.session, Request::Hello { version: VERSION }));
            }
            return Ok(if self.is_reachable { self.next_hello - now } else { RETRY_S });
        };
        if open.pacer.waits_since().is_some_and(|since| now - since > SILENCE_TIMEOUT_S) {
            self.begin(0.0, Some("it does not respond".to_owned()));
            return Ok(0.0);
        }
        open.review(&self.shared, &self.link.site, now);
        open.pacer.charge(now, self.link.response_bytes.swap(0, Ordering::Relaxed) as f64);
        let Some(data) = open.next(now)? else {
            return Ok(open.pacer.due(now).map_or(RETRY_S, |due| due - now));
        };
        let size = on_wire(self.link.send(&Message::Request(self.session, data)));
        let has_backlog = open.tracks.iter().any(|track| track.has(Class::Backlog));
        open.pacer.sent(now, open.number, size as f64, has_backlog);
        Ok(0.0)
    }
}

impl Session {
    /// Adds tracks for new feeds, and moves live samples that waited too long to the backlog.
    fn review(&mut self, shared: &Shared, site: &str, now: f64) {
        for feed in shared.store.feeds_from(self.known) {
            self.known += 1;
            let mut peers = shared.store.peers.lock();
            let Some(peer) = peers.get_mut(site) else { continue };
            if shared.passes_on(&feed) && peer.wants(site, &feed) {
                let mut meta = feed.meta.clone();
                meta.route.extend((!feed.is_own).then(|| shared.store.site.clone()));
                let (number, is_new) = (self.tracks.len() as u64, self.known > self.before);
                let former = self.tracks.iter().enumerate();
                let former =
                    former.filter(|(_, it)| feed.is_in_order() && meta.follows(&it.feed.meta));
                let former = former.map(|(at, _)| at).collect();
                let mut track = Track::new(feed.clone(), meta, number, peer.of(&feed.key), is_new);
                track.former = former;
                self.tracks.push(track);
            }
        }
        for track in &mut self.tracks {
            for skipped in track.review(now) {
                track.feed.count_dropped(skipped.end - skipped.start, NOT_LIVE);
                if let Some(peer) = shared.store.peers.lock().get_mut(site) {
                    peer.of(&track.feed.key).add(skipped);
                }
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
        // In an ordered topic, the feed from before a change of type or QoS goes first.
        let busy: Vec<usize> = lanes.iter().map(|(at, _)| *at).collect();
        lanes.retain(|(at, _)| !self.tracks[*at].former.iter().any(|former| busy.contains(former)));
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
            allowance.all -= fragment.bytes.len();
            allowance.old -= if class == Class::Backlog { fragment.bytes.len() } else { 0 };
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
