//! A track: what remains to be sent of one feed, in one session with one site.
//!
//! Samples that are appended during the session are *live*. What the site lacked at its start is
//! the *backlog*, and live samples join that if the link stalls. Each class has a cursor into the
//! log and a *lane*, which sends one batch at a time in fragments. So live samples can overtake the
//! backlog, unless the feed has to keep its order.
//!
//! The site's *interest* can pause the track, or make it skip samples while there is no reader.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tidewire_bus::now_ns;
use tidewire_idl::InstanceState;
use tidewire_text::duration::saturating_nanos;

use super::batch::{Batch, History};
use super::message::{Fragment, Interest, LANES_PER_TRACK};
use crate::Error;
use crate::log::Cursor;
use crate::log::entry::StoredEntry;
use crate::log::feed::Feed;
use crate::log::ranges::Ranges;
use crate::log::topic::FeedMeta;
use crate::loss::Loss;

/// The size that a batch has at least, if there is that much: smaller ones compress badly.
const MIN_BATCH_BYTES: usize = 16 << 10;

/// Seconds after which an unsent sample is no longer live.
const MAX_LIVE_AGE_S: f64 = 2.0;

/// Which of a track's lanes is meant. Live samples sort first, and have the lower lane number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LaneClass {
    Live,
    Backlog,
}

impl LaneClass {
    fn other(self) -> Self {
        match self {
            Self::Live => Self::Backlog,
            Self::Backlog => Self::Live,
        }
    }
}

/// The live samples before the index `until` have waited at least `since` this time, in seconds.
#[derive(Clone, Copy)]
struct LiveWait {
    since: f64,
    until: u64,
}

/// A batch that is being sent.
#[derive(Default)]
struct SendLane {
    /// The part of the encoded batch that has not been sent yet.
    rest: Bytes,
    /// The batch's entries in the log.
    indexes: Range<u64>,
    /// Whether a batch of this lane has described the feed to the site.
    is_described: bool,
    /// `None` if the site keeps none.
    history: Option<History>,
}

/// What a track needs to know of its session.
pub struct TrackStart<'a> {
    pub number: u64,
    /// The feed as it is described to the site, with the route up to here.
    pub meta: FeedMeta,
    /// The indexes that the site has.
    pub delivered: &'a Ranges,
    /// Whether the feed was created during the session, so that all of it is live.
    pub is_new: bool,
    /// Whether the site understands lists of writers, and reports its interest.
    pub is_current_release: bool,
    /// Whether the site keeps a [`History`] of each lane.
    pub keeps_history: bool,
    /// See [`Track::predecessors`].
    pub predecessors: Vec<usize>,
}

pub struct Track {
    pub feed: Arc<Feed>,
    meta: FeedMeta,
    number: u64,
    is_current_release: bool,
    interest: Interest,
    /// Whether samples may have been skipped for lack of a reader, so that the next one needs the
    /// history.
    owes_history: bool,
    live_cursor: Cursor,
    /// The live batches that the site has not confirmed yet, oldest first.
    unconfirmed: VecDeque<Range<u64>>,
    /// Where the unconfirmed live samples begin, as the feed knows it, so that it can slow down its
    /// writers.
    live_position: Arc<AtomicU64>,
    backlog_cursor: Cursor,
    /// The backlog: unsent indexes before the live ones, oldest first.
    backlog: VecDeque<Range<u64>>,
    lanes: [SendLane; 2],
    /// Measures how long unsent live samples have been waiting.
    waiting: Option<LiveWait>,
    /// The version of the list of writers that the site has.
    listed_version: Option<i64>,
    /// The number of the last message that had a fragment of this track.
    pub last_message: u64,
    /// The tracks of the same topic that began earlier. It waits for those that have no writers any
    /// more.
    pub predecessors: Vec<usize>,
    /// Samples that were put into batches since the sender last took this count.
    pub sent_samples: u64,
}

impl Track {
    pub fn new(feed: Arc<Feed>, start: TrackStart<'_>) -> Self {
        let live_cursor = if start.is_new { Cursor::new(0) } else { Cursor::at_end(&feed.log) };
        let new_lane = || SendLane {
            history: start.keeps_history.then(History::default),
            ..SendLane::default()
        };
        let mut track = Self {
            backlog: start.delivered.gaps(feed.log.indexes().start..live_cursor.index()).collect(),
            owes_history: feed.is_on_demand(),
            live_position: feed.add_live_position(),
            feed,
            meta: start.meta,
            number: start.number,
            is_current_release: start.is_current_release,
            interest: Interest::NoReader,
            live_cursor,
            unconfirmed: VecDeque::new(),
            backlog_cursor: Cursor::new(0),
            lanes: [new_lane(), new_lane()],
            waiting: None,
            listed_version: None,
            last_message: 0,
            predecessors: start.predecessors,
            sent_samples: 0,
        };

        // The track begins as `NoReader`, which is no demand, so that this call counts it.
        track.switch_interest(track.default_interest());
        track
    }

    /// What holds as long as the site reports nothing. A feed on demand is then neither sent nor
    /// skipped.
    pub fn default_interest(&self) -> Interest {
        if self.meta.on_demand && self.is_current_release {
            Interest::Paused
        } else {
            Interest::Wanted
        }
    }

    /// Applies what the site has reported.
    pub fn set_interest(&mut self, interest: Interest) -> Result<(), Error> {
        if interest == Interest::NoReader {
            self.owes_history = true;
        } else if interest == Interest::Wanted && self.owes_history {
            self.owes_history = false;
            self.add_history_to_backlog()?;
        }
        self.switch_interest(interest);
        Ok(())
    }

    /// A new reader is a late joiner. The site drops those samples that it has already.
    fn add_history_to_backlog(&mut self) -> Result<(), Error> {
        let history = self.feed.history(self.live_cursor.index())?;
        let mut owed = Ranges::default();
        for range in self.backlog.drain(..) {
            owed.add(range);
        }
        for stored in &history {
            owed.add(stored.index..stored.index + 1);
        }
        self.backlog = Vec::from(owed).into_iter().map(|(start, end)| start..end).collect();
        Ok(())
    }

    /// Changes the interest, and with it the feed's count of the sites that want it.
    fn switch_interest(&mut self, interest: Interest) {
        let had_demand = self.interest != Interest::NoReader;
        let has_demand = interest != Interest::NoReader;
        self.interest = interest;

        if has_demand && !had_demand {
            self.feed.demand.fetch_add(1, Ordering::Relaxed);
        } else if had_demand && !has_demand {
            self.feed.demand.fetch_sub(1, Ordering::Relaxed);
        }
    }

    /// The size of the backlog, in samples.
    pub fn backlog_samples(&self) -> u64 {
        self.backlog.iter().map(|range| range.end - range.start).sum()
    }

    /// Moves live samples to the backlog if a stalled link has made them wait too long. Returns
    /// those that are not to be sent at all.
    pub fn review(&mut self, now: f64, is_link_stalled: bool) -> Vec<Range<u64>> {
        let is_unread = self.interest == Interest::NoReader;
        // On a link that is merely slow, newer samples must not overtake them.
        let is_overtaken =
            self.check_live_overdue(now) && (is_link_stalled || self.feed.is_live_only());
        // Uploads are never urgent, so they go at the pace of a backlog.
        if is_unread || self.feed.is_upload() || is_overtaken {
            self.move_live_to_backlog();
        }

        // Writers wait for a slow link, but not for one that has an outage.
        let awaited = if is_link_stalled { u64::MAX } else { self.first_unconfirmed() };
        self.live_position.store(awaited, Ordering::Relaxed);

        self.skip_unwanted_backlog()
    }

    /// Removes and returns the backlog, if the site has no reader or the topic is live only.
    fn skip_unwanted_backlog(&mut self) -> Vec<Range<u64>> {
        if self.backlog.is_empty() {
            // An idle cursor would keep a removed segment's file open.
            self.backlog_cursor = Cursor::new(0);
            return Vec::new();
        }

        if self.interest == Interest::NoReader {
            self.feed.undemanded.fetch_add(self.backlog_samples(), Ordering::Relaxed);
        } else if self.feed.is_live_only() {
            self.feed.count_dropped(self.backlog_samples(), Loss::NotLive);
        } else {
            return Vec::new();
        }
        self.backlog.drain(..).collect()
    }

    /// Notes that the site has the batch with these indexes.
    pub fn confirm(&mut self, indexes: &Range<u64>) {
        self.unconfirmed.pop_front_if(|oldest| oldest == indexes);
    }

    fn first_unconfirmed(&self) -> u64 {
        self.unconfirmed.front().map_or(self.live_cursor.index(), |oldest| oldest.start)
    }

    /// Whether a live sample has waited too long. Once the samples that were timed have left, it
    /// begins to time those that wait now.
    fn check_live_overdue(&mut self, now: f64) -> bool {
        let index = self.live_cursor.index();
        if let Some(wait) = self.waiting
            && index < wait.until
        {
            return now - wait.since >= MAX_LIVE_AGE_S;
        }

        let end = self.feed.log.next_index();
        self.waiting = (index < end).then_some(LiveWait { since: now, until: end });
        false
    }

    fn move_live_to_backlog(&mut self) {
        let index = self.live_cursor.index();
        if index >= self.feed.log.next_index() {
            return;
        }
        self.live_cursor = Cursor::at_end(&self.feed.log);
        self.waiting = None;
        match self.backlog.back_mut() {
            Some(last) if last.end == index => last.end = self.live_cursor.index(),
            _ => self.backlog.push_back(index..self.live_cursor.index()),
        }
    }

    /// Whether nothing is left to send, now or when the site wants it.
    pub fn has_sent_all(&self) -> bool {
        self.backlog.is_empty()
            && self.live_cursor.index() >= self.feed.log.next_index()
            && !self.can_send(LaneClass::Live)
            && !self.can_send(LaneClass::Backlog)
    }

    /// Whether a lane has something that may go now.
    pub fn can_send(&self, class: LaneClass) -> bool {
        if self.is_within_batch(class) {
            return true;
        }
        if self.is_within_batch(class.other()) {
            // A new batch could overtake that of the other lane.
            return self.has_samples(class) && !self.feed.is_in_order();
        }
        // A changed list of writers goes on the live lane even without samples.
        self.has_samples(class) || (class == LaneClass::Live && self.has_unlisted_writers())
    }

    fn is_within_batch(&self, class: LaneClass) -> bool {
        !self.lanes[class as usize].rest.is_empty()
    }

    fn has_samples(&self, class: LaneClass) -> bool {
        if self.interest != Interest::Wanted {
            return false;
        }
        match class {
            LaneClass::Backlog => !self.backlog.is_empty(),
            LaneClass::Live => {
                let follows_backlog = self.feed.is_in_order() && !self.backlog.is_empty();
                self.live_cursor.index() < self.feed.log.next_index() && !follows_backlog
            }
        }
    }

    /// Whether the site lacks the current list of the feed's writers.
    fn has_unlisted_writers(&self) -> bool {
        self.is_current_release
            && self.meta.lists_writers
            && self.listed_version != Some(self.feed.writers().version)
    }

    /// The next fragment of a class, within `allowance`. The last fragment of a batch comes with
    /// the batch's indexes.
    pub fn next_fragment(
        &mut self,
        class: LaneClass,
        allowance: usize,
    ) -> Result<(Fragment, Option<Range<u64>>), Error> {
        if !self.is_within_batch(class) {
            self.begin_batch(class, allowance.max(MIN_BATCH_BYTES))?;
        }

        let lane = &mut self.lanes[class as usize];
        // A batch ends with the sample that fills it. That little more is not worth a message of
        // its own.
        let fits = lane.rest.len() <= allowance + allowance / 2;
        let bytes = lane.rest.split_to(if fits { lane.rest.len() } else { allowance });
        let is_last = lane.rest.is_empty();
        let fragment =
            Fragment { lane: self.number * LANES_PER_TRACK + class as u64, is_last, bytes };
        Ok((fragment, is_last.then(|| lane.indexes.clone())))
    }

    /// Drops the values that are past the maximum age, where the site cannot be relied on to do so.
    ///
    /// A feed from before its maximum age was set, or one that is relayed, may be known to the site
    /// with a longer lifespan. A bridge of release 0.1 checks no age at all.
    fn drop_expired(&self, entries: &mut Vec<StoredEntry>) {
        let Some(max_age) = self.feed.rule.max_age else { return };
        let knows_age = self.meta.topic.qos.lifespan == self.feed.meta.topic.qos.lifespan;
        if knows_age && self.is_current_release {
            return;
        }

        let oldest = now_ns().saturating_sub(saturating_nanos(max_age));
        let before = entries.len();
        entries.retain(|stored| {
            stored.appended_at >= oldest || stored.entry.sample.info.state != InstanceState::Alive
        });
        self.feed.count_dropped((before - entries.len()) as u64, Loss::Expired);
    }

    /// Encodes the next batch of a lane, with about `bytes` of entries.
    fn begin_batch(&mut self, class: LaneClass, bytes: usize) -> Result<(), Error> {
        let (mut stored, indexes) = self.read_entries(class, bytes)?;
        self.drop_expired(&mut stored);
        self.sent_samples += stored.len() as u64;

        // IMPORTANT: the writers are read after the entries, so that no sample arrives before its
        // writer is listed.
        let writers = self.has_unlisted_writers().then(|| (*self.feed.writers()).clone());
        if let Some(writers) = &writers {
            self.listed_version = Some(writers.version);
        }

        let lane = &mut self.lanes[class as usize];
        let batch = Batch {
            meta: (!lane.is_described).then(|| self.meta.clone()),
            writers,
            entries: stored.into_iter().map(|stored| stored.entry).collect(),
        };
        lane.rest = batch.encode(self.feed.rule.compress, lane.history.as_mut());
        lane.indexes = indexes;
        lane.is_described = true;
        Ok(())
    }

    /// Takes a lane's next entries from the log. Returns them with the indexes that it has passed,
    /// which include those of trimmed and damaged entries.
    fn read_entries(
        &mut self,
        class: LaneClass,
        bytes: usize,
    ) -> Result<(Vec<StoredEntry>, Range<u64>), Error> {
        let range = self.unsent_range(class);
        let cursor = match class {
            LaneClass::Live => &mut self.live_cursor,
            LaneClass::Backlog => &mut self.backlog_cursor,
        };
        cursor.seek(range.start);
        let stored = cursor.read(&self.feed.log, range.end, bytes)?;
        self.feed.count_dropped(cursor.take_damaged(), Loss::Damaged);
        let indexes = range.start..cursor.index();

        if class == LaneClass::Live {
            self.unconfirmed.push_back(indexes.clone());
        } else if let Some(oldest) = self.backlog.front_mut() {
            oldest.start = indexes.end;
            self.backlog.pop_front_if(|oldest| oldest.is_empty());
        }
        Ok((stored, indexes))
    }

    /// The indexes that a lane's next batch is taken from. There are none if it only lists the
    /// writers.
    fn unsent_range(&self, class: LaneClass) -> Range<u64> {
        let live_start = self.live_cursor.index();
        if !self.has_samples(class) {
            return live_start..live_start;
        }
        match self.backlog.front() {
            Some(oldest) if class == LaneClass::Backlog => oldest.clone(),
            _ => live_start..u64::MAX,
        }
    }
}

impl Drop for Track {
    fn drop(&mut self) {
        self.switch_interest(Interest::NoReader);
    }
}
