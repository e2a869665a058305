//! The statuses of a writer of any kind, which only the conformance suite reads.

use tidewire_bus::{DeadlineMissed, LivelinessLost};

use crate::common::writing::AnyWriter;

impl AnyWriter {
    pub fn deadline_missed(&self) -> DeadlineMissed {
        match self {
            Self::Keyed(writer) => writer.offered_deadline_missed(),
            Self::Unkeyed(writer) => writer.offered_deadline_missed(),
            Self::Raw { writer, .. } => writer.offered_deadline_missed(),
        }
    }

    pub fn lost_liveliness(&self) -> LivelinessLost {
        match self {
            Self::Keyed(writer) => writer.liveliness_lost(),
            Self::Unkeyed(writer) => writer.liveliness_lost(),
            Self::Raw { writer, .. } => writer.liveliness_lost(),
        }
    }

    pub fn assert_liveliness(&self) {
        match self {
            Self::Keyed(writer) => writer.assert_liveliness(),
            Self::Unkeyed(writer) => writer.assert_liveliness(),
            Self::Raw { writer, .. } => writer.assert_liveliness(),
        }
        .unwrap();
    }
}
