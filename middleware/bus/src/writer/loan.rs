//! Zero-copy writes: the application fills a sample where the transport will send it from.
//!
//! This works for *plain* types, whose bytes in memory are also their XCDR1 encoding. A payload is
//! then the encapsulation header followed by the value itself. A buffer has [`LEAD`] more bytes
//! before its payload, which align the value.

use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;

use parking_lot::MutexGuard;
use tidewire_idl::typed::{plain_boxed, plain_bytes, plain_mut};
use tidewire_idl::{InstanceState, KeyHash, PlainCdr};
use tidewire_transport::buffer::{self, LEAD};
use tidewire_transport::now_ns;

use super::core::{WriteState, WriterCore};
use crate::error::WriteError;

/// Encapsulation header of a plain sample: XCDR1, little endian, no options.
const HEADER: [u8; 4] = [0, 1, 0, 0];

/// A sample to fill in place; see [`Writer::loan`](crate::Writer::loan). Its initial content is
/// arbitrary. Other writes on this writer block while it exists.
///
/// ```
/// use tidewire_bus::Participant;
/// use tidewire_qos::Qos;
/// use tidewire_types::bench::Block64;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let reader = bus.reader::<Block64>("block", &Qos::reliable())?;
/// let writer = bus.writer::<Block64>("block", &Qos::reliable())?;
/// writer.wait_for_readers(1, std::time::Duration::from_secs(10))?;
/// let mut loan = writer.loan()?;
/// loan.data.fill(7);
/// loan.send()?;
/// assert_eq!(reader.take()?.expect("just sent").data.data, [7; 64]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Loan<'writer, T: PlainCdr> {
    writer: &'writer WriterCore,
    state: MutexGuard<'writer, WriteState>,
    storage: LoanStorage<T>,
}

/// Where the loaned value is.
enum LoanStorage<T> {
    /// The value is in the bytes that `state.shm` has reserved, after the encapsulation header.
    SharedMemory(NonNull<T>),
    /// The value is in this buffer, which nothing else touches, and which DDS may take over.
    SendBuffer(NonNull<T>, Vec<u8>),
    /// The value cannot be sent in place, because of the encoding or of alignment.
    Heap(Box<T>),
}

impl<'writer, T: PlainCdr> Loan<'writer, T> {
    #[inline]
    pub(super) fn new(writer: &'writer WriterCore) -> Result<Self, WriteError> {
        let mut state = writer.state.lock();
        // A late joiner gets the history before this sample.
        writer.serve_new_readers(&mut state);

        let storage = if !writer.is_plain_encoding() {
            LoanStorage::Heap(plain_boxed())
        } else if let Some(shm) = &mut state.shm
            && (!writer.needs_dds() || shm.matched() > 0)
        {
            shm.reserve(HEADER.len() + size_of::<T>())
                .map_err(|error| WriteError::shm(&writer.spec.topic, error))?;
            match value_in_payload(shm.reserved_mut()) {
                Some(value) => LoanStorage::SharedMemory(value),
                None => LoanStorage::Heap(plain_boxed()),
            }
        } else {
            LoanStorage::in_send_buffer(std::mem::take(&mut state.buffer))
        };
        Ok(Self { writer, state, storage })
    }

    /// Sends the sample with the current time.
    ///
    /// # Errors
    /// It fails like [`Writer::write`](crate::Writer::write).
    #[inline]
    pub fn send(self) -> Result<(), WriteError> {
        self.send_at(now_ns())
    }

    /// Sends it as written at `source_time`, ns since the Unix epoch.
    #[inline]
    pub fn send_at(self, source_time: i64) -> Result<(), WriteError> {
        let Self { writer, mut state, storage } = self;
        match storage {
            LoanStorage::SharedMemory(value) => {
                // SAFETY: the value is valid as in `deref`, and stays reserved while `state` is
                // locked.
                let key = key_of(unsafe { value.as_ref() });
                Self::send_reserved(writer, &mut state, key, source_time)
            }
            LoanStorage::SendBuffer(value, buffer) => {
                // SAFETY: the value is valid as in `deref`, and `buffer` is unchanged.
                let key = key_of(unsafe { value.as_ref() });
                writer.send_buffer(&mut state, key, source_time, buffer, buffer::filled)
            }
            LoanStorage::Heap(value) => Self::send_encoded(writer, state, &value, source_time),
        }
    }

    /// Hands the reserved bytes over to the local readers.
    #[inline(always)]
    fn send_reserved(
        writer: &WriterCore,
        state: &mut WriteState,
        key: KeyHash,
        source_time: i64,
    ) -> Result<(), WriteError> {
        let change = InstanceState::Alive;
        let is_new_instance = writer.admit(change, key)?;
        let meta = writer.begin_change(state, change, key, source_time);

        // DDS and the history need a copy, made before the bytes are handed over.
        let needs_copy = writer.needs_dds() || state.history.is_some();
        let Some(shm) = &mut state.shm else { return Ok(()) };
        let copy = needs_copy.then(|| buffer::copied(shm.reserved()));
        let shm_result =
            shm.commit(&meta).map_err(|error| WriteError::shm(&writer.spec.topic, error));

        let mut dds_result = Ok(());
        if let Some(copy) = copy {
            dds_result = writer.send_over_dds(&meta, || copy.clone());
            if let Some(history) = &mut state.history {
                history.keep(meta, copy);
            }
        }
        writer.finish_change(state, change, key, is_new_instance, shm_result, dds_result)
    }

    /// Sends a value from the heap: on a big-endian host or with XCDR2, where the memory layout
    /// differs from the encoding, or if the transport's memory was misaligned.
    fn send_encoded(
        writer: &WriterCore,
        mut state: MutexGuard<'_, WriteState>,
        value: &T,
        source_time: i64,
    ) -> Result<(), WriteError> {
        let mut payload = std::mem::take(&mut state.buffer);
        payload.clear();
        payload.resize(LEAD, 0);
        if writer.is_plain_encoding() {
            payload.extend_from_slice(&HEADER);
            payload.extend_from_slice(plain_bytes(value));
        } else {
            value.encode(writer.encoding(), &mut payload);
        }
        writer.send_buffer(&mut state, key_of(value), source_time, payload, buffer::with_capacity)
    }
}

impl<T: PlainCdr> LoanStorage<T> {
    /// Uses `buffer`, or a larger one. Falls back to the heap if the allocation is misaligned.
    fn in_send_buffer(mut buffer: Vec<u8>) -> Self {
        let length = HEADER.len() + size_of::<T>();
        if buffer.capacity() < LEAD + length {
            buffer = buffer::filled(length);
        }
        buffer.resize(LEAD + length, 0);
        match value_in_payload(&mut buffer[LEAD..]) {
            Some(value) => Self::SendBuffer(value, buffer),
            None => Self::Heap(plain_boxed()),
        }
    }
}

/// Writes the header into `payload`, and returns the value behind it. Returns `None` if length or
/// alignment do not fit a `T`.
#[inline]
fn value_in_payload<T: PlainCdr>(payload: &mut [u8]) -> Option<NonNull<T>> {
    let (header, body) = payload.split_first_chunk_mut()?;
    let value = plain_mut::<T>(body)?;
    *header = HEADER;
    Some(value.into())
}

#[inline]
fn key_of<T: PlainCdr>(value: &T) -> KeyHash {
    if T::KEYED { value.key_hash() } else { KeyHash::default() }
}

impl<T: PlainCdr> Deref for Loan<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        match &self.storage {
            // SAFETY: `value_in_payload` checked length and alignment, and any bytes are a valid
            // `T`. The bytes stay reserved while `state` is locked, or are in a buffer that only
            // this loan touches.
            LoanStorage::SharedMemory(value) | LoanStorage::SendBuffer(value, _) => unsafe {
                value.as_ref()
            },
            LoanStorage::Heap(value) => value,
        }
    }
}

impl<T: PlainCdr> DerefMut for Loan<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        match &mut self.storage {
            // SAFETY: as in `deref`; `&mut self` is the only access.
            LoanStorage::SharedMemory(value) | LoanStorage::SendBuffer(value, _) => unsafe {
                value.as_mut()
            },
            LoanStorage::Heap(value) => value,
        }
    }
}
