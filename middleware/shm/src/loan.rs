//! A sample that the application fills in place, so that it is sent without a copy.
//!
//! The writer owns the memory. A loan only borrows the writer from `reserve` to `commit`, and
//! cancels the reservation if it is dropped in between.

use std::ops::{Deref, DerefMut};

use tidewire_transport::SampleMeta;

use crate::error::ShmError;
use crate::writer::{Delivered, ShmWriter};

/// Memory to be filled with one payload; see [`ShmWriter::loan`]. Dropping it sends nothing.
pub struct ShmLoan<'writer> {
    writer: &'writer mut ShmWriter,
    meta: SampleMeta,
}

impl<'writer> ShmLoan<'writer> {
    pub(crate) fn new(writer: &'writer mut ShmWriter, meta: SampleMeta) -> Self {
        Self { writer, meta }
    }

    /// Whether the bytes are in shared memory, which they are if a local reader is matched.
    pub fn is_shared(&self) -> bool {
        self.writer.is_reserved_in_shared_memory()
    }

    /// Sends the sample and wakes its readers.
    ///
    /// # Errors
    /// As for [`ShmWriter::send`].
    pub fn send(self) -> Result<Delivered, ShmError> {
        self.writer.commit(&self.meta)
    }
}

impl Drop for ShmLoan<'_> {
    fn drop(&mut self) {
        self.writer.cancel_reservation();
    }
}

impl Deref for ShmLoan<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.writer.reserved()
    }
}

impl DerefMut for ShmLoan<'_> {
    fn deref_mut(&mut self) -> &mut [u8] {
        self.writer.reserved_mut()
    }
}
