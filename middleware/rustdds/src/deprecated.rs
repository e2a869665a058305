//! Former names of public items.

use std::sync::Weak;

use crate::{DdsParticipant, Waiters};

#[doc(hidden)]
#[deprecated(note = "use `Waiters`")]
pub use crate::Waiters as Attendance;

impl DdsParticipant {
    #[doc(hidden)]
    #[deprecated(note = "use `set_waiters`")]
    pub fn attend(&self, waiters: Weak<dyn Waiters>) {
        self.set_waiters(waiters);
    }

    #[doc(hidden)]
    #[deprecated(note = "use `poll_before_wait`")]
    pub fn answer(&self) {
        self.poll_before_wait();
    }

    #[doc(hidden)]
    #[deprecated(note = "use `poll_after_wait`")]
    pub fn collect(&self) {
        self.poll_after_wait();
    }
}
