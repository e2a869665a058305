//! Making rollups: one row for each series and window, and again when a late row comes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tidewire_influxql::answer::Answer;
use tidewire_influxql::{Options, Value, parse};
use tidewire_store::tables::Policy;
use tidewire_store::{Rollup, Store, StoreReader, TableName};

use super::KEPT;
use crate::QueryError;
use crate::influx::Influx;

/// Pause between two looks at what is new.
const PAUSE: Duration = Duration::from_secs(1);

/// So often it is written down how far they are if nothing else has changed.
const TELL: Duration = Duration::from_secs(10);

/// Earlier than this, ns since the Unix epoch, nobody has told this machine the time yet.
const SET: i64 = 1_600_000_000_000_000_000;

/// Windows that are read at once.
const MANY: i64 = 120;

/// Rows that are written together.
const ROWS: usize = 1 << 14;

/// Rollups that somebody wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Names of topics and tables; `*` stands for anything.
    pub tables: String,
    /// How long a window is.
    pub every: Duration,
    /// How long rollups are kept; `None` is for ever.
    pub keep: Option<Duration>,
}

/// Makes the rollups of a recording that this program writes.
///
/// ```
/// use std::sync::Arc;
/// use std::time::Duration;
/// use tidewire_query::{Engine, rollup::{Maker, Wanted}};
/// use tidewire_store::{Kind, Store, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Arc::new(Store::open(dir.path(), Default::default())?);
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("pump"));
/// let (oslo, celsius) = (rows.series([("site", "oslo")]), rows.column("celsius", Kind::Float));
/// for second in 0..120 {
///     rows.set(celsius, Value::Float(second as f64));
///     rows.end(oslo, second * 1_000_000_000);
/// }
/// store.wait(store.write(batch)?)?;
///
/// let wanted = Wanted { tables: "pump".into(), every: Duration::from_secs(60), keep: None };
/// assert_eq!(Maker::new(store, vec![wanted]).turn()?, 2);
/// let engine = Engine::open(dir.path())?;
/// let rows = engine.sql_blocking(r#"SELECT max_celsius FROM "tidewire.rollup_1m.pump" ORDER BY time"#)?;
/// assert_eq!(rows.value(1, "max_celsius"), Some(119.0.into()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Maker {
    store: Arc<Store>,
    influx: Influx,
    wanted: Vec<Wanted>,
    /// Reads topics; there is none until there is a topic.
    reader: Option<StoreReader>,
    /// When it was last written down how far they are; `None` if that is due.
    told: Option<Instant>,
    /// Set when somebody waits for its end.
    ended: Arc<AtomicBool>,
}

/// What rollups are made of.
struct Source {
    /// What lists and rules of retention call it.
    title: String,
    table: TableName,
    is_topic: bool,
}

impl Maker {
    /// Makes them of what this store has.
    pub fn new(store: Arc<Store>, wanted: Vec<Wanted>) -> Self {
        let (influx, ended) = (Influx::new(store.clone()), Arc::default());
        Self { influx, store, wanted, reader: None, told: None, ended }
    }

    /// Brings all rollups up to now. Returns how many rows they got, those included that were there with other values.
    ///
    /// # Errors
    /// The disk refuses, or something cannot be read.
    pub fn turn(&mut self) -> Result<u64, QueryError> {
        let (before, mut after, mut count) = (self.store.rollups(), Vec::new(), 0);
        for wanted in self.wanted.clone() {
            let every = i64::try_from(wanted.every.as_nanos()).unwrap_or(i64::MAX).max(1);
            let same = |own: &&Rollup| own.tables == wanted.tables && own.every == every;
            let known = before.iter().find(same).cloned();
            let known = known.unwrap_or_else(|| Rollup::new(&*wanted.tables, every));
            let (rollup, rows) = self.advance(known, &wanted)?;
            after.push(rollup);
            count += rows;
        }
        let ends = |all: &[Rollup]| all.iter().map(|own| own.until).collect::<Vec<_>>();
        let is_due = count > 0
            || ends(&after) != ends(&before)
            || self.told.is_none_or(|told| told.elapsed() >= TELL);
        if is_due {
            if after != before {
                self.store.set_rollups(after).map_err(|error| self.failed(error))?;
            }
            self.told = Some(Instant::now());
        }
        Ok(count)
    }

    fn advance(&mut self, known: Rollup, wanted: &Wanted) -> Result<(Rollup, u64), QueryError> {
        // Everything up to this is in whatever is read from now on.
        let through = self.store.acknowledged();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = i64::try_from(now.as_nanos()).unwrap_or(i64::MAX);
        if now < SET {
            return Ok((known, 0));
        }
        let until = known.window(now).max(known.until);
        let from = wanted.keep.map_or(i64::MIN, |keep| {
            let keep = i64::try_from(keep.as_nanos()).unwrap_or(i64::MAX);
            known.window(until.saturating_sub(keep)).saturating_add(known.every)
        });
        // Those that an older program has made have no sketches, and stay as they are.
        let sketched = known.sketched.min(known.until);
        let next = Rollup { through, until, from, sketched, ..known.clone() };
        let (mut fixed, mut count) = (i64::MAX, 0);
        if (next.through, next.until) == (known.through, known.until) && self.told.is_some() {
            return Ok((known, 0));
        }
        let sources = self.sources(&known)?;
        for source in &sources {
            let since = self.store.kept_since(&source.title).max(known.fixed);
            fixed = fixed.min(since);
            for (from, until) in self.stretches(source, &known, &next, since)? {
                if self.ended.load(Ordering::Relaxed) {
                    return Ok((known, count));
                }
                count += self.write(source, &next, from, until, wanted)?;
            }
        }
        let fixed = if sources.is_empty() { known.fixed } else { fixed.max(known.fixed) };
        // A rollup that begins late has only what was there by then.
        let begins = if known.until == i64::MIN { fixed } else { known.from };
        Ok((Rollup { fixed, from: next.from.max(begins), ..next }, count))
    }

    /// The topics and tables that a rollup is for.
    fn sources(&mut self, rollup: &Rollup) -> Result<Vec<Source>, QueryError> {
        let mut topics = Vec::new();
        if self.store.has_topics() {
            match &mut self.reader {
                Some(reader) => reader.refresh(),
                None => {
                    let opened = StoreReader::open_among(self.store.dir(), self.store.others());
                    opened.map(|opened| self.reader = Some(opened))
                }
            }
            .map_err(|error| self.failed(error))?;
            let all = self.reader.iter().flat_map(StoreReader::topics);
            topics.extend(all.map(|topic| topic.meta.name.clone()));
        }
        let catalog = self.store.catalog();
        let tables = catalog.tables.iter().filter(|table| !Rollup::is_one(table)).map(|table| {
            Source { title: catalog.title(table), table: table.clone(), is_topic: false }
        });
        // Where a topic and a table have the same name, both would have the same rollup.
        let tables: Vec<Source> = tables.filter(|source| !topics.contains(&source.title)).collect();
        let topics = topics.into_iter().map(|title| Source {
            table: TableName::new(&*title),
            title,
            is_topic: true,
        });
        Ok(topics.chain(tables).filter(|source| rollup.is_for(&source.title)).collect())
    }

    /// Stretches of time that have to be read: a late row changes its window.
    fn stretches(
        &self,
        source: &Source,
        known: &Rollup,
        next: &Rollup,
        since: i64,
    ) -> Result<Vec<(i64, i64)>, QueryError> {
        let new = Rollup { through: known.through, ..next.clone() };
        let changed = match &self.reader {
            Some(reader) if source.is_topic => reader.changed(&source.title, &new, known.until),
            _ => self.store.tables().changed(&source.table, &new, known.until),
        };
        let windows = changed.map_err(|error| self.failed(error))?;
        let mut stretches: Vec<(i64, i64)> = Vec::new();
        for window in windows.range(since..) {
            let end = window.saturating_add(known.every);
            match stretches.last_mut() {
                Some(last) if last.1 == *window && end - last.0 <= MANY * known.every => {
                    last.1 = end
                }
                _ => stretches.push((*window, end)),
            }
        }
        Ok(stretches)
    }

    /// Writes the rows of some windows, and returns how many there are.
    fn write(
        &self,
        source: &Source,
        rollup: &Rollup,
        from: i64,
        until: i64,
        wanted: &Wanted,
    ) -> Result<u64, QueryError> {
        let TableName { database, policy, name } = &source.table;
        let functions = KEPT.map(|function| format!("{function}(*)")).join(", ");
        let place = match source.is_topic {
            true => quoted(name),
            false => format!("{}.{}.{}", quoted(database), quoted(policy), quoted(name)),
        };
        let text = format!(
            "SELECT {functions} FROM {place} WHERE time >= {from} AND time < {until} GROUP BY time({}ns), * fill(none)",
            rollup.every
        );
        let statements = parse(&text).map_err(QueryError::InfluxQl)?;
        let [statement] = &statements[..] else { return Ok(0) };
        let answer = self.influx.run(statement, Some(database), &Options::default());
        let answer = answer.map_err(|error| QueryError::Plan(error.to_string()))?;
        let target = rollup.table(&source.table);
        self.make_policy(&target, wanted)?;
        let count = self.put(&target, &answer)?;
        Ok(count)
    }

    fn put(&self, target: &TableName, answer: &Answer) -> Result<u64, QueryError> {
        let (mut batch, mut count) = (self.store.batch(), 0);
        for series in &answer.series {
            if batch.len() >= ROWS {
                let full = std::mem::replace(&mut batch, self.store.batch());
                self.store.write(full).map_err(|error| self.failed(error))?;
            }
            let rows = batch.rows(target);
            let tags = series.tags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let own = rows.series(tags);
            for row in series.rows() {
                let Some(Value::Time(time)) = row.first() else { continue };
                for (name, value) in series.columns.iter().zip(row).skip(1) {
                    let value = match value {
                        Value::Float(value) => tidewire_store::Value::Float(*value),
                        Value::Integer(value) => tidewire_store::Value::Integer(*value),
                        Value::Unsigned(value) => tidewire_store::Value::Unsigned(*value),
                        Value::Boolean(value) => tidewire_store::Value::Boolean(*value),
                        Value::Text(value) => tidewire_store::Value::Text(value),
                        Value::Null | Value::Time(_) => continue,
                    };
                    let column = rows.column(name, value.kind());
                    rows.set(column, value);
                }
                rows.end(own, *time);
                count += 1;
            }
        }
        let written = self.store.write(batch).and_then(|seq| self.store.wait(seq));
        written.map_err(|error| self.failed(error))?;
        Ok(count)
    }

    /// Rollups are kept as long as their retention policy says.
    fn make_policy(&self, target: &TableName, wanted: &Wanted) -> Result<(), QueryError> {
        let keep =
            wanted.keep.map_or(i64::MAX, |keep| i64::try_from(keep.as_nanos()).unwrap_or(i64::MAX));
        let policy = Policy { duration: keep };
        let catalog = self.store.catalog();
        let known = catalog.databases.get(&target.database);
        if known.and_then(|known| known.policies.get(&target.policy)) == Some(&policy) {
            return Ok(());
        }
        let made = self.store.set_policy(&target.database, &target.policy, policy, false);
        made.map_err(|error| self.failed(error))
    }

    fn failed(&self, source: tidewire_store::StoreError) -> QueryError {
        QueryError::Store { dir: self.store.dir().to_owned(), source }
    }
}

/// A name in a statement.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Rollups that are made in the background until this is dropped.
#[derive(Debug)]
pub struct Making {
    /// Set, and then dropped, to end it.
    ended: Arc<AtomicBool>,
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Making {
    /// Begins to make them.
    ///
    /// # Errors
    /// The system has no threads left.
    pub fn start(store: Arc<Store>, wanted: Vec<Wanted>) -> std::io::Result<Self> {
        Self::start_and(store, wanted, |_| {})
    }

    /// Begins to make them, and calls `then` once they have what the recording has now: from then on rows may go. Where that takes
    /// little time, it is done when this returns.
    ///
    /// # Errors
    /// The system has no threads left.
    pub fn start_and(
        store: Arc<Store>,
        wanted: Vec<Wanted>,
        then: impl FnOnce(&Store) + Send + 'static,
    ) -> std::io::Result<Self> {
        let ((stop, stopped), (begin, begun)) = (channel(), channel::<()>());
        let mut maker = Maker::new(store, wanted);
        let ended = maker.ended.clone();
        let run = move || {
            let mut told = String::new();
            let mut turn = |maker: &mut Maker| {
                let trouble = maker.turn().err().map(|error| error.to_string());
                if let Some(why) = trouble.filter(|why| *why != told) {
                    tracing::warn!("rollups wait: {why}");
                    told = why;
                }
            };
            turn(&mut maker);
            if maker.ended.load(Ordering::Relaxed) {
                return;
            }
            then(&maker.store);
            // Readers have to know at once which rows may have gone.
            maker.told = None;
            turn(&mut maker);
            drop(begin);
            while stopped.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
                turn(&mut maker);
            }
        };
        let thread = std::thread::Builder::new().name("rollups".into()).spawn(run)?;
        let _ = begun.recv_timeout(PAUSE);
        Ok(Self { ended, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Making {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        drop(self.stop.take());
        // It only ends early by a panic, which was told.
        self.thread.take().map(JoinHandle::join);
    }
}
