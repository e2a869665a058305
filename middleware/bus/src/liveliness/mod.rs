//! LIVELINESS (DDS 1.4, 2.2.3.11): a writer is alive while it asserts itself within its lease.
//!
//! A writer checks its own [`Lease`] and reports [`LivelinessLost`]. A reader follows its writers
//! with a [`LivelinessTracker`] and reports [`LivelinessChanged`].

mod lease;
mod tracker;

use tidewire_idl::Guid;

pub(crate) use lease::Lease;
pub(crate) use tracker::LivelinessTracker;

/// How many of a reader's writers are alive and not alive (LIVELINESS_CHANGED, DDS 1.4, 2.2.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LivelinessChanged {
    /// Matched writers that are alive.
    pub alive_count: u32,
    /// The change in that count since the status was last read.
    pub alive_count_change: i32,
    /// Matched writers that have not asserted their liveliness within their lease.
    pub not_alive_count: u32,
    /// The change in that count since the status was last read.
    pub not_alive_count_change: i32,
    /// How often a writer was matched, lost its liveliness, regained it, or was unmatched.
    pub changes: u64,
    /// The writer that caused the last change.
    pub last: Option<Guid>,
}

/// How often a writer was not asserted within its lease (LIVELINESS_LOST, DDS 1.4, 2.2.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LivelinessLost {
    /// Cumulative count. Each lapse counts once, however long it lasts.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
}
