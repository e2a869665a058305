//! Topics and tables of a recording as one stream, in order of time.

use std::iter::{Peekable, empty};
use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::{JoinHandle, spawn};

use tidewire_idl::Sample;
use tidewire_store::{Order, StoreError, StoreReader, TableName};

use crate::rows::{Window, Windows};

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
        crate::rows::bounds(&view).map(|(_, last)| last)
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
    /// Only these collection points; `None`: all.
    pub points: Option<Vec<String>>,
    /// First source time: ns since the Unix epoch.
    pub start: Option<i64>,
    /// The exclusive end, as a source time.
    pub end: Option<i64>,
}

/// A sample with the index of its source in [`Selection::sources`].
pub(crate) type Item = Result<(usize, Sample), StoreError>;

/// The samples of some topics and tables in the reader's time order, each with the index of its source in
/// [`Selection::sources`]. A row that cannot be encoded as a sample has an empty payload.
///
/// After an error the stream continues without the column, block or file that it names. An error may repeat:
/// [`Damage`](crate::Damage) counts each once.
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
/// let (series, idle) = (rows.series([("host", "a")]), rows.column("idle", Value::Float(0.0).kind()));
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
    topics: Peekable<Box<dyn Iterator<Item = Item>>>,
    tables: Peekable<Box<dyn Iterator<Item = Item>>>,
    order: Order,
}

impl Timeline {
    /// Reads a snapshot: later writes to the recording are not included.
    ///
    /// # Errors
    /// [`StoreError::UnknownTopic`], which lists the known names.
    pub fn new(reader: &StoreReader, selection: &Selection) -> Result<Self, StoreError> {
        let Selection { sources, points, start, end } = selection;
        let (mut topics, mut indices, mut tables) = (Vec::new(), Vec::new(), Vec::new());
        for (place, source) in sources.iter().enumerate() {
            match source {
                Source::Topic(name) => {
                    topics.push(name);
                    indices.push(place);
                }
                Source::Table(name) => tables.push((place, name.clone())),
            }
        }
        let samples: Box<dyn Iterator<Item = Item>> = match topics.is_empty() {
            // An empty scan would still report damaged files.
            true => Box::new(empty()),
            false => {
                let merged = reader.merged_at(&topics, points.as_deref(), *start, *end)?;
                Box::new(merged.map(move |item| item.map(|(topic, s)| (indices[topic], s))))
            }
        };
        let last = end.map_or(Some(i64::MAX), |end| end.checked_sub(1));
        let rows: Box<dyn Iterator<Item = Item>> = match last {
            Some(last) if !tables.is_empty() => {
                let times = start.unwrap_or(i64::MIN)..=last;
                let windows = Windows::new(reader, tables, points.clone(), times);
                Box::new(WindowPrefetcher::new(windows).flat_map(Window::into_items))
            }
            _ => Box::new(empty()),
        };
        Ok(Self { topics: samples.peekable(), tables: rows.peekable(), order: reader.order() })
    }
}

impl Iterator for Timeline {
    type Item = Result<(usize, Sample), StoreError>;

    fn next(&mut self) -> Option<Item> {
        // Errors are returned first.
        let time = |item: &Item| item.as_ref().map_or(i64::MIN, |(_, s)| self.order.time(&s.info));
        match (self.topics.peek(), self.tables.peek()) {
            (Some(one), Some(other)) if time(other) < time(one) => self.tables.next(),
            (None, _) => self.tables.next(),
            _ => self.topics.next(),
        }
    }
}

/// Reads a window while the previous one is in use.
struct WindowPrefetcher {
    windows: Receiver<Window>,
    thread: Option<JoinHandle<()>>,
}

impl WindowPrefetcher {
    fn new(windows: Windows) -> Self {
        let (send, receive) = sync_channel(0);
        let read = move || {
            for window in windows {
                if send.send(window).is_err() {
                    return;
                }
            }
        };
        Self { windows: receive, thread: Some(spawn(read)) }
    }
}

impl Iterator for WindowPrefetcher {
    type Item = Window;

    fn next(&mut self) -> Option<Window> {
        let next = self.windows.recv().ok();
        if next.is_none()
            && let Some(Err(panic)) = self.thread.take().map(JoinHandle::join)
        {
            // It must not look like the end.
            resume_unwind(panic);
        }
        next
    }
}
