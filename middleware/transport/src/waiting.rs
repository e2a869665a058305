//! How the threads of this process wait for samples.

use std::sync::atomic::{AtomicU32, Ordering};

use serde::{Deserialize, Serialize};

/// The wait strategy of an idle thread: a trade-off between latency and CPU time.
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
    /// Busy-waits, which occupies a core.
    Spin,
    /// Spins for some microseconds if that has helped recently, then sleeps.
    #[doc(alias = "adaptive")]
    #[default]
    Look,
    /// Sleeps at once.
    Sleep,
    /// Lets samples accumulate before it waits, so that it takes them in batches.
    Gather {
        /// For how long.
        ms: u16,
    },
}

static CHOSEN: AtomicU32 = AtomicU32::new(0);

impl Waiting {
    /// The strategy of this process.
    #[inline]
    pub fn chosen() -> Self {
        match CHOSEN.load(Ordering::Relaxed) {
            0 => Self::Look,
            1 => Self::Spin,
            2 => Self::Sleep,
            word => Self::Gather { ms: (word >> 16) as u16 },
        }
    }

    /// Sets the strategy of this process, from each thread's next wait on.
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
