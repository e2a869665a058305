//! Reports the parts of a recording that could not be read.
//!
//! A replay skips such a part and goes on. It may meet the same part again, after a seek or in the
//! next round of a loop.

use std::collections::HashSet;

use tidewire_store::StoreError;

/// Warns of damaged parts and counts them, each once.
///
/// ```
/// use tidewire_replay::Damage;
/// use tidewire_store::StoreError;
///
/// let mut damage = Damage::default();
/// let block = || StoreError::Damaged { file: "run1/parts/1.tws".into(), offset: 64, what: "cut short".into() };
/// damage.report(&block());
/// damage.report(&block());
/// assert_eq!(damage.count(), 1);
/// ```
#[derive(Clone, Debug, Default)]
pub struct Damage {
    /// The messages that were logged.
    reported: HashSet<String>,
}

impl Damage {
    /// Logs a damaged part, unless it was reported before.
    pub fn report(&mut self, error: &StoreError) {
        let text = error.to_string();
        if !self.reported.contains(&text) {
            tracing::warn!("left out: {text}");
            self.reported.insert(text);
        }
    }

    /// How many different parts were reported.
    pub fn count(&self) -> u64 {
        self.reported.len() as u64
    }
}
