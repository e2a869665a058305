//! Reads the rows of a view, series by series.
//!
//! A *segment* is the rows of one series in one layer: in a run, or in a block of a file. Segments
//! that overlap in time form a *group*. Each group is passed on in the cheapest way that fits:
//!
//! 1. as the statistics of a block, which need no I/O
//! 2. as the cells of a single segment, which need no copy
//! 3. as a merged copy of several segments, in which later layers overwrite earlier ones

use std::ops::{ControlFlow, Range};

use super::piece::LoadedRows;
use super::plan::{Segment, SegmentGroups};
use super::{Layer, OnReadError, Piece, ReadRequest, TableView, Take};
use crate::cells::Cells;
use crate::error::TableError;
use crate::part::{BlockRows, ColumnStats};
use crate::run::{Run, Span, combine_in_slices, within};

impl TableView {
    /// Passes rows to `take`, series by series.
    ///
    /// # Errors
    /// A file cannot be read or is damaged. No row of the affected block was passed on.
    pub fn read(&self, request: &ReadRequest<'_>, take: &mut Take<'_>) -> Result<(), TableError> {
        self.read_with(request, take, &mut |error| Err(error))
    }

    /// Reads like [`Self::read`], but skips damaged columns and blocks. Older rows that a damaged
    /// block had overwritten reappear. Each damage is reported to `damaged` at least once.
    pub fn read_past_damage(
        &self,
        request: &ReadRequest<'_>,
        take: &mut Take<'_>,
        damaged: &mut dyn FnMut(TableError),
    ) {
        let result = self.read_with(request, take, &mut |error| {
            damaged(error);
            Ok(())
        });
        debug_assert!(result.is_ok(), "no error ends it");
    }

    /// Passes on the statistics of each block that has them, as [`Piece::known`]. It reads no file.
    pub fn read_statistics(
        &self,
        request: &ReadRequest<'_>,
        take: &mut dyn FnMut(u32, &Piece<'_>),
    ) {
        let mut groups = SegmentGroups::default();
        for series in request.series {
            groups.find(self, *series, &request.times);
            for group in groups.iter() {
                if let [segment] = group
                    && let Some(statistics) = self.statistics(segment, request)
                {
                    take(*series, &statistics.as_piece());
                }
            }
        }
    }

    fn read_with(
        &self,
        request: &ReadRequest<'_>,
        take: &mut Take<'_>,
        on_error: &mut OnReadError<'_>,
    ) -> Result<(), TableError> {
        let loaded = self.layers.iter().map(|_| None).collect();
        let mut scan = ViewScan { view: self, request, on_error, loaded };
        let mut groups = SegmentGroups::default();
        for series in request.series {
            groups.find(self, *series, &request.times);
            if request.newest_first {
                groups.reverse();
            }
            for group in groups.iter() {
                if scan.read_group(*series, group, take)?.is_break() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// The statistics that can stand for a segment. It must be a whole block within the wanted
    /// times, and each wanted field must be a single column that needs no conversion.
    fn statistics(
        &self,
        segment: &Segment,
        request: &ReadRequest<'_>,
    ) -> Option<BlockStatistics<'_>> {
        const NO_VALUES: ColumnStats<'_> =
            ColumnStats { count: 0, least: None, most: None, sum: 0.0 };
        let Layer::Part(part) = &self.layers[segment.layer] else { return None };
        let block = segment.block?;
        let times = [segment.min_time, segment.max_time];
        let is_within_times = times.iter().all(|time| request.times.contains(time));
        if !is_within_times || part.block_series(block).len() != 1 {
            return None;
        }

        let mut fields = Vec::new();
        for index in request.fields {
            let field = self.field(*index);
            let [column] = field.columns[..] else { return None };
            if self.conversion(field, column).is_some() {
                return None;
            }
            fields.push(part.known(block, column).unwrap_or(NO_VALUES));
        }
        Some(BlockStatistics { times, row_count: part.block_len(block) as usize, fields })
    }
}

struct BlockStatistics<'a> {
    /// The first and the last time.
    times: [i64; 2],
    row_count: usize,
    fields: Vec<ColumnStats<'a>>,
}

impl BlockStatistics<'_> {
    fn as_piece(&self) -> Piece<'_> {
        Piece { times: &self.times, rows: 0..self.row_count, cells: &[], known: Some(&self.fields) }
    }
}

/// A read in progress.
struct ViewScan<'a> {
    view: &'a TableView,
    request: &'a ReadRequest<'a>,
    on_error: &'a mut OnReadError<'a>,
    /// What was loaded last from each layer. Series that follow one another often share a block.
    loaded: Vec<Option<LoadedRows<'a>>>,
}

impl<'a> ViewScan<'a> {
    /// Passes a group to `take`. `Break` means that the reader wants no more of this series.
    fn read_group(
        &mut self,
        series: u32,
        group: &[Segment],
        take: &mut Take<'_>,
    ) -> Result<ControlFlow<()>, TableError> {
        let [segment] = group else { return self.read_overlapping(series, group, take) };

        if let Some(accepts_statistics) = self.request.together
            && let Some(statistics) = self.view.statistics(segment, self.request)
            && accepts_statistics(&(segment.min_time..=segment.max_time))
        {
            // A reader that answers statistics with `Break` wants the rows after all.
            let flow = take(series, &statistics.as_piece());
            if flow.is_continue() {
                return Ok(flow);
            }
        }

        self.ensure_loaded(segment)?;
        let rows = self.wanted_rows(series, segment);
        if rows.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        Ok(self.pass_on(series, segment.layer, rows, take))
    }

    /// Merges segments whose times may overlap, and passes the result to `take`.
    fn read_overlapping(
        &mut self,
        series: u32,
        group: &[Segment],
        take: &mut Take<'_>,
    ) -> Result<ControlFlow<()>, TableError> {
        let request = self.request;
        let merge = self.view.merge_fields(request.fields);
        let mut oldest_first: Vec<&Segment> = group.iter().collect();
        oldest_first.sort_by_key(|segment| (segment.layer, segment.min_time));

        let mut copies = Vec::with_capacity(oldest_first.len());
        for segment in oldest_first {
            self.ensure_loaded(segment)?;
            let rows = self.wanted_rows(series, segment);
            if rows.is_empty() {
                continue;
            }
            // An event table needs its arrival numbers to keep rows of one time apart.
            let arrivals = match merge.extra_arrival_column {
                Some(column) => {
                    self.view.column(segment.layer, segment.block, column, self.on_error)?
                }
                None => None,
            };
            copies.extend(self.copy_rows(series, segment.layer, rows, arrivals.as_deref()));
        }

        let copies: Vec<&Run> = copies.iter().collect();
        let merged = combine_in_slices(&copies, &request.times, &merge.field_of_columns);
        Ok(in_wanted_order(merged.iter().filter(|run| !run.is_empty()), request, |run| {
            let cells = by_field(run.columns.iter().map(|(index, cells)| (*index, cells)), request);
            let piece = Piece { times: &run.times, rows: 0..run.len(), cells: &cells, known: None };
            take(series, &piece)
        }))
    }

    fn ensure_loaded(&mut self, segment: &Segment) -> Result<(), TableError> {
        let Segment { layer, block, .. } = *segment;
        if self.loaded[layer].as_ref().is_none_or(|loaded| loaded.block != block) {
            self.loaded[layer] = Some(self.load(layer, block)?);
        }
        Ok(())
    }

    /// Loads the wanted fields of a run or block. A damaged block that is skipped has no rows.
    fn load(&mut self, layer: usize, block: Option<usize>) -> Result<LoadedRows<'a>, TableError> {
        let mut loaded = LoadedRows { block, block_rows: None, slices: Vec::new() };
        if let Layer::Part(part) = &self.view.layers[layer]
            && let Some(block) = block
        {
            match part.block_rows(block) {
                Ok(rows) => loaded.block_rows = Some(rows),
                Err(error) => {
                    (self.on_error)(error)?;
                    return Ok(loaded);
                }
            }
        }
        loaded.slices = self.view.slices(layer, block, self.request.fields, self.on_error)?;
        Ok(loaded)
    }

    /// The rows of a loaded segment that are within the wanted times.
    fn wanted_rows(&self, series: u32, segment: &Segment) -> Range<usize> {
        if let Layer::Run(run) = &self.view.layers[segment.layer] {
            return run.rows(series, &self.request.times);
        }
        let Some(block) = self.loaded_block(segment.layer) else { return 0..0 };
        let position = segment.series_in_block;
        let start = if position == 0 { 0 } else { block.ends[position - 1] as usize };
        within(&block.times, start..block.ends[position] as usize, &self.request.times)
    }

    fn loaded_block(&self, layer: usize) -> Option<&BlockRows> {
        self.loaded[layer].as_ref()?.block_rows.as_deref()
    }

    /// The times of all rows that are loaded from a layer.
    fn loaded_times(&self, layer: usize) -> &[i64] {
        match &self.view.layers[layer] {
            Layer::Run(run) => &run.times,
            Layer::Part(_) => self.loaded_block(layer).map_or(&[], |block| &block.times),
        }
    }

    /// Passes loaded rows to `take` without copying them.
    fn pass_on(
        &self,
        series: u32,
        layer: usize,
        rows: Range<usize>,
        take: &mut Take<'_>,
    ) -> ControlFlow<()> {
        let times = self.loaded_times(layer);
        let Some(loaded) = &self.loaded[layer] else { return ControlFlow::Continue(()) };
        in_wanted_order(loaded.slices_of(rows), self.request, |(slice, rows)| {
            let present = slice.cells.iter().map(|(index, cells)| (*index, &**cells));
            let cells = by_field(present, self.request);
            let times = &times[rows.clone()];
            take(series, &Piece { times, rows: slice.cells_of(&rows), cells: &cells, known: None })
        })
    }

    /// Copies loaded rows into runs. Their columns are numbered by their position among the wanted
    /// fields, and `arrivals` follows those.
    fn copy_rows(
        &self,
        series: u32,
        layer: usize,
        rows: Range<usize>,
        arrivals: Option<&Cells>,
    ) -> Vec<Run> {
        let times = self.loaded_times(layer);
        let Some(loaded) = &self.loaded[layer] else { return Vec::new() };
        let arrival_index = self.request.fields.len() as u32;

        let mut runs = Vec::with_capacity(1);
        for (slice, rows) in loaded.slices_of(rows) {
            let fields = slice
                .cells
                .iter()
                .map(|(index, cells)| (*index, copy_of(cells, slice.cells_of(&rows))));
            let arrivals = arrivals.map(|cells| (arrival_index, copy_of(cells, rows.clone())));
            runs.push(Run {
                spans: vec![Span { series, start: 0, end: rows.len() as u32 }],
                times: times[rows.clone()].to_vec(),
                columns: fields.chain(arrivals).collect(),
            });
        }
        runs
    }
}

fn copy_of(cells: &Cells, rows: Range<usize>) -> Cells {
    let mut copy = Cells::with_capacity(cells.kind(), rows.len());
    copy.extend(cells, rows);
    copy
}

/// The cells of each wanted field, given those that exist with their indices.
fn by_field<'a>(
    present: impl Iterator<Item = (u32, &'a Cells)>,
    request: &ReadRequest<'_>,
) -> Vec<Option<&'a Cells>> {
    let mut by_field = vec![None; request.fields.len()];
    for (index, cells) in present {
        // The arrival numbers of a merge come after the fields.
        if let Some(slot) = by_field.get_mut(index as usize) {
            *slot = Some(cells);
        }
    }
    by_field
}

/// Visits pieces that ascend in time, the newest first if that is wanted.
fn in_wanted_order<T>(
    mut pieces: impl DoubleEndedIterator<Item = T>,
    request: &ReadRequest<'_>,
    visit: impl FnMut(T) -> ControlFlow<()>,
) -> ControlFlow<()> {
    if request.newest_first { pieces.rev().try_for_each(visit) } else { pieces.try_for_each(visit) }
}
