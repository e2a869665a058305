//! Appends the rows of a block that is ordered by instance.
//!
//! Such a block, or *chunk*, has an index of its keys, and stores its samples by key in *pages*.
//! Each page has statistics, and a *leaf*, or column, for each primitive member. That allows three
//! shortcuts: reading only some rows, summarising pages, and passing on each instance as one *run*
//! of a batch. See `docs/decisions/0036-blocks-by-instance.md`.

use std::ops::Range;

use datafusion::common::exec_err;
use datafusion::error::Result;
use tidewire_store::{Chunk, InstanceReader, Leaf, PageLeaves};

use super::reader::{InstanceRead, LeafNames, TopicPartitionReader};
use crate::source::SeriesRun;
use crate::source::topic::batch::{SampleSelection, mean_payload_bytes};

/// The rows of a page that are in the scan's time range.
struct PageRuns {
    /// `None` if the batches have no columns.
    leaves: Option<PageLeaves>,
    /// The rows of the page that are in the range. `None` if all are.
    picked: Option<Vec<u32>>,
    /// One run for each instance that has such rows.
    runs: Vec<InstanceRun>,
}

struct InstanceRun {
    instance: u32,
    /// Where the instance's rows end among those that are in the range.
    end: usize,
}

impl PageRuns {
    /// Reads the named leaves of the page with this number. `None` if that fails.
    fn read(
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
        number: usize,
        names: Option<&[&str]>,
    ) -> Option<Self> {
        let index = reader.index();
        let page = &index.pages()[number];
        if chunk.is_whole() {
            let leaves = match names {
                Some(names) => Some(reader.page(number, names)?),
                None => None,
            };
            let instances = page.instances.clone();
            let runs = instances.map(|instance| InstanceRun {
                instance: instance as u32,
                end: index.rows_of(instance).end - page.rows.start,
            });
            return Some(Self { leaves, picked: None, runs: runs.collect() });
        }

        // The time range cuts the chunk, so the times are needed even if no column is.
        let leaves = reader.page(number, names.unwrap_or_default())?;
        let mut picked = Vec::new();
        let mut runs = Vec::new();
        for instance in page.instances.clone() {
            let Range { start, end } = reader.rows_in_range(number, instance, &leaves.times);
            if start < end {
                picked.extend(start as u32..end as u32);
                runs.push(InstanceRun { instance: instance as u32, end: picked.len() });
            }
        }
        Some(Self { leaves: Some(leaves), picked: Some(picked), runs })
    }

    fn selection(&self) -> SampleSelection<'_> {
        match &self.picked {
            Some(rows) => SampleSelection::Rows(rows),
            None => SampleSelection::Range(0..self.runs.last().map_or(0, |run| run.end)),
        }
    }
}

impl TopicPartitionReader<'_> {
    /// Appends the `end_rows` of a chunk, which can be the first or last of their instance. Without
    /// them it appends the rows that may pass the filters.
    pub(super) fn read_by_instance(
        &mut self,
        chunk: &Chunk,
        names: Option<&LeafNames<'_>>,
        end_rows: Option<Vec<u32>>,
    ) -> Result<InstanceRead> {
        if end_rows.as_ref().is_some_and(Vec::is_empty) {
            return Ok(InstanceRead::Done { wants_more: true });
        }
        if end_rows.is_none() && !self.selector.has_filters() && !self.run_keys.has_columns() {
            return self.read_unsummarised_pages(chunk, names);
        }
        let Some(reader) = self.topic.snapshot.by_instance(chunk) else {
            return Ok(InstanceRead::Declined);
        };
        if let Some(rows) = end_rows.or_else(|| self.selector.filtered_rows(&reader)) {
            return self.append_rows(chunk, &reader, &rows, names);
        }
        match names {
            Some(names) => self.append_runs(chunk, &reader, names),
            None => Ok(InstanceRead::Declined),
        }
    }

    /// Offers the summary of each page to the sink, and appends the pages whose rows it needs.
    fn read_unsummarised_pages(
        &mut self,
        chunk: &Chunk,
        names: Option<&LeafNames<'_>>,
    ) -> Result<InstanceRead> {
        if !self.sink.takes_summaries() {
            return Ok(InstanceRead::Declined);
        }
        let Some(reader) = self.topic.snapshot.by_instance(chunk) else {
            return Ok(InstanceRead::Declined);
        };
        let Some(summaries) = self.summarizer.of_pages(chunk, &reader) else {
            return Ok(InstanceRead::Declined);
        };

        let mut needed = Vec::new();
        for (page, summary) in reader.index().pages().iter().zip(&summaries) {
            if !self.sink.offer(summary)? {
                needed.push(page.rows.start as u32..page.rows.end as u32);
            }
        }
        if needed.len() == summaries.len() {
            return Ok(InstanceRead::Declined);
        }

        let rows: Vec<u32> = needed.into_iter().flatten().collect();
        match self.append_rows(chunk, &reader, &rows, names)? {
            done @ InstanceRead::Done { .. } => Ok(done),
            // IMPORTANT: the sink may have counted the other pages, so the whole block must not be
            // read in their place.
            InstanceRead::Declined => {
                exec_err!("a block of {} could not be read", chunk.topic().name)
            }
        }
    }

    /// Appends some rows in time order.
    fn append_rows(
        &mut self,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
        rows: &[u32],
        names: Option<&LeafNames<'_>>,
    ) -> Result<InstanceRead> {
        if rows.is_empty() {
            return Ok(InstanceRead::Done { wants_more: true });
        }
        if let Some(names) = names
            && let Some(leaves) = reader.leaves(rows, &names.all)
        {
            let wants_more = self.append_leaves(chunk, &leaves, names.first_key_leaf)?;
            return Ok(InstanceRead::Done { wants_more });
        }
        let Some(samples) = reader.samples(rows) else { return Ok(InstanceRead::Declined) };
        let wants_more = self.append_samples(&samples, None)?;
        Ok(InstanceRead::Done { wants_more })
    }

    /// Appends all rows as they are stored, if the sink wants a run for each instance.
    fn append_runs(
        &mut self,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
        names: &LeafNames<'_>,
    ) -> Result<InstanceRead> {
        let index = reader.index();
        let (value_names, key_names) = names.all.split_at(names.first_key_leaf);
        // If the sink asks for only some key members, a run has several instances, and its rows
        // must stay in time order.
        let keys = index.key_leaves(key_names).filter(|keys| keys.len() == index.keys().len());
        let Some(keys) = keys else { return Ok(InstanceRead::Declined) };
        if self.is_ordered {
            return Ok(InstanceRead::Declined);
        }

        let value_names = self.batch.has_columns().then_some(value_names);
        // All pages are read first, since a damaged one makes the caller start again.
        let pages =
            (0..index.pages().len()).filter(|page| self.selector.page_may_hold(reader, *page));
        let pages = pages.map(|page| PageRuns::read(chunk, reader, page, value_names));
        let Some(pages) = pages.collect::<Option<Vec<_>>>() else {
            return Ok(InstanceRead::Declined);
        };

        for page in &pages {
            if !self.append_page(chunk, page, &keys)? {
                return Ok(InstanceRead::Done { wants_more: false });
            }
        }
        Ok(InstanceRead::Done { wants_more: true })
    }

    /// Appends a page with a run for each instance. `keys` has one row for each instance of the
    /// chunk. Returns whether more rows are wanted.
    fn append_page(&mut self, chunk: &Chunk, page: &PageRuns, keys: &[&Leaf]) -> Result<bool> {
        let mut rows = page.selection();
        let mut appended = 0;
        let mut instances = Vec::new();
        while rows.len() > 0 {
            let portion = rows.take(self.free_rows());
            let batch_start = self.batch.rows();
            match &page.leaves {
                Some(leaves) => {
                    self.batch.fill(chunk.point(), &leaves.times, &leaves.values, &portion)
                }
                None => self.batch.add_empty_rows(portion.len()),
            }

            // A run that does not fit into the batch goes on in the next one.
            let first_run = page.runs.partition_point(|run| run.end <= appended);
            instances.clear();
            for InstanceRun { instance, end } in &page.runs[first_run..] {
                let end = portion.len().min(end - appended);
                instances.push(*instance);
                SeriesRun::close(&mut self.runs, self.series, batch_start + end);
                if end == portion.len() {
                    break;
                }
            }
            self.run_keys.fill(chunk.point(), &[], keys, &SampleSelection::Rows(&instances));

            appended += portion.len();
            if !self.account_for(portion.len(), portion.len() * mean_payload_bytes(chunk))? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
