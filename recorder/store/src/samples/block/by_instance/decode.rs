//! Decodes a whole block by instance, and puts its samples back into time order.
//!
//! Such a block consists of *parts*. The first, the *timeline*, has the times and writers of all
//! samples. The others have the payloads by key, and store each sample's *position* in the timeline
//! in place of its source time.

use tidewire_table::stream::DecodeError;

use super::index::BlockParts;
use crate::samples::block::decode::{Decoded, Timeline, open, rows_of};
use crate::samples::block::header::BlockHeader;
use crate::samples::block::plan::Plan;

/// The header and the data of the timeline, which has the first four streams of an ordinary block.
pub fn timeline<'d>(
    header: &BlockHeader,
    data: &'d [u8],
) -> Result<(BlockHeader, &'d [u8]), DecodeError> {
    open(header, data)?;
    let (BlockParts { timeline, .. }, _) = BlockParts::read(header, data)?;
    Ok((timeline.header, &data[timeline.bytes]))
}

/// Decodes all samples, with the same result as if the block were an ordinary one.
pub fn rows(
    header: &BlockHeader,
    data: &[u8],
    plan: Option<&Plan>,
) -> Result<Decoded, DecodeError> {
    open(header, data)?;
    let (parts, _) = BlockParts::read(header, data)?;
    let timeline = Timeline::of_part(&parts.timeline.header, &data[parts.timeline.bytes])?;
    let mut decoded = Vec::with_capacity(parts.samples.len());
    for part in parts.samples {
        decoded.push(rows_of(&part.header, open(&part.header, &data[part.bytes])?, plan)?);
    }

    let count = header.count as usize;
    let mut key = Vec::with_capacity(timeline.writer.len());
    let mut state = Vec::with_capacity(count);
    let mut ends = Vec::with_capacity(count);
    let mut payload = Vec::with_capacity(decoded.iter().map(|part| part.payload.len()).sum());
    for SampleLocation { part, row } in locate_samples(&decoded, count)? {
        let part = &decoded[part as usize];
        let row = row as usize;
        key.extend_from_slice(part.key_hash(row));
        state.push(part.state[row]);
        payload.extend_from_slice(part.payload(row));
        ends.push(payload.len() as u32);
    }

    let Timeline { source, reception, sequence, writer } = timeline;
    Ok(Decoded { source, reception, sequence, writer, key, state, ends, payload })
}

/// Where a sample is among the decoded parts.
#[derive(Clone, Copy, PartialEq)]
struct SampleLocation {
    part: u32,
    row: u32,
}

/// Finds the sample at each position of the timeline. The parts have `count` samples, so if none
/// shares a position, none is missing.
fn locate_samples(parts: &[Decoded], count: usize) -> Result<Vec<SampleLocation>, DecodeError> {
    const UNKNOWN: SampleLocation = SampleLocation { part: u32::MAX, row: 0 };
    let mut locations = vec![UNKNOWN; count];
    for (part, samples) in (0..).zip(parts) {
        for (row, position) in (0..).zip(&samples.source) {
            match usize::try_from(*position).ok().and_then(|position| locations.get_mut(position)) {
                Some(location) if *location == UNKNOWN => *location = SampleLocation { part, row },
                _ => return Err("a sample's position in the block is wrong"),
            }
        }
    }
    Ok(locations)
}
