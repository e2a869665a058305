//! Zero-copy reads: the application looks at a sample where the transport has put it.
//!
//! This works for *plain* types, whose bytes in memory are also their little-endian XCDR1 encoding.
//! A payload with another encoding or a wrong alignment is decoded into a copy instead.
//!
//! ```
//! use std::time::Duration;
//! use tidewire_bus::Participant;
//! use tidewire_qos::Qos;
//! use tidewire_types::bench::Block64K;
//!
//! let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
//! let reader = bus.reader::<Block64K>("blocks", &Qos::reliable())?;
//! let writer = bus.writer::<Block64K>("blocks", &Qos::reliable())?;
//! writer.wait_for_readers(1, Duration::from_secs(10))?;
//! let mut loan = writer.loan()?;
//! loan.data.fill(7);
//! loan.send()?;
//! bus.wait(Duration::from_secs(10));
//! let sample = reader.take_loaned()?.expect("just sent");
//! assert_eq!(sample.data[65_535], 7);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fmt;
use std::ops::Deref;
use std::ptr::NonNull;
use std::sync::Arc;

use tidewire_idl::typed::plain_ref;
use tidewire_idl::{InstanceState, PlainCdr, SampleInfo};
use tidewire_transport::dds::HEADER;

use super::core::ReaderCore;
use super::queued::QueuedSample;
use super::take_shm::BorrowedShmSample;
use super::typed::{Reader, TypedSample};
use crate::error::ReadError;

/// CDR_LE without options: the body is the value's memory (RTPS 2.5, 10.2).
const CDR_LE: [u8; 2] = [0, 1];

/// A loaned sample. It stays in the writer's shared memory, or in the DDS receive buffer, until it
/// is dropped. A reader can hold at most 64 shared-memory samples per writer.
pub struct LoanedSample<'reader, T> {
    value: NonNull<T>,
    backing: LoanBacking<'reader, T>,
    reception_time: i64,
    reader: &'reader ReaderCore,
}

/// Owns the memory that a loaned value is in.
enum LoanBacking<'reader, T> {
    Shm(BorrowedShmSample<'reader>),
    Queued(Box<QueuedSample>),
    /// This is not a `Box`, since moving one invalidates pointers into it.
    Decoded(Arc<TypedSample<T>>),
}

/// A change that was taken, and is yet to be examined.
enum TakenChange<'reader> {
    Shm { sample: BorrowedShmSample<'reader>, reception_time: i64 },
    Queued(Box<QueuedSample>),
}

// SAFETY: the value is only read, through memory that any thread may read and release.
unsafe impl<T: Send + Sync> Send for LoanedSample<'_, T> {}
// SAFETY: a shared reference only reads, and any thread may read that memory.
unsafe impl<T: Sync> Sync for LoanedSample<'_, T> {}

impl<T: PlainCdr> Reader<T> {
    /// Takes the next sample, without a copy if it is in shared memory. Disposes and unregisters
    /// are skipped.
    ///
    /// # Errors
    /// [`ReadError::Decode`] for a payload that is not a valid `T`. The next call continues after
    /// it.
    #[inline]
    pub fn take_loaned(&self) -> Result<Option<LoanedSample<'_, T>>, ReadError> {
        let reader = &*self.core;
        loop {
            let taken = reader.take_as(
                |sample, reception_time, _| TakenChange::Shm { sample, reception_time },
                |queued, _| TakenChange::Queued(Box::new(queued)),
            );
            let decoded = match taken.map_err(|error| *error)? {
                None => return Ok(None),
                Some(TakenChange::Shm { sample, reception_time }) => {
                    if sample.is_alive()
                        && let Some(value) = value_in_place(&sample)
                    {
                        let backing = LoanBacking::Shm(sample);
                        return Ok(Some(LoanedSample { value, backing, reception_time, reader }));
                    }
                    let meta = reader.keyed_meta(sample.meta(), &sample);
                    self.decoded_copy(reader.info_of(&meta, reception_time), &sample)?
                }
                Some(TakenChange::Queued(queued)) => {
                    if queued.sample.state == InstanceState::Alive
                        && let Some(value) = value_in_place(&queued.sample.payload)
                    {
                        let reception_time = queued.reception_time;
                        let backing = LoanBacking::Queued(queued);
                        return Ok(Some(LoanedSample { value, backing, reception_time, reader }));
                    }
                    let point = reader.participant.point_of(&queued.sample.writer);
                    self.decoded_copy(queued.info(point), &queued.sample.payload)?
                }
            };
            if let Some(sample) = decoded {
                return Ok(Some(sample));
            }
        }
    }

    /// Decodes a payload that cannot be used in place. Returns `None` for a dispose or unregister.
    #[cold]
    fn decoded_copy(
        &self,
        info: SampleInfo,
        payload: &[u8],
    ) -> Result<Option<LoanedSample<'_, T>>, ReadError> {
        if info.state != InstanceState::Alive {
            return Ok(None);
        }
        let data = self.core.decode(&info, payload)?;
        let reception_time = info.reception_time;
        let decoded = Arc::new(TypedSample { data, info });
        let value = NonNull::from(&decoded.data);
        let backing = LoanBacking::Decoded(decoded);
        Ok(Some(LoanedSample { value, backing, reception_time, reader: &self.core }))
    }
}

/// Points to the value inside `payload`. Returns `None` if that must be decoded.
#[inline]
fn value_in_place<T: PlainCdr>(payload: &[u8]) -> Option<NonNull<T>> {
    if cfg!(target_endian = "big") || !payload.starts_with(&CDR_LE) {
        return None;
    }
    let body = payload.get(HEADER..HEADER + size_of::<T>())?;
    plain_ref::<T>(body).map(NonNull::from)
}

impl<T> LoanedSample<'_, T> {
    /// Writer, time and instance.
    pub fn info(&self) -> SampleInfo {
        match &self.backing {
            LoanBacking::Shm(sample) => {
                let meta = self.reader.keyed_meta(sample.meta(), sample);
                self.reader.info_of(&meta, self.reception_time)
            }
            LoanBacking::Queued(queued) => {
                queued.info(self.reader.participant.point_of(&queued.sample.writer))
            }
            LoanBacking::Decoded(decoded) => decoded.info.clone(),
        }
    }
}

impl<T: PlainCdr> Deref for LoanedSample<'_, T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        // SAFETY: `value` points into memory that `backing` owns. A shared-memory sample, a payload
        // and an `Arc` all stay in place and unchanged while they are held.
        unsafe { self.value.as_ref() }
    }
}

impl<T: PlainCdr + fmt::Debug> fmt::Debug for LoanedSample<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoanedSample").field("info", &self.info()).field("data", &**self).finish()
    }
}
