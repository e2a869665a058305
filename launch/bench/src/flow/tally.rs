//! Counts losses and reordering from the numbers that a writer gave its samples.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    pub lost: u64,
    pub out_of_order: u64,
}

/// The samples that arrived from one writer, which numbers them from 0 and writes its instances in
/// turn.
#[derive(Clone, Debug)]
pub struct Tally {
    count: u64,
    /// The lowest and the highest number.
    range: Option<(u32, u32)>,
    /// The number that arrived last, for each instance.
    previous: Vec<Option<u32>>,
    out_of_order: u64,
}

impl Tally {
    pub fn new(instances: u32) -> Self {
        Self { count: 0, range: None, previous: vec![None; instances as usize], out_of_order: 0 }
    }

    pub fn add(&mut self, number: u32) {
        self.count += 1;
        let (lowest, highest) = self.range.unwrap_or((number, number));
        self.range = Some((lowest.min(number), highest.max(number)));
        let instance = number as usize % self.previous.len();
        let previous = self.previous[instance].replace(number);
        if previous.is_some_and(|previous| previous >= number) {
            self.out_of_order += 1;
        }
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// The samples that need not be missed: those that arrived, and those written before the reader
    /// had matched.
    pub fn accounted_for(&self) -> u64 {
        self.count + self.range.map_or(0, |(lowest, _)| u64::from(lowest))
    }

    /// The faults up to the highest number that arrived.
    pub fn faults(&self) -> Faults {
        let written = self.range.map_or(0, |(_, highest)| u64::from(highest) + 1);
        Faults {
            lost: written.saturating_sub(self.accounted_for()),
            out_of_order: self.out_of_order,
        }
    }
}

/// The number of a sample of ddsperf's type `KeyedSeq`, from the bytes after its header. Its writer
/// is on this machine.
pub fn number_of(body: &[u8]) -> Option<u32> {
    body.first_chunk().copied().map(u32::from_ne_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(instances: u32, numbers: &[u32]) -> (u64, u64) {
        let mut tally = Tally::new(instances);
        numbers.iter().for_each(|number| tally.add(*number));
        (tally.faults().lost, tally.faults().out_of_order)
    }

    #[test]
    fn lost_and_late_samples_are_told_apart() {
        assert_eq!(faults(1, &[]), (0, 0));
        assert_eq!(faults(1, &[5, 6, 7]), (0, 0), "a reader joins late");
        assert_eq!(faults(1, &[5, 8, 9]), (2, 0));
        assert_eq!(faults(1, &[5, 8, 6, 7, 9]), (0, 1));
        assert_eq!(faults(2, &[0, 2, 1, 3]), (0, 0), "each instance is in order");
    }
}
