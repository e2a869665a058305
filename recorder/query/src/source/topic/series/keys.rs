//! Maps samples to their series.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_idl::{KeyHash, Sample};
use tidewire_store::{Leaf, TopicMeta};

use super::TopicSeries;
use crate::output::cell;
use crate::source::topic::Topic;
use crate::source::topic::batch::{BatchBuilder, Selection};
use crate::source::topic::instances::{groups, put_values};
use crate::source::topic::schema::Variants;

/// Decodes the key of each instance once.
pub(super) struct Keys<'t> {
    topic: &'t Topic,
    builder: BatchBuilder,
    variants: Variants,
    /// By description of the type and hash of the key.
    by_hash: HashMap<(*const TopicMeta, KeyHash), Option<usize>>,
    /// By the key's values, for the topic's present type.
    by_value: HashMap<Vec<u8>, Option<usize>>,
}

impl<'t> Keys<'t> {
    pub(super) fn new(measurement: &'t TopicSeries) -> Self {
        let topic = &*measurement.topic;
        let builder = BatchBuilder::of(&topic.layout, &measurement.keys);
        let (by_hash, by_value) = (HashMap::new(), HashMap::new());
        Self { topic, builder, variants: Variants::default(), by_hash, by_value }
    }

    pub(super) fn leaves(&self) -> Option<Vec<&'t str>> {
        self.builder.leaves(&self.topic.layout)
    }

    /// Whether samples with this description are of the topic's present type.
    pub(super) fn is_present_type(&mut self, recorded: &Arc<TopicMeta>) -> bool {
        self.variants.of(&self.topic.layout, recorded).is_none()
    }

    /// Applies `number` to the tags of each sample, given the key leaves of a block of the present type.
    pub(super) fn numbers(
        &mut self,
        point: &str,
        times: &[i64],
        keys: &[Leaf],
        number: &mut dyn FnMut(Vec<String>) -> Option<usize>,
    ) -> Vec<Option<usize>> {
        let mut found: Vec<Option<Option<usize>>> = Vec::new();
        let groups = groups(keys, times.len());
        let of = |(row, group): (usize, u32)| {
            let group = group as usize;
            if found.len() <= group {
                found.resize(group + 1, None);
            }
            *found[group].get_or_insert_with(|| {
                let mut values = Vec::new();
                put_values(keys, row, &mut values);
                if let Some(by_hash) = self.by_value.get(&values) {
                    return *by_hash;
                }
                self.builder.fill(point, times, keys, &Selection::Rows(&[row as u32]));
                let found = self.built_tags().and_then(&mut *number);
                self.by_value.insert(values, found);
                found
            })
        };
        groups.into_iter().enumerate().map(of).collect()
    }

    /// Applies `number` to the sample's tags. `None` also if the sample does not decode.
    pub(super) fn number(
        &mut self,
        sample: &Sample,
        recorded: &Arc<TopicMeta>,
        number: &mut dyn FnMut(Vec<String>) -> Option<usize>,
    ) -> Option<usize> {
        // It is zero where the type was not known when the sample was recorded.
        let hash = Some(sample.info.key).filter(|hash| *hash != KeyHash::default());
        let key = hash.map(|hash| (Arc::as_ptr(recorded), hash));
        if let Some(by_hash) = key.and_then(|key| self.by_hash.get(&key)) {
            return *by_hash;
        }
        let found = number(self.tags(sample, recorded)?);
        if let Some(key) = key {
            self.by_hash.insert(key, found);
        }
        found
    }

    /// Samples whose key was wanted and did not decode.
    pub(super) fn undecodable(&self) -> u64 {
        self.builder.undecodable()
    }

    fn tags(&mut self, sample: &Sample, recorded: &Arc<TopicMeta>) -> Option<Vec<String>> {
        let before = self.builder.undecodable();
        self.builder.push(sample, self.variants.of(&self.topic.layout, recorded));
        self.built_tags().filter(|_| self.builder.undecodable() == before)
    }

    fn built_tags(&mut self) -> Option<Vec<String>> {
        let batch = self.builder.finish().ok()?;
        let tag = |at| cell(&batch, at, 0).text().into_owned();
        Some((0..batch.num_columns()).map(tag).collect())
    }
}
