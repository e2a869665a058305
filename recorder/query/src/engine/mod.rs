//! [`Engine`], the public entry point: it opens a recording and runs statements on it.
//!
//! SQL goes from text to a logical plan in `plan` and `planner`, and from there to rows in
//! `execute`. `running` streams these to the caller. The async methods give each statement threads
//! of its own, so that it can be cancelled (`runtime`). InfluxQL runs on the caller's thread.
//!
//! A *read scope* restricts what a statement sees, such as the tables that its user may read.

mod check;
mod continuous;
mod execute;
mod handle;
mod options;
pub mod outline;
mod plan;
mod planner;
mod running;
mod runtime;
mod schema;
mod state;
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
use tidewire_store::TopicSummary;
use tidewire_store::replication::Replication;
use tokio::runtime::Runtime;

pub use check::{check_influxql, check_sql};
pub use handle::TableHandle;
pub use options::EngineOptions;
use plan::{ColumnLayout, PlannedStatement};
pub use running::Running;
use runtime::{IdleThreads, is_last_task, new_runtime, shut_down};
pub use schema::{FieldSchema, TableSchema};
use state::EngineState;
pub use tags::{TagSearch, TagValue};
pub use worker::ShardWorker;

use crate::distributed::{Coordinator, PeerListener, Peers};
use crate::error::QueryError;
use crate::influxql::Stop;
use crate::output::{Encoder, Encoding, Format, Table};
use crate::source::ReadScope;
use crate::source::shards::Attempt;
use crate::sql::limits::Cancellation;
use crate::sql::{Shortcut, numbered, parameter_names};
use crate::{distributed, influxql};

/// Runs SQL and InfluxQL queries on one recording.
///
/// Each statement sees one consistent snapshot, so a recording can be queried while another process
/// writes it.
///
/// A topic is a table of the same name with `time` (UTC, ns), `point` and one column per member:
/// `accel.x`, `position[0]`; of an unknown type `size` and `payload` instead. Quote names that are
/// not plain words: `FROM "plant/vibration"`.
///
/// A row table has `time`, its tags and its fields. It is called `cpu`, `telegraf.cpu` in the
/// database `telegraf`, and `telegraf.week.cpu` outside the default retention policy. If a topic
/// has the same name, the table is `tidewire.cpu`.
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
    state: Arc<EngineState>,
    /// The threads that blocking statements share. The first of these starts them.
    runtime: OnceLock<Runtime>,
    idle_threads: Arc<IdleThreads>,
    /// The threads that serve peers.
    peer_runtime: Option<Runtime>,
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
        Self::open_with(dir, EngineOptions::default())
    }

    /// Opens the recording with `memory` bytes for sorts, groups, joins and collected results.
    /// Beyond that, sorts and groups spill to `TMPDIR` or `/var/tmp`, and other operators fail.
    pub fn open_within(dir: impl AsRef<Path>, memory: usize) -> Result<Self, QueryError> {
        Self::open_with(dir, EngineOptions::default().with_memory(memory))
    }

    /// Opens a recording that may have data outside its folder: in a tier, or in other replica
    /// groups.
    pub fn open_with(dir: impl AsRef<Path>, options: EngineOptions) -> Result<Self, QueryError> {
        let state = EngineState::new(dir.as_ref(), options)?;
        // An unreadable recording fails here, and not only with the first statement.
        state.local_catalog(&ReadScope::all())?;
        Ok(Self {
            state: Arc::new(state),
            runtime: OnceLock::new(),
            idle_threads: Arc::default(),
            peer_runtime: None,
        })
    }

    /// Shares large aggregate queries with peers, in both directions. Pass the connections of
    /// [`Peers::visit`] to the [`PeerListener`].
    ///
    /// # Errors
    /// No thread can be started.
    pub fn with_peers(mut self, peers: Arc<dyn Peers>) -> Result<(Self, PeerListener), QueryError> {
        let runtime = new_runtime(Cancellation::default())?;
        let listener = distributed::listen(
            &runtime,
            self.state.pool.clone(),
            self.state.memory.runtime.clone(),
            peers.clone(),
        );
        self.state.coordinator.get_or_init(|| Coordinator::new(peers, runtime.handle().clone()));
        self.peer_runtime = Some(runtime);
        Ok((self, listener))
    }

    /// Reads the volumes that this recorder does not store from those that do.
    pub fn with_replication(self, replication: Replication) -> Self {
        self.state.pool.set_replication(replication);
        self
    }

    /// Reads only the rows in the engine's folder, even if that is one share of a sharded cluster.
    #[doc(hidden)]
    pub fn own_share(self) -> Self {
        self.state.reads_own_share_only.get_or_init(|| ());
        self
    }

    /// Always decodes whole samples, even where single columns would do. Tests compare both paths.
    #[doc(hidden)]
    pub fn by_samples(self) -> Self {
        self.state.pool.by_samples.store(true, Ordering::Relaxed);
        self
    }

    /// Turns some optimisations of SQL off, for tests. Only the first call counts.
    #[doc(hidden)]
    pub fn without(self, shortcuts: &[Shortcut]) -> Self {
        self.state.disabled_shortcuts.get_or_init(|| shortcuts.to_vec());
        self
    }

    /// Removes the spill files of running queries, which then fail. For a process that exits
    /// without dropping the engine, as on a signal.
    pub fn abandon(&self) {
        self.state.memory.remove_files();
    }

    /// The recorded topics as of now.
    pub fn topics(&self) -> Result<Vec<TopicSummary>, QueryError> {
        Ok(self.listing(&ReadScope::all())?.topics)
    }

    /// The databases, tables and topics within a read scope, as of now.
    pub fn listing(&self, scope: &ReadScope) -> Result<Listing, QueryError> {
        self.state.retrying(scope, |catalog| {
            let topics =
                catalog.topic_summaries().map_err(|error| self.state.store_error(error))?;
            Ok(Listing {
                catalog: catalog.databases().clone(),
                topics,
                missing: catalog.diagnostics.damaged(),
            })
        })
    }

    /// All topics, then all row tables, as of now.
    pub fn tables(&self) -> Result<Vec<TableHandle>, QueryError> {
        let catalog = Arc::new(self.state.catalog(&ReadScope::all(), &Attempt::only())?);
        catalog.require_all().map_err(|error| self.state.store_error(error))?;
        let handle = |table| TableHandle { table, catalog: catalog.clone() };
        Ok(catalog.tables().into_iter().map(handle).collect())
    }

    /// The topic or row table with this SQL name, or else the topic with this ROS 2 name.
    pub fn table(&self, name: &str) -> Result<TableHandle, QueryError> {
        let mut tables = self.tables()?;
        // All handles have the same catalog.
        let ros_topic = tables.first().and_then(|table| table.catalog.ros_topic(name));
        let sql_name = ros_topic.as_deref().unwrap_or(name);
        if let Some(index) = tables.iter().position(|table| table.name() == sql_name) {
            return Ok(tables.swap_remove(index));
        }
        let names = tables.iter().map(|table| table.name().to_owned()).collect();
        Err(QueryError::unknown_table(name, names))
    }

    /// The current row count of a topic or row table. For a topic it reads no block. Disposes are
    /// recorded and replayed, but are no rows.
    pub fn count(&self, topic: &str) -> Result<u64, QueryError> {
        let TableHandle { table, catalog } = self.table(topic)?;
        // No row was read yet, so a report means that the folder is a share of a cluster that does
        // not run.
        catalog.diagnostics.missing_data().require_none()?;

        let summary = table.summary().map_err(|error| self.state.store_error(error))?;
        summary.rows.map_err(|error| self.state.source_error(error))
    }

    /// Runs one statement; see also [`Engine::sql_blocking`].
    ///
    /// # Errors
    /// The statement is invalid, or reads damaged data.
    pub async fn sql(&self, sql: &str) -> Result<Table, QueryError> {
        self.query(sql).await?.whole()
    }

    /// Runs one statement on threads of its own, which stop when the future is dropped. It skips
    /// damaged data: see [`Table::damaged`].
    pub async fn query(&self, sql: &str) -> Result<Table, QueryError> {
        self.query_for(sql, ReadScope::all()).await
    }

    /// Works like [`Engine::query`], within a read scope.
    #[doc(hidden)]
    pub async fn query_for(&self, sql: &str, scope: ReadScope) -> Result<Table, QueryError> {
        let threads = self.idle_threads.take()?;
        let state = self.state.clone();
        let sql = sql.to_owned();
        let result = threads.spawn(async move {
            let table = state.collect(&sql, &scope).await;
            (table, is_last_task().await)
        });

        let (table, can_reuse_threads) = result.await.map_err(|_| QueryError::task_died())?;
        if can_reuse_threads {
            self.idle_threads.give_back(threads);
        }
        table
    }

    /// Runs one statement on the engine's threads and waits for it. It fails like [`Engine::sql`].
    pub fn sql_blocking(&self, sql: &str) -> Result<Table, QueryError> {
        self.sql_past_damage(sql)?.whole()
    }

    /// Runs one statement and waits for it. It skips damaged data: see [`Table::damaged`].
    pub fn sql_past_damage(&self, sql: &str) -> Result<Table, QueryError> {
        self.sql_for(sql, &ReadScope::all())
    }

    /// Works like [`Engine::sql_past_damage`], within a read scope.
    pub fn sql_for(&self, sql: &str, scope: &ReadScope) -> Result<Table, QueryError> {
        let state = self.state.clone();
        let sql = sql.to_owned();
        let scope = scope.clone();
        self.block_on(async move { state.collect(&sql, &scope).await })
    }

    /// Runs one InfluxQL statement on the caller's thread.
    ///
    /// A topic is a measurement. Its tags are `point` and its key members, and its fields are the
    /// other columns except byte arrays. Of samples with equal series and time, the last one
    /// counts. Tags in `GROUP BY` are the first columns of the result.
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

    /// Works like [`Engine::influxql`], but skips damaged data: see [`Table::damaged`].
    pub fn influxql_past_damage(&self, text: &str) -> Result<Table, QueryError> {
        self.influxql_for(text, &ReadScope::all())
    }

    /// Works like [`Engine::influxql_past_damage`], within a read scope.
    pub fn influxql_for(&self, text: &str, scope: &ReadScope) -> Result<Table, QueryError> {
        self.influxql_until(text, scope, &|| false)
    }

    /// Works like [`Engine::influxql_for`], but fails as soon as `stop` returns `true`.
    pub fn influxql_until(
        &self,
        text: &str,
        scope: &ReadScope,
        stop: &Stop<'_>,
    ) -> Result<Table, QueryError> {
        let memory = self.state.memory.bytes;
        self.state.retrying(scope, |catalog| influxql::query(text, catalog, scope, memory, stop))
    }

    /// Runs one statement and writes its rows, and returns their number. CSV and JSON stream in
    /// bounded memory; aligned text needs all rows first.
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
        block_on(self.write_streaming(sql, encoding, out))
    }

    async fn write_streaming(
        &self,
        sql: &str,
        encoding: Encoding,
        out: &mut dyn Write,
    ) -> Result<u64, QueryError> {
        let mut running = self.start(sql, &ReadScope::all()).await?;
        log_notes(running.notes());
        let early_note_count = running.notes().len();

        let mut encoder = Encoder::new(encoding, running.schema())?;
        let mut rows = 0;
        while let Some(batch) = running.next().await? {
            rows += batch.num_rows() as u64;
            out.write_all(&encoder.put(&batch)?)?;
        }
        out.write_all(&encoder.end()?)?;

        log_notes(&running.notes()[early_note_count..]);
        running.missing_data().require_none()?;
        Ok(rows)
    }

    /// Starts a statement on threads of its own, within a read scope. Rows are computed on demand,
    /// until the result is dropped.
    pub async fn start(&self, sql: &str, scope: &ReadScope) -> Result<Running, QueryError> {
        Running::start(self.state.clone(), &self.idle_threads, sql, scope).await
    }

    /// The parameters of a statement, as [`parameter_names`] lists them, with the types that their
    /// places suggest. Others are strings.
    pub async fn parameters(&self, sql: &str, scope: &ReadScope) -> Result<Schema, QueryError> {
        let state = self.state.clone();
        let numbered = numbered(sql)?;
        let scope = scope.clone();
        let threads = self.idle_threads.take()?;
        let types = threads.spawn(async move {
            match state.plan(&numbered, &scope, &Attempt::only(), ColumnLayout::Bundled).await {
                Ok(PlannedStatement::Plan(plan)) => {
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
            let data_type = types.get(&format!("${name}")).cloned().flatten();
            Field::new(name, data_type.unwrap_or(DataType::Utf8), true)
        });
        Ok(Schema::new(fields.collect::<Vec<_>>()))
    }

    /// Runs a task on the engine's threads and waits for it. The caller may be on a worker of
    /// another runtime.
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

/// Neither CSV nor JSON has a place for notes, so they go to the log.
fn log_notes(notes: &[String]) {
    for note in notes {
        tracing::warn!("{note}");
    }
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Engine").field("dir", &self.state.dir).finish_non_exhaustive()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Running queries keep their spill files, even if the process exits before they end.
        self.abandon();
        if let Some(runtime) = self.runtime.take() {
            shut_down(runtime);
        }
        if let Some(runtime) = self.peer_runtime.take() {
            shut_down(runtime);
        }
    }
}
