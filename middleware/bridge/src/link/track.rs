//! The send state of one feed in one session: live samples use one lane, the backlog another.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tidewire_bus::now_ns;
use tidewire_idl::InstanceState;
use tidewire_text::duration::saturating_nanos;

use super::batch::Batch;
use super::message::{Fragment, Interest};
use crate::Error;
use crate::log::Cursor;
use crate::log::entry::Stored;
use crate::log::feed::Feed;
use crate::log::ranges::Ranges;
use crate::log::topic::FeedMeta;
use crate::loss::Loss;

/// The size that a batch has at least, if there is that much: smaller ones compress badly.
const MIN_BATCH_BYTES: usize = 16 << 10;

/// Seconds after which an unsent sample is no longer live.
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

/// What a track needs to know of its session.
pub struct TrackStart<'a> {
    pub number: u64,
    /// The feed as it is described to the site, with the route up to here.
    pub meta: FeedMeta,
    /// The indexes that the site has.
    pub has: &'a Ranges,
    /// Whether the feed was created during the session, so that all of it is live.
    pub is_new: bool,
    /// Whether the site understands lists of writers, and reports its interest.
    pub is_current_release: bool,
}

pub struct Track {
    pub feed: Arc<Feed>,
    meta: FeedMeta,
    number: u64,
    is_current_release: bool,
    interest: Interest,
    /// Whether samples may have been skipped for lack of a reader, so that the next one needs the history.
    owes_history: bool,
    live: Cursor,
    /// The live batches that the site has not confirmed yet, oldest first.
    unconfirmed: VecDeque<Range<u64>>,
    /// Where the unconfirmed live samples begin, as the feed knows it, so that it can slow down its writers.
    live_position: Arc<AtomicU64>,
    old: Cursor,
    /// The backlog: unsent indexes before the live ones, oldest first.
    behind: VecDeque<Range<u64>>,
    lanes: [Lane; 2],
    /// When the log ended at this index, with live samples waiting.
    waiting: Option<(f64, u64)>,
    /// The version of the list of writers that the site has.
    listed: Option<i64>,
    /// The number of the last message that it was in.
    pub served: u64,
    /// The tracks of the same topic that began earlier. It waits for those that have no writers any more.
    pub former: Vec<usize>,
    /// Samples that were put into batches since the sender last took this count.
    pub sent_samples: u64,
}

impl Track {
    pub fn new(feed: Arc<Feed>, start: TrackStart<'_>) -> Self {
        let live = if start.is_new { Cursor::new(0) } else { Cursor::at_end(&feed.log) };
        let mut track = Self {
            behind: start.has.gaps(feed.log.indexes().start..live.index()).collect(),
            owes_history: feed.is_on_demand(),
            live_position: feed.add_live_position(),
            feed,
            meta: start.meta,
            number: start.number,
            is_current_release: start.is_current_release,
            interest: Interest::NoReader,
            live,
            unconfirmed: VecDeque::new(),
            old: Cursor::new(0),
            lanes: Default::default(),
            waiting: None,
            listed: None,
            served: 0,
            former: Vec::new(),
            sent_samples: 0,
        };
        track.count_demand(track.default_interest());
        track
    }

    /// What holds as long as the site reports nothing. A feed on demand is then neither sent nor skipped.
    pub fn default_interest(&self) -> Interest {
        if self.meta.on_demand && self.is_current_release {
            Interest::Paused
        } else {
            Interest::Wanted
        }
    }

    pub fn set_interest(&mut self, interest: Interest) -> Result<(), Error> {
        self.owes_history |= interest == Interest::NoReader;
        if interest == Interest::Wanted && std::mem::take(&mut self.owes_history) {
            // The reader is a late joiner. The site drops those samples that it has already.
            let history = self.feed.history(self.live.index())?;
            let history = history.iter().map(|stored| stored.index..stored.index + 1);
            let mut owed = Ranges::default();
            self.behind.drain(..).chain(history).for_each(|range| owed.add(range));
            self.behind = Vec::from(owed).into_iter().map(|(start, end)| start..end).collect();
        }
        self.count_demand(interest);
        Ok(())
    }

    fn count_demand(&mut self, interest: Interest) {
        let had_demand = std::mem::replace(&mut self.interest, interest) != Interest::NoReader;
        let has_demand = interest != Interest::NoReader;
        if has_demand && !had_demand {
            self.feed.demand.fetch_add(1, Ordering::Relaxed);
        } else if had_demand && !has_demand {
            self.feed.demand.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// The size of the backlog, in samples.
    pub fn behind(&self) -> u64 {
        self.behind.iter().map(|range| range.end - range.start).sum()
    }

    /// Moves live samples to the backlog if a stalled link has made them wait too long. Returns those that are not to be sent at all.
    pub fn review(&mut self, now: f64, is_link_stalled: bool) -> Vec<Range<u64>> {
        let is_unread = self.interest == Interest::NoReader;
        // On a link that is merely slow, newer samples must not overtake them.
        let is_overtaken =
            self.is_live_overdue(now) && (is_link_stalled || self.feed.is_live_only());
        // Uploads are never urgent, so they go at the pace of a backlog.
        if is_unread || self.feed.is_upload() || is_overtaken {
            self.move_live_to_backlog();
        }
        let awaited = if is_link_stalled { u64::MAX } else { self.first_unconfirmed() };
        self.live_position.store(awaited, Ordering::Relaxed);
        if self.behind.is_empty() {
            // An idle cursor would keep a removed segment's file open.
            self.old = Cursor::new(0);
            return Vec::new();
        }
        if is_unread {
            self.feed.undemanded.fetch_add(self.behind(), Ordering::Relaxed);
        } else if self.feed.is_live_only() {
            self.feed.count_dropped(self.behind(), Loss::NotLive);
        } else {
            return Vec::new();
        }
        self.behind.drain(..).collect()
    }

    /// Notes that the site has the batch with these indexes.
    pub fn confirm(&mut self, indexes: &Range<u64>) {
        self.unconfirmed.pop_front_if(|oldest| oldest == indexes);
    }

    fn first_unconfirmed(&self) -> u64 {
        self.unconfirmed.front().map_or(self.live.index(), |oldest| oldest.start)
    }

    fn is_live_overdue(&mut self, now: f64) -> bool {
        let index = self.live.index();
        match self.waiting.filter(|(_, until)| index < *until) {
            Some((since, _)) => now - since >= MAX_LIVE_AGE_S,
            None => {
                let end = self.feed.log.next();
                self.waiting = (index < end).then_some((now, end));
                false
            }
        }
    }

    fn move_live_to_backlog(&mut self) {
        let index = self.live.index();
        if index >= self.feed.log.next() {
            return;
        }
        self.live = Cursor::at_end(&self.feed.log);
        self.waiting = None;
        match self.behind.back_mut().filter(|last| last.end == index) {
            Some(last) => last.end = self.live.index(),
            None => self.behind.push_back(index..self.live.index()),
        }
    }

    /// Whether it has something of a class that may go now.
    pub fn has(&self, class: Class) -> bool {
        if !self.lanes[class as usize].rest.is_empty() {
            return true;
        }
        let is_other_lane_busy = !self.lanes[1 - class as usize].rest.is_empty();
        self.has_samples(class) && !(self.feed.is_in_order() && is_other_lane_busy)
            || class == Class::Live && self.has_unlisted_writers() && !is_other_lane_busy
    }

    fn has_samples(&self, class: Class) -> bool {
        self.interest == Interest::Wanted
            && match class {
                Class::Backlog => !self.behind.is_empty(),
                Class::Live => {
                    let follows_backlog = self.feed.is_in_order() && !self.behind.is_empty();
                    self.live.index() < self.feed.log.next() && !follows_backlog
                }
            }
    }

    fn has_unlisted_writers(&self) -> bool {
        self.is_current_release
            && self.meta.lists_writers
            && self.listed != Some(self.feed.writers().version)
    }

    /// The next fragment of a class, within `allowance`. The last fragment of a batch comes with the batch's indexes.
    pub fn fragment(
        &mut self,
        class: Class,
        allowance: usize,
    ) -> Result<(Fragment, Option<Range<u64>>), Error> {
        if self.lanes[class as usize].rest.is_empty() {
            self.begin_batch(class, allowance.max(MIN_BATCH_BYTES))?;
        }
        let lane = &mut self.lanes[class as usize];
        // A batch ends with the sample that fills it. That little more is not worth a message of its own.
        let fits = lane.rest.len() <= allowance + allowance / 2;
        let bytes = lane.rest.split_to(if fits { lane.rest.len() } else { allowance });
        let is_last = lane.rest.is_empty();
        let fragment = Fragment { lane: self.number * 2 + class as u64, is_last, bytes };
        Ok((fragment, is_last.then(|| lane.indexes.clone())))
    }

    /// A feed from before its maximum age was set, or one that is relayed, may be known to the site with a longer lifespan.
    /// A bridge of release 0.1 checks no age at all.
    fn drop_overage(&self, entries: &mut Vec<Stored>) {
        let Some(max_age) = self.feed.rule.max_age else { return };
        let knows_age = self.meta.topic.qos.lifespan == self.feed.meta.topic.qos.lifespan;
        if knows_age && self.is_current_release {
            return;
        }
        let oldest = now_ns().saturating_sub(saturating_nanos(max_age));
        let before = entries.len();
        entries.retain(|it| it.at >= oldest || it.entry.sample.info.state != InstanceState::Alive);
        self.feed.count_dropped((before - entries.len()) as u64, Loss::Expired);
    }

    fn begin_batch(&mut self, class: Class, bytes: usize) -> Result<(), Error> {
        let range = match self.behind.front() {
            _ if !self.has_samples(class) => self.live.index()..self.live.index(),
            Some(oldest) if class == Class::Backlog => oldest.clone(),
            _ => self.live.index()..u64::MAX,
        };
        let cursor = if class == Class::Backlog { &mut self.old } else { &mut self.live };
        cursor.seek(range.start);
        let mut stored = cursor.read(&self.feed.log, range.end, bytes)?;
        self.feed.count_dropped(cursor.take_damaged(), Loss::Damaged);
        let indexes = range.start..cursor.index();
        if let (Class::Backlog, Some(oldest)) = (class, self.behind.front_mut()) {
            oldest.start = indexes.end;
            self.behind.pop_front_if(|oldest| oldest.is_empty());
        }
        if class == Class::Live {
            self.unconfirmed.push_back(indexes.clone());
        }
        self.drop_overage(&mut stored);
        // IMPORTANT: the writers are read after the entries, so that no sample arrives before its writer is listed.
        let writers = self.has_unlisted_writers().then(|| (*self.feed.writers()).clone());
        self.listed = writers.as_ref().map(|list| list.version).or(self.listed);
        self.sent_samples += stored.len() as u64;
        let lane = &mut self.lanes[class as usize];
        let batch = Batch {
            meta: (!lane.is_described).then(|| self.meta.clone()),
            writers,
            entries: stored.into_iter().map(|stored| stored.entry).collect(),
        };
        *lane = Lane { rest: batch.encode(self.feed.rule.compress), indexes, is_described: true };
        Ok(())
    }
}

impl Drop for Track {
    fn drop(&mut self) {
        self.count_demand(Interest::NoReader);
    }
}
