//! Entry points for `tests/fuzz` to the decoders of untrusted bytes. They are not part of the API.

use tidewire_idl::{Guid, InstanceState, KeyHash, TypeDescriptor};

use crate::journal::record::SampleHead;
use crate::journal::segment::{HEADER, JOURNAL_MAGIC, SegmentHeader, read_header, walk};
use crate::samples::block::by_instance::InstanceIndex;
use crate::samples::block::{decode, encode, pick};
use crate::samples::{BlockHeader, OpenBlock, Plan};

/// Walks a journal segment. Returns the number of records and the end of the last one, or `None` if
/// the header is invalid. `next_follows` is the last sequence number that the next segment expects
/// in this one.
pub fn journal(bytes: &[u8], next_follows: Option<u64>) -> Option<(usize, u64)> {
    let SegmentHeader::Good { follows, .. } = read_header(bytes, JOURNAL_MAGIC) else {
        return None;
    };
    let mut records = 0;
    let walk = walk(bytes, HEADER, follows, next_follows, |_, _| records += 1);
    Some((records, walk.end))
}

/// Runs every decoder over a block of samples, and returns its payloads.
///
/// # Panics
/// If a decoder accepts the block and returns something inconsistent.
pub fn open(
    header: &BlockHeader,
    data: &[u8],
    ty: Option<&TypeDescriptor>,
) -> Result<Vec<Vec<u8>>, &'static str> {
    let plan = ty.and_then(Plan::new);

    let names: Vec<&str> = plan.iter().flat_map(Plan::stat_names).collect();
    if let Ok(Some(leaves)) = pick::leaves(header, data, plan.as_ref(), &names) {
        assert_eq!(leaves.values.len(), names.len());
    }

    if let Some(plan) = &plan
        && let Ok(index) = InstanceIndex::read(header, data, plan)
    {
        assert_eq!(index.pages().last().map_or(0, |page| page.rows.end), header.alive as usize);
    }

    let rows = decode::rows(header, data, plan.as_ref())?;
    let samples = rows.into_samples(&"fuzz".into());
    Ok(samples.into_iter().map(|sample| sample.payload.to_vec()).collect())
}

/// Encodes a block with one payload per nanosecond. Returns its header and data, for [`open`].
pub fn seal(payloads: &[Vec<u8>], ty: Option<&TypeDescriptor>) -> (BlockHeader, Vec<u8>) {
    let mut rows = OpenBlock::new(1, (0, 0));
    for (seq, payload) in (1..).zip(payloads) {
        let head = SampleHead {
            seq,
            series: 1,
            source_time: seq as i64,
            reception_time: seq as i64 + 5,
            sequence: seq,
            writer: Guid([7; 16]),
            key: KeyHash([9; 16]),
            state: InstanceState::Alive,
        };
        rows.push(&head, payload);
    }

    let plan = ty.and_then(Plan::new);
    let sealed = encode::encode(&rows, plan.as_ref());
    (sealed.header, sealed.data)
}

/// Encodes a header and decodes it again.
pub fn header_round_trip(header: &BlockHeader) -> Result<BlockHeader, String> {
    BlockHeader::read(&header.write()).map_err(|error| error.to_string())
}
