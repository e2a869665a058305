//! The last samples of latched topics, such as `/tf_static` or a map.

use std::collections::VecDeque;

use tidewire_idl::{Guid, InstanceState, Sample};

use super::StoreReader;
use crate::base::StoreError;
use crate::catalog::TopicMeta;

/// The deepest history of a latched topic: retention keeps this many samples of one collection point, and replay sends them to late
/// joiners.
pub const MAX_LATCHED_DEPTH: u32 = 64;

/// The last sample of each writer. A channel of a bag may stand for several writers, so it keeps as many as its history says.
pub struct Latest<T> {
    depth: usize,
    pub all: VecDeque<(Guid, T)>,
}

impl<T> Latest<T> {
    pub fn new(meta: &TopicMeta) -> Self {
        let depths = meta.offers().all().iter().filter_map(|qos| qos.history.depth()).max();
        Self { depth: depths.unwrap_or(1) as usize, all: VecDeque::new() }
    }

    pub fn push(&mut self, writer: Guid, state: InstanceState, sample: impl FnOnce() -> T) {
        match state {
            InstanceState::Alive => self.all.push_back((writer, sample())),
            InstanceState::Disposed => self.all.clear(),
            InstanceState::Unregistered => {}
        }
        let depth = if writer.is_imported() { self.depth } else { 1 };
        let own = || (0..self.all.len()).filter(|at| self.all[*at].0 == writer);
        let oldest = if own().count() > depth {
            own().next()
        } else {
            (self.all.len() > MAX_LATCHED_DEPTH as usize).then_some(0)
        };
        oldest.map(|at| self.all.remove(at));
    }
}

impl StoreReader {
    /// The last samples of each writer of a topic between two times, the second exclusive. What is damaged is left out.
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
