//! Sends to one site all that it lacks: by priority, and of equal priority what is live first.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;
use tidewire_bus::now_ns;

use super::message::{Answer, Ask, Message, VERSION};
use super::pace::Pace;
use super::post::{HEADS, Line, on_wire};
use super::track::{Class, Track};
use crate::durable::disk::random;
use crate::durable::here::Here;
use crate::durable::{Error, NOT_LIVE};

/// Seconds until a site is greeted again, until an idle link is tried, and until one that does not answer is given up.
const AGAIN: f64 = 1.0;
const IDLE: f64 = 2.0;
const SILENT: f64 = 120.0;

/// What a courier hears.
pub enum News {
    /// The site can be reached, or no longer. What was on its way may be lost.
    There(bool),
    Answer(u32, Answer),
}

pub struct Courier {
    here: Arc<Here>,
    line: Arc<Line>,
    clock: Instant,
    is_there: bool,
    session: u32,
    /// When to greet next.
    greeting: f64,
    open: Option<Open>,
}

/// A session that the site has taken.
struct Open {
    tracks: Vec<Track>,
    /// How many of the depot's feeds were looked at, and how many of them were there at the beginning.
    known: usize,
    before: usize,
    pace: Pace,
    number: u64,
    last: f64,
    /// What is not on the site's disk yet: the message with the end of a parcel, its track, and its places.
    unkept: VecDeque<(u64, usize, Range<u64>)>,
}

impl Courier {
    pub fn new(here: Arc<Here>, line: Arc<Line>) -> Self {
        Self {
            here,
            line,
            clock: Instant::now(),
            is_there: false,
            session: 0,
            greeting: 0.0,
            open: None,
        }
    }

    /// Works until the bridge ends.
    pub fn run(mut self, news: &Receiver<News>) {
        while !self.here.has_ended.load(Ordering::Acquire) {
            let seen = self.here.depot.news.count();
            news.try_iter().for_each(|news| self.hear(news));
            let now = self.now();
            let wait = self.work(now).unwrap_or_else(|error| {
                self.begin(AGAIN, Some(error.to_string()));
                AGAIN
            });
            if wait > 0.0 {
                self.here.depot.news.wait(seen, Duration::from_secs_f64(wait.min(AGAIN / 4.0)));
            }
        }
    }

    fn now(&self) -> f64 {
        self.clock.elapsed().as_secs_f64()
    }

    /// Ends the session, and begins another one after so many seconds.
    fn begin(&mut self, after: f64, trouble: Option<String>) {
        (self.session, self.greeting, self.open) = (random() as u32, self.now() + after, None);
        let mut state = self.line.state.lock();
        if let Some(trouble) = trouble.as_ref().filter(|_| state.trouble != trouble) {
            tracing::warn!("samples do not reach site {:?}: {trouble}", self.line.site);
        }
        (state.is_joined, state.trouble) = (false, trouble);
    }

    fn hear(&mut self, news: News) {
        let (depot, now) = (&self.here.depot, self.now());
        match (news, &mut self.open) {
            (News::There(is_there), _) => {
                self.is_there = is_there;
                self.begin(0.0, None);
            }
            (News::Answer(session, _), _) if session != self.session || !self.is_there => {}
            (News::Answer(_, Answer::Refusal(why)), _) if why.is_empty() => self.begin(0.0, None),
            (News::Answer(_, Answer::Refusal(why)), _) => {
                self.begin(AGAIN, Some(format!("it says: {why}")))
            }
            (News::Answer(_, Answer::Welcome(wishes)), None) => {
                let mut books = depot.books.lock();
                let book = books.entry(self.line.site.clone()).or_default();
                book.meet(wishes);
                book.heard = Some(now_ns());
                drop(books);
                let (before, pace) = (depot.feeds().len(), Pace::new(depot.options.bandwidth, now));
                // At once: the first answer tells how long the way is.
                let (last, unkept) = (now - IDLE, VecDeque::new());
                self.open = Some(Open {
                    tracks: Vec::new(),
                    known: 0,
                    before,
                    pace,
                    number: 0,
                    last,
                    unkept,
                });
                self.line.state.lock().is_joined = true;
            }
            (News::Answer(_, Answer::Got { number, micros, kept }), Some(open)) => {
                open.pace.arrived(now, number, micros as f64 / 1e6);
                // TCP acknowledges an answer in a packet of its own, unless data leave soon.
                open.pace.charge(now, (HEADS / 2) as f64);
                let mut books = depot.books.lock();
                let Some(book) = books.get_mut(&self.line.site) else {
                    // Somebody has said to forget it, but it is here.
                    drop(books);
                    return self.begin(0.0, None);
                };
                book.heard = Some(now_ns());
                let mut is_kept = false;
                while let Some((_, track, places)) = open.unkept.pop_front_if(|it| it.0 <= kept) {
                    book.of(&open.tracks[track].feed.key).add(places);
                    is_kept = true;
                }
                drop(books);
                let mut state = self.line.state.lock();
                (state.round_trip, state.is_at_limit) =
                    (open.pace.round_trip, open.pace.is_at_limit());
                if is_kept {
                    state.trouble = None;
                }
            }
            (News::Answer(..), _) => {}
        }
    }

    /// Sends one message if one is due, and says for how many seconds there is nothing to do.
    fn work(&mut self, now: f64) -> Result<f64, Error> {
        let Some(open) = &mut self.open else {
            if self.is_there && now >= self.greeting {
                self.greeting = now + AGAIN;
                self.line.send(&Message::Ask(self.session, Ask::Hello { version: VERSION }));
            }
            return Ok(if self.is_there { self.greeting - now } else { AGAIN });
        };
        if open.pace.waits_since().is_some_and(|since| now - since > SILENT) {
            self.begin(0.0, Some("it does not answer".to_owned()));
            return Ok(0.0);
        }
        open.review(&self.here, &self.line.site, now);
        open.pace.charge(now, self.line.answered.swap(0, Ordering::Relaxed) as f64);
        let Some(data) = open.next(now)? else {
            return Ok(open.pace.due(now).map_or(AGAIN, |due| due - now));
        };
        let size = on_wire(self.line.send(&Message::Ask(self.session, data)));
        let has_old = open.tracks.iter().any(|track| track.has(Class::Old));
        open.pace.sent(now, open.number, size as f64, has_old);
        Ok(0.0)
    }
}

impl Open {
    /// Takes up new feeds, and notes which samples are live no more.
    fn review(&mut self, here: &Here, site: &str, now: f64) {
        for feed in here.depot.feeds_from(self.known) {
            self.known += 1;
            let mut books = here.depot.books.lock();
            let Some(book) = books.get_mut(site) else { continue };
            if here.passes_on(&feed) && book.wants(site, &feed) {
                let mut about = feed.about.clone();
                about.way.extend((!feed.is_own).then(|| here.depot.site.clone()));
                let (number, is_new) = (self.tracks.len() as u64, self.known > self.before);
                let former = self.tracks.iter().enumerate();
                let former =
                    former.filter(|(_, it)| feed.is_in_order() && about.follows(&it.feed.about));
                let former = former.map(|(at, _)| at).collect();
                let mut track = Track::new(feed.clone(), about, number, book.of(&feed.key), is_new);
                track.former = former;
                self.tracks.push(track);
            }
        }
        for track in &mut self.tracks {
            for skipped in track.review(now) {
                track.feed.lose(skipped.end - skipped.start, NOT_LIVE);
                if let Some(book) = here.depot.books.lock().get_mut(site) {
                    book.of(&track.feed.key).add(skipped);
                }
            }
        }
    }

    /// The next message, if one may go now.
    fn next(&mut self, now: f64) -> Result<Option<Ask>, Error> {
        let mut room = self.pace.room(now);
        if room.all == 0 {
            return Ok(None);
        }
        let lanes = (0..self.tracks.len()).flat_map(|at| [(at, Class::Live), (at, Class::Old)]);
        let mut lanes: Vec<_> = lanes.filter(|(at, class)| self.tracks[*at].has(*class)).collect();
        // What a topic had before its type or QoS changed goes first, if it is to be in order.
        let busy: Vec<usize> = lanes.iter().map(|(at, _)| *at).collect();
        lanes.retain(|(at, _)| !self.tracks[*at].former.iter().any(|former| busy.contains(former)));
        lanes.sort_by_key(|(at, class)| {
            (Reverse(self.tracks[*at].feed.rule.priority), *class, self.tracks[*at].served)
        });
        let (number, mut pieces) = (self.number + 1, Vec::new());
        for (at, class) in lanes {
            let (track, own) = (
                &mut self.tracks[at],
                if class == Class::Old { room.old.min(room.all) } else { room.all },
            );
            if own == 0 || !track.has(class) {
                continue;
            }
            let (piece, places) = track.piece(class, own)?;
            room.all -= piece.bytes.len();
            room.old -= if class == Class::Old { piece.bytes.len() } else { 0 };
            track.served = number;
            self.unkept.extend(places.map(|places| (number, at, places)));
            pieces.push(piece);
        }
        if pieces.is_empty() && now - self.last < IDLE {
            return Ok(None);
        }
        (self.number, self.last) = (number, now);
        Ok(Some(Ask::Data { number, behind: self.tracks.iter().map(Track::behind).sum(), pieces }))
    }
}
