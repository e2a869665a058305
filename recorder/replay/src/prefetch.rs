//! Prefetches samples on a thread ahead of the player.

use std::sync::mpsc::SyncSender;

use crate::error::ReplayError;
use crate::latched::latched_at;
use crate::plan::Plan;
use crate::recordings::Recordings;
use crate::timeline::Item;

/// The limits of one chunk. Up to [`PREFETCH_CHUNKS`] chunks are queued.
/// Together they must outlast the decoding of a block, which has up to 65,536 samples.
const CHUNK_SAMPLES: usize = 4096;
const CHUNK_BYTES: usize = 4 << 20;
pub(crate) const PREFETCH_CHUNKS: usize = 4;

/// Samples with the index of their track, and the read errors between them.
pub(crate) type Chunk = Result<Vec<Item>, ReplayError>;

/// Reads from `start` on in time order, so that a slow disk does not affect the timing. Latched samples come first.
pub(crate) fn read(recordings: &Recordings, plan: &Plan, start: i64, out: &SyncSender<Chunk>) {
    // A failed `send` means that the player has ended.
    let sent = chunks(recordings, plan, start, &mut |chunk| out.send(Ok(chunk)).is_ok());
    if let Err(error) = sent {
        let _ = out.send(Err(error));
    }
}

fn chunks(
    recordings: &Recordings,
    plan: &Plan,
    start: i64,
    send: &mut dyn FnMut(Vec<Item>) -> bool,
) -> Result<(), ReplayError> {
    let mut first: Vec<Item> = Vec::new();
    let held = match start == plan.start {
        true => plan.held.clone(),
        false => {
            let (tracks, offers) = (&plan.tracks, &plan.offers);
            latched_at(recordings, tracks, offers, start, &mut |error| first.push(Err(error)))?
        }
    };
    first.extend(held.into_iter().map(Ok));
    let end = plan.end.checked_add(1);
    let played = recordings.timeline(plan.tracks.iter().enumerate(), Some(start), end)?;
    let (mut chunk, mut bytes) = (Vec::with_capacity(CHUNK_SAMPLES), 0);
    for item in first.into_iter().chain(played) {
        bytes += item.as_ref().map_or(0, |(_, sample)| sample.payload.len());
        chunk.push(item);
        if chunk.len() >= CHUNK_SAMPLES || bytes >= CHUNK_BYTES {
            bytes = 0;
            if !send(std::mem::replace(&mut chunk, Vec::with_capacity(CHUNK_SAMPLES))) {
                return Ok(());
            }
        }
    }
    if !chunk.is_empty() {
        send(chunk);
    }
    Ok(())
}
