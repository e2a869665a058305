//! Copies the logs into a recording, each sample exactly once, even across crashes.
//!
//! A round hands over the next samples of each feed, syncs the recording, and then saves the
//! indexes. After a crash the recording may already have samples of the first round, and of no
//! other: each round takes at least what the same round took before.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_bus::origin::Origin;
use tidewire_idl::Sample;

use crate::context::BridgeContext;
use crate::log::Cursor;
use crate::log::feed::Feed;
use crate::loss::Loss;
use crate::{Failure, Topic};

/// How much a round takes of each feed.
const ROUND_BYTES: usize = 4 << 20;

/// The pause after a round that has caught up, and after one that has failed.
const IDLE_POLL: Duration = Duration::from_millis(100);
const RETRY_DELAY: Duration = Duration::from_secs(1);

const ACTIVITY: &str = "samples cannot be recorded, and wait in the log";

/// Where a bridge records all that crosses, both ways.
pub trait Recording: Send {
    /// Appends samples of a topic. With `may_have` it may already contain some of them, and skips
    /// those.
    ///
    /// # Errors
    /// It cannot store them now. The same samples are passed again.
    fn keep(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure>;

    /// Waits until all appended samples are on disk.
    ///
    /// # Errors
    /// They cannot be stored now, and are passed again.
    fn sync(&mut self) -> Result<(), Failure>;

    /// Says that the samples since the last sync are passed again, since their round has failed.
    #[doc(hidden)]
    fn abort(&mut self) {}
}

/// Reads one feed for the recording.
struct RecordingCursor {
    cursor: Cursor,
    /// Whether the recording may have the next samples already. That holds until the first ones are
    /// handed over.
    may_repeat: bool,
}

/// How far the logs had been synced at some time. Sites are acknowledged when the recording has come
/// as far, so that one site's backlog does not hold up the others for as long as it lasts.
struct Goal {
    synced_round: u64,
    indexes: Vec<(String, u64)>,
}

impl Goal {
    fn present(context: &BridgeContext) -> Self {
        // The round is read first, so that the indexes have at least what it has synced.
        let synced_round = context.synced_round();
        let feeds = context.store.feeds().into_iter().filter(|feed| context.records(feed));
        let indexes = feeds.map(|feed| (feed.key.clone(), feed.log.first_unsynced())).collect();
        Self { synced_round, indexes }
    }

    fn is_reached(&self, context: &BridgeContext) -> bool {
        let recorded = context.store.recorded.lock();
        self.indexes.iter().all(|(feed, index)| recorded.get(feed).unwrap_or(&0) >= index)
    }
}

/// Runs until the bridge has ended and the recording has everything.
pub fn run(context: &BridgeContext, recording: &mut dyn Recording) {
    let mut cursors = HashMap::new();
    let mut unreached_goal = None;
    loop {
        // The flag is read first, so that a whole round follows the end.
        let has_ended = context.has_ended();
        let goal = unreached_goal.take().unwrap_or_else(|| Goal::present(context));
        let outcome = record_round(context, recording, &mut cursors);
        if matches!(outcome, Ok(false)) || goal.is_reached(context) {
            context.note_recorded(goal.synced_round);
        } else {
            unreached_goal = Some(goal);
        }

        let pause = match context.report(ACTIVITY, outcome) {
            Some(has_more) if has_more => continue,
            Some(_) => IDLE_POLL,
            None => {
                // The failed round is repeated from the saved indexes.
                cursors.clear();
                recording.abort();
                RETRY_DELAY
            }
        };

        if has_ended {
            return;
        }
        std::thread::sleep(pause);
    }
}

/// Records the next samples of each feed, and returns whether there are more.
fn record_round(
    context: &BridgeContext,
    recording: &mut dyn Recording,
    cursors: &mut HashMap<String, RecordingCursor>,
) -> Result<bool, Failure> {
    let saved_indexes = context.store.recorded.lock().clone();
    let mut indexes = saved_indexes.clone();
    let mut has_more = false;
    for feed in context.store.feeds().iter().filter(|feed| context.records(feed)) {
        let was_recorded = feed.is_recorded.swap(true, Ordering::Relaxed);
        if !was_recorded {
            // Its first entries have not asked for a sync.
            context.store.sync_timer.hurry();
        }
        let index = indexes.entry(feed.key.clone()).or_default();
        let RecordingCursor { cursor, may_repeat } = cursors
            .entry(feed.key.clone())
            .or_insert_with(|| RecordingCursor { cursor: Cursor::new(*index), may_repeat: true });

        // Only synced entries are read: after a power failure the rest would come from their site
        // again.
        let until = feed.log.first_unsynced();
        let entries = cursor.read(&feed.log, until, ROUND_BYTES)?;
        let mut samples: Vec<_> = entries.into_iter().map(|stored| stored.entry.sample).collect();
        feed.count_dropped(cursor.take_damaged(), Loss::Damaged);

        if !samples.is_empty() {
            let topic = as_seen_here(context, feed, &mut samples);
            recording.keep(&topic, &samples, *may_repeat)?;
            *may_repeat = false;
        }
        *index = cursor.index();
        has_more |= cursor.index() < until;
    }

    if indexes != saved_indexes {
        recording.sync()?;
        context.store.save_recorded(indexes)?;
    }
    Ok(has_more)
}

/// Gives the samples of another site the points, and their topic the name and origin, that they
/// have on this site's bus.
fn as_seen_here(context: &BridgeContext, feed: &Feed, samples: &mut [Sample]) -> Topic {
    let mut topic = feed.meta.topic.clone();
    if feed.is_own {
        return topic;
    }

    topic.name.clone_from(&feed.local_name);
    Origin { site: feed.meta.origin().to_owned(), point: String::new() }.announce(&mut topic.qos);

    for same_point in samples.chunk_by_mut(|one, next| one.info.point == next.info.point) {
        let point: Arc<str> = context.points.of_writer(feed, &same_point[0].info.point).into();
        for sample in same_point {
            sample.info.point = point.clone();
        }
    }
    topic
}
