//! Reads rows series by series.

use std::ops::{ControlFlow, Range};

use super::piece::Open;
use super::plan::Segment;
use super::{Fail, Layer, Piece, TableView, Take, Want};
use crate::cells::Cells;
use crate::error::TableError;
use crate::part::ColumnStats;
use crate::run::{Run, Span, combine_in_slices, within};

impl TableView {
    /// Passes rows to `take`, series by series.
    ///
    /// # Errors
    /// A file cannot be read or is damaged. No row of the affected block was passed on.
    pub fn read(&self, want: &Want<'_>, take: &mut Take<'_>) -> Result<(), TableError> {
        self.read_or(want, take, &mut Err)
    }

    /// As [`Self::read`], but skips damaged columns and blocks. Older rows that a damaged block had overwritten reappear. Each damage
    /// is reported to `damaged` at least once.
    pub fn read_past_damage(
        &self,
        want: &Want<'_>,
        take: &mut Take<'_>,
        damaged: &mut dyn FnMut(TableError),
    ) {
        let result = self.read_or(want, take, &mut |error| {
            damaged(error);
            Ok(())
        });
        debug_assert!(result.is_ok(), "no error ends it");
    }

    /// Passes on the statistics of each block that has them, as [`Piece::known`]. It reads no file.
    pub fn read_statistics(&self, want: &Want<'_>, take: &mut dyn FnMut(u32, &Piece<'_>)) {
        for series in want.series {
            for group in self.segments(*series, &want.times) {
                if let [segment] = &group[..]
                    && let Some((rows, known)) = self.known(segment, want)
                {
                    let times = &[segment.min, segment.max];
                    take(*series, &Piece { times, rows: 0..rows, cells: &[], known: Some(&known) });
                }
            }
        }
    }

    fn read_or(
        &self,
        want: &Want<'_>,
        take: &mut Take<'_>,
        fail: &mut Fail<'_>,
    ) -> Result<(), TableError> {
        // Series that follow one another often share a block.
        let mut open: Vec<Option<Open<'_>>> = self.layers.iter().map(|_| None).collect();
        for series in want.series {
            let mut groups = self.segments(*series, &want.times);
            if want.newest_first {
                groups.reverse();
            }
            for group in groups {
                if self.group(*series, &group, want, &mut open, take, fail)?.is_break() {
                    break;
                }
            }
        }
        Ok(())
    }

    fn group<'a>(
        &'a self,
        series: u32,
        group: &[Segment],
        want: &Want<'_>,
        open: &mut [Option<Open<'a>>],
        take: &mut Take<'_>,
        fail: &mut Fail<'_>,
    ) -> Result<ControlFlow<()>, TableError> {
        if let ([segment], Some(together)) = (group, want.together)
            && let Some((rows, known)) = self.known(segment, want)
            && together(&(segment.min..=segment.max))
        {
            let times = [segment.min, segment.max];
            let piece = Piece { times: &times, rows: 0..rows, cells: &[], known: Some(&known) };
            if take(series, &piece).is_continue() {
                return Ok(ControlFlow::Continue(()));
            }
        }
        let [segment] = group else {
            return self.overlapping(series, group, want, open, take, fail);
        };
        let rows = self.open(series, segment, want, &mut open[segment.layer], fail)?;
        Ok(match rows.is_empty() {
            true => ControlFlow::Continue(()),
            false => self.emit(series, segment.layer, rows, want, open, take),
        })
    }

    /// Merges segments whose times may overlap.
    fn overlapping<'a>(
        &'a self,
        series: u32,
        group: &[Segment],
        want: &Want<'_>,
        open: &mut [Option<Open<'a>>],
        take: &mut Take<'_>,
        fail: &mut Fail<'_>,
    ) -> Result<ControlFlow<()>, TableError> {
        let mut order: Vec<&Segment> = group.iter().collect();
        // The later layer wins.
        order.sort_by_key(|segment| (segment.layer, segment.min));
        let mut runs = Vec::with_capacity(order.len());
        let (together, arrival) = self.merge_fields(want.fields);
        for segment in order {
            let rows = self.open(series, segment, want, &mut open[segment.layer], fail)?;
            if !rows.is_empty() {
                let block = segment.block.map(|(block, _)| block);
                let numbers = arrival.map(|column| self.column(segment.layer, block, column, fail));
                let numbers = numbers.transpose()?.flatten();
                let numbers = numbers.as_deref().map(|cells| (want.fields.len() as u32, cells));
                runs.extend(self.copy(series, segment.layer, rows, open, numbers));
            }
        }
        let runs: Vec<&Run> = runs.iter().collect();
        let merged = combine_in_slices(&runs, &want.times, &together);
        Ok(in_wanted_order(merged.iter().filter(|run| !run.is_empty()), want, |run| {
            let cells = by_field(run.columns.iter().map(|(index, cells)| (*index, cells)), want);
            let piece = Piece { times: &run.times, rows: 0..run.len(), cells: &cells, known: None };
            take(series, &piece)
        }))
    }

    /// Opens a segment unless it is open, and finds the rows of a series in it.
    fn open<'a>(
        &'a self,
        series: u32,
        segment: &Segment,
        want: &Want<'_>,
        open: &mut Option<Open<'a>>,
        fail: &mut Fail<'_>,
    ) -> Result<Range<usize>, TableError> {
        let block = segment.block.map(|(block, _)| block);
        if open.as_ref().is_none_or(|open| open.block != block) {
            let mut rows = None;
            let mut slices = Vec::new();
            let read = match (&self.layers[segment.layer], block) {
                (Layer::Part(part), Some(block)) => part.block_rows(block).map(Some),
                _ => Ok(None),
            };
            match read {
                Ok(read) => {
                    rows = read;
                    slices = self.slices(segment.layer, block, want.fields, fail)?;
                }
                Err(error) => fail(error)?,
            }
            *open = Some(Open { block, rows, slices });
        }
        Ok(match (&self.layers[segment.layer], open, segment.block) {
            (Layer::Run(run), ..) => run.rows(series, &want.times),
            (_, Some(Open { rows: Some(rows), .. }), Some((_, own))) => {
                let start = if own == 0 { 0 } else { rows.ends[own - 1] as usize };
                within(&rows.times, start..rows.ends[own] as usize, &want.times)
            }
            _ => 0..0,
        })
    }

    fn times<'s>(&'s self, layer: usize, open: &'s [Option<Open<'_>>]) -> &'s [i64] {
        match (&self.layers[layer], &open[layer]) {
            (Layer::Run(run), _) => &run.times,
            (_, Some(Open { rows: Some(rows), .. })) => &rows.times,
            _ => &[],
        }
    }

    fn emit(
        &self,
        series: u32,
        layer: usize,
        rows: Range<usize>,
        want: &Want<'_>,
        open: &[Option<Open<'_>>],
        take: &mut Take<'_>,
    ) -> ControlFlow<()> {
        let times = self.times(layer, open);
        let Some(open) = &open[layer] else { return ControlFlow::Continue(()) };
        in_wanted_order(open.slices_of(rows), want, |(slice, rows)| {
            let cells = slice.cells.iter().map(|(index, cells)| (*index, &**cells));
            let cells = by_field(cells, want);
            let times = &times[rows.clone()];
            take(series, &Piece { times, rows: slice.cells_of(&rows), cells: &cells, known: None })
        })
    }

    /// Copies rows of a series. The columns are numbered as the requested fields, and `more` is a column that follows them.
    fn copy(
        &self,
        series: u32,
        layer: usize,
        rows: Range<usize>,
        open: &[Option<Open<'_>>],
        more: Option<(u32, &Cells)>,
    ) -> Vec<Run> {
        let times = self.times(layer, open);
        let Some(open) = &open[layer] else { return Vec::new() };
        let mut runs = Vec::with_capacity(1);
        for (slice, rows) in open.slices_of(rows) {
            let own = slice.cells.iter();
            let own = own.map(|(index, cells)| (*index, copy_of(cells, slice.cells_of(&rows))));
            let more = more.map(|(index, cells)| (index, copy_of(cells, rows.clone())));
            runs.push(Run {
                spans: vec![Span { series, start: 0, end: rows.len() as u32 }],
                times: times[rows.clone()].to_vec(),
                columns: own.chain(more).collect(),
            });
        }
        runs
    }

    /// The row count and the statistics of all requested fields, for a block of one series that is within the range.
    fn known(&self, segment: &Segment, want: &Want<'_>) -> Option<(usize, Vec<ColumnStats<'_>>)> {
        let (Layer::Part(part), Some((block, _))) = (&self.layers[segment.layer], segment.block)
        else {
            return None;
        };
        let inside = want.times.contains(&segment.min) && want.times.contains(&segment.max);
        if !inside || part.block_series(block).len() != 1 {
            return None;
        }
        let nothing = ColumnStats { count: 0, least: None, most: None, sum: 0.0 };
        let known = want.fields.iter().map(|field| {
            let field = self.field(*field);
            let [column] = field.columns[..] else { return None };
            let is_stored = self.conversion(field, column).is_none();
            is_stored.then(|| part.known(block, column).unwrap_or(nothing))
        });
        Some((part.block_len(block) as usize, known.collect::<Option<_>>()?))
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
    want: &Want<'_>,
) -> Vec<Option<&'a Cells>> {
    let mut all = vec![None; want.fields.len()];
    for (index, cells) in present {
        // The arrival numbers of a merge come after the fields.
        if let Some(place) = all.get_mut(index as usize) {
            *place = Some(cells);
        }
    }
    all
}

/// Visits pieces that ascend in time, the newest first if that is wanted.
fn in_wanted_order<T>(
    mut pieces: impl DoubleEndedIterator<Item = T>,
    want: &Want<'_>,
    visit: impl FnMut(T) -> ControlFlow<()>,
) -> ControlFlow<()> {
    if want.newest_first { pieces.rev().try_for_each(visit) } else { pieces.try_for_each(visit) }
}
