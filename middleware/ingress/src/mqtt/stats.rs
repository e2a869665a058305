//! The counters and the state of one broker, beside the counters that every endpoint has.
//!
//! Publishers repeat their mistakes with every message, so this also keeps the log short: a problem
//! is logged when it is new, and after that only counted.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::Serialize;

use crate::stats::EndpointStats;

/// Publishers choose the names, so advice on further members is only counted.
const MAX_ADVISED_MEMBERS: usize = 100;

/// Declares each counter together with its name in reports, so that the two lists stay in step.
macro_rules! counters {
    ($($variant:ident $name:literal,)*) => {
        /// The counters; `docs/reference/mqtt.md` explains them.
        #[derive(Clone, Copy, Debug)]
        pub(super) enum BrokerCounter { $($variant,)* }

        const COUNTER_NAMES: &[&str] = &[$($name,)*];
    };
}

counters! {
    Rows "rows",
    Ignored "ignored",
    Redelivered "redelivered",
    RetainedAgain "retained_again",
    SameTime "same_time",
    ShiftedRows "shifted_rows",
    BadValues "bad_values",
    NonNumbers "non_numbers",
    NotUtf8 "not_utf8",
    Quarantined "quarantined",
    UnclearLayouts "unclear_layouts",
    UnreadableTimes "unreadable_times",
    TimesWithoutZone "times_without_zone",
    ResentRows "resent_rows",
    DroppedRows "dropped_rows",
    DamagedBytes "damaged_bytes",
    LostSessions "lost_sessions",
    NullMetrics "null_metrics",
    TransientMetrics "transient_metrics",
    UnsupportedMetrics "unsupported_metrics",
    UnknownMetrics "unknown_metrics",
    SequenceGaps "sequence_gaps",
    StaleDeaths "stale_deaths",
    RebirthRequests "rebirth_requests",
}

/// The state of one broker at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct BrokerReport {
    /// The URL of the broker, without credentials and filter.
    pub broker: String,
    pub client_id: String,
    /// The folder of its buffer.
    pub buffer: String,
    /// The protocol version of the last connection.
    pub version: Option<&'static str>,
    /// The topic filters that the broker has accepted.
    pub subscribed: Vec<String>,
    /// Why no messages are taken now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// What the broker has refused or limited.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The part of the buffer from the oldest row that no recorder has confirmed.
    pub waiting_bytes: u64,
    /// Whether some of those rows have no recorder now.
    pub awaits_recorder: bool,
    /// The counters by name. Those that are zero are left out.
    pub counts: BTreeMap<&'static str, u64>,
}

/// The live counterpart of a [`BrokerReport`], which the threads of the broker share.
#[derive(Debug, Default)]
pub(crate) struct BrokerStats {
    /// The URL of the broker, without credentials and filter.
    pub(super) name: String,
    pub(super) endpoint: Arc<EndpointStats>,
    /// The next report, except for its `broker` and `counts`.
    pub(super) state: Mutex<BrokerReport>,
    counts: [AtomicU64; COUNTER_NAMES.len()],
    has_tried: AtomicBool,
    /// The tables and paths that advice has been logged for.
    advised: Mutex<HashSet<(String, String)>>,
}

impl BrokerStats {
    pub fn new(name: String, endpoint: Arc<EndpointStats>) -> Self {
        Self { name, endpoint, ..Self::default() }
    }

    /// Whether the first attempt to subscribe is over.
    pub fn has_tried(&self) -> bool {
        self.has_tried.load(Ordering::Acquire)
    }

    /// Sets why no messages are taken, and logs each change. Every attempt to subscribe that is not
    /// fatal ends here, so this also sets [`Self::has_tried`].
    pub(super) fn set_problem(&self, problem: Option<String>) {
        let previous = std::mem::replace(&mut self.state.lock().problem, problem.clone());
        if problem != previous {
            match problem {
                Some(problem) => tracing::warn!("{}: {problem}", self.name),
                None => tracing::warn!("{}: taking messages again", self.name),
            }
        }
        self.has_tried.store(true, Ordering::Release);
    }

    pub(super) fn add(&self, counter: BrokerCounter, amount: u64) {
        self.counts[counter as usize].fetch_add(amount, Ordering::Relaxed);
    }

    /// Adds to a counter, and logs `text` when the counter first leaves zero.
    pub(super) fn add_and_warn(
        &self,
        counter: BrokerCounter,
        amount: u64,
        text: impl FnOnce() -> String,
    ) {
        if amount == 0 {
            return;
        }
        let previous = self.counts[counter as usize].fetch_add(amount, Ordering::Relaxed);
        if previous == 0 {
            // The text may quote a publisher, so it is cut and escaped.
            let text = tidewire_line::shown(text());
            let name = COUNTER_NAMES[counter as usize];
            tracing::warn!("{}: {text}; counted as `{name}`", self.name);
        }
    }

    /// Counts a message in which a failed reading was written as a word.
    pub(super) fn add_non_number(&self, topic: &str) {
        self.add_and_warn(BrokerCounter::NonNumbers, 1, || {
            format!("`{topic}` has a value such as `nan`, which counts as missing")
        });
    }

    /// Counts a member of a payload whose meaning is unclear, and logs the advice once for each
    /// table and path.
    pub(super) fn advise(&self, table: &str, path: &str, text: impl FnOnce() -> String) {
        self.add(BrokerCounter::UnclearLayouts, 1);
        let mut advised = self.advised.lock();
        if advised.len() < MAX_ADVISED_MEMBERS && advised.insert((table.into(), path.into())) {
            tracing::warn!("{}: {}", self.name, tidewire_line::shown(text()));
        }
    }

    /// Sets what the broker has granted, and logs the warnings that are new.
    pub(super) fn set_subscribed(&self, filters: Vec<String>, warnings: Vec<String>) {
        let mut state = self.state.lock();
        for warning in warnings.iter().filter(|warning| !state.warnings.contains(warning)) {
            tracing::warn!("{}: {warning}", self.name);
        }
        state.subscribed = filters;
        state.warnings = warnings;

        // `set_problem` takes the same lock.
        drop(state);
        self.set_problem(None);
    }

    pub fn report(&self) -> BrokerReport {
        let counts = self.counts.iter().map(|count| count.load(Ordering::Relaxed));
        BrokerReport {
            broker: self.name.clone(),
            counts: COUNTER_NAMES
                .iter()
                .copied()
                .zip(counts)
                .filter(|(_, amount)| *amount > 0)
                .collect(),
            ..self.state.lock().clone()
        }
    }
}
