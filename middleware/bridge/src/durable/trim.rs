//! Trims the logs: what all consumers have, and the oldest entries when space runs out.

use std::ops::Range;
use std::sync::atomic::Ordering;

use super::Error;
use super::disk::feed::Feed;
use super::shared::Shared;

/// Bytes that stay free on the disk, or a tenth of a small one.
const MIN_FREE_BYTES: u64 = 256 << 20;

const FULL: &str = "the log has reached its size limit, or the disk is nearly full";

/// An error in one feed does not keep the others from being trimmed.
pub fn trim(shared: &Shared, is_recording: bool) -> Result<(), Error> {
    let (store, feeds, is_short) = (&shared.store, shared.store.feeds(), is_short_of_space(shared));
    let mut outcome = Ok(());
    for feed in &feeds {
        let until = lacking(shared, feed, feed.log.indexes(), is_recording).0;
        outcome = outcome.and(feed.trim_before(until, is_short, store.is_newest(feed)));
        // A checkpoint, so that recovery reads little.
        outcome =
            outcome.and(feed.save_checkpoint(feed.log.end().1.map_or(0, |(last, _)| last.first)));
    }
    while is_short_of_space(shared) {
        let oldest = feeds.iter().filter_map(|feed| Some((feed, feed.log.oldest()?)));
        let oldest = oldest.min_by_key(|(feed, (begun, _))| (feed.rule.priority, *begun));
        let Some((feed, (begun, indexes))) = oldest else { return outcome };
        let lost = lacking(shared, feed, indexes.clone(), is_recording).1;
        feed.trim_before(indexes.end, true, store.is_newest(feed))?;
        if feed.log.oldest().is_some_and(|(then, now)| (then, now.start) == (begun, indexes.start))
        {
            // It has grown meanwhile.
            return outcome;
        }
        feed.count_dropped(lost, FULL);
    }
    store.reserve();
    outcome
}

fn is_short_of_space(shared: &Shared) -> bool {
    let options = &shared.store.options;
    let size = || shared.store.feeds().iter().map(|feed| feed.log.size()).sum::<u64>();
    let disk = rustix::fs::statvfs(&options.dir);
    options.max_size.is_some_and(|max| size() > max)
        || disk.is_ok_and(|disk| {
            disk.f_bavail * disk.f_frsize < MIN_FREE_BYTES.min(disk.f_blocks * disk.f_frsize / 10)
        })
}

/// The first of some indexes that any consumer lacks, and the largest number that one consumer lacks.
fn lacking(shared: &Shared, feed: &Feed, indexes: Range<u64>, is_recording: bool) -> (u64, u64) {
    let (start, until, mut first, mut max) = (indexes.start, indexes.end, indexes.end, 0);
    let mut follows = |index: u64, count: Option<u64>| {
        let index = index.clamp(start.min(until), until);
        (first, max) = (first.min(index), max.max(count.unwrap_or(until - index)));
    };
    if is_recording {
        follows(shared.store.recorded.lock().get(&feed.key).copied().unwrap_or(0), None);
    }
    if !feed.is_own && shared.filter.passes(&feed.meta.topic.name) {
        let written =
            shared.outlets.lock().get(&feed.key).map(|it| it.index.load(Ordering::Relaxed));
        follows(written.unwrap_or(0), None);
    }
    if shared.passes_on(feed) {
        let links = shared.links.lock().clone();
        let mut peers = shared.store.peers.lock();
        if peers.is_empty() && !feed.is_live_only() {
            // No site is known yet: keep everything for the first one.
            follows(0, None);
        }
        for (site, peer) in peers.iter_mut() {
            if !peer.wants(site, feed) {
                continue;
            }
            let has = peer.of(&feed.key);
            if feed.is_live_only() && !links.get(site).is_some_and(|link| link.lock().is_joined) {
                feed.count_dropped(has.lacks(start..until), super::NOT_LIVE);
                has.add(0..until);
            }
            let first_gap = has.gaps(start..until).next().map_or(until, |gap| gap.start);
            follows(first_gap, Some(has.lacks(start..until)));
        }
    }
    (first, max)
}
