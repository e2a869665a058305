//! How a reader that is behind slows down its RELIABLE writers (`docs/decisions/0033-back-pressure.md`).

use std::sync::atomic::{AtomicU8, Ordering};

use crate::Counter;

/// What a backend does about the writers of a reader, from least to most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// Samples are received and acknowledged.
    #[default]
    Relaxed,
    /// Samples are received, and not acknowledged. A KEEP_ALL writer blocks once its history is full. A KEEP_LAST writer goes on.
    Withholding,
    /// Samples are ignored as if the network had lost them, and requested again later.
    Refusing,
}

/// The pressure of one reader, which sets it. The backend watches it.
#[derive(Debug, Default)]
pub struct PressureGauge {
    level: AtomicU8,
    /// Refused samples whose writer left before it could send them again.
    pub abandoned: Counter,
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
}
