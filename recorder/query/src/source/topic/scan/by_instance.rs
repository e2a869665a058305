//! Appends the rows of a block that is ordered by instance.

use std::ops::Range;

use datafusion::common::exec_err;
use datafusion::error::Result;
use tidewire_store::{Chunk, InstanceReader, Leaf, PageLeaves};

use super::{Job, LeafNames, mean_payload_bytes};
use crate::source::Run;
use crate::source::topic::batch::Selection;

/// The rows of a page that are in the scan's time range.
struct PageRuns {
    /// `None` if the batches have no columns.
    leaves: Option<PageLeaves>,
    /// The rows, unless all are in the range.
    picked: Option<Vec<u32>>,
    /// Each instance that has rows, and where they end among those in the range.
    runs: Vec<(u32, usize)>,
}

impl PageRuns {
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
            let runs = instances.map(|it| (it as u32, index.rows_of(it).end - page.rows.start));
            return Some(Self { leaves, picked: None, runs: runs.collect() });
        }
        let leaves = reader.page(number, names.unwrap_or_default())?;
        let mut picked = Vec::new();
        let mut runs = Vec::new();
        for instance in page.instances.clone() {
            let Range { start, end } = reader.rows_in_range(number, instance, &leaves.times);
            if start < end {
                picked.extend(start as u32..end as u32);
                runs.push((instance as u32, picked.len()));
            }
        }
        Some(Self { leaves: Some(leaves), picked: Some(picked), runs })
    }

    fn selection(&self) -> Selection<'_> {
        match &self.picked {
            Some(rows) => Selection::Rows(rows),
            None => Selection::Range(0..self.runs.last().map_or(0, |(_, end)| *end)),
        }
    }
}

impl Job<'_> {
    /// Appends the `end_rows` of a block, or else those that may pass the filters. `None` if the block has to be read as any other,
    /// and else whether more rows are wanted.
    pub(super) fn read_by_instance(
        &mut self,
        chunk: &Chunk,
        names: Option<&LeafNames<'_>>,
        end_rows: Option<Vec<u32>>,
    ) -> Result<Option<bool>> {
        if end_rows.as_ref().is_some_and(Vec::is_empty) {
            return Ok(Some(true));
        }
        if end_rows.is_none() && !self.selector.has_filters() && !self.keys.needs_samples() {
            return self.read_unsummarised_pages(chunk, names);
        }
        let Some(reader) = self.topic.snapshot.by_instance(chunk) else { return Ok(None) };
        match (end_rows.or_else(|| self.selector.filtered_rows(&reader)), names) {
            (Some(rows), _) => self.append_rows(chunk, &reader, &rows, names),
            (None, Some(names)) => self.append_runs(chunk, &reader, names),
            (None, None) => Ok(None),
        }
    }

    /// Offers the summary of each page to the sink, and appends the other pages. `None` if it takes no summary.
    fn read_unsummarised_pages(
        &mut self,
        chunk: &Chunk,
        names: Option<&LeafNames<'_>>,
    ) -> Result<Option<bool>> {
        if !self.sink.takes_summaries() {
            return Ok(None);
        }
        let Some(reader) = self.topic.snapshot.by_instance(chunk) else { return Ok(None) };
        let Some(summaries) = self.summaries.of_pages(chunk, &reader) else { return Ok(None) };
        let mut needed = Vec::new();
        for (page, summary) in reader.index().pages().iter().zip(&summaries) {
            if !self.sink.offer(summary)? {
                needed.push(page.rows.start as u32..page.rows.end as u32);
            }
        }
        if needed.len() == summaries.len() {
            return Ok(None);
        }
        let rows: Vec<u32> = needed.into_iter().flatten().collect();
        match self.append_rows(chunk, &reader, &rows, names)? {
            Some(wants_more) => Ok(Some(wants_more)),
            // IMPORTANT: the sink may have counted the other pages, so the whole block must not be read in their place.
            None => exec_err!("a block of {} could not be read", chunk.topic().name),
        }
    }

    /// Appends some rows in time order.
    fn append_rows(
        &mut self,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
        rows: &[u32],
        names: Option<&LeafNames<'_>>,
    ) -> Result<Option<bool>> {
        if rows.is_empty() {
            return Ok(Some(true));
        }
        if let Some(names) = names
            && let Some(leaves) = reader.leaves(rows, &names.all)
        {
            return self.fill(chunk, &leaves, names.first_key).map(Some);
        }
        reader.samples(rows).map(|samples| self.push(&samples, None)).transpose()
    }

    /// Appends all rows as they are stored, if the sink wants a run for each instance.
    fn append_runs(
        &mut self,
        chunk: &Chunk,
        reader: &InstanceReader<'_>,
        names: &LeafNames<'_>,
    ) -> Result<Option<bool>> {
        let index = reader.index();
        let (value_names, key_names) = names.all.split_at(names.first_key);
        // Under fewer keys, a group has several instances, and its rows stay in time order.
        let keys = index.key_leaves(key_names).filter(|keys| keys.len() == index.keys().len());
        let Some(keys) = keys else { return Ok(None) };
        if self.is_ordered {
            return Ok(None);
        }
        let value_names = self.rows.needs_samples().then_some(value_names);
        // All pages are read first, since a damaged one makes the caller start again.
        let pages = (0..index.pages().len()).filter(|page| self.selector.may_hold(reader, *page));
        let pages = pages.map(|page| PageRuns::read(chunk, reader, page, value_names));
        let Some(pages) = pages.collect::<Option<Vec<_>>>() else { return Ok(None) };
        for page in &pages {
            if !self.append_page(chunk, page, &keys)? {
                return Ok(Some(false));
            }
        }
        Ok(Some(true))
    }

    fn append_page(&mut self, chunk: &Chunk, page: &PageRuns, keys: &[&Leaf]) -> Result<bool> {
        let mut rows = page.selection();
        let mut appended = 0;
        let mut instances = Vec::new();
        while rows.len() > 0 {
            let some = rows.take(self.free_rows());
            let batch_start = self.rows.rows();
            match &page.leaves {
                Some(leaves) => self.rows.fill(chunk.point(), &leaves.times, &leaves.values, &some),
                None => self.rows.count(some.len()),
            }
            // A run that does not fit into the batch goes on in the next one.
            let first_run = page.runs.partition_point(|(_, end)| *end <= appended);
            instances.clear();
            for (instance, end) in &page.runs[first_run..] {
                let end = some.len().min(end - appended);
                instances.push(*instance);
                Run::close(&mut self.runs, self.series, batch_start + end);
                if end == some.len() {
                    break;
                }
            }
            self.keys.fill(chunk.point(), &[], keys, &Selection::Rows(&instances));
            appended += some.len();
            if !self.added(some.len(), some.len() * mean_payload_bytes(chunk))? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
