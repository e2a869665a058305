//! Keeps a reader that is behind from holding up local writers that have not asked for that.
//!
//! A RELIABLE writer waits while a reader's queue in shared memory is full. For the readers of
//! recorders and bridges, a thread moves the samples into the process's own memory instead. What
//! does not fit there counts as lost.

use std::sync::atomic::Ordering;

use super::core::ReaderCore;
use super::raw::RawReader;
use crate::error::BusError;

/// One round moves at most this many samples, which is several full queues. It locks the reader,
/// and a writer that is faster still must not keep the application out.
const MAX_SAMPLES_PER_RELIEF: usize = 65_536;

/// The RELIABLE writers that a reader never holds up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spared {
    /// Those with a KEEP_LAST history, which would rather lose old samples than wait. Over DDS that
    /// is so for every reader.
    KeepLast,
    /// All of them.
    All,
}

impl RawReader {
    /// Lets these writers go on while the reader is behind. Call it once, before samples are taken.
    ///
    /// # Errors
    /// [`BusError::Thread`] if the thread for that cannot be started.
    #[doc(hidden)]
    pub fn spare(&self, spared: Spared) -> Result<(), BusError> {
        let reader = &self.core;
        if spared == Spared::All {
            reader.incoming.stop_pressing();
        }
        // Only a RELIABLE reader can block local writers.
        if reader.spec.qos.reliability.is_reliable() {
            let _ = reader.spared.set(spared);
        }
        reader.start_relief_if_needed()
    }
}

impl ReaderCore {
    pub(super) fn start_relief_if_needed(&self) -> Result<(), BusError> {
        if self.spared.get().is_none() || self.port.get().is_none() {
            return Ok(());
        }
        self.participant.start_relief()
    }

    /// Empties the queue in shared memory, if the application has not done so since the last call.
    /// Returns whether to wake it.
    pub fn relieve_writers(&self) -> bool {
        let Some(spared) = self.spared.get() else { return false };
        if self.was_emptied.swap(false, Ordering::Relaxed) {
            return false;
        }
        let Some(mut state) = self.state.try_lock() else { return false };
        let Some(shm) = state.shm.as_ref().filter(|shm| shm.waits()) else { return false };
        // The writers share the queue, so one that wants to wait decides for all.
        if *spared == Spared::KeepLast && !shm.has_only_impatient_writers() {
            return false;
        }

        for _ in 0..MAX_SAMPLES_PER_RELIEF {
            let Ok(Some(taken)) = self.take_shm(&mut state) else { break };
            if self.incoming.has_room() {
                self.park(&taken.sample, taken.reception_time, taken.filter_guard);
                self.takes_via_queue.store(true, Ordering::Relaxed);
            } else {
                self.incoming.count_lost();
            }
        }
        true
    }
}
