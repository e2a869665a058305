//! A feed on its way to one site, for one session: what is live goes in one lane, what is old in another.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::message::Piece;
use super::parcel;
use crate::durable::disk::cursor::Cursor;
use crate::durable::disk::feed::{About, Feed};
use crate::durable::ranges::Ranges;
use crate::durable::{DAMAGED, Error};

/// Bytes of a parcel, at least, if there are so many: fewer compress badly.
const PARCEL: usize = 16 << 10;

/// Seconds after which a sample that waits is live no more.
const LIVE: f64 = 2.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    Live,
    Old,
}

/// A parcel that is being sent.
#[derive(Default)]
struct Lane {
    rest: Bytes,
    places: Range<u64>,
    is_described: bool,
}

pub struct Track {
    pub feed: Arc<Feed>,
    /// As the other site is told.
    about: About,
    number: u64,
    live: Cursor,
    old: Cursor,
    /// The places before the live ones that have yet to go, oldest first.
    behind: VecDeque<Range<u64>>,
    lanes: [Lane; 2],
    /// When the log ended at this place, with live samples waiting.
    waiting: Option<(f64, u64)>,
    /// The number of the last message that it was in.
    pub served: u64,
    /// The tracks that it waits for.
    pub former: Vec<usize>,
}

impl Track {
    /// For a site that has these places. `about` has the way up to here.
    pub fn new(feed: Arc<Feed>, about: About, number: u64, has: &Ranges, is_new: bool) -> Self {
        let live = if is_new { Cursor::new(0) } else { Cursor::at_end(&feed.log) };
        let behind = has.gaps(feed.log.places().start..live.place()).collect();
        Self {
            feed,
            about,
            number,
            live,
            old: Cursor::new(0),
            behind,
            lanes: Default::default(),
            waiting: None,
            served: 0,
            former: Vec::new(),
        }
    }

    /// Samples that are not live, and have yet to go.
    pub fn behind(&self) -> u64 {
        self.behind.iter().map(|range| range.end - range.start).sum()
    }

    /// Makes old samples of live ones that have waited for too long. Returns those that are not to go at all.
    pub fn review(&mut self, now: f64) -> Vec<Range<u64>> {
        let (place, end) = (self.live.place(), self.feed.log.next());
        match self.waiting.filter(|(_, until)| place < *until) {
            None => self.waiting = (place < end).then_some((now, end)),
            Some((since, _)) if now - since < LIVE => {}
            Some(_) => {
                (self.live, self.waiting) = (Cursor::at_end(&self.feed.log), None);
                match self.behind.back_mut().filter(|last| last.end == place) {
                    Some(last) => last.end = self.live.place(),
                    None => self.behind.push_back(place..self.live.place()),
                }
            }
        }
        if self.behind.is_empty() {
            // It would keep a segment open, and so on the disk.
            self.old = Cursor::new(0);
        }
        if self.feed.is_live_only() { self.behind.drain(..).collect() } else { Vec::new() }
    }

    /// Whether it has something of a class that may go now.
    pub fn has(&self, class: Class) -> bool {
        let (own, other) = (&self.lanes[class as usize], &self.lanes[1 - class as usize]);
        let is_waiting = match class {
            Class::Live => self.live.place() < self.feed.log.next(),
            Class::Old => !self.behind.is_empty(),
        };
        let has_to_wait = !other.rest.is_empty() || class == Class::Live && !self.behind.is_empty();
        !own.rest.is_empty() || is_waiting && !(self.feed.is_in_order() && has_to_wait)
    }

    /// The next piece of a class, of so many bytes at most. With the last piece of a parcel come the places that it has.
    pub fn piece(
        &mut self,
        class: Class,
        room: usize,
    ) -> Result<(Piece, Option<Range<u64>>), Error> {
        let lane = &mut self.lanes[class as usize];
        if lane.rest.is_empty() {
            let (log, oldest) =
                (&self.feed.log, self.behind.front_mut().filter(|_| class == Class::Old));
            let cursor = if oldest.is_some() { &mut self.old } else { &mut self.live };
            let range = oldest.as_deref().cloned().unwrap_or(cursor.place()..u64::MAX);
            cursor.seek(log, range.start);
            let stored = cursor.read(log, range.end, room.max(PARCEL))?;
            self.feed.lose(std::mem::take(&mut cursor.damaged), DAMAGED);
            lane.places = range.start..cursor.place();
            if let Some(oldest) = oldest {
                oldest.start = cursor.place();
                self.behind.pop_front_if(|oldest| oldest.is_empty());
            }
            let about = (!std::mem::replace(&mut lane.is_described, true)).then_some(&self.about);
            lane.rest =
                parcel::pack(about, stored.iter().map(|it| &it.entry), self.feed.rule.compress);
        }
        let bytes = lane.rest.split_to(room.min(lane.rest.len()));
        let is_last = lane.rest.is_empty();
        let piece = Piece { lane: self.number * 2 + class as u64, is_last, bytes };
        Ok((piece, is_last.then(|| lane.places.clone())))
    }
}
