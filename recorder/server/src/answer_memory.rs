//! Keeps the results of all running InfluxQL and Flux queries within the memory limit.
//!
//! Such a result is built in memory, and its size is unknown until then. If the largest results of
//! all queries would not fit together, each query first runs with a small allowance. One that needs
//! more waits for its *turn*, which one query has at a time, and then runs again.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tidewire_influxql::{Options, QueryError};
use tidewire_query::influxql::Stopped;

/// No query waits if the limit has room for this many of the largest results.
const AMPLE_RESULTS: usize = 16;

/// A result is small up to this fraction of the limit.
const SMALL_RESULT_FRACTION: usize = 128;

/// How often a query that waits for its turn checks whether it has been cancelled.
const CANCELLATION_CHECK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct AnswerMemory {
    max_bytes: usize,
    /// What a query may hold without the turn.
    small_bytes: usize,
    turn: Mutex<()>,
}

impl AnswerMemory {
    pub fn new(max_bytes: usize, memory_limit: u64) -> Self {
        let limit = usize::try_from(memory_limit).unwrap_or(usize::MAX);
        let is_ample = max_bytes <= limit / AMPLE_RESULTS;
        let small_bytes = if is_ample { max_bytes } else { limit / SMALL_RESULT_FRACTION };
        Self { max_bytes, small_bytes, turn: Mutex::new(()) }
    }

    /// Keep the allowance of a query until its results are encoded.
    pub fn allowance(&self) -> Allowance<'_> {
        Allowance { memory: self, turn: None }
    }
}

/// The memory that one query may use.
pub struct Allowance<'m> {
    memory: &'m AnswerMemory,
    turn: Option<MutexGuard<'m, ()>>,
}

impl Allowance<'_> {
    /// Runs a statement, which must change nothing, since it may run twice. `options` has the bytes
    /// that the earlier statements of the query have left.
    pub fn run<T>(
        &mut self,
        options: &Options,
        is_cancelled: &dyn Fn() -> bool,
        statement: impl Fn(&Options) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let AnswerMemory { max_bytes, small_bytes, .. } = *self.memory;
        if self.turn.is_none() && small_bytes < max_bytes {
            let spent = max_bytes.saturating_sub(options.most_bytes);
            let small = Options { most_bytes: small_bytes.saturating_sub(spent), ..*options };
            match statement(&small) {
                Err(QueryError::TooLong { .. }) => self.await_turn(is_cancelled)?,
                result => return result,
            }
        }
        statement(options)
    }

    fn await_turn(&mut self, is_cancelled: &dyn Fn() -> bool) -> Result<(), QueryError> {
        while self.turn.is_none() {
            if is_cancelled() {
                return Err(QueryError::Read(Stopped.into()));
            }
            self.turn = self.memory.turn.try_lock_for(CANCELLATION_CHECK_INTERVAL);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_BYTES: usize = 1000;

    /// Whether a result of this size is built. With `gives_up`, the query waits for no turn.
    fn builds(allowance: &mut Allowance<'_>, bytes: usize, gives_up: bool) -> bool {
        let options = Options { most_bytes: MAX_BYTES, ..Options::default() };
        let result = allowance.run(&options, &|| gives_up, |options| {
            let most = options.most_bytes;
            if bytes > most { Err(QueryError::TooLong { most }) } else { Ok(()) }
        });
        result.is_ok()
    }

    #[test]
    fn large_results_take_turns_and_small_ones_pass() {
        let memory = AnswerMemory::new(MAX_BYTES, 12_800);
        let mut first = memory.allowance();
        assert!(builds(&mut first, MAX_BYTES, false));
        assert!(memory.turn.is_locked());
        assert!(builds(&mut memory.allowance(), 100, true));
        assert!(!builds(&mut memory.allowance(), 101, true));

        drop(first);
        assert!(builds(&mut memory.allowance(), 101, false));
        assert!(!builds(&mut memory.allowance(), MAX_BYTES + 1, false));
    }

    #[test]
    fn no_query_waits_if_all_results_fit() {
        let memory = AnswerMemory::new(MAX_BYTES, 16_000);
        assert!(builds(&mut memory.allowance(), MAX_BYTES, true));
    }
}
