//! Reads one partition of a topic into Arrow batches, chunk by chunk.
//!
//! A *chunk* is a block of samples of one collection point. Each takes the cheapest way that works:
//!
//! 1. It is skipped, if its statistics rule it out or the sink takes its summary.
//! 2. Its rows are only counted, if no column is read.
//! 3. Some of its instances are picked, if it is ordered by key: see `by_instance`.
//! 4. It is copied from its *leaves*, the stored columns of its primitive members.
//! 5. Its samples are decoded one by one.
//!
//! A batch is divided into *runs*: rows in time order that have the same point, and the same values
//! in those key columns that the sink asks for.

use std::sync::atomic::Ordering;

use datafusion::error::{DataFusionError, Result};
use tidewire_idl::{InstanceState, Sample};
use tidewire_store::{Chunk, Chunks, SharedLeaves, StoreError};

use super::select::RowSelector;
use crate::source::topic::batch::{
    BATCH_MEMORY, SampleSelection, TopicBatchBuilder, mean_payload_bytes,
};
use crate::source::topic::context::TopicContext;
use crate::source::topic::earlier_types::{EarlierType, EarlierTypes};
use crate::source::topic::instances::{GroupedRows, group_numbers};
use crate::source::topic::summary::ChunkSummarizer;
use crate::source::{BatchSink, SeriesRun};

pub(super) fn external(error: StoreError) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}

/// The leaves that a scan reads: those of its columns, then those of the keys of its runs.
pub(super) struct LeafNames<'a> {
    pub all: Vec<&'a str>,
    pub first_key_leaf: usize,
}

/// The outcome of an attempt to read a chunk by instance.
pub(super) enum InstanceRead {
    Done {
        wants_more: bool,
    },
    /// Nothing was appended, and the chunk has to be read like any other.
    Declined,
}

pub(super) struct TopicPartitionReader<'a> {
    pub topic: &'a TopicContext,
    pub selector: RowSelector<'a>,
    pub summarizer: ChunkSummarizer<'a>,
    earlier_types: EarlierTypes,
    /// Whether the rows of each collection point must stay in time order.
    pub is_ordered: bool,
    /// The rest of the scan's limit.
    rows_left: usize,
    /// The payload bytes in the current batch.
    batch_bytes: usize,
    pub batch: TopicBatchBuilder,
    /// A row for each run of the batch, if the sink wants runs by key.
    pub run_keys: TopicBatchBuilder,
    /// The number of the current chunk's collection point.
    pub series: u32,
    pub runs: Vec<SeriesRun>,
    pub sink: &'a mut dyn BatchSink,
}

/// The methods that read, append or send rows return whether more rows are wanted.
impl<'a> TopicPartitionReader<'a> {
    pub fn new(
        topic: &'a TopicContext,
        selector: RowSelector<'a>,
        columns: &'a [usize],
        is_ordered: bool,
        limit: Option<usize>,
        sink: &'a mut dyn BatchSink,
    ) -> Self {
        Self {
            topic,
            selector,
            summarizer: ChunkSummarizer::new(topic, columns),
            earlier_types: EarlierTypes::default(),
            is_ordered,
            rows_left: limit.unwrap_or(usize::MAX),
            batch_bytes: 0,
            batch: TopicBatchBuilder::new(&topic.layout, columns),
            run_keys: TopicBatchBuilder::new(&topic.layout, sink.run_keys()),
            series: 0,
            runs: Vec::new(),
            sink,
        }
    }

    pub fn read(&mut self, chunks: Chunks) -> Result<bool> {
        let topic = self.topic;
        let values = self.batch.leaf_names(&topic.layout);
        let keys = self.run_keys.leaf_names(&topic.layout);
        let names = values.as_ref().zip(keys.as_ref()).map(|(values, keys)| LeafNames {
            all: values.iter().chain(keys).map(|name| &**name).collect(),
            first_key_leaf: values.len(),
        });

        let diagnostics = &topic.snapshot.diagnostics;
        let chunks = chunks.filter_map(|chunk| diagnostics.skip_damaged(chunk).transpose());
        let Some(wanted) = self.sink.wanted_ends() else {
            for chunk in chunks {
                if !self.read_chunk(&chunk.map_err(external)?, names.as_ref(), None)? {
                    return Ok(false);
                }
            }
            return Ok(true);
        };

        // The sink needs only the first or last rows of each instance. Finding them takes the list
        // of all chunks.
        let chunks: Vec<Chunk> = chunks.collect::<Result<_, _>>().map_err(external)?;
        for (chunk, end_rows) in chunks.iter().zip(self.selector.end_rows(&chunks, wanted)) {
            if !self.read_chunk(chunk, names.as_ref(), end_rows)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// `names` is `None` if the columns need whole samples. With `end_rows`, only those rows of the
    /// chunk are wanted.
    fn read_chunk(
        &mut self,
        chunk: &Chunk,
        names: Option<&LeafNames<'_>>,
        end_rows: Option<Vec<u32>>,
    ) -> Result<bool> {
        if self.rows_left == 0 || self.sink.is_closed() {
            return Ok(false);
        }
        if !self.selector.chunk_may_hold(chunk)
            || (end_rows.is_none() && self.offer_summary(chunk)?)
        {
            return Ok(true);
        }
        self.close_run();
        self.series = self.summarizer.series(chunk);

        if chunk.is_whole() && !self.batch.has_columns() && !self.run_keys.has_columns() {
            let count = (chunk.header().alive as usize).min(self.rows_left);
            self.batch.add_empty_rows(count);
            return self.account_for(count, 0);
        }

        let topic = self.topic;
        if let Some(earlier_type) = self.earlier_types.of(&topic.layout, chunk.topic()).cloned() {
            return self.read_samples(chunk, Some(&earlier_type));
        }
        if chunk.is_by_instance()
            && let InstanceRead::Done { wants_more } =
                self.read_by_instance(chunk, names, end_rows)?
        {
            return Ok(wants_more);
        }

        // With payloads below this size, the row count alone ends a batch. Lists are often longer,
        // and slow to read from samples.
        let max_payload_bytes = if self.batch.has_lists() {
            usize::MAX
        } else {
            (BATCH_MEMORY.bytes() - 1) / self.sink.batch_rows()
        };
        if let Some(names) = names
            && let Some(leaves) = topic.snapshot.shared_leaves(chunk, &names.all, max_payload_bytes)
        {
            return self.append_leaves(chunk, &leaves, names.first_key_leaf);
        }
        self.read_samples(chunk, None)
    }

    fn read_samples(&mut self, chunk: &Chunk, earlier_type: Option<&EarlierType>) -> Result<bool> {
        let diagnostics = &self.topic.snapshot.diagnostics;
        let samples = diagnostics.skip_damaged(chunk.samples()).map_err(external)?;
        self.append_samples(&samples.unwrap_or_default(), earlier_type)
    }

    /// How many rows to append next: at least one.
    pub fn free_rows(&self) -> usize {
        self.sink.batch_rows().saturating_sub(self.batch.rows()).max(1).min(self.rows_left)
    }

    /// Sends the last batch, and reports the samples that did not decode.
    pub fn finish(mut self) -> Result<()> {
        if self.batch.rows() > 0 {
            self.send()?;
        }

        let diagnostics = &self.topic.snapshot.diagnostics;
        let undecodable = self.batch.undecodable().max(self.run_keys.undecodable());
        self.topic.undecodable.fetch_add(undecodable, Ordering::Relaxed);
        if undecodable > 0 {
            // A worker cannot return warnings, so the coordinator must run the query itself.
            diagnostics.report_if_strict("some samples did not decode");
        }
        diagnostics.check()
    }

    /// Counts rows that were added to the batch, and sends it if it is full.
    pub fn account_for(&mut self, rows: usize, bytes: usize) -> Result<bool> {
        self.rows_left -= rows;
        self.batch_bytes += bytes;
        if self.rows_left == 0 {
            return Ok(false);
        }
        let is_full =
            self.batch.rows() >= self.sink.batch_rows() || self.batch_bytes >= BATCH_MEMORY.bytes();
        if is_full { self.send() } else { Ok(true) }
    }

    fn send(&mut self) -> Result<bool> {
        self.close_run();
        self.batch_bytes = 0;
        let batch = self.batch.finish()?;
        let keys = self.run_keys.finish()?;
        self.sink.send(batch, &std::mem::take(&mut self.runs), keys.columns())
    }

    fn close_run(&mut self) {
        SeriesRun::close(&mut self.runs, self.series, self.batch.rows());
    }

    /// Appends the data samples. If the sink wants runs by key, each sample is a run of its own.
    pub fn append_samples(
        &mut self,
        samples: &[Sample],
        earlier_type: Option<&EarlierType>,
    ) -> Result<bool> {
        for sample in samples.iter().filter(|sample| sample.info.state == InstanceState::Alive) {
            self.batch.push(sample, earlier_type);
            if self.run_keys.has_columns() {
                self.run_keys.push(sample, earlier_type);
                self.close_run();
            }
            if !self.account_for(1, sample.payload.len())? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Appends a chunk's rows from its leaves. Those of the keys begin at `first_key_leaf`.
    pub fn append_leaves(
        &mut self,
        chunk: &Chunk,
        leaves: &SharedLeaves,
        first_key_leaf: usize,
    ) -> Result<bool> {
        let (values, keys) = leaves.values.split_at(first_key_leaf);
        let sample_bytes = mean_payload_bytes(chunk);
        let by_key = self.run_keys.has_columns().then(|| {
            GroupedRows::new(&group_numbers(keys, leaves.times.len()), leaves.rows.clone())
        });
        let runs = match &by_key {
            Some(grouped) => grouped.iter().map(SampleSelection::Rows).collect(),
            None => vec![SampleSelection::Range(leaves.rows.clone())],
        };

        for mut rows in runs {
            while rows.len() > 0 {
                let portion = rows.take(self.free_rows());
                self.batch.fill(chunk.point(), &leaves.times, values, &portion);
                if by_key.is_some() {
                    let first_row = portion.clone().take(1);
                    self.run_keys.fill(chunk.point(), &leaves.times, keys, &first_row);
                    self.close_run();
                }
                if !self.account_for(portion.len(), portion.len() * sample_bytes)? {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Offers the chunk's summary to the sink. Returns whether it was taken in place of the rows.
    fn offer_summary(&mut self, chunk: &Chunk) -> Result<bool> {
        if self.sink.takes_summaries()
            && let Some(summary) = self.summarizer.of(chunk)
        {
            return self.sink.offer(&summary);
        }
        Ok(false)
    }
}
