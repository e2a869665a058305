//! Takes samples from RustDDS's reader of a keyed topic.
//!
//! To *arm* the reader is to give it a waker, which RustDDS calls once, at the next arrival. A
//! keyed reader accepts a waker only as an async stream, which yields one sample at a time and
//! scans all queued ones for each. So this reaches through the stream to the reader in it, takes
//! all samples from that, and polls the stream only when none is left.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};

use futures_core::Stream;
use rustdds::ReadCondition;
use rustdds::with_key::{DataReader, DataReaderStream, DataSample, Sample};
use tidewire_idl::InstanceState;
use tidewire_transport::dds::DdsSample;

use super::backend::{is_persistent, warn_unreadable};
use crate::discovery::to_guid;
use crate::payload::{RawAdapter, RawData};
use crate::time::from_rtps;

/// Arming succeeds only while nothing arrives, so a busy reader gives up after this many attempts.
const ARM_ATTEMPTS: u32 = 4;

type RawDataReader = DataReader<RawData, RawAdapter>;
type SharedReader = Arc<Mutex<RawDataReader>>;

pub(crate) struct KeyedReader(DataReaderStream<RawData, RawAdapter>);

// The stream has one field, `SharedReader`, in the version of RustDDS that the workspace is pinned
// to.
const _: () = assert!(
    size_of::<DataReaderStream<RawData, RawAdapter>>() == size_of::<SharedReader>()
        && align_of::<DataReaderStream<RawData, RawAdapter>>() == align_of::<SharedReader>()
);

impl KeyedReader {
    pub fn new(reader: RawDataReader) -> Self {
        Self(reader.async_sample_stream())
    }

    fn inner_reader(&self) -> &SharedReader {
        // SAFETY: the only field of the stream is a `SharedReader`, and the assertion above shows
        // that the stream is no larger. So that field is at its start.
        unsafe { &*(&raw const self.0).cast() }
    }

    /// Takes everything that has arrived.
    pub fn take(&self, batch: &mut Vec<DdsSample>, topic: &str) {
        let mut reader = self.inner_reader().lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            match reader.take(usize::MAX, ReadCondition::any()) {
                Ok(samples) => {
                    batch.extend(samples.into_iter().map(to_sample));
                    return;
                }
                Err(error) => {
                    warn_unreadable(topic, &error);
                    if is_persistent(&error) {
                        return;
                    }
                }
            }
        }
    }

    /// Arms the reader, and takes what arrives meanwhile. Returns false if samples kept arriving.
    pub fn arm(&mut self, waker: &Waker, batch: &mut Vec<DdsSample>, topic: &str) -> bool {
        for _ in 0..ARM_ATTEMPTS {
            if self.try_arm(waker, batch, topic) {
                return true;
            }
            self.take(batch, topic);
        }
        false
    }

    /// Polls the stream, which keeps the waker only if it has no sample. Returns false if another
    /// attempt is needed.
    fn try_arm(&mut self, waker: &Waker, batch: &mut Vec<DdsSample>, topic: &str) -> bool {
        match Pin::new(&mut self.0).poll_next(&mut Context::from_waker(waker)) {
            Poll::Pending | Poll::Ready(None) => true,
            Poll::Ready(Some(Ok(sample))) => {
                batch.push(to_sample(sample));
                false
            }
            Poll::Ready(Some(Err(error))) => {
                warn_unreadable(topic, &error);
                is_persistent(&error)
            }
        }
    }
}

fn to_sample(sample: DataSample<RawData>) -> DdsSample {
    let info = sample.sample_info();
    let id = info.sample_identity();
    let source_time = info.source_timestamp().map_or(0, from_rtps);
    let (key, state, payload) = match sample.into_value() {
        Sample::Value(data) => (data.key, InstanceState::Alive, data.payload),
        Sample::Dispose(key) => (key.hash, InstanceState::Disposed, key.payload),
    };
    DdsSample {
        writer: to_guid(id.writer_guid),
        sequence: i64::from(id.sequence_number) as u64,
        source_time,
        key,
        state,
        payload,
    }
}
