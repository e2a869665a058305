//! The last samples of latched topics, such as `/tf_static` or a map.
//!
//! A *latched* topic hands its last samples to readers that join late, however old they are. So a
//! replay that starts after them has to send them, and retention has to keep them.

use std::collections::VecDeque;

use tidewire_idl::{Guid, InstanceState, Sample};

use super::StoreReader;
use crate::base::StoreError;
use crate::catalog::TopicMeta;

/// The deepest history of a latched topic: retention keeps this many samples of one collection
/// point, and replay sends them to late joiners.
pub const MAX_LATCHED_DEPTH: u32 = 64;

/// Collects the last sample of each writer, or a `T` that stands for it. An imported channel of a
/// bag may stand for several writers, so it keeps as many samples as its history says.
pub struct Latest<T> {
    /// How many samples an imported channel keeps.
    depth: usize,
    /// The kept samples with their writers, the oldest first.
    pub all: VecDeque<(Guid, T)>,
}

impl<T> Latest<T> {
    pub fn new(meta: &TopicMeta) -> Self {
        let deepest = meta.offers().all().iter().filter_map(|qos| qos.history.depth()).max();
        Self { depth: deepest.unwrap_or(1) as usize, all: VecDeque::new() }
    }

    /// Takes the next sample in time order. `sample` is called only for one that has data.
    pub fn push(&mut self, writer: Guid, state: InstanceState, sample: impl FnOnce() -> T) {
        match state {
            InstanceState::Alive => self.all.push_back((writer, sample())),
            InstanceState::Disposed => self.all.clear(),
            InstanceState::Unregistered => {}
        }

        let depth = if writer.is_imported() { self.depth } else { 1 };
        let is_from_writer = |(kept_writer, _): &(Guid, T)| *kept_writer == writer;
        let writer_count = self.all.iter().filter(|kept| is_from_writer(kept)).count();
        if writer_count > depth
            && let Some(oldest) = self.all.iter().position(is_from_writer)
        {
            self.all.remove(oldest);
        } else if self.all.len() > MAX_LATCHED_DEPTH as usize {
            self.all.pop_front();
        }
    }
}

impl StoreReader {
    /// The last samples of each writer of a topic with times in `start..end`. Damaged blocks are
    /// left out.
    ///
    /// # Errors
    /// [`StoreError::UnknownTopic`].
    pub fn latest(
        &self,
        topic: &TopicMeta,
        start: Option<i64>,
        end: Option<i64>,
    ) -> Result<Vec<Sample>, StoreError> {
        let mut latest = Latest::new(topic);
        if !topic.is_latched() {
            latest.depth = 1;
        }
        for (_, sample) in self.merged_at(&[&topic.name], None, start, end)?.flatten() {
            latest.push(sample.info.writer, sample.info.state, || sample);
        }
        Ok(latest.all.into_iter().map(|(_, sample)| sample).collect())
    }
}
