//! Tells a value that returns, as in 1, 0, 1, from one that is sent again, by its place in its
//! message.
//!
//! This matters for values that all have the same time. One that is sent again should merge with
//! itself in the table, but the second 1 must lie after the 0, or the signal would seem to end as
//! 0. A *track* is what such values belong to: one signal, or the rows of one device.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use super::collisions::Collisions;
use super::hashing::hash;

/// The place of a value among those that its message has for one signal and time.
#[derive(Clone, Copy, Default)]
pub(super) struct Turn {
    /// How often the signal has had this value before, and left it.
    pub returns: u32,
    /// Whether no other value of this time may lie after it in the table.
    pub is_latest: bool,
}

/// A value of a signal, or a row of a device.
pub(super) struct Reading<'a> {
    /// The hash of the series, and of the signal or device.
    pub track: u64,
    pub time: i64,
    pub value_hash: u64,
    /// Where [`assign`] puts its result.
    pub turn: &'a mut Turn,
}

impl Reading<'_> {
    fn moment(&self) -> TrackMoment {
        TrackMoment { track: self.track, time: self.time }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct TrackMoment {
    track: u64,
    time: i64,
}

/// All readings that a message has for one track, in their order.
#[derive(Default)]
struct TrackSequence {
    hash: u64,
    length: usize,
    is_resent: bool,
}

/// What the readings of a message have shown so far.
#[derive(Default)]
struct MessageTally {
    sequences: HashMap<u64, TrackSequence>,
    last_values: HashMap<TrackMoment, u64>,
    /// How often each value has returned, by its moment and its hash.
    returns: HashMap<(TrackMoment, u64), u32>,
}

/// Sets the turns of all readings of a message, which must be in the message's order.
pub(super) fn assign(mut readings: Vec<Reading<'_>>, collisions: &mut Collisions) {
    let mut tally = MessageTally::default();
    for reading in &mut readings {
        tally.extend_sequence(reading);
        reading.turn.returns = tally.count_returns(reading);
    }

    // A whole sequence that comes again is a retransmission, but a single value counts as new.
    for sequence in tally.sequences.values_mut().filter(|sequence| sequence.length > 1) {
        sequence.is_resent = collisions.note_sequence(sequence.hash);
    }

    for reading in &mut readings {
        let is_resent = tally.sequences[&reading.track].is_resent;
        reading.turn.is_latest = !is_resent && tally.is_final(reading);
    }
}

impl MessageTally {
    fn extend_sequence(&mut self, reading: &Reading<'_>) {
        let sequence = self.sequences.entry(reading.track).or_default();
        sequence.hash = hash((sequence.hash, reading.track, reading.time, reading.value_hash));
        sequence.length += 1;
    }

    /// Notes the next reading, and returns how often its value has now come back after another.
    fn count_returns(&mut self, reading: &Reading<'_>) -> u32 {
        let previous = self.last_values.insert(reading.moment(), reading.value_hash);
        match self.returns.entry((reading.moment(), reading.value_hash)) {
            Entry::Vacant(first) => *first.insert(0),
            Entry::Occupied(mut returns) => {
                if previous != Some(reading.value_hash) {
                    *returns.get_mut() += 1;
                }
                *returns.get()
            }
        }
    }

    /// Whether no different value follows the reading at its moment. All must have been noted.
    fn is_final(&self, reading: &Reading<'_>) -> bool {
        self.last_values[&reading.moment()] == reading.value_hash
            && self.returns[&(reading.moment(), reading.value_hash)] == reading.turn.returns
    }
}
