//! Amortised pruning of tables that have an entry per writer or participant.

/// Smaller tables are never pruned.
const MIN_ENTRIES: usize = 256;

/// Decides when to prune the departed entries of a table: once it has doubled since the last
/// pruning, which keeps the cost per entry constant.
///
/// ```
/// use tidewire_transport::PruneThreshold;
///
/// let mut threshold = PruneThreshold::default();
/// assert!(!threshold.is_exceeded(256) && threshold.is_exceeded(257));
/// threshold.reset(200);
/// assert!(!threshold.is_exceeded(400) && threshold.is_exceeded(401));
/// ```
#[derive(Debug)]
pub struct PruneThreshold {
    limit: usize,
}

impl Default for PruneThreshold {
    fn default() -> Self {
        Self { limit: MIN_ENTRIES }
    }
}

impl PruneThreshold {
    /// Whether a table of this size should be pruned.
    #[inline]
    pub fn is_exceeded(&self, entries: usize) -> bool {
        entries > self.limit
    }

    /// Records the table's size after pruning.
    pub fn reset(&mut self, entries: usize) {
        self.limit = MIN_ENTRIES.max(2 * entries);
    }
}
