//! Reads a sharded table by series, for InfluxQL.
//!
//! The owner of a series may change over time, so a series has a *part* in each replica group that
//! has owned it. A group sends a part in *pages*, which consist of *pieces*: rows or summaries. The
//! first pages of many series are fetched together and buffered. Further pages are fetched when
//! they are needed, while the parts of a series are merged by time.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tidewire_influxql::{Field, Scan, SourceError, Table, Take, TakePiece, Windows};
use tidewire_store::StoreError;

use super::page::{PagePiece, PageRequest, PageWindows, SeriesPage};
use super::parallel::in_parallel;
use super::protocol::{SeriesList, SeriesRequest, SnapshotCall};
use super::session::{ClusterSession, RemoteSnapshot};
use crate::source::table::{IsInOneWindow, rows_only};

/// The first page of a newest-first scan has this many rows of a series, which are often enough.
const FIRST_PAGE_ROWS: usize = 16;
/// Each further page has this many times more.
const PAGE_GROWTH: usize = 16;
/// The most series whose first pages are fetched at once.
const MAX_PAGE_SERIES: usize = 8192;
/// Beyond this, only the series of the current scan are fetched.
const MAX_BUFFERED_BYTES: usize = 32 << 20;

const NO_PAGE: &str = "a group has sent an empty page";

/// Returns the snapshots that may have rows in a time range.
pub(super) type Locate =
    Box<dyn Fn(&RangeInclusive<i64>) -> Result<Vec<Arc<RemoteSnapshot>>, StoreError> + Send + Sync>;

pub(super) struct ShardSeries {
    session: Arc<ClusterSession>,
    tags: Vec<String>,
    fields: Vec<Field>,
    request: SeriesRequest,
    locate: Locate,
    index: OnceLock<ClusterSeriesIndex>,
    buffer: Mutex<PageBuffer>,
}

/// The series of all groups, as [`Table::prepare`] has found them.
struct ClusterSeriesIndex {
    readers: Vec<GroupReader>,
    /// The series, ascending by their tags. A series' number is its index here.
    series: Vec<MergedSeries>,
}

/// The table as one group's worker has opened it.
struct GroupReader {
    remote: Arc<RemoteSnapshot>,
    /// The worker's number for the reader.
    id: usize,
}

struct MergedSeries {
    tags: Vec<String>,
    parts: Vec<SeriesPart>,
}

/// A series in one group.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct SeriesPart {
    /// An index into [`ClusterSeriesIndex::readers`].
    reader: usize,
    /// The number of the series in that reader.
    number: usize,
}

/// First pages that have not been used yet.
#[derive(Default)]
struct PageBuffer {
    /// The request that the pages answer. Another request empties the buffer.
    request: Option<PageRequest>,
    pages: HashMap<SeriesPart, SeriesPage>,
    bytes: usize,
    /// The parts whose first page was fetched, including those that have been used.
    fetched: HashSet<SeriesPart>,
    /// All series before this one have been fetched.
    first_unfetched: usize,
    /// How many other series are fetched with those of a scan: `GROUP BY` scans all of them, a few
    /// at a time.
    read_ahead: usize,
}

impl PageBuffer {
    fn put(&mut self, part: SeriesPart, page: SeriesPage) {
        self.bytes += page.bytes();
        self.fetched.insert(part);
        self.pages.insert(part, page);
    }

    fn take(&mut self, part: SeriesPart) -> Option<SeriesPage> {
        let page = self.pages.remove(&part)?;
        self.bytes -= page.bytes();
        Some(page)
    }

    /// Chooses the parts to fetch along with one that is missing: those of the `next` series of its
    /// scan, and then of other series. It reads further ahead with each call.
    fn plan_fetch(
        &mut self,
        index: &ClusterSeriesIndex,
        missing: SeriesPart,
        next: &[usize],
    ) -> NumbersByReader {
        let is_fetched =
            |series: &&MergedSeries| series.parts.iter().all(|part| self.fetched.contains(part));
        self.first_unfetched +=
            index.series[self.first_unfetched..].iter().take_while(is_fetched).count();

        let is_full = self.bytes >= MAX_BUFFERED_BYTES;
        let others = (self.first_unfetched..index.series.len())
            .filter(|series| next.binary_search(series).is_err())
            .take(if is_full { 0 } else { self.read_ahead });
        self.read_ahead = (2 * self.read_ahead + 1).min(MAX_PAGE_SERIES);

        let series = next.iter().copied().chain(others).take(MAX_PAGE_SERIES);
        let parts = series.flat_map(|series| &index.series[series].parts);
        by_reader(parts.filter(|&part| {
            // With a full buffer, only the group that has to be asked anyway is asked.
            let may_ask_group = !is_full || part.reader == missing.reader;
            *part == missing || (may_ask_group && !self.fetched.contains(part))
        }))
    }
}

/// The unread pieces of a part.
struct PartCursor {
    part: SeriesPart,
    pieces: VecDeque<PagePiece>,
    /// The rows of the first piece that were passed on.
    emitted_rows: usize,
    /// The time range that has not been fetched yet.
    rest: Option<(i64, i64)>,
    /// The row limit of the last page.
    rows: usize,
}

/// A piece's rows always ascend, so a newest-first scan uses them from the end.
impl PartCursor {
    fn next_rank(&self, newest_first: bool) -> i64 {
        let times = self.pieces[0].times();
        let row =
            if newest_first { times.len() - 1 - self.emitted_rows } else { self.emitted_rows };
        rank(times[row], newest_first)
    }

    /// The unread rows of the first piece whose rank is at most `limit`.
    fn rows_up_to(&self, limit: i64, newest_first: bool) -> Range<usize> {
        let times = self.pieces[0].times();
        let is_due = |time: &i64| rank(*time, newest_first) <= limit;
        if newest_first {
            times.partition_point(|time| !is_due(time))..times.len() - self.emitted_rows
        } else {
            self.emitted_rows..times.partition_point(is_due)
        }
    }

    fn advance(&mut self, rows: usize) {
        self.emitted_rows += rows;
        if self.emitted_rows == self.pieces[0].times().len() {
            self.pieces.pop_front();
            self.emitted_rows = 0;
        }
    }
}

/// Maps times to numbers that ascend in the order of a scan. The complement reverses their order.
fn rank(time: i64, newest_first: bool) -> i64 {
    if newest_first { !time } else { time }
}

impl ShardSeries {
    pub fn new(
        session: Arc<ClusterSession>,
        tags: Vec<String>,
        fields: Vec<Field>,
        request: SeriesRequest,
        locate: Locate,
    ) -> Self {
        Self {
            session,
            tags,
            fields,
            request,
            locate,
            index: OnceLock::new(),
            buffer: Mutex::default(),
        }
    }

    fn merged_series(&self) -> &[MergedSeries] {
        self.index.get().map_or(&[], |index| &index.series)
    }

    /// Reads the series of a scan. Summaries may replace rows within `windows`, if there are any.
    fn read(
        &self,
        scan: &Scan<'_>,
        windows: Option<&Windows>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let Some(index) = self.index.get() else { return Ok(()) };
        let request = page_request(scan, windows);
        for (position, &series) in scan.series.iter().enumerate() {
            let mut cursors = Vec::new();
            for &part in &index.series[series].parts {
                let SeriesPage { pieces, rest } =
                    self.first_page(index, &request, part, &scan.series[position..])?;
                cursors.push(PartCursor {
                    part,
                    pieces: pieces.into(),
                    emitted_rows: 0,
                    rest,
                    rows: request.rows,
                });
            }
            self.merge(index, &request, series, cursors, take)?;
        }
        Ok(())
    }

    /// Takes a part's first page from the buffer, which it fills if necessary. `next` are the
    /// series that remain to be scanned, beginning with that of the part.
    fn first_page(
        &self,
        index: &ClusterSeriesIndex,
        request: &PageRequest,
        part: SeriesPart,
        next: &[usize],
    ) -> Result<SeriesPage, SourceError> {
        let mut buffer = self.buffer.lock();
        if buffer.request.as_ref() != Some(request) {
            *buffer = PageBuffer { request: Some(request.clone()), ..PageBuffer::default() };
        }
        if let Some(page) = buffer.take(part) {
            return Ok(page);
        }

        let lists = buffer.plan_fetch(index, part, next);
        let fetched =
            in_parallel(&lists, |(reader, series)| self.fetch(index, *reader, request, series));
        for ((reader, series), pages) in lists.into_iter().zip(fetched) {
            // A group may send pages for only the first few series.
            for (number, page) in series.into_iter().zip(pages?) {
                buffer.put(SeriesPart { reader, number }, page);
            }
        }
        Ok(buffer.take(part).ok_or(NO_PAGE)?)
    }

    fn fetch(
        &self,
        index: &ClusterSeriesIndex,
        reader: usize,
        request: &PageRequest,
        series: &[usize],
    ) -> Result<Vec<SeriesPage>, StoreError> {
        let GroupReader { remote, id } = &index.readers[reader];
        let call =
            SnapshotCall::Page { reader: *id, request: request.clone(), series: series.to_vec() };
        self.session.call(remote, call)
    }

    /// Passes on the pieces of a series in the order of the scan, until the consumer is done.
    fn merge(
        &self,
        index: &ClusterSeriesIndex,
        request: &PageRequest,
        series: usize,
        mut cursors: Vec<PartCursor>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let newest_first = request.newest_first;
        loop {
            for cursor in &mut cursors {
                self.refill(index, request, cursor)?;
            }
            cursors.retain(|cursor| !cursor.pieces.is_empty());

            // The leading part passes on its rows up to the next row of any other part.
            cursors.sort_by_key(|cursor| cursor.next_rank(newest_first));
            let limit = cursors.get(1).map_or(i64::MAX, |second| second.next_rank(newest_first));
            let Some(leading) = cursors.first_mut() else { return Ok(()) };
            let rows = leading.rows_up_to(limit, newest_first);
            if leading.pieces[0].emit(series, rows.clone(), take).is_break() {
                return Ok(());
            }
            leading.advance(rows.len());
        }
    }

    /// Fetches ever larger pages until the cursor has a piece, or its part has ended.
    fn refill(
        &self,
        index: &ClusterSeriesIndex,
        request: &PageRequest,
        cursor: &mut PartCursor,
    ) -> Result<(), SourceError> {
        while cursor.pieces.is_empty()
            && let Some(times) = cursor.rest
        {
            cursor.rows = cursor.rows.saturating_mul(PAGE_GROWTH);
            let request = PageRequest { times, rows: cursor.rows, ..request.clone() };
            let mut pages =
                self.fetch(index, cursor.part.reader, &request, &[cursor.part.number])?;
            let page = pages.pop().ok_or(NO_PAGE)?;
            cursor.pieces = page.pieces.into();
            cursor.rest = page.rest;
        }
        Ok(())
    }
}

fn page_request(scan: &Scan<'_>, windows: Option<&Windows>) -> PageRequest {
    let rows = scan.enough.or(scan.newest_first.then_some(FIRST_PAGE_ROWS));
    PageRequest {
        fields: scan.fields.to_vec(),
        times: scan.times.clone().into_inner(),
        newest_first: scan.newest_first,
        rows: rows.map_or(usize::MAX, |rows| rows.max(1)),
        sketches: scan.sketches,
        windows: windows.map(PageWindows::of),
    }
}

/// Some readers, each with the numbers of some of its series.
type NumbersByReader = Vec<(usize, Vec<usize>)>;

fn by_reader<'a>(parts: impl Iterator<Item = &'a SeriesPart>) -> NumbersByReader {
    let mut lists: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for part in parts {
        lists.entry(part.reader).or_default().push(part.number);
    }
    lists.into_iter().collect()
}

/// A statement that reads no rows still depends on the tags and fields of all groups. Locating the
/// table checks that these are available and unchanged, and the session reports it if not.
impl Drop for ShardSeries {
    fn drop(&mut self) {
        if self.index.get().is_none()
            && let Err(error) = (self.locate)(&(i64::MIN..=i64::MAX))
        {
            self.session.defer(error);
        }
    }
}

impl Table for ShardSeries {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn prepare(&self, times: &RangeInclusive<i64>) -> Result<(), SourceError> {
        if self.index.get().is_some() {
            return Ok(());
        }
        let remotes = (self.locate)(times)?;
        let times = times.clone().into_inner();
        let call = || SnapshotCall::Series(SeriesRequest { times, ..self.request.clone() });
        let lists: Vec<SeriesList> = self.session.call_each(&remotes, call)?;

        let mut readers = Vec::new();
        let mut parts_by_tags = BTreeMap::<_, Vec<SeriesPart>>::new();
        for (remote, list) in remotes.into_iter().zip(lists) {
            for (number, tags) in list.series {
                parts_by_tags
                    .entry(tags)
                    .or_default()
                    .push(SeriesPart { reader: readers.len(), number });
            }
            readers.push(GroupReader { remote, id: list.reader });
        }
        let series =
            parts_by_tags.into_iter().map(|(tags, parts)| MergedSeries { tags, parts }).collect();
        self.index.get_or_init(|| ClusterSeriesIndex { readers, series });
        Ok(())
    }

    fn series(&self) -> usize {
        self.merged_series().len()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        &self.merged_series()[series].tags[tag]
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        self.read(scan, None, &mut rows_only(take))
    }

    /// Asks the groups that have rollups to warn if rows of the scan have expired.
    fn miss(&self, scan: &Scan<'_>) -> Result<(), SourceError> {
        let Some(index) = self.index.get() else { return Ok(()) };
        if !self.request.with_rollups {
            return Ok(());
        }

        let has_rollups =
            |part: &&SeriesPart| index.readers[part.reader].remote.description.longest_window > 0;
        let parts = scan.series.iter().flat_map(|series| &index.series[*series].parts);
        let request = page_request(scan, None);
        let replies = in_parallel(&by_reader(parts.filter(has_rollups)), |(reader, series)| {
            let GroupReader { remote, id } = &index.readers[*reader];
            let call = SnapshotCall::Miss {
                reader: *id,
                request: request.clone(),
                series: series.clone(),
            };
            self.session.call::<()>(remote, call)
        });
        Ok(replies.into_iter().collect::<Result<(), _>>()?)
    }

    /// A function cannot be sent to the groups, so this asks for rows wherever they exist.
    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        _: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.read(scan, Some(&Windows::None), take)
    }

    fn scan_windows(
        &self,
        scan: &Scan<'_>,
        windows: &Windows,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.read(scan, Some(windows), take)
    }
}
