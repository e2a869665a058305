//! Takes in what one site sends: into the logs, and no further. So no reader here holds up the link.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use crossbeam_channel::Receiver;

use super::message::{Answer, Ask, Message, Piece, VERSION};
use super::parcel::{self, LARGEST};
use super::post::Line;
use crate::durable::disk::feed::{About, Feed};
use crate::durable::here::Here;
use crate::options::is_site;

/// Lanes of a session, and bytes of its parcels that are not whole yet, at most.
const LANES: usize = 8192;
const PARTS: usize = 4 * LARGEST;

/// Sites that a feed may have passed.
const HOPS: usize = 32;

const GARBLED: &str = "a message makes no sense: run the same release at all sites";

pub struct Porter {
    here: Arc<Here>,
    line: Arc<Line>,
    clock: Instant,
    session: Option<Session>,
}

#[derive(Default)]
struct Session {
    id: u32,
    /// How many sites were forgotten when it began. After another one the site has to hear anew who the neighbours are.
    forgotten: u64,
    /// The last message that has come, and when.
    number: u64,
    micros: u64,
    /// The last that is on disk, and both as the site was told.
    kept: u64,
    told: (u64, u64),
    /// The last message before each of the syncs to come.
    unkept: VecDeque<(u64, u64)>,
    lanes: HashMap<u64, Lane>,
    parts: usize,
}

#[derive(Default)]
struct Lane {
    /// `None` until it is described, and where it is not wanted here.
    feed: Option<Arc<Feed>>,
    part: Vec<u8>,
}

impl Porter {
    pub fn new(here: Arc<Here>, line: Arc<Line>) -> Self {
        Self { here, line, clock: Instant::now(), session: None }
    }

    /// Works until the bridge ends.
    pub fn run(mut self, asked: &Receiver<(u32, Ask, Instant)>) {
        while !self.here.has_ended.load(Ordering::Acquire) {
            let waits = self.session.as_ref().is_some_and(|session| !session.unkept.is_empty());
            let first = asked.recv_timeout(Duration::from_millis(if waits { 50 } else { 250 }));
            // Not without end: the site waits for an answer.
            for (session, ask, came) in first.into_iter().chain(asked.try_iter().take(16)) {
                if let Err(why) = self.take(session, ask, came) {
                    self.session.take_if(|own| own.id == session);
                    self.line.send(&Message::Answer(session, Answer::Refusal(why)));
                }
            }
            self.answer();
        }
        self.answer();
    }

    /// An empty refusal only asks for another session.
    fn take(&mut self, id: u32, ask: Ask, came: Instant) -> Result<(), String> {
        let forgotten = self.here.depot.forgotten.load(Ordering::Relaxed);
        match ask {
            Ask::Hello { version: VERSION } => {
                self.session = Some(Session { id, forgotten, ..Session::default() });
                self.line.send(&Message::Answer(id, Answer::Welcome(self.here.wishes())));
            }
            Ask::Hello { .. } => {
                return Err(
                    "its bridge is of another release: run the same at all sites".to_owned()
                );
            }
            Ask::Data { number, behind, pieces } => {
                let session = self
                    .session
                    .as_mut()
                    .filter(|it| (it.id, it.number + 1, it.forgotten) == (id, number, forgotten));
                let session = session.ok_or_else(String::new)?;
                for piece in pieces {
                    session.take(piece, &self.here, &self.line.site)?;
                }
                (session.number, session.micros) = (number, (came - self.clock).as_micros() as u64);
                let sync = self.here.syncs.next();
                session.unkept.pop_back_if(|(same, _)| *same == sync);
                session.unkept.push_back((sync, number));
                self.line.state.lock().to_come = behind;
            }
        }
        Ok(())
    }

    fn answer(&mut self) {
        let Some(session) = &mut self.session else { return };
        while let Some((_, number)) =
            session.unkept.pop_front_if(|(sync, _)| self.here.syncs.is_done(*sync))
        {
            session.kept = number;
        }
        let Session { id, number, micros, kept, .. } = *session;
        // While more is coming, the next answer will tell what is on disk.
        if number > session.told.0 || kept > session.told.1 && session.unkept.is_empty() {
            session.told = (number, kept);
            self.line.send(&Message::Answer(id, Answer::Got { number, micros, kept }));
        }
    }
}

impl Session {
    fn take(
        &mut self,
        Piece { lane, is_last, bytes }: Piece,
        here: &Here,
        site: &str,
    ) -> Result<(), String> {
        self.parts += bytes.len();
        if self.lanes.len() > LANES || self.parts > PARTS {
            return Err("more than 1 GiB of samples is on its way at once".to_owned());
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
        let (about, entries) = parcel::unpack(whole).ok_or(GARBLED)?;
        if let Some(about) = about {
            let About { way, topic, .. } = &about;
            if way.len() > HOPS
                || way.last().is_none_or(|last| last != site)
                || !way.iter().all(|it| is_site(it))
            {
                return Err(GARBLED.to_owned());
            }
            let is_wanted = here.filter.passes(&topic.name) && !way.contains(&here.depot.site);
            lane.feed = is_wanted
                .then(|| here.depot.feed(about))
                .transpose()
                .map_err(|it| it.to_string())?;
        }
        if let Some(feed) = &lane.feed {
            let taken = feed.take(entries).map_err(|error| error.to_string());
            here.note("samples of other sites cannot be kept, and wait there", taken.as_ref());
            taken?;
            if here.depot.options.relay {
                here.depot.news.raise();
            }
        }
        Ok(())
    }
}
