//! A sliding sum.

/// The sum of a queue. It never subtracts, so that a large number leaves no rounding error when it is popped.
#[derive(Debug, Default)]
pub struct SlidingSum {
    /// The suffix sums of the older numbers, the oldest last.
    old: Vec<f64>,
    new: Vec<f64>,
    /// The sum of `new`.
    sum: f64,
}

impl SlidingSum {
    pub fn push(&mut self, number: f64) {
        self.new.push(number);
        self.sum += number;
    }

    pub fn pop(&mut self) {
        if self.old.is_empty() {
            let mut sum = 0.0;
            self.old.extend(self.new.drain(..).rev().map(|number| {
                sum += number;
                sum
            }));
            self.sum = 0.0;
        }
        self.old.pop();
    }

    pub fn len(&self) -> usize {
        self.old.len() + self.new.len()
    }

    pub fn sum(&self) -> f64 {
        self.old.last().copied().unwrap_or(0.0) + self.sum
    }

    pub fn size(&self) -> usize {
        (self.old.capacity() + self.new.capacity()) * size_of::<f64>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_number_leaves_nothing_behind() {
        let mut sums = SlidingSum::default();
        for (at, number) in [1e17, 1.0, 2.0, 3.0, 4.0, 5.0].into_iter().enumerate() {
            sums.push(number);
            if at > 1 {
                sums.pop();
                assert_eq!((sums.len(), sums.sum()), (2, 2.0 * number - 1.0));
            }
        }
    }
}
