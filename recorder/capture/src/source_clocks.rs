//! Notices the writers of a topic whose source times are far from the recorder's clock.
//!
//! The distance between a sample's source time and its reception time is its *skew*. A large skew
//! gets one warning for each writer.
//!
//! A sample is *late* if it is dated long before its reception. Retention must count its age from
//! the reception, or would delete it too soon. Rows of tables and samples in simulated time do not
//! keep their real reception times, so the store is told of the late ones separately.

use std::collections::HashSet;

use tidewire_idl::{Guid, SampleInfo};
use tidewire_store::{Store, TableName};

const MINUTE_NS: u64 = 60_000_000_000;
const DAY_NS: u64 = 24 * 60 * MINUTE_NS;

/// Latency and the drift of a clock that is set stay below this.
const MAX_SKEW_NS: u64 = MINUTE_NS;

/// A durable writer sends its history with the times at which it was written. Only an unset clock
/// makes that older than this.
const MAX_HISTORY_AGE_NS: u64 = 365 * DAY_NS;

/// No more writers of one topic are named, so that a program that keeps restarting does not fill
/// the log.
const MAX_WARNED_WRITERS: usize = 64;

/// The sources with wrong clocks on one topic.
pub(crate) struct SourceClocks {
    topic: String,
    /// Whether the topic's samples become rows of a table.
    has_rows: bool,
    warned_writers: HashSet<Guid>,
    /// Spares the lookup in `warned_writers` for all samples of a writer but the first.
    last_skewed_writer: Option<Guid>,
    /// The source times of the late samples that the store does not know of yet.
    late_times: Vec<i64>,
    /// The latest reception time of a late sample.
    last_received: i64,
}

impl SourceClocks {
    pub fn new(topic: &str, has_rows: bool) -> Self {
        Self {
            topic: topic.to_owned(),
            has_rows,
            warned_writers: HashSet::new(),
            last_skewed_writer: None,
            late_times: Vec::new(),
            last_received: 0,
        }
    }

    /// Looks at a sample that still has its real reception time. With `is_simulated`, the recording
    /// will have another.
    #[inline]
    pub fn observe(&mut self, info: &SampleInfo, is_durable: bool, is_simulated: bool) {
        if info.reception_time.abs_diff(info.source_time) > MAX_SKEW_NS {
            self.observe_skewed(info, is_durable, is_simulated);
        }
    }

    fn observe_skewed(&mut self, info: &SampleInfo, is_durable: bool, is_simulated: bool) {
        let is_late = info.source_time < info.reception_time;
        if is_late && (self.has_rows || is_simulated) {
            self.late_times.push(info.source_time);
            self.last_received = self.last_received.max(info.reception_time);
        }

        let skew = info.reception_time.abs_diff(info.source_time);
        let may_be_history = is_late && is_durable && skew <= MAX_HISTORY_AGE_NS;
        if may_be_history || self.last_skewed_writer == Some(info.writer) {
            return;
        }

        self.last_skewed_writer = Some(info.writer);
        if self.warned_writers.len() < MAX_WARNED_WRITERS && self.warned_writers.insert(info.writer)
        {
            self.warn(&info.point, skew, is_late);
        }
    }

    fn warn(&self, source: &str, skew_ns: u64, is_late: bool) {
        let topic = &self.topic;
        let skew = if skew_ns < 2 * DAY_NS {
            format!("{} min", skew_ns / MINUTE_NS)
        } else {
            format!("{} days", skew_ns / DAY_NS)
        };

        if is_late {
            tracing::warn!(
                "topic {topic:?}: the samples of {source:?} are dated {skew} before their reception, from which retention \
                 counts their age; unless they were delayed or replayed, set the clock of that source"
            );
        } else {
            tracing::warn!(
                "topic {topic:?}: the samples of {source:?} are dated {skew} after their reception; \
                 set the clock of that source, or that of this host"
            );
        }
    }

    /// Tells the store of the late samples since the last call.
    pub fn report_late_rows(&mut self, store: &Store, table: &TableName) {
        if !self.late_times.is_empty() {
            store.note_late_rows(table, &self.late_times, self.last_received);
            self.late_times.clear();
        }
    }
}
