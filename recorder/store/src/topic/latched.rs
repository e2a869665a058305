//! The last samples of latched topics, such as `/tf_static` or a map. They are state, so retention keeps them.

use std::collections::VecDeque;

use tidewire_idl::{Guid, InstanceState, Sample};

use crate::block::encode::{Sealed, encode};
use crate::block::rows::Rows;
use crate::samples::{Block, SampleFile, unpack};
use crate::store::state::Shared;
use crate::tables::index::Kind;
use crate::{StoreError, StoreReader, TopicMeta};

/// The depth of a latched topic's history: so many samples of one collection point are retained, and replayed to late readers.
pub const MAX_LATCHED_DEPTH: u32 = 64;

/// The last sample of each writer. A channel of a bag may stand for several writers, so it keeps as many as its history says.
struct Latest<T> {
    depth: usize,
    all: VecDeque<(Guid, T)>,
}

impl<T> Latest<T> {
    fn new(meta: &TopicMeta) -> Self {
        let depths = meta.offers().all().iter().filter_map(|qos| qos.history.depth()).max();
        Self { depth: depths.unwrap_or(1) as usize, all: VecDeque::new() }
    }

    fn push(&mut self, writer: Guid, state: InstanceState, sample: impl FnOnce() -> T) {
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

impl Shared {
    /// New blocks with the latched samples in those blocks of a file that expire. A series with later samples has none.
    pub fn latched(
        &self,
        file: &SampleFile,
        expires: &dyn Fn(&Block) -> bool,
    ) -> Vec<(u32, Sealed)> {
        let mut kept = Vec::new();
        for series in &file.directory.series {
            let meta =
                self.state.lock().topics.get(series.topic as usize).map(|it| it.meta.clone());
            let last = file
                .directory
                .of(series.id)
                .max_by_key(|at| file.directory.blocks[*at].header.max_time);
            let Some((meta, at)) = meta.zip(last) else { continue };
            let block = &file.directory.blocks[at];
            if !expires(block)
                || !meta.is_latched()
                || self.has_later(series.id, block.header.max_time)
            {
                continue;
            }
            let (plan, mut latest) = (self.plan_of(series.id), Latest::new(&meta));
            // A damaged block expires as any other.
            let Ok(rows) = file.rows(at, plan.as_deref()) else { continue };
            unpack(&rows, series.id, &block.header, |head, payload| {
                latest.push(head.writer, head.state, || (*head, payload.to_vec()));
            });
            let mut rest = Rows::new(series.id, (0, 0));
            latest.all.iter().for_each(|(_, (head, payload))| rest.push(head, payload));
            kept.extend((rest.len() > 0).then(|| (series.id, encode(&rest, plan.as_deref()))));
        }
        kept
    }

    fn has_later(&self, series: u32, time: i64) -> bool {
        let listed = self.index.lock().listing.parts.clone();
        let later =
            listed.into_iter().filter(|entry| entry.kind == Kind::Samples && entry.max > time);
        let mut files = later.filter_map(|entry| SampleFile::open(&self.dir, entry, false).ok());
        files.any(|file| file.totals.iter().any(|total| total.series == series && total.max > time))
    }
}
