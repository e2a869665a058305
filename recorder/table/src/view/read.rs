//! Reads rows series by series.

use std::ops::{ControlFlow, Range};

use super::piece::Open;
use super::plan::Segment;
use super::{Fail, Layer, Piece, TableView, Take, Want};
use crate::cells::Cells;
use crate::error::TableError;
use crate::part::ColumnStats;
use crate::run::{Run, Span, combine_fields, within};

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
            false => self.emit(series, segment.layer, rows, open, take),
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
                runs.push(self.copy(series, segment.layer, rows, open, numbers.as_deref()));
            }
        }
        let runs: Vec<&Run> = runs.iter().collect();
        let all = combine_fields(&runs, &want.times, &together);
        if all.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        let cells: Vec<Option<&Cells>> =
            (0..want.fields.len() as u32).map(|field| all.column(field)).collect();
        let piece = Piece { times: &all.times, rows: 0..all.len(), cells: &cells, known: None };
        Ok(take(series, &piece))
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
            let (mut rows, mut cells) = (None, Vec::new());
            let read = match (&self.layers[segment.layer], block) {
                (Layer::Part(part), Some(block)) => part.block_rows(block).map(Some),
                _ => Ok(None),
            };
            match read {
                Ok(read) => {
                    rows = read;
                    cells = self.cells(segment.layer, block, want.fields, fail)?;
                }
                Err(error) => fail(error)?,
            }
            *open = Some(Open { block, rows, cells });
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
        open: &[Option<Open<'_>>],
        take: &mut Take<'_>,
    ) -> ControlFlow<()> {
        let times = &self.times(layer, open)[rows.clone()];
        let cells = open[layer].iter().flat_map(|open| &open.cells);
        let cells: Vec<Option<&Cells>> = cells.map(|cells| cells.as_deref()).collect();
        take(series, &Piece { times, rows, cells: &cells, known: None })
    }

    /// Copies rows of a series. The columns are numbered as the requested fields, and `more` follows them.
    fn copy(
        &self,
        series: u32,
        layer: usize,
        rows: Range<usize>,
        open: &[Option<Open<'_>>],
        more: Option<&Cells>,
    ) -> Run {
        let times = self.times(layer, open)[rows.clone()].to_vec();
        let cells = open[layer].iter().flat_map(|open| &open.cells);
        let columns =
            (0..).zip(cells.map(Option::as_deref).chain([more])).filter_map(|(number, cells)| {
                let cells = cells?;
                let mut own = Cells::with_capacity(cells.kind(), rows.len());
                own.extend(cells, rows.clone());
                Some((number, own))
            });
        let columns = columns.collect();
        Run { spans: vec![Span { series, start: 0, end: times.len() as u32 }], times, columns }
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
