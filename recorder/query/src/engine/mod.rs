//! The public entry point: opens a recording and runs statements on it.

mod check;
mod execute;
mod handle;
pub mod outline;
mod plan;
mod planner;
mod running;
mod runtime;
mod schema;
mod shared;
mod tags;
mod worker;

use std::collections::HashMap;
use std::fmt;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, mpsc};

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use futures::executor::block_on;
use tidewire_store::replication::Replicator;
use tidewire_store::{StoreError, TopicSummary};
use tokio::runtime::Runtime;

pub use check::{check_influxql, check_sql};
pub use handle::TableHandle;
use plan::{Columns, Planned};
pub use running::Running;
use runtime::{IdleThreads, is_last_task, new_runtime, shut_down};
pub use schema::{FieldSchema, TableSchema};
use shared::Shared;
pub use tags::{TagSearch, TagValue};
pub use worker::ShardWorker;

use crate::continuous::{ContinuousQuery, TimedRow};
use crate::distributed::{Coordinator, PeerListener, Peers};
use crate::error::QueryError;
use crate::influxql::Stop;
use crate::output::{Encoder, Encoding, Format, Table};
use crate::source::shards::Attempt;
use crate::source::{OpenEnds, ReadScope, ReaderPool, TimeRange};
use crate::sql::limits::Cancellation;
use crate::sql::{MemoryBudget, Shortcut, column_names, default_memory, numbered, parameter_names};
use crate::{distributed, influxql};

/// Runs SQL and InfluxQL queries on one recording.
///
/// Each statement sees one consistent snapshot, so a recording can be queried while another process writes it.
///
/// A topic is a table of the same name with `time` (UTC, ns), `point` and one column per member:
/// `accel.x`, `position[0]`; of an unknown type `size` and `payload` instead. Quote names that are not plain words: `FROM "plant/vibration"`.
///
/// A row table has `time`, its tags and its fields. It is called `cpu`, `telegraf.cpu` in the database `telegraf`, and
/// `telegraf.week.cpu` outside the default retention policy. If a topic has the same name, the table is `tidewire.cpu`.
///
/// ```
/// let dir = tempfile::tempdir()?;
/// tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
/// let engine = tidewire_query::Engine::open(dir.path())?;
/// let error = engine.sql_blocking("SELECT * FROM nothing").unwrap_err();
/// assert_eq!(error.to_string(), r#"no topic or table "nothing" in this recording; it has none"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Engine {
    shared: Arc<Shared>,
    runtime: OnceLock<Runtime>,
    idle: Arc<IdleThreads>,
    /// The threads that serve peers.
    worker_runtime: Option<Runtime>,
}

/// The names in a recording, or in all groups of its cluster.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Listing {
    /// The databases and row tables.
    pub catalog: tidewire_store::tables::Catalog,
    pub topics: Vec<TopicSummary>,
    /// What it lacks, such as a group that is unavailable.
    pub missing: Vec<String>,
}

impl Engine {
    /// Opens the recording in `dir` for reading; takes no lock and writes nothing there.
    ///
    /// Its statements share half of the memory that is free now, see [`Engine::open_within`].
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, QueryError> {
        Self::open_within(dir, default_memory())
    }

    /// As [`Engine::open`], with this many bytes for sorts, groups, joins and collected results. Beyond that, sorts and groups spill to
    /// `TMPDIR` or `/var/tmp`, and other operators fail.
    pub fn open_within(dir: impl AsRef<Path>, memory: usize) -> Result<Self, QueryError> {
        let dir = dir.as_ref().to_owned();
        let pool = Arc::new(ReaderPool::new(dir.clone()));
        let shared = Shared {
            pool,
            dir,
            memory: MemoryBudget::new(memory)?,
            coordinator: OnceLock::new(),
            is_local: OnceLock::new(),
            disabled: OnceLock::new(),
            sessions: OnceLock::new(),
            names: Default::default(),
        };
        shared.own_catalog(&ReadScope::all())?;
        Ok(Self {
            shared: Arc::new(shared),
            runtime: OnceLock::new(),
            idle: Arc::default(),
            worker_runtime: None,
        })
    }

    /// Shares large aggregate queries with peers, in both directions. Pass the connections of [`Peers::visit`] to the [`PeerListener`].
    ///
    /// # Errors
    /// No thread can be started.
    pub fn with_peers(mut self, peers: Arc<dyn Peers>) -> Result<(Self, PeerListener), QueryError> {
        let runtime = new_runtime(Cancellation::default())?;
        let listener = distributed::listen(
            &runtime,
            self.shared.pool.clone(),
            self.shared.memory.runtime.clone(),
            peers.clone(),
        );
        self.shared.coordinator.get_or_init(|| Coordinator::new(peers, runtime.handle().clone()));
        self.worker_runtime = Some(runtime);
        Ok((self, listener))
    }

    /// Reads the volumes that this recorder does not store from those that do.
    pub fn with_replicator(self, replicator: Arc<dyn Replicator>) -> Self {
        self.shared.pool.set_replicator(replicator);
        self
    }

    /// Of a sharded cluster, reads only the share in its folder.
    #[doc(hidden)]
    pub fn own_share(self) -> Self {
        self.shared.is_local.get_or_init(|| ());
        self
    }

    /// Always decodes whole samples, even where single columns would do. Tests compare both paths.
    #[doc(hidden)]
    pub fn by_samples(self) -> Self {
        self.shared.pool.by_samples.store(true, Ordering::Relaxed);
        self
    }

    /// Turns some optimisations of SQL off, for tests. Only the first call counts.
    #[doc(hidden)]
    pub fn without(self, shortcuts: &[Shortcut]) -> Self {
        self.shared.disabled.get_or_init(|| shortcuts.to_vec());
        self
    }

    /// Removes the spill files of running queries, which then fail. For a process that exits without dropping the engine, as on a
    /// signal.
    pub fn abandon(&self) {
        self.shared.memory.remove_files();
    }

    /// The recorded topics as of now.
    pub fn topics(&self) -> Result<Vec<TopicSummary>, QueryError> {
        Ok(self.listing(&ReadScope::all())?.topics)
    }

    /// The databases, tables and topics within a read scope, as of now.
    pub fn listing(&self, scope: &ReadScope) -> Result<Listing, QueryError> {
        self.shared.retrying(scope, |catalog| {
            let topics = catalog.topic_summaries().map_err(|error| self.shared.failed(error))?;
            Ok(Listing {
                catalog: catalog.databases().clone(),
                topics,
                missing: catalog.diagnostics.damaged(),
            })
        })
    }

    /// All topics, then all row tables, as of now.
    pub fn tables(&self) -> Result<Vec<TableHandle>, QueryError> {
        let catalog = Arc::new(self.shared.catalog(&ReadScope::all(), &Attempt::only())?);
        catalog.require_all().map_err(|error| self.shared.failed(error))?;
        let handle = |table| TableHandle { table, catalog: catalog.clone() };
        Ok(catalog.tables().into_iter().map(handle).collect())
    }

    /// The topic or row table with this SQL name, or else the topic with this ROS 2 name.
    pub fn table(&self, name: &str) -> Result<TableHandle, QueryError> {
        let mut all = self.tables()?;
        let ros = all.first().and_then(|first| first.catalog.ros_topic(name));
        match all.iter().position(|it| it.name() == ros.as_deref().unwrap_or(name)) {
            Some(at) => Ok(all.swap_remove(at)),
            None => Err(QueryError::unknown_table(
                name,
                all.iter().map(|it| it.name().to_owned()).collect(),
            )),
        }
    }

    /// The current row count of a topic or row table. For a topic it reads no block. Disposes are recorded and replayed, but are no
    /// rows.
    pub fn count(&self, topic: &str) -> Result<u64, QueryError> {
        let TableHandle { table, catalog } = self.table(topic)?;
        // The folder is a share of a cluster that does not run.
        if let missing @ [_, ..] = &catalog.diagnostics.damaged()[..] {
            return Err(QueryError::damaged(missing));
        }
        let summary = table.summary().map_err(|e| self.shared.failed(e))?;
        summary.rows.map_err(|error| match error.downcast::<StoreError>() {
            Ok(error) => self.shared.failed(*error),
            Err(error) => QueryError::Plan(error.to_string()),
        })
    }

    /// Runs one statement; see also [`Engine::sql_blocking`].
    ///
    /// # Errors
    /// The statement is invalid, or reads damaged data.
    pub async fn sql(&self, sql: &str) -> Result<Table, QueryError> {
        self.query(sql).await?.whole()
    }

    /// Runs one statement on threads of its own, which stop when the future is dropped. It skips damaged data: see [`Table::damaged`].
    pub async fn query(&self, sql: &str) -> Result<Table, QueryError> {
        let threads = self.idle.take()?;
        let (shared, sql) = (self.shared.clone(), sql.to_owned());
        let result = threads.spawn(async move {
            (shared.collect(&sql, &ReadScope::all()).await, is_last_task().await)
        });
        let (table, is_idle) = result.await.map_err(|_| QueryError::task_died())?;
        if is_idle {
            self.idle.give_back(threads);
        }
        table
    }

    /// As [`Engine::sql`], but runs on the engine's threads and blocks.
    pub fn sql_blocking(&self, sql: &str) -> Result<Table, QueryError> {
        self.sql_past_damage(sql)?.whole()
    }

    /// As [`Engine::sql_blocking`], but skips damaged data: see [`Table::damaged`].
    pub fn sql_past_damage(&self, sql: &str) -> Result<Table, QueryError> {
        self.sql_for(sql, &ReadScope::all())
    }

    /// As [`Engine::sql_past_damage`], within a read scope.
    pub fn sql_for(&self, sql: &str, scope: &ReadScope) -> Result<Table, QueryError> {
        let (shared, sql, scope) = (self.shared.clone(), sql.to_owned(), scope.clone());
        self.block_on(async move { shared.collect(&sql, &scope).await })
    }

    /// Runs one InfluxQL statement on the caller's thread.
    ///
    /// A topic is a measurement. Its tags are `point` and its key members, and its fields are the other columns except byte arrays. Of
    /// samples with equal series and time, the last one counts. Tags in `GROUP BY` are the first columns of the result.
    ///
    /// ```
    /// let dir = tempfile::tempdir()?;
    /// tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
    /// let engine = tidewire_query::Engine::open(dir.path())?;
    /// let error = engine.influxql("DROP MEASUREMENT pump").unwrap_err();
    /// assert_eq!(
    ///     error.to_string(),
    ///     "a recording is read-only: SELECT and SHOW work, DROP does not"
    /// );
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn influxql(&self, text: &str) -> Result<Table, QueryError> {
        self.influxql_past_damage(text)?.whole()
    }

    /// As [`Engine::influxql`], but skips damaged data: see [`Table::damaged`].
    pub fn influxql_past_damage(&self, text: &str) -> Result<Table, QueryError> {
        self.influxql_for(text, &ReadScope::all())
    }

    /// As [`Engine::influxql_past_damage`], within a read scope.
    pub fn influxql_for(&self, text: &str, scope: &ReadScope) -> Result<Table, QueryError> {
        self.influxql_until(text, scope, &|| false)
    }

    /// As [`Engine::influxql_for`], but fails as soon as `stop` returns `true`.
    pub fn influxql_until(
        &self,
        text: &str,
        scope: &ReadScope,
        stop: &Stop<'_>,
    ) -> Result<Table, QueryError> {
        let memory = self.shared.memory.bytes;
        self.shared.retrying(scope, |catalog| {
            influxql::query(text, catalog, scope.database(), memory, stop)
        })
    }

    /// Runs one statement and writes its rows, and returns their number. CSV and JSON stream in bounded memory; aligned text needs all
    /// rows first.
    ///
    /// # Errors
    /// The statement is invalid. Damage is reported after the readable rows.
    pub fn write_blocking(
        &self,
        sql: &str,
        format: Format,
        out: &mut dyn Write,
    ) -> Result<u64, QueryError> {
        if format == Format::Table {
            let table = self.sql_past_damage(sql)?;
            table.write(format, out)?;
            return table.whole().map(|table| table.len() as u64);
        }
        let encoding = if format == Format::Json { Encoding::Json } else { Encoding::Csv };
        // The query's threads do the work, so this is safe on a worker of any runtime.
        block_on(async {
            let mut running = self.start(sql, &ReadScope::all()).await?;
            // Neither CSV nor JSON has a place for them.
            let warn = |notes: &[String]| notes.iter().for_each(|note| tracing::warn!("{note}"));
            warn(running.notes());
            let early_notes = running.notes().len();
            let (mut encoder, mut rows) = (Encoder::new(encoding, running.schema())?, 0);
            while let Some(batch) = running.next().await? {
                rows += batch.num_rows() as u64;
                out.write_all(&encoder.put(&batch)?)?;
            }
            out.write_all(&encoder.end()?)?;
            warn(&running.notes()[early_notes..]);
            match running.damaged() {
                [] => Ok(rows),
                damaged => Err(QueryError::damaged(damaged)),
            }
        })
    }

    /// Starts a statement on threads of its own, within a read scope. Rows are computed on demand, until the result is dropped.
    pub async fn start(&self, sql: &str, scope: &ReadScope) -> Result<Running, QueryError> {
        Running::start(self.shared.clone(), &self.idle, sql, scope).await
    }

    /// The parameters of a statement, as [`parameter_names`] lists them, with the types that their places suggest. Others are strings.
    pub async fn parameters(&self, sql: &str, scope: &ReadScope) -> Result<Schema, QueryError> {
        let (shared, numbered, scope) = (self.shared.clone(), numbered(sql)?, scope.clone());
        let threads = self.idle.take()?;
        let types = threads.spawn(async move {
            match shared.plan(&numbered, &scope, &Attempt::only(), Columns::Bundled).await {
                Ok(Planned::Plan(plan)) => {
                    Ok(plan.logical.get_parameter_types().unwrap_or_default())
                }
                Err(error @ (QueryError::Syntax { .. } | QueryError::UnknownTable { .. })) => {
                    Err(error)
                }
                // Without its values, a valid statement may have no plan.
                _ => Ok(HashMap::new()),
            }
        });
        let types = types.await.map_err(|_| QueryError::task_died())??;
        let fields = parameter_names(sql)?.into_iter().map(|name| {
            let ty = types.get(&format!("${name}")).cloned().flatten();
            Field::new(name, ty.unwrap_or(DataType::Utf8), true)
        });
        Ok(Schema::new(fields.collect::<Vec<_>>()))
    }

    /// Prepares a continuous query.
    ///
    /// # Errors
    /// The statement is invalid, or cannot be evaluated window by window.
    pub fn continuous(&self, sql: &str) -> Result<ContinuousQuery, QueryError> {
        let (shared, text) = (self.shared.clone(), sql.to_owned());
        self.block_on(async move {
            match shared.plan(&text, &ReadScope::all(), &Attempt::only(), Columns::Single).await? {
                // A window is complete when the time of one table has passed its end.
                Planned::Plan(ref plan) if let Some(pattern) = plan.pattern() => {
                    Err(QueryError::Plan(format!(
                        "a continuous query cannot read the pattern \"{pattern}\": name one topic"
                    )))
                }
                Planned::Plan(plan) => ContinuousQuery::of(
                    &text,
                    &plan.logical,
                    &column_names(plan.logical.schema(), &plan.used, &plan.tables),
                ),
                Planned::Table(_) => {
                    Err(QueryError::Plan("only SELECT can be a continuous query".into()))
                }
            }
        })
    }

    /// The rows of a continuous query for one [`TimeRange`], in time order.
    pub fn run_continuous(
        &self,
        query: &ContinuousQuery,
        from: i64,
        until: i64,
        back: i64,
    ) -> Result<Vec<TimedRow>, QueryError> {
        let (mut rows, _) = self.run_continuous_with_open_ends(query, from, until, back)?;
        // A value holds until the range ends, but a window begins only once the table's time has reached it.
        let table = tidewire_text::quote_identifier(&query.table);
        let newest =
            self.sql_blocking(&format!("SELECT CAST(max(time) AS BIGINT) AS newest FROM {table}"))?;
        if let Some(newest) = newest.value(0, "newest").and_then(|time| time.as_i64()) {
            rows.retain(|row| query.size == 0 || row.time <= newest);
        }
        Ok(rows)
    }

    /// As [`Self::run_continuous`], with the readings whose successors will change its totals. Its windows may go beyond the last row.
    #[doc(hidden)]
    pub fn run_continuous_with_open_ends(
        &self,
        query: &ContinuousQuery,
        from: i64,
        until: i64,
        back: i64,
    ) -> Result<(Vec<TimedRow>, OpenEnds), QueryError> {
        let scope =
            ReadScope::all().during(TimeRange { from, until, back, table: query.table.clone() });
        let shared = self.shared.clone();
        let sql = query.sql.clone();
        let (result, open_ends) =
            self.block_on(async move { shared.collect_with_open_ends(&sql, &scope).await })?;
        Ok((query.rows(&result.whole()?), open_ends))
    }

    /// Runs a task on the engine's threads and waits for it. The caller may be on a worker of another runtime.
    fn block_on<T: Send + 'static>(
        &self,
        task: impl Future<Output = Result<T, QueryError>> + Send + 'static,
    ) -> Result<T, QueryError> {
        let (sender, result) = mpsc::sync_channel(1);
        self.runtime()?.spawn(async move { sender.send(task.await).is_ok() });
        result.recv().map_err(|_| QueryError::task_died())?
    }

    fn runtime(&self) -> Result<&Runtime, QueryError> {
        if let Some(runtime) = self.runtime.get() {
            return Ok(runtime);
        }
        let runtime = new_runtime(Cancellation::default())?;
        Ok(self.runtime.get_or_init(|| runtime))
    }
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Engine").field("dir", &self.shared.dir).finish_non_exhaustive()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Running queries keep their spill files, even if the process exits before they end.
        self.abandon();
        self.runtime.take().into_iter().chain(self.worker_runtime.take()).for_each(shut_down);
    }
}
