//! What the logs let go of: what everybody has, and the oldest where there is no room.

use std::ops::Range;
use std::sync::atomic::Ordering;

use super::Error;
use super::disk::feed::Feed;
use super::here::Here;

/// Bytes that stay free on the disk, or a tenth of a small one.
const FREE: u64 = 256 << 20;

const FULL: &str = "the log has reached its size, or the disk is nearly full";

/// What goes wrong with one feed keeps no other from making room.
pub fn trim(here: &Here, is_recording: bool) -> Result<(), Error> {
    let (depot, feeds, is_short) = (&here.depot, here.depot.feeds(), is_short_of_room(here));
    let mut outcome = Ok(());
    for feed in &feeds {
        let until = lacking(here, feed, feed.log.places(), is_recording).0;
        outcome = outcome.and(feed.let_go(until, is_short, depot.is_newest(feed)));
        // So that a start reads little.
        outcome = outcome.and(feed.remember(feed.log.end().1.map_or(0, |(last, _)| last.first)));
    }
    while is_short_of_room(here) {
        let oldest = feeds.iter().filter_map(|feed| Some((feed, feed.log.oldest()?)));
        let oldest = oldest.min_by_key(|(feed, (begun, _))| (feed.rule.priority, *begun));
        let Some((feed, (begun, places))) = oldest else { return outcome };
        let lost = lacking(here, feed, places.clone(), is_recording).1;
        feed.let_go(places.end, true, depot.is_newest(feed))?;
        if feed.log.oldest().is_some_and(|(then, now)| (then, now.start) == (begun, places.start)) {
            // It has grown meanwhile.
            return outcome;
        }
        feed.lose(lost, FULL);
    }
    depot.reserve();
    outcome
}

fn is_short_of_room(here: &Here) -> bool {
    let options = &here.depot.options;
    let size = || here.depot.feeds().iter().map(|feed| feed.log.size()).sum::<u64>();
    let disk = rustix::fs::statvfs(&options.dir);
    options.max_size.is_some_and(|most| size() > most)
        || disk.is_ok_and(|disk| {
            disk.f_bavail * disk.f_frsize < FREE.min(disk.f_blocks * disk.f_frsize / 10)
        })
}

/// The first of some places that somebody lacks, and how many the one lacks who lacks most.
fn lacking(here: &Here, feed: &Feed, places: Range<u64>, is_recording: bool) -> (u64, u64) {
    let (start, until, mut first, mut most) = (places.start, places.end, places.end, 0);
    let mut follows = |place: u64, count: Option<u64>| {
        let place = place.clamp(start.min(until), until);
        (first, most) = (first.min(place), most.max(count.unwrap_or(until - place)));
    };
    if is_recording {
        follows(here.depot.recorded.lock().get(&feed.key).copied().unwrap_or(0), None);
    }
    if !feed.is_own && here.filter.passes(&feed.about.topic.name) {
        follows(
            here.outlets.lock().get(&feed.key).map_or(0, |it| it.place.load(Ordering::Relaxed)),
            None,
        );
    }
    if here.passes_on(feed) {
        let links = here.links.lock().clone();
        let mut books = here.depot.books.lock();
        if books.is_empty() && !feed.is_live_only() {
            // Somebody will come.
            follows(0, None);
        }
        for (site, book) in books.iter_mut() {
            if !book.wants(site, feed) {
                continue;
            }
            let has = book.of(&feed.key);
            if feed.is_live_only() && !links.get(site).is_some_and(|link| link.lock().is_joined) {
                feed.lose(has.lacks(start..until), super::NOT_LIVE);
                has.add(0..until);
            }
            follows(
                has.gaps(start..until).next().map_or(until, |gap| gap.start),
                Some(has.lacks(start..until)),
            );
        }
    }
    (first, most)
}
