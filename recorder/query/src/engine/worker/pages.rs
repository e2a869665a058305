//! Reads series for an InfluxQL query on another recorder, in replies of a bounded size.
//!
//! A *page* has the next pieces of one series: chunks of rows, or summaries that stand for rows. If
//! the series goes on, the page names the time range that remains, for the next request.

use std::cmp::Ordering;
use std::ops::{ControlFlow, Range};

use tidewire_influxql::{
    Chunk, FieldType, Piece, SourceError, Summary, Table, Totals, Value, Windows,
};

use crate::source::shards::page::{PagePiece, PageRequest, PageWindows, SeriesPage};

/// A reply ends with the chunk that exceeds this.
const MAX_REPLY_BYTES: usize = 1 << 20;

/// Reads a page of one series after the other, until the reply is full. It has at least one page.
pub(super) fn read(
    table: &dyn Table,
    request: &PageRequest,
    series: &[usize],
) -> Result<Vec<SeriesPage>, SourceError> {
    let field_types: Vec<FieldType> =
        request.fields.iter().map(|field| table.fields()[*field].kind).collect();
    let windows = request.windows.as_ref().map(PageWindows::windows).transpose()?;

    let mut pages = Vec::new();
    let mut bytes = 0;
    for series in series.chunks(1) {
        let mut writer = PageWriter {
            request,
            field_types: &field_types,
            page: SeriesPage::default(),
            bytes,
            rows_left: request.rows,
            is_full: false,
            extremes: (windows == Some(Windows::Extremes)).then(RunningExtremes::default),
        };
        let scan = request.scan(series);
        match &windows {
            Some(windows) => {
                table.scan_windows(&scan, windows, &mut |_, piece| writer.take(piece))?
            }
            None => table.scan(&scan, &mut |_, chunk| writer.take(Piece::Rows(chunk)))?,
        }

        bytes = writer.bytes;
        pages.push(writer.page);
        if bytes >= MAX_REPLY_BYTES {
            break;
        }
    }
    Ok(pages)
}

struct PageWriter<'a> {
    request: &'a PageRequest,
    field_types: &'a [FieldType],
    page: SeriesPage,
    /// The size of the whole reply, including the pages of earlier series.
    bytes: usize,
    rows_left: usize,
    is_full: bool,
    /// This is set for [`Windows::Extremes`], where the query needs the row of an extreme value.
    extremes: Option<RunningExtremes>,
}

impl PageWriter<'_> {
    /// After rows, `Break` ends the series. After summaries, it requests their rows instead.
    fn take(&mut self, piece: Piece<'_>) -> ControlFlow<()> {
        match piece {
            Piece::Rows(_) if self.is_full => ControlFlow::Break(()),
            Piece::Rows(chunk) => self.add_rows(chunk),
            Piece::Summaries(_) if self.is_full => ControlFlow::Continue(()),
            Piece::Summaries(summaries) => self.add_summaries(summaries),
        }
    }

    fn add_summaries(&mut self, summaries: &[Summary]) -> ControlFlow<()> {
        let Some(summary) = summaries.first() else { return ControlFlow::Break(()) };
        // The page has rows wherever the query may need them: for each new minimum or maximum.
        let has_new_extreme = match &mut self.extremes {
            Some(extremes) => extremes.widen(summary),
            None => false,
        };
        if has_new_extreme {
            return ControlFlow::Break(());
        }
        self.push(PagePiece::of_summaries(summaries, self.field_types));
        ControlFlow::Continue(())
    }

    fn add_rows(&mut self, chunk: &Chunk<'_>) -> ControlFlow<()> {
        if chunk.times.is_empty() {
            return ControlFlow::Continue(());
        }
        let count = chunk.times.len().min(self.rows_left);
        let rows = self.leading_rows(chunk.times, count.max(1));
        self.push(PagePiece::of_rows(chunk, rows.clone(), self.field_types));
        self.rows_left -= count;

        self.is_full = self.rows_left == 0 || self.bytes >= MAX_REPLY_BYTES;
        if !self.is_full {
            return ControlFlow::Continue(());
        }
        self.page.rest = self.range_after(&chunk.times[rows]);
        ControlFlow::Break(())
    }

    /// The first `count` rows in the order of the scan, and any further events at the time of the
    /// last one. The next page begins at another time, so it would miss these.
    fn leading_rows(&self, times: &[i64], count: usize) -> Range<usize> {
        if self.request.newest_first {
            let oldest = times[times.len() - count];
            times.partition_point(|time| *time < oldest)..times.len()
        } else {
            let newest = times[count - 1];
            0..times.partition_point(|time| *time <= newest)
        }
    }

    /// The first and last time of what the scan has yet to read after these rows, if anything.
    fn range_after(&self, sent_times: &[i64]) -> Option<(i64, i64)> {
        let (mut first, mut last) = self.request.times;
        if self.request.newest_first {
            last = sent_times.first()?.checked_sub(1)?;
        } else {
            first = sent_times.last()?.checked_add(1)?;
        }
        (first <= last).then_some((first, last))
    }

    fn push(&mut self, piece: PagePiece) {
        self.bytes += piece.bytes();
        self.page.pieces.push(piece);
    }
}

/// The minimum and the maximum of the summaries so far. They begin as null, which has no order.
#[derive(Default)]
struct RunningExtremes {
    min: Value,
    max: Value,
}

impl RunningExtremes {
    /// Includes a summary, and returns whether it has a new minimum or maximum.
    fn widen(&mut self, summary: &Summary) -> bool {
        if summary.count == 0 {
            return false;
        }
        let (_, min) = &summary.min;
        let has_new_min = Totals::order(min, &self.min).is_none_or(Ordering::is_lt);
        if has_new_min {
            self.min.clone_from(min);
        }

        let (_, max) = &summary.max;
        let has_new_max = Totals::order(max, &self.max).is_none_or(Ordering::is_gt);
        if has_new_max {
            self.max.clone_from(max);
        }
        has_new_min || has_new_max
    }
}
