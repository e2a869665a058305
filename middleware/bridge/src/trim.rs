//! Decides what leaves the logs, and when a log is too full to take more.
//!
//! A feed's *consumers* are the recording, this site's bus or inbox, and the sites that it is sent
//! to. What all of them have is trimmed. When space runs out, the oldest entries are dropped
//! although a consumer lacks them, unless they are *awaited*: the feed is RELIABLE, and the
//! consumer is merely slow and not absent. Then [`make_space`] says no, and the writers wait
//! instead.
//!
//! In memory each feed has a limit of its own. On disk all feeds share one, and whole segment files
//! are evicted.

use std::ops::{Bound, Range};

use tidewire_bus::now_ns;

use crate::Error;
use crate::context::BridgeContext;
use crate::log::Log;
use crate::log::disk::folder::LogFolder;
use crate::log::disk::segments::SegmentSpan;
use crate::log::feed::Feed;
use crate::log::memory::MemoryLog;
use crate::log::peer::PeerState;
use crate::loss::Loss;

/// The limit on the backlog of a feed in memory, at a site that sends it and at one that only
/// publishes it.
const MAX_SENT_BACKLOG_BYTES: usize = 8 << 20;
const MAX_RECEIVED_BACKLOG_BYTES: usize = 3 << 20;

/// Every feed may have this much, however little memory is left.
const MIN_BACKLOG_BYTES: usize = 64 << 10;

/// How many times its limit a backlog may reach to get out of a deadlock.
const MAX_OVERFILL: usize = 4;

/// How long a log in memory keeps the backlog of a site that does not respond.
const MAX_ABSENCE_NS: i64 = 60_000_000_000;

/// What one consumer lacks of a range of indexes.
struct ConsumerBacklog {
    /// The first index that it lacks, or the end of the range.
    first: u64,
    count: u64,
    /// Whether it is consuming now: it is at this site, or its link is up.
    is_present: bool,
}

impl ConsumerBacklog {
    /// The backlog of a present consumer that reads in order, and has come as far as `position`.
    fn from_position(position: u64, indexes: &Range<u64>) -> Self {
        let first = position.max(indexes.start).min(indexes.end);
        Self { first, count: indexes.end - first, is_present: true }
    }
}

/// Trims all feeds. An error in one does not keep the others from being trimmed.
pub fn trim(context: &BridgeContext) -> Result<(), Error> {
    let feeds = context.store.feeds();
    let Some(folder) = &context.store.folder else {
        for feed in &feeds {
            if let Log::Memory(log) = &feed.log {
                trim_memory(context, feed, log);
            }
        }
        return Ok(());
    };

    let is_short = is_short_of_space(context, folder);
    let mut outcome = Ok(());
    for feed in &feeds {
        let trimmed = trim_disk(context, feed, is_short);
        outcome = outcome.and(trimmed);
    }

    while is_short_of_space(context, folder) {
        if !evict_oldest_segment(context)? {
            return outcome;
        }
    }
    folder.reserve();
    outcome
}

/// Returns whether more may be appended to a feed, after trimming one in memory. There is no space
/// while the log is full of awaited entries.
pub fn make_space(context: &BridgeContext, feed: &Feed) -> bool {
    match &feed.log {
        Log::Memory(log) => make_space_in_memory(context, feed, log),
        Log::Disk(log) => {
            // Writers wait only if a slow consumer keeps an older segment from being evicted.
            let active_start = log.last_segment_start();
            if first_awaited(context, feed) >= active_start {
                return true;
            }
            context.store.folder.as_ref().is_none_or(|folder| !is_short_of_space(context, folder))
        }
    }
}

/// The first index of a log on disk that is never evicted, since a consumer is merely slow: writers
/// wait for it instead.
///
/// The backlog of an outage does not count, or live samples would wait for it.
fn first_awaited(context: &BridgeContext, feed: &Feed) -> u64 {
    // IMPORTANT: what has yet to be handed over is never evicted. Its site would be told later that
    // the recording has it.
    let is_handed_over = context.consumers.handed_to.is_some() && context.records(feed);
    let first_unrecorded = if is_handed_over { first_unrecorded(context, feed) } else { u64::MAX };
    if !feed.is_reliable() || feed.is_live_only() || feed.rule.never_block {
        return first_unrecorded;
    }

    // A consumer at this site that fails is not merely slow.
    let first_unpublished = match context.known_position(feed) {
        Some(position) if position.error.lock().is_none() => position.index(),
        _ => u64::MAX,
    };
    first_unpublished.min(feed.first_unconfirmed_live()).min(first_unrecorded)
}

fn first_unrecorded(context: &BridgeContext, feed: &Feed) -> u64 {
    context.store.recorded.lock().get(&feed.key).copied().unwrap_or(0)
}

fn make_space_in_memory(context: &BridgeContext, feed: &Feed, log: &MemoryLog) -> bool {
    if log.backlog_bytes() > max_backlog_bytes(feed) {
        trim_memory(context, feed, log);
    }
    // A BEST_EFFORT feed is above its limit only while a single sample exceeds it.
    log.backlog_bytes() <= max_backlog_bytes(feed) || log.backlog().count() == 1
}

/// Whether a feed that has no space may still be overfilled, to get out of a deadlock.
pub fn can_overfill(feed: &Feed) -> bool {
    let Log::Memory(log) = &feed.log else { return true };
    log.backlog_bytes() < MAX_OVERFILL * max_backlog_bytes(feed)
}

/// Counts what a log in memory still owes its consumers when the bridge stops.
pub fn count_lost_at_stop(context: &BridgeContext) {
    for feed in context.store.feeds() {
        if let Log::Memory(log) = &feed.log {
            let backlogs = consumer_backlogs(context, &feed, log.backlog());
            feed.count_dropped(largest_count(&backlogs), Loss::BridgeStopped);
        }
    }
}

fn max_backlog_bytes(feed: &Feed) -> usize {
    let limit = if feed.is_sent { MAX_SENT_BACKLOG_BYTES } else { MAX_RECEIVED_BACKLOG_BYTES };
    // With many topics, the budget of the process is the lower limit.
    limit.min(tidewire_memory::free().max(MIN_BACKLOG_BYTES))
}

fn trim_memory(context: &BridgeContext, feed: &Feed, log: &MemoryLog) {
    let _trimming = log.trimming.lock();
    let indexes = log.indexes();
    let backlogs = consumer_backlogs(context, feed, indexes.clone());

    // Writers wait for these consumers, so nothing that they lack is dropped.
    let is_awaited = |backlog: &ConsumerBacklog| backlog.is_present && feed.is_reliable();
    let awaited = backlogs.iter().filter(|backlog| is_awaited(backlog));
    let protected = awaited.map(|backlog| backlog.first).min().unwrap_or(u64::MAX);

    let trim_before = |index| log.trim_before(index, protected, &feed.meta.topic, &feed.writers());
    trim_before(first_missing(&backlogs).unwrap_or(indexes.end));

    // What is left beyond the limit becomes history or is dropped.
    let excess = log.backlog().start..log.start_within(max_backlog_bytes(feed));
    if !excess.is_empty() {
        let lost = trim_before(excess.end);
        let mut losers = consumer_backlogs(context, feed, excess.start..log.backlog().start);
        losers.retain(|backlog| !is_awaited(backlog));
        feed.count_dropped(largest_count(&losers).min(lost), Loss::BufferFull);
    }
}

fn trim_disk(context: &BridgeContext, feed: &Feed, is_urgent: bool) -> Result<(), Error> {
    let Log::Disk(log) = &feed.log else { return Ok(()) };
    let indexes = log.indexes();
    let backlogs = consumer_backlogs(context, feed, indexes.clone());
    let until = first_missing(&backlogs).unwrap_or(indexes.end);

    // Each of the three steps is tried even if an earlier one fails.
    let removed = feed.remove_segments(until, is_urgent, !context.store.is_replaced(feed));
    // With a checkpoint, recovery reads only the last segment.
    let saved = feed.save_checkpoint(log.last_segment_start());
    removed.and(saved).and(feed.save_writers())
}

/// Removes the oldest segment of the lowest priority. Returns whether it did.
fn evict_oldest_segment(context: &BridgeContext) -> Result<bool, Error> {
    let feeds = context.store.feeds();
    let candidates =
        feeds.iter().filter_map(|feed| Some((feed, eviction_candidate(context, feed)?)));
    let victim = candidates.min_by_key(|(feed, segment)| (feed.rule.priority, segment.begun));
    let Some((feed, segment)) = victim else { return Ok(false) };

    let lost = largest_count(&consumer_backlogs(context, feed, segment.indexes.clone()));
    let keeps_history = !context.store.is_replaced(feed);
    feed.remove_segments(segment.indexes.end, true, keeps_history)?;

    // The active segment stays if it has grown meanwhile.
    if let Some(oldest) = oldest_segment(feed)
        && oldest.begun == segment.begun
        && oldest.indexes.start == segment.indexes.start
    {
        return Ok(false);
    }
    feed.count_dropped(lost, Loss::LogFull);
    Ok(true)
}

/// The oldest segment of a feed, if that may be dropped.
fn eviction_candidate(context: &BridgeContext, feed: &Feed) -> Option<SegmentSpan> {
    // The backlog of uploads is small, and a chunk that is dropped here would never be read again.
    if feed.is_upload() {
        return None;
    }
    oldest_segment(feed).filter(|segment| segment.indexes.end <= first_awaited(context, feed))
}

fn oldest_segment(feed: &Feed) -> Option<SegmentSpan> {
    match &feed.log {
        Log::Disk(log) => log.oldest_evictable(),
        Log::Memory(_) => None,
    }
}

/// Whether the log is above its size limit, or the disk is nearly full.
fn is_short_of_space(context: &BridgeContext, folder: &LogFolder) -> bool {
    if let Some(max_size) = context.store.options.max_size {
        let feeds = context.store.feeds();
        let evictable = feeds.iter().filter(|feed| !feed.is_upload());
        let size: u64 = evictable.map(|feed| feed.log.size()).sum();
        if size > max_size {
            return true;
        }
    }

    tidewire_log::disk::is_full_for_undelivered(&folder.dir)
}

/// The largest number of entries that one consumer lacks.
fn largest_count(backlogs: &[ConsumerBacklog]) -> u64 {
    backlogs.iter().map(|backlog| backlog.count).max().unwrap_or(0)
}

/// The first index that any consumer lacks; `None` if there is no consumer.
fn first_missing(backlogs: &[ConsumerBacklog]) -> Option<u64> {
    backlogs.iter().map(|backlog| backlog.first).min()
}

/// What each consumer of a feed lacks of these indexes.
fn consumer_backlogs(
    context: &BridgeContext,
    feed: &Feed,
    indexes: Range<u64>,
) -> Vec<ConsumerBacklog> {
    let mut backlogs = Vec::new();
    if context.records(feed) {
        backlogs.push(ConsumerBacklog::from_position(first_unrecorded(context, feed), &indexes));
    }
    if context.consumes(feed) {
        backlogs.push(ConsumerBacklog::from_position(context.consumed_until(feed), &indexes));
    }
    if feed.is_sent {
        if is_kept_for_future_site(context, feed) {
            backlogs.push(ConsumerBacklog::from_position(0, &indexes));
        }
        backlogs.extend(site_backlogs(context, feed, indexes));
    }
    backlogs
}

/// A log on disk keeps everything until it knows a first site, and uploads until a site takes them.
fn is_kept_for_future_site(context: &BridgeContext, feed: &Feed) -> bool {
    let store = &context.store;
    let awaits_first_site = !store.is_in_memory() && store.peers.lock().is_empty();
    let awaits_inbox =
        feed.is_upload() && !store.peers.lock().values().any(PeerState::takes_uploads);
    awaits_inbox || (awaits_first_site && !feed.is_live_only())
}

/// Gives up what is not kept for a site whose link is down, and returns what the sites lack then.
fn site_backlogs(
    context: &BridgeContext,
    feed: &Feed,
    indexes: Range<u64>,
) -> Vec<ConsumerBacklog> {
    let store = &context.store;
    let mut backlogs = Vec::new();
    let addressee = context.addressee(feed);
    let bound = addressee.as_ref().map_or(Bound::Unbounded, Bound::Included);
    for (site, peer) in store.peers.lock().range_mut::<String, _>((bound, bound)) {
        if !peer.wants(site, feed, &context.routes) {
            continue;
        }

        let is_present = context.is_joined(site);
        let absence = now_ns() - peer.heard.unwrap_or(peer.admitted);
        let is_given_up = !is_present && store.is_in_memory() && absence > MAX_ABSENCE_NS;
        if is_given_up && feed.has_history() {
            // It gets the history when it returns.
            continue;
        }

        let delivered = peer.delivered_mut(&feed.key);
        if is_given_up || (!is_present && feed.is_live_only()) {
            let loss = if is_given_up { Loss::SiteAbsent } else { Loss::NotLive };
            feed.count_dropped(delivered.count_missing(indexes.clone()), loss);
            delivered.add(0..indexes.end);
        }

        let first = delivered.gaps(indexes.clone()).next().map_or(indexes.end, |gap| gap.start);
        backlogs.push(ConsumerBacklog {
            first,
            count: delivered.count_missing(indexes.clone()),
            is_present,
        });
    }
    backlogs
}
