//! The topics of the soak test: small and large, plain and serialised, with and without history.

use std::time::Duration;

use tidewire_qos::{Durability, History, Qos, Reliability};

/// `max_blocking_time` of every RELIABLE writer.
pub const MAX_BLOCKING: Duration = Duration::from_secs(1);

/// Samples of each writer that late joiners of `event` get.
pub const EVENT_DEPTH: u32 = 64;

/// Instances each writer of `state` has.
pub const STATE_INSTANCES: u64 = 4;

/// The capacity of a reader's queue, unless its role sets one.
const DEFAULT_QUEUE: u32 = 4096;

/// Precedes the pattern in a [`SampleForm::Bytes`] payload: CDR, little-endian.
pub const CDR_HEADER: [u8; 4] = [0, 1, 0, 0];

/// How samples are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleForm {
    /// 64 bytes, filled on loan; the loan is held for a while.
    Plain,
    /// 1 MiB, filled on loan.
    Large,
    /// Copied payloads, with their minimum and maximum size in bytes.
    Bytes { min_len: usize, max_len: usize },
    /// Instances of a keyed type, of which the last value counts.
    State,
}

/// One topic.
#[derive(Clone, Debug)]
pub struct Topic {
    pub name: &'static str,
    pub form: SampleForm,
    pub qos: Qos,
    /// Interval between the samples of one writer.
    pub period: Duration,
}

impl Topic {
    fn new(name: &'static str, form: SampleForm, mut qos: Qos, period: Duration) -> Self {
        if qos.reliability.is_reliable() {
            qos.reliability = Reliability::Reliable { max_blocking_time: MAX_BLOCKING.into() };
        }
        Self { name, form, qos, period }
    }

    pub fn is_reliable(&self) -> bool {
        self.qos.reliability.is_reliable()
    }

    pub fn is_durable(&self) -> bool {
        self.qos.durability > Durability::Volatile
    }

    /// Whether every sample counts, rather than the last of each instance.
    pub fn is_stream(&self) -> bool {
        self.form != SampleForm::State
    }

    /// The readers' QoS. They keep all samples of a stream, since a history depth would drop some.
    pub fn reader_qos(&self, queue: Option<u32>) -> Qos {
        let mut qos = self.qos.clone();
        if self.is_stream() {
            qos.history = History::KeepAll;
            qos.resource_limits.max_samples = Some(queue.unwrap_or(DEFAULT_QUEUE));
        }
        qos
    }
}

/// All topics. Statistics refer to them by index.
pub fn topics() -> Vec<Topic> {
    let every_ms = Duration::from_millis;
    let bytes = |min_len, max_len| SampleForm::Bytes { min_len, max_len };
    let best_effort = Qos { reliability: Reliability::BestEffort, ..Qos::reliable() };
    let event = Qos { history: History::KeepLast(EVENT_DEPTH), ..Qos::event() };
    let state = Qos { history: History::KeepLast(1), ..Qos::event() };

    vec![
        Topic::new("soak/plain", SampleForm::Plain, Qos::reliable(), every_ms(25)),
        Topic::new("soak/fast", bytes(64, 64), best_effort, every_ms(20)),
        Topic::new("soak/page", bytes(4096, 4096), Qos::reliable(), every_ms(50)),
        Topic::new("soak/text", bytes(4000, 12_000), Qos::reliable(), every_ms(100)),
        Topic::new("soak/large", SampleForm::Large, Qos::reliable(), every_ms(2000)),
        Topic::new("soak/event", bytes(200, 200), event, every_ms(200)),
        Topic::new("soak/state", SampleForm::State, state, every_ms(100)),
    ]
}
