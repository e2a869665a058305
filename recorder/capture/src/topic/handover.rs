//! Moves a topic to the readers of a new participant, and neither loses nor repeats a sample.
//!
//! For some seconds both participants read. The former readers are recorded, and the samples of the
//! new ones are held. At the end, those are recorded that the former readers have not delivered,
//! which their sequence numbers show.
//!
//! After a change of address the former readers get nothing more. What is written until the new ones
//! match is then lost, and counted.

use std::collections::{HashMap, VecDeque};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use tidewire_idl::{Guid, Sample};

use super::readers::ClassReader;

/// How long the new readers have to match their writers. Fast DDS may take three seconds.
const OVERLAP: Duration = Duration::from_secs(5);

/// With this much held, the new readers evidently work, and the overlap ends early.
const MAX_HELD_BYTES: usize = 16 << 20;

/// The highest sequence number that the readers have delivered of each writer.
#[derive(Default)]
pub(super) struct Delivered(HashMap<Guid, u64>);

impl Delivered {
    pub fn note(&mut self, sample: &Sample) {
        let highest = self.0.entry(sample.info.writer).or_default();
        *highest = sample.info.sequence.max(*highest);
    }

    /// A dispose that came with a value has no number, and never counts as delivered.
    #[inline]
    pub fn covers(&self, sample: &Sample) -> bool {
        !self.0.is_empty()
            && sample.info.sequence != 0
            && self.0.get(&sample.info.writer).is_some_and(|last| sample.info.sequence <= *last)
    }

    pub fn has_writer(&self, writer: &Guid) -> bool {
        self.0.contains_key(writer)
    }

    pub fn include(&mut self, other: Self) {
        for (writer, sequence) in other.0 {
            let highest = self.0.entry(writer).or_default();
            *highest = sequence.max(*highest);
        }
    }
}

/// The last sequence number that former readers have had of each writer, until new ones get its next.
#[derive(Default)]
pub(super) struct InterruptedWriters(HashMap<Guid, u64>);

impl InterruptedWriters {
    pub fn note(&mut self, writer: Guid, former_readers: &[ClassReader]) {
        if let Some(last) = arrivals(writer, former_readers).map(|numbers| *numbers.end()).max() {
            self.0.insert(writer, last);
        }
    }

    /// Forgets the writers that have reached `readers`, and returns how many samples lie in between.
    pub fn take_missed(&mut self, readers: &[ClassReader]) -> u64 {
        let mut missed = 0;
        self.0.retain(|writer, last| {
            let first = arrivals(*writer, readers).map(|numbers| *numbers.start()).min();
            let Some(first) = first else { return true };
            missed += first.saturating_sub(last.saturating_add(1));
            false
        });
        missed
    }
}

fn arrivals(writer: Guid, readers: &[ClassReader]) -> impl Iterator<Item = RangeInclusive<u64>> {
    readers.iter().filter_map(move |class| class.reader.arrived_sequences(writer))
}

pub(super) struct Handover {
    pub former_readers: Vec<ClassReader>,
    began: Instant,
    /// The samples of the new readers, without most of those that the former ones have delivered.
    pub held: VecDeque<Sample>,
    held_bytes: usize,
}

impl Handover {
    pub fn new(former_readers: Vec<ClassReader>) -> Self {
        Self { former_readers, began: Instant::now(), held: VecDeque::new(), held_bytes: 0 }
    }

    pub fn hold(&mut self, sample: Sample) {
        self.held_bytes += size_of::<Sample>() + sample.payload.len();
        self.held.push_back(sample);
    }

    pub fn forget(&mut self, delivered: &Delivered) {
        while let Some(sample) = self.held.pop_front_if(|oldest| delivered.covers(oldest)) {
            self.held_bytes -= size_of::<Sample>() + sample.payload.len();
        }
    }

    pub fn is_over(&self) -> bool {
        self.began.elapsed() >= OVERLAP || self.held_bytes > MAX_HELD_BYTES
    }
}
