//! Tells a value that returns, as in 1, 0, 1, from one that is sent again, by its place in its message.

use std::collections::HashMap;

use super::collisions::{Collisions, hash};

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
    pub value: u64,
    pub turn: &'a mut Turn,
}

/// What a message holds of one track.
#[derive(Default)]
struct Sequence {
    hash: u64,
    length: usize,
    is_resent: bool,
}

/// Sets the turns of all readings of a message.
pub(super) fn assign(mut readings: Vec<Reading<'_>>, collisions: &mut Collisions) {
    let mut sequences = HashMap::<u64, Sequence>::new();
    let mut last_values = HashMap::new();
    let mut returns = HashMap::new();
    for reading in &mut readings {
        let sequence = sequences.entry(reading.track).or_default();
        sequence.hash = hash((sequence.hash, reading.track, reading.time, reading.value));
        sequence.length += 1;
        let place = (reading.track, reading.time);
        let has_changed = last_values.insert(place, reading.value) != Some(reading.value);
        let count = returns.entry((place, reading.value));
        reading.turn.returns =
            *count.and_modify(|count| *count += u32::from(has_changed)).or_insert(0);
    }
    for sequence in sequences.values_mut().filter(|sequence| sequence.length > 1) {
        sequence.is_resent = collisions.is_resent(sequence.hash);
    }
    for reading in readings {
        let place = (reading.track, reading.time);
        reading.turn.is_latest = !sequences[&reading.track].is_resent
            && last_values[&place] == reading.value
            && returns[&(place, reading.value)] == reading.turn.returns;
    }
}
