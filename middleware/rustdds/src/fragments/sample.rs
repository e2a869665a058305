//! One fragmented sample, from its first fragment until its readers have taken it.
//!
//! Every fragment states the size of the whole sample, so the buffer is allocated once. Fragments
//! may arrive in any order, and more than once.

use bytes::Bytes;
use tidewire_transport::buffer::{self, LEAD};
use tidewire_transport::dds::HEADER;

use super::SampleId;
use super::wire::Fragment;

/// The encapsulation header of a payload has an identifier of two bytes, and then options.
const OPTIONS_OFFSET: usize = 2;

pub(super) struct HeldSample {
    pub id: SampleId,
    pub size: usize,
    /// Whether no RELIABLE reader is expected to take the sample any more.
    pub is_evictable: bool,
    /// The ticks, of a second each, since the writer said that it will not send the sample again.
    pub obsolete_ticks: Option<u32>,
    fragment_size: usize,
    content: SampleContent,
    /// The tokens of the local readers that have taken the sample.
    taken_by: Vec<usize>,
}

enum SampleContent {
    Incomplete(PartialPayload),
    Complete(Bytes),
}

struct PartialPayload {
    /// The payload begins after [`LEAD`] bytes, which align its data.
    buffer: Vec<u8>,
    /// Whether each fragment has arrived.
    received: Vec<bool>,
    missing_fragments: usize,
}

impl PartialPayload {
    fn insert(&mut self, fragment: &Fragment<'_>) {
        let offset = LEAD + fragment.first * fragment.size;
        self.buffer[offset..][..fragment.payload.len()].copy_from_slice(fragment.payload);

        for is_received in &mut self.received[fragment.first..][..fragment.count] {
            if !*is_received {
                *is_received = true;
                self.missing_fragments -= 1;
            }
        }
    }

    fn take_complete(&mut self) -> Bytes {
        // RustDDS drops the options of unfragmented samples, and all samples should look alike.
        self.buffer[LEAD..][OPTIONS_OFFSET..HEADER].fill(0);
        buffer::freeze(std::mem::take(&mut self.buffer))
    }
}

impl HeldSample {
    /// The sample that `fragment` belongs to, with nothing received yet.
    pub fn new(id: SampleId, fragment: &Fragment<'_>) -> Self {
        let fragment_count = fragment.total_count();
        let payload = PartialPayload {
            buffer: buffer::filled(fragment.sample_size),
            received: vec![false; fragment_count],
            missing_fragments: fragment_count,
        };
        Self {
            id,
            size: fragment.sample_size,
            is_evictable: false,
            obsolete_ticks: None,
            fragment_size: fragment.size,
            content: SampleContent::Incomplete(payload),
            taken_by: Vec::new(),
        }
    }

    /// Copies the bytes of a fragment, and returns the sample's id. Returns `None` if its sizes
    /// contradict the earlier fragments, since it could then lie outside the buffer.
    pub fn insert(&mut self, fragment: &Fragment<'_>) -> Option<SampleId> {
        if fragment.sample_size != self.size || fragment.size != self.fragment_size {
            return None;
        }

        if let SampleContent::Incomplete(payload) = &mut self.content {
            payload.insert(fragment);
            if payload.missing_fragments == 0 {
                self.content = SampleContent::Complete(payload.take_complete());
            }
        }
        Some(self.id)
    }

    pub fn is_complete(&self) -> bool {
        matches!(self.content, SampleContent::Complete(_))
    }

    /// The payload for the reader `token`, if it is complete.
    pub fn take(&mut self, token: usize) -> Option<Bytes> {
        let SampleContent::Complete(payload) = &self.content else { return None };
        self.taken_by.push(token);
        Some(payload.clone())
    }

    pub fn is_taken_by(&self, token: usize) -> bool {
        self.taken_by.contains(&token)
    }
}
