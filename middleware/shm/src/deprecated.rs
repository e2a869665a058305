//! Former names of public items.

use std::sync::Arc;

use crate::{ShmReader, ShmWriter, SubscriberPort};

#[doc(hidden)]
#[deprecated(note = "use `monotonic_ns`")]
pub use crate::monotonic_ns as pulse_now;

#[doc(hidden)]
#[deprecated(note = "use `SubscriberPort`")]
pub type ShmInlet = SubscriberPort;

impl ShmReader {
    #[doc(hidden)]
    #[deprecated(note = "use `port`")]
    pub fn inlet(&self) -> Arc<SubscriberPort> {
        self.port()
    }
}

impl ShmWriter {
    #[doc(hidden)]
    #[deprecated(note = "use `trim`")]
    pub fn tidy(&mut self) {
        self.trim();
    }
}
