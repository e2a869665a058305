//! How the threads of this process wait for samples.

use std::sync::atomic::{AtomicU32, Ordering};

use serde::{Deserialize, Serialize};

/// What a thread does that has nothing to take: a choice between latency and processor time.
///
/// ```
/// use tidewire_transport::Waiting;
///
/// assert_eq!(Waiting::chosen(), Waiting::Look);
/// Waiting::Gather { ms: 5 }.choose();
/// assert_eq!(Waiting::chosen(), Waiting::Gather { ms: 5 });
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Waiting {
    /// It looks without a pause, and so takes a processor.
    Spin,
    /// It looks for some microseconds if that has helped lately, then sleeps.
    #[default]
    Look,
    /// It sleeps at once.
    Sleep,
    /// It lets samples gather before it waits for one, so that it takes many at a time.
    Gather {
        /// For how long.
        ms: u16,
    },
}

static CHOSEN: AtomicU32 = AtomicU32::new(0);

impl Waiting {
    /// The way of this process.
    #[inline]
    pub fn chosen() -> Self {
        match CHOSEN.load(Ordering::Relaxed) {
            0 => Self::Look,
            1 => Self::Spin,
            2 => Self::Sleep,
            word => Self::Gather { ms: (word >> 16) as u16 },
        }
    }

    /// Makes it the way of this process, from each thread's next wait on.
    pub fn choose(self) {
        let word = match self {
            Self::Look => 0,
            Self::Spin => 1,
            Self::Sleep => 2,
            Self::Gather { ms } => 3 | u32::from(ms) << 16,
        };
        CHOSEN.store(word, Ordering::Relaxed);
    }
}
