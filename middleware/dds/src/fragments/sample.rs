//! One fragmented sample, from its first fragment until its readers have taken it.

use bytes::Bytes;
use tidewire_transport::buffer::{self, LEAD};
use tidewire_transport::dds::HEADER;

use super::SampleId;
use super::datagram::Fragment;

pub(super) struct Sample {
    pub id: SampleId,
    pub size: usize,
    /// Whether no RELIABLE reader is expected to take it any more.
    pub evictable: bool,
    /// The ticks since its writer said that it will not send it again.
    pub obsolete_ticks: Option<u32>,
    fragment_size: usize,
    content: Content,
    /// The tokens of the readers that have taken it.
    taken_by: Vec<usize>,
}

enum Content {
    Incomplete { buffer: Vec<u8>, received: Vec<bool>, missing: usize },
    Complete(Bytes),
}

impl Sample {
    /// The sample that `fragment` belongs to, with nothing received yet.
    pub fn new(id: SampleId, fragment: &Fragment<'_>) -> Self {
        let (size, missing) = (fragment.sample_size, fragment.total());
        let content = Content::Incomplete {
            buffer: buffer::filled(size),
            received: vec![false; missing],
            missing,
        };
        Self {
            id,
            size,
            evictable: false,
            obsolete_ticks: None,
            fragment_size: fragment.size,
            content,
            taken_by: Vec::new(),
        }
    }

    /// Copies the payload. Returns `None` if the fragment contradicts the earlier ones.
    pub fn insert(&mut self, fragment: &Fragment<'_>) -> Option<SampleId> {
        if (fragment.sample_size, fragment.size) != (self.size, self.fragment_size) {
            return None;
        }
        if let Content::Incomplete { buffer, received, missing } = &mut self.content {
            let offset = LEAD + fragment.first * fragment.size;
            buffer[offset..][..fragment.payload.len()].copy_from_slice(fragment.payload);
            for received in &mut received[fragment.first..][..fragment.count] {
                *missing -= usize::from(!std::mem::replace(received, true));
            }
            if *missing == 0 {
                // As in unfragmented samples, whose encapsulation options RustDDS drops.
                buffer[LEAD..][2..HEADER].fill(0);
                self.content = Content::Complete(buffer::freeze(std::mem::take(buffer)));
            }
        }
        Some(self.id)
    }

    pub fn is_complete(&self) -> bool {
        matches!(self.content, Content::Complete(_))
    }

    /// The payload for the reader `token`, if it is complete.
    pub fn take(&mut self, token: usize) -> Option<Bytes> {
        let Content::Complete(payload) = &self.content else { return None };
        self.taken_by.push(token);
        Some(payload.clone())
    }

    pub fn is_taken_by(&self, token: usize) -> bool {
        self.taken_by.contains(&token)
    }
}
