//! Decides when the JSON and CSV readers try an incomplete point again.
//!
//! An incomplete point is passed again with each chunk, and parsed from its start. For a long point
//! in small chunks that would take quadratic time, so retries are rationed.

/// Fruitless attempts may together scan this many times the input's length, which keeps the work
/// linear.
pub const MAX_RESCANS: usize = 8;

/// The attempts at the current incomplete point.
#[derive(Debug, Default)]
pub struct RetryBudget {
    /// How many bytes the last attempt had, or 0 if no point is incomplete.
    attempted_len: usize,
    /// How many bytes all attempts have parsed in vain.
    wasted_bytes: usize,
}

impl RetryBudget {
    /// Whether to parse `bytes`, which begin with the incomplete point. The point cannot be
    /// complete before another `terminator` has arrived.
    pub fn should_retry(&self, bytes: &[u8], terminator: u8, is_last: bool) -> bool {
        if self.attempted_len == 0 || is_last {
            return true;
        }
        let new_bytes = bytes.get(self.attempted_len..).unwrap_or(bytes);
        self.wasted_bytes <= MAX_RESCANS * bytes.len()
            && memchr::memchr(terminator, new_bytes).is_some()
    }

    /// Records that `len` bytes did not hold the whole point.
    pub fn record_incomplete(&mut self, len: usize) {
        self.attempted_len = len;
        self.wasted_bytes += len;
    }

    /// Starts afresh for the next point.
    pub fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_waits_cost_little() {
        let mut retries = RetryBudget::default();
        let mut scanned = 0;
        let text = "}".repeat(100_000);
        for end in 1..text.len() {
            if retries.should_retry(&text.as_bytes()[..end], b'}', false) {
                retries.record_incomplete(end);
                scanned += end;
            }
        }
        assert!(scanned < 10 * text.len(), "{scanned}");
    }
}
