//! Reads a sharded table by series, in pages.
//!
//! A series may be in several groups, one for each epoch of the map. Their pieces are merged by time.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tidewire_influxql::{Field, Piece, Scan, SourceError, Table, Take, TakePiece, Windows};
use tidewire_store::StoreError;

use super::page::{PagePiece, PageRequest, PageWindows, SeriesPage};
use super::protocol::{Call, SeriesList, SeriesRequest};
use super::session::{Remote, Session, in_parallel};

/// The first page of a newest-first scan has this many rows of a series, which are often enough.
const FIRST_ROWS: usize = 16;
/// Each further page has this many times more.
const GROWTH: usize = 16;
/// The series of one request.
const MAX_PAGE_SERIES: usize = 8192;
/// Beyond this, only the series of the current scan are fetched.
const MAX_BUFFERED_BYTES: usize = 32 << 20;

/// Returns the snapshots that may have rows in a time range.
pub(super) type Locate =
    Box<dyn Fn(&RangeInclusive<i64>) -> Result<Vec<Arc<Remote>>, StoreError> + Send + Sync>;

pub(super) struct ShardSeries {
    session: Arc<Session>,
    tags: Vec<String>,
    fields: Vec<Field>,
    request: SeriesRequest,
    locate: Locate,
    index: OnceLock<Index>,
    buffer: Mutex<Buffer>,
}

#[derive(Default)]
struct Index {
    /// The reader of each group.
    readers: Vec<(Arc<Remote>, usize)>,
    /// Ascending by their tags.
    series: Vec<(Vec<String>, Vec<Part>)>,
}

/// A series in one group.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Part {
    reader: usize,
    number: usize,
}

/// First pages that have not been used yet.
#[derive(Default)]
struct Buffer {
    request: Option<PageRequest>,
    pages: HashMap<Part, SeriesPage>,
    bytes: usize,
    /// Also those whose pages have been used.
    fetched: HashSet<Part>,
    /// All series before this one have been fetched.
    complete: usize,
    /// How many other series are fetched with those of a scan: `GROUP BY` scans all of them, a few at a time.
    ahead: usize,
}

impl Buffer {
    fn take(&mut self, part: Part) -> Option<SeriesPage> {
        self.pages.remove(&part).inspect(|page| self.bytes -= page.bytes())
    }

    /// The parts to fetch with one that is missing, of the `next` series of its scan and of others.
    fn wanted<'a>(
        &'a mut self,
        index: &'a Index,
        missing: Part,
        next: &'a [usize],
    ) -> impl Iterator<Item = &'a Part> {
        let is_fetched =
            |(_, parts): &&(_, Vec<Part>)| parts.iter().all(|it| self.fetched.contains(it));
        self.complete += index.series[self.complete..].iter().take_while(is_fetched).count();
        let is_full = self.bytes >= MAX_BUFFERED_BYTES;
        let others =
            (self.complete..index.series.len()).filter(|it| next.binary_search(it).is_err());
        let others = others.take(if is_full { 0 } else { self.ahead });
        self.ahead = (2 * self.ahead + 1).min(MAX_PAGE_SERIES);
        let series = next.iter().copied().chain(others).take(MAX_PAGE_SERIES);
        let (fetched, parts) = (&self.fetched, series.flat_map(|it| &index.series[it].1));
        parts.filter(move |it| {
            **it == missing || !fetched.contains(it) && (!is_full || it.reader == missing.reader)
        })
    }
}

/// The unread pieces of a part.
struct Cursor {
    part: Part,
    pieces: VecDeque<PagePiece>,
    /// The rows of the first piece that were passed on.
    done: usize,
    rest: Option<(i64, i64)>,
    rows: usize,
}

impl ShardSeries {
    pub fn new(
        session: Arc<Session>,
        (tags, fields): (Vec<String>, Vec<Field>),
        request: SeriesRequest,
        locate: Locate,
    ) -> Self {
        let (index, buffer) = Default::default();
        Self { session, tags, fields, request, locate, index, buffer }
    }

    fn all(&self) -> &[(Vec<String>, Vec<Part>)] {
        self.index.get().map_or(&[], |index| &index.series)
    }

    fn read(
        &self,
        scan: &Scan<'_>,
        windows: Option<&Windows>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let Some(index) = self.index.get() else { return Ok(()) };
        let request = page_request(scan, windows);
        for (at, &series) in scan.series.iter().enumerate() {
            let mut cursors = Vec::new();
            for &part in &index.series[series].1 {
                let SeriesPage { pieces, rest } =
                    self.first_page(index, &request, part, &scan.series[at..])?;
                cursors.push(Cursor {
                    part,
                    pieces: pieces.into(),
                    done: 0,
                    rest,
                    rows: request.rows,
                });
            }
            self.merge(index, &request, series, cursors, take)?;
        }
        Ok(())
    }

    /// `next` are the series that remain to be scanned, beginning with that of the part.
    fn first_page(
        &self,
        index: &Index,
        request: &PageRequest,
        part: Part,
        next: &[usize],
    ) -> Result<SeriesPage, SourceError> {
        let mut buffer = self.buffer.lock();
        if buffer.request.as_ref() != Some(request) {
            *buffer = Buffer { request: Some(request.clone()), ..Buffer::default() };
        }
        if let Some(page) = buffer.take(part) {
            return Ok(page);
        }
        let lists = by_reader(buffer.wanted(index, part, next));
        let fetched =
            in_parallel(&lists, |(reader, series)| self.fetch(index, *reader, request, series));
        for ((reader, series), pages) in lists.into_iter().zip(fetched) {
            for (number, page) in series.into_iter().zip(pages?) {
                buffer.bytes += page.bytes();
                buffer.fetched.insert(Part { reader, number });
                buffer.pages.insert(Part { reader, number }, page);
            }
        }
        Ok(buffer.take(part).ok_or(NO_PAGE)?)
    }

    fn fetch(
        &self,
        index: &Index,
        reader: usize,
        request: &PageRequest,
        series: &[usize],
    ) -> Result<Vec<SeriesPage>, StoreError> {
        let (remote, reader) = &index.readers[reader];
        let (reader, request, series) = (*reader, request.clone(), series.to_vec());
        self.session.call(remote, Call::Page { reader, request, series })
    }

    /// Passes on the pieces of a series in the order of the scan, until the consumer is done.
    fn merge(
        &self,
        index: &Index,
        request: &PageRequest,
        series: usize,
        mut cursors: Vec<Cursor>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let is_reversed = request.newest_first;
        loop {
            for cursor in &mut cursors {
                while cursor.pieces.is_empty()
                    && let Some(times) = cursor.rest
                {
                    cursor.rows = cursor.rows.saturating_mul(GROWTH);
                    let request = PageRequest { times, rows: cursor.rows, ..request.clone() };
                    let mut pages =
                        self.fetch(index, cursor.part.reader, &request, &[cursor.part.number])?;
                    let page = pages.pop().ok_or(NO_PAGE)?;
                    (cursor.pieces, cursor.rest) = (page.pieces.into(), page.rest);
                }
            }
            cursors.retain(|cursor| !cursor.pieces.is_empty());
            // The complement reverses the order of times.
            let rank = |time: i64| if is_reversed { !time } else { time };
            cursors.sort_by_key(|cursor| rank(cursor.next_time(is_reversed)));
            let limit = cursors.get(1).map_or(i64::MAX, |it| rank(it.next_time(is_reversed)));
            let Some(cursor) = cursors.first_mut() else { return Ok(()) };
            let times = cursor.pieces[0].times();
            let rows = match is_reversed {
                true => times.partition_point(|it| rank(*it) > limit)..times.len() - cursor.done,
                false => cursor.done..times.partition_point(|it| rank(*it) <= limit),
            };
            cursor.done += rows.len();
            if cursor.pieces[0].emit(series, rows, take).is_break() {
                return Ok(());
            }
            if cursor.done == times.len() {
                cursor.pieces.pop_front();
                cursor.done = 0;
            }
        }
    }
}

const NO_PAGE: &str = "a group has sent an empty page";

impl Cursor {
    fn next_time(&self, is_reversed: bool) -> i64 {
        let times = self.pieces[0].times();
        times[if is_reversed { times.len() - 1 - self.done } else { self.done }]
    }
}

fn page_request(scan: &Scan<'_>, windows: Option<&Windows>) -> PageRequest {
    let rows = scan.enough.or(scan.newest_first.then_some(FIRST_ROWS));
    PageRequest {
        fields: scan.fields.to_vec(),
        times: scan.times.clone().into_inner(),
        newest_first: scan.newest_first,
        rows: rows.map_or(usize::MAX, |rows| rows.max(1)),
        sketches: scan.sketches,
        windows: windows.map(PageWindows::of),
    }
}

/// The numbers of some parts, for each reader.
fn by_reader<'a>(parts: impl Iterator<Item = &'a Part>) -> Vec<(usize, Vec<usize>)> {
    let mut lists: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    parts.for_each(|part| lists.entry(part.reader).or_default().push(part.number));
    lists.into_iter().collect()
}

/// A statement that reads no rows still depends on the tags and fields of all groups.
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
        let call = || Call::Series(SeriesRequest { times, ..self.request.clone() });
        let lists: Vec<SeriesList> = self.session.call_each(&remotes, call)?;
        let (mut readers, mut all) = (Vec::new(), BTreeMap::<_, Vec<Part>>::new());
        for (remote, list) in remotes.into_iter().zip(lists) {
            for (number, tags) in list.series {
                all.entry(tags).or_default().push(Part { reader: readers.len(), number });
            }
            readers.push((remote, list.reader));
        }
        self.index.get_or_init(|| Index { readers, series: all.into_iter().collect() });
        Ok(())
    }

    fn series(&self) -> usize {
        self.all().len()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        &self.all()[series].0[tag]
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        self.read(scan, None, &mut |series, piece| match piece {
            Piece::Rows(chunk) => take(series, chunk),
            Piece::Summaries(_) => ControlFlow::Break(()),
        })
    }

    fn miss(&self, scan: &Scan<'_>) -> Result<(), SourceError> {
        let Some(index) = self.index.get().filter(|_| self.request.with_rollups) else {
            return Ok(());
        };
        let parts = scan.series.iter().flat_map(|series| &index.series[*series].1);
        let parts = parts.filter(|it| index.readers[it.reader].0.description.longest_window > 0);
        let request = page_request(scan, None);
        let done = in_parallel(&by_reader(parts), |(reader, series)| {
            let (remote, reader) = &index.readers[*reader];
            let (reader, request, series) = (*reader, request.clone(), series.clone());
            self.session.call::<()>(remote, Call::Miss { reader, request, series })
        });
        Ok(done.into_iter().collect::<Result<(), _>>()?)
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        _: &dyn Fn(&RangeInclusive<i64>) -> bool,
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
