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
        /// How long samples accumulate, in milliseconds.
        ms: u16,
    },
}

/// The strategy of this process: a tag in the low half, and the `ms` of `Gather` in the high half.
static CHOSEN: AtomicU32 = AtomicU32::new(TAG_LOOK);

const TAG_LOOK: u32 = 0;
const TAG_SPIN: u32 = 1;
const TAG_SLEEP: u32 = 2;
const TAG_GATHER: u32 = 3;
const TAG_BITS: u32 = 16;

impl Waiting {
    /// The strategy of this process.
    #[inline]
    pub fn chosen() -> Self {
        match CHOSEN.load(Ordering::Relaxed) {
            TAG_LOOK => Self::Look,
            TAG_SPIN => Self::Spin,
            TAG_SLEEP => Self::Sleep,
            word => Self::Gather { ms: (word >> TAG_BITS) as u16 },
        }
    }

    /// Sets the strategy of this process, from each thread's next wait on.
    pub fn choose(self) {
        let word = match self {
            Self::Look => TAG_LOOK,
            Self::Spin => TAG_SPIN,
            Self::Sleep => TAG_SLEEP,
            Self::Gather { ms } => TAG_GATHER | (u32::from(ms) << TAG_BITS),
        };
        CHOSEN.store(word, Ordering::Relaxed);
    }
}
