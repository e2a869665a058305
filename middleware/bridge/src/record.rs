//! Logs → a recording, each sample exactly once, even across crashes.
//!
//! A round hands over the next samples of each feed, syncs the recording, and then saves the indexes. After a crash the recording
//! may already have samples of the first round, and of no other: each round takes at least what the same round took before.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::origin::Origin;
use tidewire_idl::Sample;

use crate::context::Context;
use crate::log::Cursor;
use crate::log::feed::Feed;
use crate::loss::Loss;
use crate::{Failure, Topic};

/// For each feed.
const ROUND_BYTES: usize = 4 << 20;

const ACTIVITY: &str = "samples cannot be recorded, and wait in the log";

/// Where a bridge records all that crosses, both ways.
pub trait Recording: Send {
    /// Appends samples of a topic. With `may_have` it may already contain some of them, and skips those.
    ///
    /// # Errors
    /// It cannot store them now. The same samples are passed again.
    fn keep(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure>;

    /// Waits until all appended samples are on disk.
    ///
    /// # Errors
    /// As [`Self::keep`].
    fn sync(&mut self) -> Result<(), Failure>;
}

/// Runs until the bridge has ended and the recording has everything.
pub fn run(context: &Context, recording: &mut dyn Recording) {
    let mut cursors = HashMap::new();
    loop {
        let has_ended = context.has_ended();
        let is_more = context.note(ACTIVITY, round(context, recording, &mut cursors));
        if is_more.is_none() {
            cursors.clear();
        }
        match is_more {
            Some(true) => {}
            _ if has_ended => return,
            Some(false) => std::thread::sleep(Duration::from_millis(100)),
            None => std::thread::sleep(Duration::from_secs(1)),
        }
    }
}

/// Returns whether there is more. Each cursor has a flag that is set until it has handed over its first samples.
fn round(
    context: &Context,
    recording: &mut dyn Recording,
    cursors: &mut HashMap<String, (Cursor, bool)>,
) -> Result<bool, Failure> {
    let (before, mut is_more) = (context.store.recorded.lock().clone(), false);
    let mut indexes = before.clone();
    for feed in context.store.feeds().iter().filter(|feed| !feed.is_upload()) {
        let index = indexes.entry(feed.key.clone()).or_default();
        let (cursor, may_have) =
            cursors.entry(feed.key.clone()).or_insert_with(|| (Cursor::new(*index), true));
        // Only synced entries: after a power failure the rest would come from their site again.
        let until = feed.log.synced();
        let mut samples: Vec<_> = cursor
            .read(&feed.log, until, ROUND_BYTES)?
            .into_iter()
            .map(|it| it.entry.sample)
            .collect();
        feed.count_dropped(cursor.take_damaged(), Loss::Damaged);
        if !samples.is_empty() {
            let topic = as_seen_here(context, feed, &mut samples);
            recording.keep(&topic, &samples, std::mem::take(may_have))?;
        }
        (*index, is_more) = (cursor.index(), is_more || cursor.index() < until);
    }
    if indexes != before {
        recording.sync()?;
        context.store.save_recorded(indexes)?;
    }
    Ok(is_more)
}

/// Gives the samples of another site the points, and their topic the name and origin, that they have on this site's bus.
fn as_seen_here(context: &Context, feed: &Feed, samples: &mut [Sample]) -> Topic {
    let mut topic = feed.meta.topic.clone();
    if feed.is_own {
        return topic;
    }
    topic.name.clone_from(&feed.local_name);
    Origin { site: feed.meta.origin().to_owned(), point: String::new() }.announce(&mut topic.qos);
    for run in samples.chunk_by_mut(|one, next| one.info.point == next.info.point) {
        let point: Arc<str> = context.points.of_writer(feed, &run[0].info.point).into();
        run.iter_mut().for_each(|sample| sample.info.point = point.clone());
    }
    topic
}
