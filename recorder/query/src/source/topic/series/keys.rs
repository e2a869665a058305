//! Maps the samples of one collection point to their InfluxQL series.
//!
//! The tags of a series are the point and the key members, as text. The caller supplies a function,
//! `resolve`, that finds the series for some tags. Its result is cached for each instance.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_idl::{KeyHash, Sample};
use tidewire_store::{Leaf, TopicMeta};

use crate::output::cell;
use crate::source::topic::batch::{SampleSelection, TopicBatchBuilder};
use crate::source::topic::context::TopicContext;
use crate::source::topic::earlier_types::EarlierTypes;
use crate::source::topic::instances::{group_numbers, write_key};

/// Returns the number of the series with these tag values, or `None` if it is not wanted.
type ResolveSeries<'a> = dyn FnMut(Vec<String>) -> Option<usize> + 'a;

/// Decodes the key of each instance once.
pub(super) struct KeyDecoder<'t> {
    topic: &'t TopicContext,
    /// This decodes the tags of one sample at a time.
    builder: TopicBatchBuilder,
    earlier_types: EarlierTypes,
    /// The series of whole samples, by the description of their type and the hash of their key.
    by_hash: HashMap<(*const TopicMeta, KeyHash), Option<usize>>,
    /// The series of samples that are read from leaves, by the values of their key.
    by_value: HashMap<Vec<u8>, Option<usize>>,
}

impl<'t> KeyDecoder<'t> {
    pub(super) fn new(topic: &'t TopicContext, tag_columns: &[usize]) -> Self {
        Self {
            topic,
            builder: TopicBatchBuilder::new(&topic.layout, tag_columns),
            earlier_types: EarlierTypes::default(),
            by_hash: HashMap::new(),
            by_value: HashMap::new(),
        }
    }

    /// The leaves, or stored columns, that [`Self::series_of_rows`] needs of a block.
    pub(super) fn leaf_names(&self) -> Option<Vec<&'t str>> {
        self.builder.flat_leaf_names(&self.topic.layout)
    }

    /// Whether samples with this description are of the topic's present type.
    pub(super) fn is_present_type(&mut self, recorded: &Arc<TopicMeta>) -> bool {
        self.earlier_types.of(&self.topic.layout, recorded).is_none()
    }

    /// The series of each sample of a block of the present type, given the leaves of its keys.
    pub(super) fn series_of_rows(
        &mut self,
        point: &str,
        times: &[i64],
        keys: &[Leaf],
        resolve: &mut ResolveSeries<'_>,
    ) -> Vec<Option<usize>> {
        // The samples of a group have the same key, so only the first of each is looked up.
        let mut resolved: Vec<Option<Option<usize>>> = Vec::new();
        let mut series_of_rows = Vec::with_capacity(times.len());
        for (row, group) in group_numbers(keys, times.len()).into_iter().enumerate() {
            let group = group as usize;
            if resolved.len() <= group {
                resolved.resize(group + 1, None);
            }
            let series = resolved[group]
                .get_or_insert_with(|| self.series_of_row(point, times, keys, row, resolve));
            series_of_rows.push(*series);
        }
        series_of_rows
    }

    fn series_of_row(
        &mut self,
        point: &str,
        times: &[i64],
        keys: &[Leaf],
        row: usize,
        resolve: &mut ResolveSeries<'_>,
    ) -> Option<usize> {
        let mut key = Vec::new();
        write_key(keys, row, &mut key);
        if let Some(series) = self.by_value.get(&key) {
            return *series;
        }
        self.builder.fill(point, times, keys, &SampleSelection::Rows(&[row as u32]));
        let series = self.take_tags().and_then(resolve);
        self.by_value.insert(key, series);
        series
    }

    /// The series of a whole sample. It is also `None` if the sample does not decode.
    pub(super) fn series_of_sample(
        &mut self,
        sample: &Sample,
        recorded: &Arc<TopicMeta>,
        resolve: &mut ResolveSeries<'_>,
    ) -> Option<usize> {
        // The hash is zero if the type was not known when the sample was recorded.
        if sample.info.key == KeyHash::default() {
            return resolve(self.tags(sample, recorded)?);
        }
        let key = (Arc::as_ptr(recorded), sample.info.key);
        if let Some(series) = self.by_hash.get(&key) {
            return *series;
        }
        let series = resolve(self.tags(sample, recorded)?);
        self.by_hash.insert(key, series);
        series
    }

    /// Samples whose key was wanted and did not decode.
    pub(super) fn undecodable(&self) -> u64 {
        self.builder.undecodable()
    }

    fn tags(&mut self, sample: &Sample, recorded: &Arc<TopicMeta>) -> Option<Vec<String>> {
        let before = self.builder.undecodable();
        self.builder.push(sample, self.earlier_types.of(&self.topic.layout, recorded));
        // The row has to leave the builder even if the sample did not decode.
        let tags = self.take_tags();
        if self.builder.undecodable() == before { tags } else { None }
    }

    /// Takes the builder's only row, as text.
    fn take_tags(&mut self) -> Option<Vec<String>> {
        let batch = self.builder.finish().ok()?;
        let tag = |column| cell(&batch, column, 0).text().into_owned();
        Some((0..batch.num_columns()).map(tag).collect())
    }
}
