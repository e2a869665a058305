//! What a RustDDS writer must do so that the readers of other DDS vendors get its samples right.
//!
//! A RELIABLE writer tells its readers in a HEARTBEAT which samples it has, and in a GAP which ones
//! they will not get. Cyclone DDS takes all that its first HEARTBEAT covers as history, which a
//! VOLATILE reader skips. A wait before a writer's first sample keeps real samples out of that
//! HEARTBEAT. For a reader that matches later, a wait after its first sample keeps out the rest.
//!
//! Fast DDS may apply a dispose to the wrong instance. That cannot be prevented here, and gets a
//! warning.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rustdds::{GUID, WriteOptionsBuilder};
use tidewire_idl::{Guid, KeyHash};
use tidewire_qos::Qos;
use tidewire_qos::policy::Reliability;

use super::DdsWriter;
use crate::payload::RawData;

/// The longest wait for a new reader's first acknowledgment.
const FIRST_ACK_TIMEOUT: Duration = Duration::from_millis(250);

/// The longest wait for Cyclone DDS to synchronise with a writer. RustDDS sends a first HEARTBEAT
/// within a second, and may have to repeat it.
const CYCLONE_SYNC_TIMEOUT: Duration = Duration::from_secs(3);

/// Vendor ids (RTPS 2.5, 9.3.1.3).
const FAST_DDS: [u8; 2] = [1, 0x0f];
const CYCLONE_DDS: [u8; 2] = [1, 0x10];

/// The encapsulation header of little-endian CDR, without a body.
const EMPTY_PAYLOAD: &[u8] = &[0, 1, 0, 0];

pub(super) struct InteropState {
    /// The longest time that a write may block, or `None` for a BEST_EFFORT writer, which never
    /// waits.
    max_blocking_time: Option<Duration>,
    /// The participant's count of matches when `known_readers` was last updated.
    seen_match_count: AtomicU64,
    /// The readers that have had their first sample.
    known_readers: Mutex<BTreeSet<Guid>>,
    /// Whether the wait before the first sample has been dealt with.
    is_cyclone_synced: AtomicBool,
    dispose_check: Mutex<DisposeCheck>,
}

#[derive(Default)]
struct DisposeCheck {
    last_written_instance: KeyHash,
    has_warned: bool,
}

impl InteropState {
    pub fn new(qos: &Qos) -> Self {
        let max_blocking_time = match qos.reliability {
            Reliability::Reliable { max_blocking_time } => {
                Some(max_blocking_time.to_std().unwrap_or(Duration::MAX))
            }
            Reliability::BestEffort => None,
        };
        Self {
            max_blocking_time,
            seen_match_count: AtomicU64::new(0),
            known_readers: Mutex::default(),
            is_cyclone_synced: AtomicBool::new(false),
            dispose_check: Mutex::default(),
        }
    }

    pub fn note_written_instance(&self, key: KeyHash) {
        self.dispose_check.lock().last_written_instance = key;
    }
}

impl DdsWriter {
    /// Before the very first sample: waits until readers on Cyclone DDS have synchronised with this
    /// writer.
    ///
    /// They accept samples only after a first HEARTBEAT, and treat what it covers as history.
    /// RustDDS sends none before there is a sample, except one that may arrive before the reader
    /// knows the writer. So this writes a dummy sample addressed to no reader, for which all
    /// readers get a GAP.
    pub(super) fn sync_cyclone_readers(&self) {
        let Some(max_blocking_time) = self.interop.max_blocking_time else { return };
        let is_synced = &self.interop.is_cyclone_synced;
        if is_synced.load(Ordering::Acquire) {
            return;
        }

        if self.written.get() == 0 {
            if self.matched().is_empty() {
                return;
            }
            // Of several threads that write at once, only one sends the dummy.
            let was_synced = is_synced.swap(true, Ordering::AcqRel);
            if was_synced || !self.has_reader_of(CYCLONE_DDS) {
                return;
            }
            self.write_dummy_and_wait(max_blocking_time.min(CYCLONE_SYNC_TIMEOUT));
        }
        is_synced.store(true, Ordering::Release);
    }

    fn write_dummy_and_wait(&self, timeout: Duration) {
        let to_no_reader = WriteOptionsBuilder::new().to_single_reader(GUID::GUID_UNKNOWN).build();
        let dummy = RawData { payload: Bytes::from_static(EMPTY_PAYLOAD), key: KeyHash::default() };
        let is_written = self.backend.write(dummy, to_no_reader).is_ok();
        if !is_written || !self.wait_for_acknowledgments(timeout) {
            tracing::debug!(topic = self.topic, "a Cyclone DDS reader has not responded yet");
        }
    }

    /// After the first sample a new reader can get: waits until it has acknowledged it.
    ///
    /// RustDDS sends a HEARTBEAT when it matches a reader, often before the reader knows the
    /// writer, and then none until there is data. A VOLATILE Cyclone DDS reader skips everything up
    /// to the last number of its first HEARTBEAT as unwanted history. In a burst that number is far
    /// ahead; with one sample in flight it covers only that one.
    pub(super) fn await_first_ack(&self) {
        let Some(max_blocking_time) = self.interop.max_blocking_time else { return };
        let has_new_reader = self.update_known_readers();
        if has_new_reader
            && !self.wait_for_acknowledgments(max_blocking_time.min(FIRST_ACK_TIMEOUT))
        {
            tracing::debug!(
                topic = self.topic,
                "a new reader has not acknowledged its first sample"
            );
        }
    }

    /// Returns whether a reader has matched since the last call.
    #[inline]
    fn update_known_readers(&self) -> bool {
        // This runs for every sample, so it takes no lock while the participant has no new match.
        let match_count = self.participant.match_count.load(Ordering::Acquire);
        if self.interop.seen_match_count.swap(match_count, Ordering::AcqRel) == match_count {
            return false;
        }

        let matched: BTreeSet<Guid> = self.matched().into_iter().collect();
        let mut known_readers = self.interop.known_readers.lock();
        let has_new_reader = !matched.is_subset(&known_readers);
        *known_readers = matched;
        has_new_reader
    }

    /// Warns once if a reader is going to dispose another instance than `key`.
    ///
    /// RustDDS sends the key of a dispose but no key hash, and Fast DDS 2.9 uses only the hash. It
    /// then disposes the instance that it received last.
    pub(super) fn warn_of_misread_dispose(&self, key: KeyHash) {
        let mut check = self.interop.dispose_check.lock();
        if check.last_written_instance != key && !check.has_warned && self.has_reader_of(FAST_DDS) {
            check.has_warned = true;
            tracing::warn!(
                topic = self.topic,
                "a Fast DDS reader will take this dispose for one of the instance written last: \
                 write a sample of an instance right before its dispose"
            );
        }
    }

    /// Whether a matched reader is on this vendor's DDS.
    fn has_reader_of(&self, vendor: [u8; 2]) -> bool {
        let discovered = self.participant.discovered.lock();
        discovered
            .matched(&self.guid)
            .iter()
            .filter_map(|reader| discovered.participants.get(&reader.prefix()))
            .any(|participant| participant.vendor == vendor)
    }
}
