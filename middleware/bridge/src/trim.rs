//! Trims the logs: what all consumers have, and the oldest entries when space runs out.

use std::ops::Range;

use tidewire_bus::now_ns;

use crate::Error;
use crate::context::Context;
use crate::log::Log;
use crate::log::disk::folder::Folder;
use crate::log::feed::Feed;
use crate::log::memory::MemoryLog;
use crate::log::peer::PeerState;
use crate::loss::Loss;

/// Bytes that stay free on the disk, or a tenth of a small one.
const MIN_FREE_BYTES: u64 = 256 << 20;

/// The backlog of a feed in memory, at a site that sends it and at one that only publishes it.
const MAX_SENT_BACKLOG_BYTES: usize = 8 << 20;
const MAX_RECEIVED_BACKLOG_BYTES: usize = 3 << 20;

/// Every feed may have this much, however little memory is left.
const MIN_BACKLOG_BYTES: usize = 64 << 10;

/// How many times its limit a backlog may reach to get out of a deadlock.
const MAX_OVERFILL: usize = 4;

/// How long a log in memory keeps the backlog of a site that does not respond.
const MAX_ABSENCE_NS: i64 = 60_000_000_000;

/// What one consumer lacks of a range of indexes.
struct Lack {
    first: u64,
    count: u64,
    /// Whether it is consuming now: it is at this site, or its link is up.
    is_present: bool,
}

/// An error in one feed does not keep the others from being trimmed.
pub fn trim(context: &Context) -> Result<(), Error> {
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
        outcome = outcome.and(trim_disk(context, feed, is_short));
    }
    while is_short_of_space(context, folder) {
        if !evict_oldest_segment(context)? {
            return outcome;
        }
    }
    folder.reserve();
    outcome
}

/// Whether more may be appended to a feed. There is no space while the log is full of what a RELIABLE consumer is waited for.
pub fn make_space(context: &Context, feed: &Feed) -> bool {
    match &feed.log {
        Log::Memory(log) => make_space_in_memory(context, feed, log),
        Log::Disk(log) => {
            let active_start = log.end().1.map_or(0, |(active, _)| active.first);
            let is_full = |folder| is_short_of_space(context, folder);
            first_awaited(context, feed) >= active_start
                || !context.store.folder.as_ref().is_some_and(is_full)
        }
    }
}

/// The first index of a log on disk that is never evicted, since a consumer is merely slow: writers wait for it instead.
///
/// The backlog of an outage does not count, or live samples would wait for it.
fn first_awaited(context: &Context, feed: &Feed) -> u64 {
    if !feed.is_reliable() || feed.is_live_only() || feed.rule.never_block {
        return u64::MAX;
    }
    let position = context.positions.lock().get(&feed.key).cloned();
    let working_outlet = position.filter(|position| position.trouble.lock().is_none());
    working_outlet.map_or(u64::MAX, |position| position.index()).min(feed.first_unconfirmed_live())
}

fn make_space_in_memory(context: &Context, feed: &Feed, log: &MemoryLog) -> bool {
    if log.backlog_bytes() > max_backlog_bytes(feed) {
        trim_memory(context, feed, log);
    }
    // A BEST_EFFORT feed is above its limit only while a single sample exceeds it.
    log.backlog_bytes() <= max_backlog_bytes(feed) || log.backlog().count() == 1
}

/// Whether a feed that has no space may still be overfilled, to get out of a deadlock.
pub fn has_reserve(feed: &Feed) -> bool {
    let Log::Memory(log) = &feed.log else { return true };
    log.backlog_bytes() < MAX_OVERFILL * max_backlog_bytes(feed)
}

/// Counts what a log in memory still owes its consumers when the bridge stops.
pub fn count_remainder(context: &Context) {
    for feed in context.store.feeds() {
        if let Log::Memory(log) = &feed.log {
            feed.count_dropped(most(&lacks(context, &feed, log.backlog())), Loss::BridgeStopped);
        }
    }
}

fn max_backlog_bytes(feed: &Feed) -> usize {
    let limit = if feed.is_sent { MAX_SENT_BACKLOG_BYTES } else { MAX_RECEIVED_BACKLOG_BYTES };
    // With many topics, the budget of the process is the lower limit.
    limit.min(tidewire_memory::free().max(MIN_BACKLOG_BYTES))
}

fn trim_memory(context: &Context, feed: &Feed, log: &MemoryLog) {
    let _alone = log.trimming.lock();
    let indexes = log.indexes();
    let all = lacks(context, feed, indexes.clone());
    // Writers wait for these consumers, so nothing that they lack is dropped.
    let is_waited_for = |lack: &Lack| lack.is_present && feed.is_reliable();
    let waited_for = all.iter().filter(|lack| is_waited_for(lack));
    let protected = waited_for.map(|lack| lack.first).min().unwrap_or(u64::MAX);
    let trim_before = |index| log.trim_before(index, protected, &feed.meta.topic, &feed.writers());
    trim_before(all.iter().map(|lack| lack.first).min().unwrap_or(indexes.end));

    // What is left beyond the limit becomes history or is dropped.
    let excess = log.backlog().start..log.start_within(max_backlog_bytes(feed));
    if !excess.is_empty() {
        let lost = trim_before(excess.end);
        let mut losers = lacks(context, feed, excess.start..log.backlog().start);
        losers.retain(|lack| !is_waited_for(lack));
        feed.count_dropped(most(&losers).min(lost), Loss::BufferFull);
    }
}

fn trim_disk(context: &Context, feed: &Feed, is_urgent: bool) -> Result<(), Error> {
    let Log::Disk(log) = &feed.log else { return Ok(()) };
    let indexes = log.indexes();
    let all = lacks(context, feed, indexes.clone());
    let until = all.iter().map(|lack| lack.first).min().unwrap_or(indexes.end);
    let removed = feed.remove_segments(until, is_urgent, !context.store.is_replaced(feed));
    // With a checkpoint, recovery reads only the last segment.
    let saved = feed.save_checkpoint(log.end().1.map_or(0, |(last, _)| last.first));
    removed.and(saved).and(feed.save_writers())
}

/// Removes the oldest segment of the lowest priority. Returns whether there was one.
fn evict_oldest_segment(context: &Context) -> Result<bool, Error> {
    let oldest_of = |feed: &Feed| match &feed.log {
        Log::Disk(log) => log.oldest(),
        Log::Memory(_) => None,
    };
    let feeds = context.store.feeds();
    // The backlog of uploads is small, and a chunk that is dropped here would never be read again.
    let evictable = feeds.iter().filter(|feed| !feed.is_upload());
    let oldest = evictable.filter_map(|feed| Some((feed, oldest_of(feed)?)));
    let oldest = oldest.filter(|(feed, (_, indexes))| indexes.end <= first_awaited(context, feed));
    let oldest = oldest.min_by_key(|(feed, (begun, _))| (feed.rule.priority, *begun));
    let Some((feed, (begun, indexes))) = oldest else { return Ok(false) };
    let lost = most(&lacks(context, feed, indexes.clone()));
    feed.remove_segments(indexes.end, true, !context.store.is_replaced(feed))?;
    let has_grown =
        oldest_of(feed).is_some_and(|(then, now)| then == begun && now.start == indexes.start);
    if !has_grown {
        feed.count_dropped(lost, Loss::LogFull);
    }
    Ok(!has_grown)
}

fn is_short_of_space(context: &Context, folder: &Folder) -> bool {
    let feeds = context.store.feeds();
    let size = || feeds.iter().filter(|it| !it.is_upload()).map(|it| it.log.size()).sum::<u64>();
    let disk = rustix::fs::statvfs(&folder.dir);
    context.store.options.max_size.is_some_and(|max| size() > max)
        || disk.is_ok_and(|disk| {
            disk.f_bavail * disk.f_frsize < MIN_FREE_BYTES.min(disk.f_blocks * disk.f_frsize / 10)
        })
}

/// The largest number of entries that one consumer lacks.
fn most(lacks: &[Lack]) -> u64 {
    lacks.iter().map(|lack| lack.count).max().unwrap_or(0)
}

/// What each consumer of a feed lacks of these indexes.
fn lacks(context: &Context, feed: &Feed, indexes: Range<u64>) -> Vec<Lack> {
    let store = &context.store;
    let all_from = |index: u64| {
        let first = index.clamp(indexes.start.min(indexes.end), indexes.end);
        Lack { first, count: indexes.end - first, is_present: true }
    };
    let mut all = Vec::new();
    if context.consumers.has_recording && !feed.is_upload() {
        all.push(all_from(store.recorded.lock().get(&feed.key).copied().unwrap_or(0)));
    }
    if context.consumes(feed) {
        all.push(all_from(context.positions.lock().get(&feed.key).map_or(0, |it| it.index())));
    }
    if feed.is_sent {
        let awaits_first_site = !store.is_in_memory() && store.peers.lock().is_empty();
        let awaits_taker =
            feed.is_upload() && !store.peers.lock().values().any(PeerState::takes_uploads);
        if awaits_taker || awaits_first_site && !feed.is_live_only() {
            all.push(all_from(0));
        }
        all.extend(lacks_of_sites(context, feed, indexes));
    }
    all
}

/// Gives up what is not kept for a site whose link is down, and returns what the sites lack then.
fn lacks_of_sites(context: &Context, feed: &Feed, indexes: Range<u64>) -> Vec<Lack> {
    let store = &context.store;
    let mut all = Vec::new();
    for (site, peer) in store.peers.lock().iter_mut() {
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
        let has = peer.of(&feed.key);
        if is_given_up || !is_present && feed.is_live_only() {
            let loss = if is_given_up { Loss::SiteAbsent } else { Loss::NotLive };
            feed.count_dropped(has.lacks(indexes.clone()), loss);
            has.add(0..indexes.end);
        }
        let first = has.gaps(indexes.clone()).next().map_or(indexes.end, |gap| gap.start);
        all.push(Lack { first, count: has.lacks(indexes.clone()), is_present });
    }
    all
}
