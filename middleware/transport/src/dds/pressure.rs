//! How a reader that is behind slows down its RELIABLE writers
//! (`docs/decisions/0033-back-pressure.md`).
//!
//! The reader sets a [`PressureGauge`] by the size of its backlog, and the backend acts on it. In
//! return the backend notes which samples it has refused, so that the reader can count them as lost
//! if their writer leaves before it has resent them.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU8, Ordering};

use parking_lot::Mutex;
use tidewire_idl::Guid;

/// What a backend does about the writers of a reader, from least to most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// Samples are received and acknowledged.
    #[default]
    Relaxed,
    /// Samples are received, and not acknowledged. A KEEP_ALL writer blocks once its history is
    /// full. A KEEP_LAST writer goes on.
    Withholding,
    /// Samples are ignored as if the network had lost them, and requested again later.
    Refusing,
}

/// The pressure of one reader, which sets it. The backend watches it.
#[derive(Debug, Default)]
pub struct PressureGauge {
    /// A [`Pressure`], stored as its discriminant.
    level: AtomicU8,
    /// For each writer whose samples were refused, the last sequence number that it had used by
    /// then.
    refused: Mutex<HashMap<Guid, u64>>,
}

impl PressureGauge {
    /// The current pressure.
    #[inline]
    pub fn get(&self) -> Pressure {
        match self.level.load(Ordering::Relaxed) {
            0 => Pressure::Relaxed,
            1 => Pressure::Withholding,
            _ => Pressure::Refusing,
        }
    }

    /// Changes the pressure.
    pub fn set(&self, pressure: Pressure) {
        self.level.store(pressure as u8, Ordering::Relaxed);
    }

    /// Notes that a writer's samples were refused up to a sequence number.
    pub fn note_refused(&self, writer: Guid, last_written: u64) {
        self.refused.lock().insert(writer, last_written);
    }

    /// The writers whose samples were refused, each with the sequence number that was noted last.
    pub fn refused(&self) -> Vec<(Guid, u64)> {
        self.refused.lock().iter().map(|(writer, last_written)| (*writer, *last_written)).collect()
    }

    /// Removes a note. Returns false if another thread has changed or removed it meanwhile.
    pub fn forget_refused(&self, writer: Guid, last_written: u64) -> bool {
        let mut refused = self.refused.lock();
        let is_unchanged = refused.get(&writer) == Some(&last_written);
        if is_unchanged {
            refused.remove(&writer);
        }
        is_unchanged
    }
}
