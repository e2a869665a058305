//! Reads samples on a thread ahead of the player, so that a slow disk does not affect the timing.
//!
//! The samples cross a bounded channel in *chunks*. The first ones are *latched*: they are older
//! than the start, and are the state that durable topics had then.

use std::sync::mpsc::SyncSender;

use crate::error::ReplayError;
use crate::latched::latched_at;
use crate::plan::Plan;
use crate::recordings::Recordings;
use crate::timeline::TimelineItem;

/// The limits of one chunk. Up to [`PREFETCH_CHUNKS`] chunks are queued.
/// Together they must outlast the decoding of a block, which has up to 65,536 samples.
const CHUNK_SAMPLES: usize = 4096;
const CHUNK_BYTES: usize = 4 << 20;
pub(crate) const PREFETCH_CHUNKS: usize = 4;

/// Samples with the index of their track, and the damage between them. An `Err` of the whole chunk
/// ends the replay.
pub(crate) type PrefetchedChunk = Result<Vec<TimelineItem>, ReplayError>;

/// Sends the samples from `start` on in time order, until the end of the plan or until the player
/// drops the receiver.
pub(crate) fn read(
    recordings: &Recordings,
    plan: &Plan,
    start: i64,
    player: &SyncSender<PrefetchedChunk>,
) {
    match items_from(recordings, plan, start) {
        Ok(items) => send_in_chunks(items, player),
        Err(error) => {
            let _ = player.send(Err(error));
        }
    }
}

fn items_from(
    recordings: &Recordings,
    plan: &Plan,
    start: i64,
) -> Result<impl Iterator<Item = TimelineItem>, ReplayError> {
    let mut leading_items: Vec<TimelineItem> = Vec::new();
    let latched = if start == plan.times.start {
        plan.latched.clone()
    } else {
        let mut on_damage = |error| leading_items.push(Err(error));
        latched_at(recordings, &plan.tracks, &plan.qos, start, &mut on_damage)?
    };
    leading_items.extend(latched.into_iter().map(Ok));

    let tracks = plan.tracks.iter().enumerate();
    let timeline = recordings.timeline(tracks, Some(start), plan.times.exclusive_end())?;
    Ok(leading_items.into_iter().chain(timeline))
}

fn send_in_chunks(items: impl Iterator<Item = TimelineItem>, player: &SyncSender<PrefetchedChunk>) {
    let mut chunk = Vec::with_capacity(CHUNK_SAMPLES);
    let mut chunk_bytes = 0;
    for item in items {
        if let Ok((_, sample)) = &item {
            chunk_bytes += sample.payload.len();
        }
        chunk.push(item);

        if chunk.len() >= CHUNK_SAMPLES || chunk_bytes >= CHUNK_BYTES {
            if player.send(Ok(chunk)).is_err() {
                return;
            }
            chunk = Vec::with_capacity(CHUNK_SAMPLES);
            chunk_bytes = 0;
        }
    }

    if !chunk.is_empty() {
        let _ = player.send(Ok(chunk));
    }
}
