//! Moves a reader's samples from RustDDS to its sink, and drops those of the wrong type.
//!
//! RustDDS matches endpoints by the name of their topic alone, so each writer's type is checked
//! here, against what discovery says. Any thread may find a sample whose writer's discovery event is
//! still queued. It *parks* that sample, and all later ones with it, to keep their order. The receive
//! thread then handles the queued events, and delivers what is parked.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::task::Waker;

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_transport::dds::{DdsEvent, DdsSample, Discovered};
use tidewire_transport::{Counter, Prefix};

use crate::cache::CacheSize;
use crate::payload::{DecodeContext, is_evicted};
use crate::reader::RustDdsReader;

pub(super) struct DrainOutcome {
    /// Whether RustDDS had samples. Those that were parked before do not count.
    pub has_new_samples: bool,
    pub is_armed: bool,
}

/// The state of a reader that only the draining thread may touch.
pub(crate) struct ReaderDelivery {
    pub reader: RustDdsReader,
    pub context: Arc<DecodeContext>,
    /// The GUID prefix of the reader's participant.
    pub own_prefix: Prefix,
    pub topic: String,
    pub type_name: String,
    pub cache_size: CacheSize,
    /// Gives RustDDS's receive cache of the topic a larger capacity.
    pub grow_cache: Box<dyn Fn(i32) + Send>,
    /// Counts the samples that were dropped for their type.
    pub foreign_samples: Arc<Counter>,
    /// The writers that were checked, and whether each has the reader's type.
    pub type_checks: HashMap<Guid, bool>,
    pub parked: Vec<DdsSample>,
}

impl ReaderDelivery {
    pub(super) fn has_parked(&self) -> bool {
        !self.parked.is_empty()
    }

    pub(super) fn parked_writers(&self) -> HashSet<Guid> {
        self.parked.iter().map(|sample| sample.writer).collect()
    }

    /// Lets the samples of those `writers` pass that discovery does not know, as when they have left
    /// already. Discovery must have been updated since a sample of each was parked.
    pub(super) fn accept_unknown(
        &mut self,
        writers: HashSet<Guid>,
        discovered: &Mutex<Discovered>,
    ) {
        for writer in writers {
            if !self.can_check_type(&writer, discovered) {
                self.type_checks.insert(writer, true);
            }
        }
    }

    /// Delivers the parked samples and all that RustDDS has received. It also tries to arm `waker`,
    /// if given, for the next arrival.
    pub(super) fn drain(
        &mut self,
        discovered: &Mutex<Discovered>,
        waker: Option<&Waker>,
    ) -> DrainOutcome {
        let mut batch = std::mem::take(&mut self.parked);
        let parked_count = batch.len();
        let is_armed = self.context.enter(|| self.reader.take(&mut batch, &self.topic, waker));
        if batch.is_empty() {
            return DrainOutcome { has_new_samples: false, is_armed };
        }

        let new_count = batch.len() - parked_count;
        let largest_payload = batch.iter().map(|sample| sample.payload.len()).max().unwrap_or(0);
        if let Some(capacity) = self.cache_size.note_batch(new_count, largest_payload) {
            (self.grow_cache)(capacity);
        }

        // A fragmented sample may have been evicted for lack of memory before it was taken.
        for sample in batch.into_iter().filter(|sample| !is_evicted(&sample.payload)) {
            if self.has_parked() || !self.can_check_type(&sample.writer, discovered) {
                self.parked.push(sample);
            } else if self.check_type(&sample.writer, discovered) {
                self.context.sink.deliver(sample);
            } else {
                self.foreign_samples.add(1);
            }
        }
        self.context.sink.flush();
        DrainOutcome { has_new_samples: new_count > 0, is_armed }
    }

    fn can_check_type(&self, writer: &Guid, discovered: &Mutex<Discovered>) -> bool {
        self.type_checks.contains_key(writer)
            || writer.prefix() == self.own_prefix
            || discovered.lock().writer_type(writer).is_some()
    }

    /// Returns whether a writer has the reader's type, and warns the first time that it has not.
    fn check_type(&mut self, writer: &Guid, discovered: &Mutex<Discovered>) -> bool {
        if let Some(has_our_type) = self.type_checks.get(writer) {
            return *has_our_type;
        }

        let discovered = discovered.lock();
        // A writer of this very participant is not in the table; the bus has made it with a type.
        let Some(theirs) = discovered.writer_type(writer) else {
            return true;
        };
        let has_our_type = theirs == self.type_name;
        if !has_our_type {
            tracing::warn!(
                topic = self.topic, ours = self.type_name, theirs, %writer,
                "a writer uses another type on this topic: its samples are dropped"
            );
        }
        self.type_checks.insert(*writer, has_our_type);
        has_our_type
    }

    /// Forgets the result for a writer that is newly found, or has left. A negative result outlasts
    /// its writer, whose samples may still be queued.
    pub(super) fn forget_type_checks(&mut self, event: &DdsEvent) {
        self.type_checks.retain(|writer, has_our_type| {
            let is_outdated = match event {
                DdsEvent::WriterFound(found) => found.guid == *writer,
                DdsEvent::EndpointLost(lost) => *has_our_type && lost == writer,
                DdsEvent::ParticipantLost(lost) => *has_our_type && writer.prefix() == *lost,
                _ => false,
            };
            !is_outdated
        });
    }
}
