//! Receives what one site sends, and only appends it to the logs. So no local reader can block the link.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crossbeam_channel::Receiver;

use super::batch::{self, MAX_BATCH_BYTES};
use super::message::{Fragment, Message, Request, Response, VERSION};
use super::transport::Link;
use crate::durable::disk::feed::{Feed, FeedMeta};
use crate::durable::shared::Shared;
use crate::options::is_site;

/// Limits on a session's lanes, and on the bytes of its incomplete batches.
const MAX_LANES: usize = 8192;
const MAX_PARTIAL_BYTES: usize = 4 * MAX_BATCH_BYTES;

const MAX_HOPS: usize = 32;

const MALFORMED: &str = "a message is malformed: run the same release at all sites";

pub struct LinkReceiver {
    shared: Arc<Shared>,
    link: Arc<Link>,
    clock: Instant,
    session: Option<Session>,
}

#[derive(Default)]
struct Session {
    id: u32,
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
    parts: usize,
}

#[derive(Default)]
struct Lane {
    /// `None` until it is described, and where it is not wanted here.
    feed: Option<Arc<Feed>>,
    part: Vec<u8>,
}

impl LinkReceiver {
    pub fn new(shared: Arc<Shared>, link: Arc<Link>) -> Self {
        Self { shared, link, clock: Instant::now(), session: None }
    }

    /// Runs until the bridge ends.
    pub fn run(mut self, requests: &Receiver<(u32, Request, Instant)>) {
        while !self.shared.has_ended.load(Ordering::Acquire) {
            let waits = self.session.as_ref().is_some_and(|session| !session.unsynced.is_empty());
            let first = requests.recv_timeout(Duration::from_millis(if waits { 50 } else { 250 }));
            // Bounded, since the site waits for an acknowledgement.
            for (id, request, received) in first.into_iter().chain(requests.try_iter().take(16)) {
                if let Err(why) = self.take(id, request, received) {
                    self.session.take_if(|own| own.id == id);
                    self.link.send(&Message::Response(id, Response::Refusal(why)));
                }
            }
            self.respond();
        }
        self.respond();
    }

    /// An empty refusal only requests a new session.
    fn take(&mut self, id: u32, request: Request, received: Instant) -> Result<(), String> {
        let forgotten = self.shared.store.forgotten.load(Ordering::Relaxed);
        match request {
            Request::Hello { version: VERSION } => {
                self.session = Some(Session { id, forgotten, ..Session::default() });
                self.link
                    .send(&Message::Response(id, Response::Welcome(self.shared.subscription())));
            }
            Request::Hello { .. } => {
                return Err("its bridge is of another release: run the same at all sites".into());
            }
            Request::Data { number, behind, fragments } => {
                let is_next =
                    |it: &Session| (it.id, it.number + 1, it.forgotten) == (id, number, forgotten);
                let session =
                    self.session.as_mut().filter(|it| is_next(it)).ok_or_else(String::new)?;
                for fragment in fragments {
                    session.take(fragment, &self.shared, &self.link.site)?;
                }
                (session.number, session.micros) =
                    (number, (received - self.clock).as_micros() as u64);
                let sync = self.shared.syncs.next();
                session.unsynced.pop_back_if(|(same, _)| *same == sync);
                session.unsynced.push_back((sync, number));
                self.link.state.lock().to_come = behind;
            }
        }
        Ok(())
    }

    fn respond(&mut self) {
        let Some(session) = &mut self.session else { return };
        while let Some((_, number)) =
            session.unsynced.pop_front_if(|(sync, _)| self.shared.syncs.is_done(*sync))
        {
            session.synced = number;
        }
        let Session { id, number, micros, synced, .. } = *session;
        // While more is coming, the next acknowledgement will report what is on disk.
        if number > session.acked.0 || synced > session.acked.1 && session.unsynced.is_empty() {
            session.acked = (number, synced);
            self.link.send(&Message::Response(id, Response::Ack { number, micros, synced }));
        }
    }
}

impl Session {
    fn take(&mut self, fragment: Fragment, shared: &Shared, site: &str) -> Result<(), String> {
        let Fragment { lane, is_last, bytes } = fragment;
        self.parts += bytes.len();
        if self.lanes.len() > MAX_LANES || self.parts > MAX_PARTIAL_BYTES {
            return Err("more than 1 GiB of samples is in flight".to_owned());
        }
        let lane = self.lanes.entry(lane).or_default();
        if !is_last || !lane.part.is_empty() {
            lane.part.extend_from_slice(&bytes);
        }
        if !is_last {
            return Ok(());
        }
        let whole =
            if lane.part.is_empty() { bytes } else { Bytes::from(std::mem::take(&mut lane.part)) };
        self.parts -= whole.len();
        let (meta, entries) = batch::decode(whole).ok_or(MALFORMED)?;
        if let Some(meta) = meta {
            let FeedMeta { route, topic, .. } = &meta;
            let is_from_site = route.last().is_some_and(|last| last == site);
            if route.len() > MAX_HOPS || !is_from_site || !route.iter().all(|it| is_site(it)) {
                return Err(MALFORMED.to_owned());
            }
            let is_wanted =
                shared.filter.passes(&topic.name) && !route.contains(&shared.store.site);
            let feed = is_wanted.then(|| shared.store.feed(meta)).transpose();
            lane.feed = feed.map_err(|error| error.to_string())?;
        }
        if let Some(feed) = &lane.feed {
            let taken = feed.take(entries).map_err(|error| error.to_string());
            shared.note(
                "samples of other sites cannot be stored, and stay queued there",
                taken.as_ref(),
            );
            taken?;
            if shared.store.options.relay {
                shared.store.events.raise();
            }
        }
        Ok(())
    }
}
