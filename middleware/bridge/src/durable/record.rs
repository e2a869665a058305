//! Logs → a recording, each sample once whatever is killed when.
//!
//! A round hands over the next samples of each feed, has the recording put them on disk, and then notes the places. After a crash the
//! recording may have some of the first round, and of no other: each round takes at least what the same round took before.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_idl::Sample;

use super::disk::cursor::Cursor;
use super::disk::save;
use super::here::Here;
use super::{DAMAGED, Failure, Topic};

/// Bytes of a feed in one round.
const ROUND: usize = 4 << 20;

const WHO: &str = "samples cannot be recorded, and wait in the log";

/// Where a bridge records all that crosses, both ways.
pub trait Recording: Send {
    /// Takes samples of a topic. With `may_have` it may have some of them already, and leaves these out.
    ///
    /// # Errors
    /// It cannot now. The same samples come again.
    fn keep(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure>;

    /// Waits until all that it has taken is on disk.
    ///
    /// # Errors
    /// As [`Self::keep`].
    fn sync(&mut self) -> Result<(), Failure>;
}

/// Works until the bridge has ended and the recording has everything.
pub fn run(here: &Here, recording: &mut dyn Recording) {
    let mut cursors = HashMap::new();
    loop {
        let has_ended = here.has_ended.load(Ordering::Acquire);
        let is_more = here.note(WHO, round(here, recording, &mut cursors));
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

/// Says whether there is more. Beside each cursor stands whether it has yet to hand over its first samples.
fn round(
    here: &Here,
    recording: &mut dyn Recording,
    cursors: &mut HashMap<String, (Cursor, bool)>,
) -> Result<bool, Failure> {
    let (before, mut is_more) = (here.depot.recorded.lock().clone(), false);
    let mut places = before.clone();
    for feed in here.depot.feeds() {
        let place = places.entry(feed.key.clone()).or_default();
        let (cursor, may_have) =
            cursors.entry(feed.key.clone()).or_insert_with(|| (Cursor::new(*place), true));
        // Only what the log will have after a power cut: the rest would come from its site again.
        let until = feed.log.synced();
        let samples: Vec<_> =
            cursor.read(&feed.log, until, ROUND)?.into_iter().map(|it| it.entry.sample).collect();
        feed.lose(std::mem::take(&mut cursor.damaged), DAMAGED);
        if !samples.is_empty() {
            recording.keep(&feed.about.topic, &samples, std::mem::take(may_have))?;
        }
        (*place, is_more) = (cursor.place(), is_more || cursor.place() < until);
    }
    if places != before {
        recording.sync()?;
        save(&here.depot.path("recorded.json"), &places)?;
        *here.depot.recorded.lock() = places;
    }
    Ok(is_more)
}
