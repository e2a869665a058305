//! Rewrites a received RTPS message before RustDDS sees it.
//!
//! A message is a header and a run of submessages. Each DATA_FRAG submessage has fragments of a
//! large sample. Their bytes go to a [`FragmentSink`], and the submessage shrinks to the same
//! fragments of a *placeholder*: a stand-in for the sample, of 8 bytes per fragment, that begins
//! with the sample's id. The submessages after it move up.

use std::ops::Range;

use tidewire_idl::Guid;
use tidewire_transport::Prefix;

use super::wire::{
    Fragment, Submessage, array_at, data_frag, gap, header, heartbeat, info_src, put_number,
};
use super::{PLACEHOLDER, PLACEHOLDER_FRAGMENT_BYTES, SampleId};
use crate::discovery::is_builtin;
use crate::submessage::{DATA_FRAG, GAP, HEARTBEAT, INFO_SRC};

/// The header of a message has `RTPS`, a version (2 bytes), a vendor (2) and the GUID prefix of the
/// sender.
const MESSAGE_HEADER_BYTES: usize = 20;
const SENDER_OFFSET: usize = 8;

/// RTPS allows no longer bitmap.
const MAX_GAP_BITS: usize = 256;

/// What RustDDS gets for a fragment, with the id of its sample.
pub(super) enum Replacement {
    /// The same fragment of the placeholder.
    Part(SampleId),
    /// All fragments at once, for a sample that was complete already. A part would open a buffer
    /// that never completes, and with 128 of those RustDDS drops each new sample.
    Whole(SampleId),
}

pub(super) trait FragmentSink {
    /// Takes the bytes of a fragment. Returns `None` to remove it from the message.
    fn on_fragment(&self, fragment: &Fragment<'_>) -> Option<Replacement>;

    /// Learns that a writer will not send these samples again.
    fn on_obsolete(&self, writer: Guid, sequences: Range<u64>);
}

/// Rewrites the fragments of user data in place, removes malformed ones, and returns the new length
/// of the message. All else is left for RustDDS to check.
pub(super) fn rewrite(message: &mut [u8], sink: &impl FragmentSink) -> usize {
    if !message.starts_with(b"RTPS") {
        return message.len();
    }
    let Some(mut sender) = array_at(message, SENDER_OFFSET) else { return message.len() };

    let mut read_offset = MESSAGE_HEADER_BYTES;
    let mut write_offset = MESSAGE_HEADER_BYTES;
    while read_offset < message.len() {
        // RustDDS rejects the whole message if a submessage is truncated.
        let Some(length) = Submessage(&message[read_offset..]).length() else { return 0 };
        let submessage = &mut message[read_offset..read_offset + length];
        let new_length = rewrite_submessage(submessage, &mut sender, sink);

        if read_offset != write_offset {
            message.copy_within(read_offset..read_offset + new_length, write_offset);
        }
        read_offset += length;
        write_offset += new_length;
    }
    write_offset
}

/// Returns the new length of the submessage, which is 0 if it is removed. An INFO_SRC changes the
/// `sender` of those that follow.
#[inline]
fn rewrite_submessage(bytes: &mut [u8], sender: &mut Prefix, sink: &impl FragmentSink) -> usize {
    let submessage = Submessage(bytes);
    match submessage.kind() {
        INFO_SRC => *sender = array_at(bytes, info_src::PREFIX).unwrap_or(*sender),
        HEARTBEAT => report_heartbeat(submessage, *sender, sink),
        GAP => report_gap(submessage, *sender, sink),
        DATA_FRAG => {
            // RustDDS reads the samples of discovery itself, so it needs their real bytes.
            let writer = submessage.guid(*sender, data_frag::WRITER);
            let is_discovery = writer.as_ref().is_some_and(is_builtin);
            if !is_discovery {
                return shrink(bytes, *sender, sink).unwrap_or(0);
            }
        }
        _ => {}
    }
    bytes.len()
}

/// Reports the samples before the first one that the writer still has.
fn report_heartbeat(submessage: Submessage<'_>, sender: Prefix, sink: &impl FragmentSink) {
    if let Some(writer) = submessage.guid(sender, heartbeat::WRITER)
        && let Some(first) = submessage.sequence(heartbeat::FIRST_SEQUENCE)
    {
        sink.on_obsolete(writer, 0..first);
    }
}

/// Reports the samples in the range of a GAP and in its bitmap, as far as it can be read.
fn report_gap(submessage: Submessage<'_>, sender: Prefix, sink: &impl FragmentSink) {
    let Some(writer) = submessage.guid(sender, gap::WRITER) else { return };
    let Some(start) = submessage.sequence(gap::START) else { return };
    let Some(bitmap_base) = submessage.sequence(gap::BITMAP_BASE) else { return };
    sink.on_obsolete(writer, start..bitmap_base);

    let Some(bit_count) = submessage.number::<4>(gap::BIT_COUNT) else { return };
    for index in 0..bit_count.min(MAX_GAP_BITS) {
        let Some(is_set) = submessage.bit(gap::BITMAP, index) else { return };
        if is_set {
            let sequence = bitmap_base + index as u64;
            sink.on_obsolete(writer, sequence..sequence + 1);
        }
    }
}

/// Hands a DATA_FRAG to the sink, and turns it into one of the placeholder. Returns its new length,
/// or `None` if it is malformed or the sink removes it.
fn shrink(bytes: &mut [u8], sender: Prefix, sink: &impl FragmentSink) -> Option<usize> {
    let fragment = Submessage(bytes).fragment(sender)?;
    let total_count = fragment.total_count();
    let payload_offset = fragment.payload_offset;
    // A sample's last fragment can be shorter than the placeholder's, and the submessage cannot
    // grow.
    let new_length = bytes.len().min(payload_offset + fragment.count * PLACEHOLDER_FRAGMENT_BYTES);

    let (id, numbers) = match sink.on_fragment(&fragment)? {
        Replacement::Part(id) => (id, fragment.first..fragment.first + fragment.count),
        // RustDDS does not check that the payload fills all these fragments.
        Replacement::Whole(id) => (id, 0..total_count),
    };

    // Only the first fragment of a placeholder has a meaning. The others keep whatever bytes they
    // have.
    if numbers.start == 0 {
        let first_fragment = &mut bytes[payload_offset..][..PLACEHOLDER_FRAGMENT_BYTES];
        first_fragment.copy_from_slice([PLACEHOLDER, id.to_le_bytes()].as_flattened());
    }

    // A length of 0, for "up to the end", becomes explicit. It fits, since a datagram has less than
    // 64 KiB.
    put_number::<2>(bytes, header::LENGTH, new_length - header::END);
    put_number::<4>(bytes, data_frag::FIRST_FRAGMENT, numbers.start + 1);
    put_number::<2>(bytes, data_frag::FRAGMENT_COUNT, numbers.len());
    put_number::<2>(bytes, data_frag::FRAGMENT_SIZE, PLACEHOLDER_FRAGMENT_BYTES);
    put_number::<4>(bytes, data_frag::SAMPLE_SIZE, total_count * PLACEHOLDER_FRAGMENT_BYTES);
    Some(new_length)
}
