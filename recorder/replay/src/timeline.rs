//! Topics and tables of one recording as one stream of samples, in order of time.
//!
//! The store merges the topics by itself. The rows of tables are sorted and encoded as samples on a
//! thread, in *windows* that each cover a range of time. [`Timeline`] merges those two streams.

use std::iter::{Peekable, empty, from_fn};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::{JoinHandle, spawn};

use tidewire_idl::Sample;
use tidewire_store::{Order, StoreError, StoreReader, TableName, TopicMeta};

use crate::rows::{RowWindow, RowWindows, TableSource, time_bounds};

/// Where samples of a recording come from.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Source {
    Topic(String),
    /// A table, whose rows come as samples of `tidewire::line::Row`.
    Table(TableName),
}

impl Source {
    /// Everything that a recording has: topics in the order of their registration, then tables.
    pub fn all(reader: &StoreReader) -> Vec<Self> {
        let topics = reader.topics().into_iter().map(|topic| Self::Topic(topic.meta.name.clone()));
        let tables = reader.tables().catalog().tables.clone().into_iter().map(Self::Table);
        topics.chain(tables).collect()
    }

    /// The time of a table's last row on this disk. `None` for a topic, and if there is none.
    pub fn last_row(&self, reader: &StoreReader) -> Option<i64> {
        let Self::Table(name) = self else { return None };
        let view = reader.tables().own().view(name, &(i64::MIN..=i64::MAX)).ok()??;
        time_bounds(&view).map(|(_, last)| last)
    }

    /// The name under which users find it: `cpu`, or `plant.cpu` for a table of another database.
    pub fn name(&self) -> String {
        match self {
            Self::Topic(name) => name.clone(),
            Self::Table(name) => name.to_string(),
        }
    }
}

/// Which part of a recording to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    pub sources: Vec<Source>,
    /// The collection points to read, or `None` for all. In tables, `site/` stands for all that begin
    /// so.
    pub points: Option<Vec<String>>,
    /// The first time in the reader's order, in ns since the Unix epoch.
    pub start: Option<i64>,
    /// The first time that is no longer read.
    pub end: Option<i64>,
}

/// A sample with the index of its source in [`Selection::sources`].
pub(crate) type TimelineItem = Result<(usize, Sample), StoreError>;

type ItemStream = Box<dyn Iterator<Item = TimelineItem>>;

/// The samples of some topics and tables in the reader's time order, each with the index of its
/// source in [`Selection::sources`]. A row that cannot be encoded as a sample has an empty payload.
///
/// After an error the stream continues without the column, block or file that it names. An error
/// may repeat: [`Damage`](crate::Damage) counts each once.
///
/// ```
/// use tidewire_replay::{Selection, Source, Timeline};
/// use tidewire_store::{Store, StoreReader, TableName, Value};
/// use tidewire_types::{idl::TypeSupport, line::Row};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), Default::default())?;
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("cpu"));
/// let series = rows.series([("host", "a")]);
/// let idle = rows.column("idle", Value::Float(0.0).kind());
/// rows.set(idle, Value::Float(97.5));
/// rows.end(series, 1_000);
/// store.write(batch)?;
/// store.close()?;
///
/// let reader = StoreReader::open(dir.path())?;
/// let selection = Selection { sources: Source::all(&reader), ..Selection::default() };
/// assert_eq!(selection.sources[0].name(), "cpu");
/// for item in Timeline::new(&reader, &selection)? {
///     let (_, sample) = item?;
///     assert_eq!(sample.info.source_time, 1_000);
///     assert_eq!(Row::decode(&sample.payload)?.tags, "host=a");
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Timeline {
    topics: Peekable<ItemStream>,
    tables: Peekable<ItemStream>,
    order: Order,
}

impl Timeline {
    /// Reads a snapshot: later writes to the recording are not included.
    ///
    /// # Errors
    /// [`StoreError::UnknownTopic`], which lists the known names.
    pub fn new(reader: &StoreReader, selection: &Selection) -> Result<Self, StoreError> {
        Self::rewritten(reader, selection, |_, _, _| {})
    }

    /// Like [`Self::new`], and lets `rewrite` change each sample of a topic. It also gets the index
    /// of the source, and the description that the sample was recorded with.
    #[doc(hidden)]
    pub fn rewritten(
        reader: &StoreReader,
        selection: &Selection,
        rewrite: impl FnMut(usize, &Arc<TopicMeta>, &mut Sample) + 'static,
    ) -> Result<Self, StoreError> {
        Ok(Self {
            topics: topic_samples(reader, selection, rewrite)?.peekable(),
            tables: table_samples(reader, selection).peekable(),
            order: reader.order(),
        })
    }
}

impl Iterator for Timeline {
    type Item = Result<(usize, Sample), StoreError>;

    fn next(&mut self) -> Option<TimelineItem> {
        let is_row_next = match (self.topics.peek(), self.tables.peek()) {
            (Some(sample), Some(row)) => sort_time(row, self.order) < sort_time(sample, self.order),
            (Some(_), None) => false,
            (None, _) => true,
        };
        if is_row_next { self.tables.next() } else { self.topics.next() }
    }
}

fn sort_time(item: &TimelineItem, order: Order) -> i64 {
    match item {
        Ok((_, sample)) => order.time(&sample.info),
        // Errors are returned first.
        Err(_) => i64::MIN,
    }
}

fn topic_samples(
    reader: &StoreReader,
    selection: &Selection,
    mut rewrite: impl FnMut(usize, &Arc<TopicMeta>, &mut Sample) + 'static,
) -> Result<ItemStream, StoreError> {
    let mut topics = Vec::new();
    let mut source_of_topic = Vec::new();
    for (index, source) in selection.sources.iter().enumerate() {
        if let Source::Topic(name) = source {
            topics.push(name);
            source_of_topic.push(index);
        }
    }
    // An empty scan would still report damaged files.
    if topics.is_empty() {
        return Ok(Box::new(empty()));
    }

    let mut merged =
        reader.merged_at(&topics, selection.points.as_deref(), selection.start, selection.end)?;
    Ok(Box::new(from_fn(move || {
        let item = merged.next()?;
        Some(item.map(|(topic, mut sample)| {
            let source = source_of_topic[topic];
            if let Some(meta) = merged.last_type() {
                rewrite(source, meta, &mut sample);
            }
            (source, sample)
        }))
    })))
}

fn table_samples(reader: &StoreReader, selection: &Selection) -> ItemStream {
    let mut tables = Vec::new();
    for (index, source) in selection.sources.iter().enumerate() {
        if let Source::Table(name) = source {
            tables.push(TableSource { index, name: name.clone() });
        }
    }
    // The end is exclusive, so nothing precedes the lowest one.
    if tables.is_empty() || selection.end == Some(i64::MIN) {
        return Box::new(empty());
    }

    let first = selection.start.unwrap_or(i64::MIN);
    let last = selection.end.map_or(i64::MAX, |end| end - 1);
    let windows = RowWindows::new(reader, tables, selection.points.clone(), first..=last);
    Box::new(WindowPrefetcher::new(windows).flat_map(RowWindow::into_items))
}

/// Reads a window while the previous one is in use.
struct WindowPrefetcher {
    windows: Receiver<RowWindow>,
    thread: Option<JoinHandle<()>>,
}

impl WindowPrefetcher {
    fn new(windows: RowWindows) -> Self {
        // Without a buffer the thread stays one window ahead, which bounds the memory.
        let (sender, receiver) = sync_channel(0);
        let read = move || {
            for window in windows {
                if sender.send(window).is_err() {
                    return;
                }
            }
        };
        Self { windows: receiver, thread: Some(spawn(read)) }
    }
}

impl Iterator for WindowPrefetcher {
    type Item = RowWindow;

    fn next(&mut self) -> Option<RowWindow> {
        if let Ok(window) = self.windows.recv() {
            return Some(window);
        }

        // A panic closes the channel, too, and must not look like the end of the rows.
        if let Some(thread) = self.thread.take()
            && let Err(panic) = thread.join()
        {
            resume_unwind(panic);
        }
        None
    }
}
