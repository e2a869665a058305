//! Former names of public items.

use crate::PruneThreshold;

#[doc(hidden)]
#[deprecated(note = "use `PruneThreshold`")]
pub type Crowd = PruneThreshold;

impl PruneThreshold {
    #[doc(hidden)]
    #[deprecated(note = "use `is_exceeded`")]
    pub fn is(&self, entries: usize) -> bool {
        self.is_exceeded(entries)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `reset`")]
    pub fn left(&mut self, entries: usize) {
        self.reset(entries);
    }
}
