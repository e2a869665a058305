//! Logs → a recording, each sample exactly once, even across crashes.
//!
//! A round hands over the next samples of each feed, syncs the recording, and then saves the indexes. After a crash the recording
//! may already have samples of the first round, and of no other: each round takes at least what the same round took before.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_idl::Sample;

use super::disk::cursor::Cursor;
use super::disk::save;
use super::shared::Shared;
use super::{DAMAGED, Failure, Topic};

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
pub fn run(shared: &Shared, recording: &mut dyn Recording) {
    let mut cursors = HashMap::new();
    loop {
        let has_ended = shared.has_ended.load(Ordering::Acquire);
        let is_more = shared.note(ACTIVITY, round(shared, recording, &mut cursors));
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
    shared: &Shared,
    recording: &mut dyn Recording,
    cursors: &mut HashMap<String, (Cursor, bool)>,
) -> Result<bool, Failure> {
    let (before, mut is_more) = (shared.store.recorded.lock().clone(), false);
    let mut indexes = before.clone();
    for feed in shared.store.feeds() {
        let index = indexes.entry(feed.key.clone()).or_default();
        let (cursor, may_have) =
            cursors.entry(feed.key.clone()).or_insert_with(|| (Cursor::new(*index), true));
        // Only synced entries: after a power failure the rest would come from their site again.
        let until = feed.log.synced();
        let samples: Vec<_> = cursor
            .read(&feed.log, until, ROUND_BYTES)?
            .into_iter()
            .map(|it| it.entry.sample)
            .collect();
        feed.count_dropped(std::mem::take(&mut cursor.damaged), DAMAGED);
        if !samples.is_empty() {
            recording.keep(&feed.meta.topic, &samples, std::mem::take(may_have))?;
        }
        (*index, is_more) = (cursor.index(), is_more || cursor.index() < until);
    }
    if indexes != before {
        recording.sync()?;
        save(&shared.store.path("recorded.json"), &indexes)?;
        *shared.store.recorded.lock() = indexes;
    }
    Ok(is_more)
}
