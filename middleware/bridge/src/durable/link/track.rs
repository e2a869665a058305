//! The send state of one feed in one session: live samples use one lane, the backlog another.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::batch;
use super::message::Fragment;
use crate::durable::disk::cursor::Cursor;
use crate::durable::disk::feed::{Feed, FeedMeta};
use crate::durable::ranges::Ranges;
use crate::durable::{DAMAGED, Error};

/// The size that a batch has at least, if there is that much: smaller ones compress badly.
const MIN_BATCH_BYTES: usize = 16 << 10;

/// Seconds after which an unsent live sample joins the backlog.
const MAX_LIVE_AGE_S: f64 = 2.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    Live,
    Backlog,
}

/// A batch that is being sent.
#[derive(Default)]
struct Lane {
    rest: Bytes,
    indexes: Range<u64>,
    is_described: bool,
}

pub struct Track {
    pub feed: Arc<Feed>,
    /// As it is described to the other site.
    meta: FeedMeta,
    number: u64,
    live: Cursor,
    old: Cursor,
    /// The backlog: unsent indexes before the live ones, oldest first.
    behind: VecDeque<Range<u64>>,
    lanes: [Lane; 2],
    /// When the log ended at this index, with live samples waiting.
    waiting: Option<(f64, u64)>,
    /// The number of the last message that it was in.
    pub served: u64,
    /// The tracks that it waits for.
    pub former: Vec<usize>,
}

impl Track {
    /// For a site that has the indexes `has`. `meta` has the route up to here.
    pub fn new(feed: Arc<Feed>, meta: FeedMeta, number: u64, has: &Ranges, is_new: bool) -> Self {
        let live = if is_new { Cursor::new(0) } else { Cursor::at_end(&feed.log) };
        let behind = has.gaps(feed.log.indexes().start..live.index()).collect();
        let (old, (lanes, waiting, served, former)) = (Cursor::new(0), Default::default());
        Self { feed, meta, number, live, old, behind, lanes, waiting, served, former }
    }

    /// The size of the backlog, in samples.
    pub fn behind(&self) -> u64 {
        self.behind.iter().map(|range| range.end - range.start).sum()
    }

    /// Moves live samples that waited too long to the backlog. Returns those that are not to be sent at all.
    pub fn review(&mut self, now: f64) -> Vec<Range<u64>> {
        let (index, end) = (self.live.index(), self.feed.log.next());
        match self.waiting.filter(|(_, until)| index < *until) {
            None => self.waiting = (index < end).then_some((now, end)),
            Some((since, _)) if now - since < MAX_LIVE_AGE_S => {}
            Some(_) => {
                (self.live, self.waiting) = (Cursor::at_end(&self.feed.log), None);
                match self.behind.back_mut().filter(|last| last.end == index) {
                    Some(last) => last.end = self.live.index(),
                    None => self.behind.push_back(index..self.live.index()),
                }
            }
        }
        if self.behind.is_empty() {
            // An idle cursor would keep a removed segment's file open.
            self.old = Cursor::new(0);
        }
        if self.feed.is_live_only() { self.behind.drain(..).collect() } else { Vec::new() }
    }

    /// Whether it has something of a class that may go now.
    pub fn has(&self, class: Class) -> bool {
        let (own, other) = (&self.lanes[class as usize], &self.lanes[1 - class as usize]);
        let is_waiting = match class {
            Class::Live => self.live.index() < self.feed.log.next(),
            Class::Backlog => !self.behind.is_empty(),
        };
        let has_to_wait = !other.rest.is_empty() || class == Class::Live && !self.behind.is_empty();
        !own.rest.is_empty() || is_waiting && !(self.feed.is_in_order() && has_to_wait)
    }

    /// The next fragment of a class, within `allowance`. The last fragment of a batch comes with the batch's indexes.
    pub fn fragment(
        &mut self,
        class: Class,
        allowance: usize,
    ) -> Result<(Fragment, Option<Range<u64>>), Error> {
        let lane = &mut self.lanes[class as usize];
        if lane.rest.is_empty() {
            let (log, oldest) =
                (&self.feed.log, self.behind.front_mut().filter(|_| class == Class::Backlog));
            let cursor = if oldest.is_some() { &mut self.old } else { &mut self.live };
            let range = oldest.as_deref().cloned().unwrap_or(cursor.index()..u64::MAX);
            cursor.seek(log, range.start);
            let stored = cursor.read(log, range.end, allowance.max(MIN_BATCH_BYTES))?;
            self.feed.count_dropped(std::mem::take(&mut cursor.damaged), DAMAGED);
            lane.indexes = range.start..cursor.index();
            if let Some(oldest) = oldest {
                oldest.start = cursor.index();
                self.behind.pop_front_if(|oldest| oldest.is_empty());
            }
            let meta = (!std::mem::replace(&mut lane.is_described, true)).then_some(&self.meta);
            lane.rest =
                batch::encode(meta, stored.iter().map(|it| &it.entry), self.feed.rule.compress);
        }
        let bytes = lane.rest.split_to(allowance.min(lane.rest.len()));
        let is_last = lane.rest.is_empty();
        let fragment = Fragment { lane: self.number * 2 + class as u64, is_last, bytes };
        Ok((fragment, is_last.then(|| lane.indexes.clone())))
    }
}
