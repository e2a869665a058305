//! Takes samples from RustDDS's reader of a topic without a key.
//!
//! To *arm* the reader is to give it a waker, which RustDDS calls once, at the next arrival.

use std::task::Waker;

use rustdds::Timestamp;
use rustdds::no_key::SimpleDataReader;
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_transport::dds::DdsSample;

use super::backend::{is_persistent, warn_unreadable};
use crate::discovery::to_guid;
use crate::payload::{RawAdapter, RawData};
use crate::time::from_rtps;

/// Beside calling the waker, RustDDS writes a byte for each notification into a socket that holds
/// about 270. Nothing here waits on that socket, so it is emptied after this many armings.
const ARMINGS_PER_CLEANUP: u32 = 64;

pub(crate) struct UnkeyedReader {
    reader: Box<SimpleDataReader<RawData, RawAdapter>>,
    armings: u32,
}

impl UnkeyedReader {
    pub fn new(reader: SimpleDataReader<RawData, RawAdapter>) -> Self {
        Self { reader: Box::new(reader), armings: 0 }
    }

    /// Arms the reader, and takes the samples that came too early to call the waker.
    pub fn arm(&mut self, waker: &Waker, batch: &mut Vec<DdsSample>, topic: &str) {
        if self.armings.is_multiple_of(ARMINGS_PER_CLEANUP) {
            self.reader.drain_read_notifications();
        }
        self.armings = self.armings.wrapping_add(1);

        self.reader.set_waker(Some(waker.clone()));
        self.take(batch, topic);
    }

    /// Appends everything that has arrived to `batch`.
    pub fn take(&self, batch: &mut Vec<DdsSample>, topic: &str) {
        self.take_since(batch, topic, Timestamp::ZERO);
    }

    /// Like [`Self::take`], but discards the samples that were received before `since`.
    pub fn take_since(&self, batch: &mut Vec<DdsSample>, topic: &str, since: Timestamp) {
        loop {
            match self.reader.try_take_one() {
                // RustDDS also answers so for a dispose, which a topic without a key has no use
                // for.
                Ok(None) => return,
                Ok(Some(change)) if change.receive_instant < since => {}
                Ok(Some(change)) => batch.push(DdsSample {
                    writer: to_guid(change.writer_guid),
                    sequence: i64::from(change.sequence_number) as u64,
                    source_time: change.source_timestamp().map_or(0, from_rtps),
                    key: KeyHash::default(),
                    state: InstanceState::Alive,
                    payload: change.sample.payload,
                }),
                Err(error) => {
                    warn_unreadable(topic, &error);
                    if is_persistent(&error) {
                        return;
                    }
                }
            }
        }
    }
}
