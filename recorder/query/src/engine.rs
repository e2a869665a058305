//! From SQL text to a table.

use std::collections::HashMap;
use std::fmt;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, mpsc};

use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::catalog::TableProvider;
use datafusion::common::{DFSchema, TableReference};
use datafusion::error::DataFusionError;
use datafusion::execution::context::{SQLOptions, SessionContext};
use datafusion::execution::{SendableRecordBatchStream, SessionStateBuilder};
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::SessionConfig;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;
use futures::TryStreamExt;
use futures::executor::block_on;
use tidewire_store::agree::Agree;
use tidewire_store::{StoreError, Tables, TopicSummary};
use tokio::runtime::Runtime;

use crate::damage::Damage;
use crate::error::{QueryError, verb};
use crate::hold::hold;
use crate::influx::Stop;
use crate::limits::{self, BoundedFanOut, CancellableJoins, Cancellation, LargeValues, Restart};
use crate::pool::{Pool, Snapshot};
use crate::rollup::ByRollup;
use crate::room::{self, Room};
use crate::rows::RowTable;
use crate::running::Work;
use crate::spread::{self, Guests, Others, Spread};
use crate::standing::{self, Found, Standing, Stretch};
use crate::table::{Format, Table};
use crate::topic::{Shape, Topic, TopicTable};
use crate::{
    Encoder, Encoding, Running, Sight, asof, functions, idioms, listing, measurement, names,
    series, zone,
};

/// Answers SQL about one recording.
///
/// Each statement sees one consistent snapshot taken when it starts, so a recording can be asked
/// while another process writes it.
///
/// A topic is a table of the same name with `time` (UTC, ns), `point` and one column per member:
/// `accel.x`, `position[0]`; of an unknown type `size` and `payload` instead. Quote names that are not plain words: `FROM "plant/vibration"`.
///
/// A table of rows has `time`, its tags and its fields: `cpu`, `telegraf.cpu` if it is of the
/// database `telegraf`, and `telegraf.week.cpu` if its retention policy is not the default one
/// there. Where a topic has the same name, `tidewire.cpu` is the table.
///
/// ```
/// let dir = tempfile::tempdir()?;
/// tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
/// let engine = tidewire_query::Engine::open(dir.path())?;
/// let error = engine.sql_blocking("SELECT * FROM nothing").unwrap_err();
/// assert_eq!(error.to_string(), r#"no topic "nothing" in this recording; it has none"#);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Engine {
    inner: Arc<Inner>,
    runtime: OnceLock<Runtime>,
    /// Threads that work for other recorders.
    hosting: Option<Runtime>,
}

pub(crate) struct Inner {
    dir: PathBuf,
    pool: Arc<Pool>,
    pub(crate) room: Room,
    /// Other recorders with the same rows.
    spread: OnceLock<Spread>,
}

impl Engine {
    /// Opens the recording in `dir` for reading; takes no lock and writes nothing there.
    ///
    /// Its statements share half of the memory that is free now, see [`Engine::open_within`].
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, QueryError> {
        Self::open_within(dir, room::share())
    }

    /// As [`Engine::open`], with this many bytes of memory for sorting, grouping, joining and whole
    /// answers. Sorting and grouping go on in temporary files beyond that, in `TMPDIR` or `/var/tmp`;
    /// what cannot do so is refused.
    pub fn open_within(dir: impl AsRef<Path>, memory: usize) -> Result<Self, QueryError> {
        let dir = dir.as_ref().to_owned();
        let pool = Arc::new(Pool::new(dir.clone()));
        let inner = Inner { pool, dir, room: Room::new(memory)?, spread: OnceLock::new() };
        inner.snapshot()?;
        Ok(Self { inner: Arc::new(inner), runtime: OnceLock::new(), hosting: None })
    }

    /// Has other recorders with the same rows do a part of statements that count or group many, and does a part of
    /// theirs: who connects by [`Others::visit`] has to be brought to the [`Guests`].
    ///
    /// # Errors
    /// The system has no threads left.
    pub fn among(mut self, others: Arc<dyn Others>) -> Result<(Self, Guests), QueryError> {
        let runtime = threads(Cancellation::default())?;
        let guests = spread::open(&runtime, self.inner.clone(), others.clone());
        self.inner.spread.get_or_init(|| Spread::new(others, runtime.handle().clone()));
        self.hosting = Some(runtime);
        Ok((self, guests))
    }

    /// Has it read old rows and samples that this recorder does not keep from those that do.
    pub fn borrow_from(self, lender: Arc<dyn Agree>) -> Self {
        self.inner.pool.borrow_from(lender);
        self
    }

    /// Makes it read whole samples always, also where a part of a block would do: tests compare both.
    #[doc(hidden)]
    pub fn by_samples(self) -> Self {
        self.inner.pool.by_samples.store(true, Ordering::Relaxed);
        self
    }

    /// Removes the temporary files of running statements, which then fail: for a program that is
    /// about to end without dropping the engine, as on a signal.
    pub fn abandon(&self) {
        self.inner.room.remove_files();
    }

    /// The recorded topics as of now.
    pub fn topics(&self) -> Result<Vec<TopicSummary>, QueryError> {
        Ok(self.inner.snapshot()?.topics())
    }

    /// How many data samples of a topic are recorded as of now, which is how many rows its table
    /// has; reads no block. Disposes are recorded and replayed, but are no rows. Also counts the
    /// rows of other tables.
    pub fn count(&self, topic: &str) -> Result<u64, QueryError> {
        let snapshot = self.inner.snapshot()?;
        let topics = snapshot.topics();
        if let Some(found) = topics.iter().find(|t| t.meta.name == topic) {
            snapshot.require_whole(topic).map_err(|e| self.inner.failed(e))?;
            return Ok(found.alive);
        }
        let mut known: Vec<String> = topics.iter().map(|t| t.meta.name.clone()).collect();
        let tables = snapshot.tables();
        let named = tables.catalog().named(known.iter().map(String::as_str));
        let Some(found) = named.iter().find(|table| table.title == topic) else {
            known.extend(named.into_iter().map(|table| table.title));
            return Err(QueryError::unknown_table(topic, known));
        };
        let view = tables.view(&found.name, &(i64::MIN..=i64::MAX));
        match view.map_err(|e| self.inner.failed(e))? {
            Some(view) => view.count().map_err(|e| QueryError::Plan(e.to_string())),
            None => Ok(0),
        }
    }

    /// Runs one statement; see also [`Engine::sql_blocking`].
    ///
    /// # Errors
    /// What is wrong with the statement, and where; or what it reads is damaged in part.
    pub async fn sql(&self, sql: &str) -> Result<Table, QueryError> {
        self.ask(sql).await?.whole()
    }

    /// Runs one statement on threads of its own, which end when nobody waits for the answer any more. It comes without what is
    /// damaged: [`Table::damaged`] names that.
    ///
    /// # Errors
    /// What is wrong with the statement, and where.
    pub async fn ask(&self, sql: &str) -> Result<Table, QueryError> {
        let work = Work::new()?;
        let (inner, sql) = (self.inner.clone(), sql.to_owned());
        let answer = work.spawn(async move { inner.table(&sql, &Sight::all()).await });
        answer.await.map_err(|_| stopped())?
    }

    /// Runs one statement on the engine's own threads and waits for the answer.
    ///
    /// # Errors
    /// As [`Engine::sql`].
    pub fn sql_blocking(&self, sql: &str) -> Result<Table, QueryError> {
        self.sql_past_damage(sql)?.whole()
    }

    /// The same without what is damaged: [`Table::damaged`] names it.
    ///
    /// # Errors
    /// What is wrong with the statement, and where.
    pub fn sql_past_damage(&self, sql: &str) -> Result<Table, QueryError> {
        self.sql_for(sql, &Sight::all())
    }

    /// The same for somebody who may not see everything.
    ///
    /// # Errors
    /// What is wrong with the statement, and where.
    pub fn sql_for(&self, sql: &str, sight: &Sight) -> Result<Table, QueryError> {
        let (inner, sql, sight) = (self.inner.clone(), sql.to_owned(), sight.clone());
        let (sender, answer) = mpsc::sync_channel(1);
        self.runtime()?.spawn(async move {
            // The receiver waits below; were it gone, nobody would want the answer.
            let _ = sender.send(inner.table(&sql, &sight).await);
        });
        answer.recv().map_err(|_| stopped())?
    }

    /// Answers one statement of InfluxQL, the language of InfluxDB 1, on the caller's thread.
    ///
    /// A topic is a measurement. Its tags are `point` and the members that are keys, its fields the
    /// other columns that SQL shows, but for bytes. Of several samples of one series and instant the
    /// last one counts. Tags in `GROUP BY` are columns in front of the others.
    ///
    /// ```
    /// let dir = tempfile::tempdir()?;
    /// tidewire_store::Store::open(dir.path(), Default::default())?.close()?;
    /// let engine = tidewire_query::Engine::open(dir.path())?;
    /// let error = engine.influxql("DROP MEASUREMENT pump").unwrap_err();
    /// assert_eq!(
    ///     error.to_string(),
    ///     "a recording is only read: SELECT and SHOW work, DROP does not"
    /// );
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn influxql(&self, text: &str) -> Result<Table, QueryError> {
        self.influxql_past_damage(text)?.whole()
    }

    /// The same without what is damaged: [`Table::damaged`] names it.
    ///
    /// # Errors
    /// What is wrong with the statement, and where.
    pub fn influxql_past_damage(&self, text: &str) -> Result<Table, QueryError> {
        self.influxql_for(text, &Sight::all())
    }

    /// The same for somebody who may not see everything.
    ///
    /// # Errors
    /// What is wrong with the statement, and where.
    pub fn influxql_for(&self, text: &str, sight: &Sight) -> Result<Table, QueryError> {
        self.influxql_until(text, sight, &|| false)
    }

    /// The same until `stop` says that the result is not wanted any more.
    ///
    /// # Errors
    /// What is wrong with the statement, and where; or that it was stopped.
    pub fn influxql_until(
        &self,
        text: &str,
        sight: &Sight,
        stop: &Stop<'_>,
    ) -> Result<Table, QueryError> {
        let snapshot = self.inner.snapshot_for(sight)?;
        let table = measurement::answer(text, &snapshot, self.inner.room.memory, stop)?;
        Ok(table.lacking(snapshot.damage.told()))
    }

    /// Runs one statement and writes the rows as they come: CSV and JSON of any length in bounded
    /// memory; a table of text is aligned, which takes all rows first. Returns the number of rows.
    ///
    /// # Errors
    /// What is wrong with the statement, and where. If what it reads is damaged in part, the error comes after the
    /// rest.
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
        // Its threads do the work; this one waits, whichever runtime it may belong to.
        block_on(async {
            let mut running = self.start(sql, &Sight::all()).await?;
            // Neither CSV nor JSON has a place for them.
            running.notes().iter().for_each(|note| tracing::warn!("{note}"));
            let (mut encoder, mut rows) = (Encoder::new(encoding, running.schema())?, 0);
            while let Some(batch) = running.next().await? {
                rows += batch.num_rows() as u64;
                out.write_all(&encoder.put(&batch)?)?;
            }
            out.write_all(&encoder.end()?)?;
            match running.damaged() {
                [] => Ok(rows),
                damaged => Err(QueryError::damaged(damaged)),
            }
        })
    }

    /// Starts a statement on threads of its own, for somebody who sees only a part. Its rows come as they are asked
    /// for; they stop when what this returns is dropped.
    ///
    /// # Errors
    /// What is wrong with the statement, and where.
    pub async fn start(&self, sql: &str, sight: &Sight) -> Result<Running, QueryError> {
        Running::start(self.inner.clone(), sql, sight).await
    }

    /// What it takes to answer a statement again and again as time goes on.
    ///
    /// # Errors
    /// What is wrong with the statement, or why its answer cannot go on.
    pub fn standing(&self, sql: &str) -> Result<Standing, QueryError> {
        let (inner, text) = (self.inner.clone(), sql.to_owned());
        let (sender, answer) = mpsc::sync_channel(1);
        self.runtime()?.spawn(async move {
            let ready = inner.prepare(&text, &Sight::all()).await;
            let standing = ready.and_then(|ready| match ready {
                Ready::Plan(own) => {
                    Standing::of(&text, &own.plan, &column_names(own.plan.schema(), &own.used))
                }
                Ready::Table(_) => {
                    Err(QueryError::Plan("only SELECT has an answer that goes on".into()))
                }
            });
            let _ = sender.send(standing);
        });
        answer.recv().map_err(|_| stopped())?
    }

    /// The rows of a statement whose windows lie in a stretch of time, in order of time.
    ///
    /// # Errors
    /// As [`Engine::sql`].
    pub fn stretch(
        &self,
        standing: &Standing,
        from: i64,
        until: i64,
        back: i64,
    ) -> Result<Vec<Found>, QueryError> {
        let stretch = Stretch { from, until, back, table: standing.table.clone() };
        let answer = self.sql_for(&standing.sql, &Sight::all().during(stretch))?.whole()?;
        Ok(standing.rows(&answer))
    }

    fn runtime(&self) -> Result<&Runtime, QueryError> {
        if let Some(runtime) = self.runtime.get() {
            return Ok(runtime);
        }
        let made = threads(Cancellation::default())?;
        Ok(self.runtime.get_or_init(|| made))
    }
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Engine").field("dir", &self.inner.dir).finish_non_exhaustive()
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        // Statements that still run hold on to their files, also where the process ends before them.
        self.abandon();
        self.runtime.take().into_iter().chain(self.hosting.take()).for_each(shut_down);
    }
}

/// Lost recorders that cost a statement no more than another attempt.
const LENDERS: usize = 3;

/// What a statement turns into.
pub(crate) enum Answer {
    Table(Table),
    Running(Planned),
}

/// What a statement is before anything is read for it.
enum Ready {
    Table(Table),
    Plan(Box<Prepared>),
}

struct Prepared {
    context: SessionContext,
    plan: LogicalPlan,
    /// Names of the topics that are read.
    used: Vec<String>,
    tags: Vec<String>,
    notes: Vec<String>,
    topics: Vec<Arc<Topic>>,
    known: Vec<String>,
    tables: Arc<Tables>,
    damage: Arc<Damage>,
}

/// A planned statement whose rows are on their way.
pub(crate) struct Planned {
    pub(crate) stream: SendableRecordBatchStream,
    pub(crate) names: Vec<String>,
    /// Tags of the tables that it reads.
    pub(crate) tags: Vec<String>,
    pub(crate) notes: Vec<String>,
    /// Topics in use, for notes about samples that did not decode.
    topics: Vec<Arc<Topic>>,
    known: Vec<String>,
    memory: usize,
    pub(crate) damage: Arc<Damage>,
}

impl Planned {
    /// What is known only after the last row.
    pub(crate) fn last_notes(&self) -> Vec<String> {
        self.topics.iter().filter_map(|topic| topic.note()).collect()
    }

    pub(crate) fn error(&self, error: DataFusionError, sql: &str) -> QueryError {
        QueryError::from_datafusion(error, sql, &self.known, self.memory)
    }
}

/// Threads for statements.
pub(crate) fn threads(cancellation: Cancellation) -> Result<Runtime, QueryError> {
    tokio::runtime::Builder::new_multi_thread()
        .thread_name("tidewire-query")
        .thread_stack_size(limits::STACK_BYTES)
        .on_thread_start(move || cancellation.adopt_thread())
        .enable_all()
        .build()
        .map_err(QueryError::Runtime)
}

/// Ends a runtime without waiting for it, also from a worker of another runtime.
///
/// IMPORTANT: not `shutdown_background`. It detaches threads while they exit, and glibc's `pthread_detach` then reads a stack that
/// may be unmapped (glibc bug 19951). So another thread joins them, and that one is detached before it can exit.
pub(crate) fn shut_down(runtime: Runtime) {
    let (sender, receiver) = std::sync::mpsc::channel();
    let join = move || drop(receiver.recv());
    drop(std::thread::Builder::new().name("query-shutdown".into()).spawn(join));
    if let Err(std::sync::mpsc::SendError(runtime)) = sender.send(runtime) {
        // No thread could be started.
        Runtime::shutdown_background(runtime);
    }
}

/// The task died without an answer, which only a panic in it can cause.
pub(crate) fn stopped() -> QueryError {
    QueryError::Plan("the query stopped without an answer; see the log".into())
}

impl Inner {
    fn failed(&self, source: StoreError) -> QueryError {
        QueryError::Store { dir: self.dir.clone(), source }
    }

    /// The recording as it is now.
    fn snapshot(&self) -> Result<Arc<Snapshot>, QueryError> {
        self.snapshot_for(&Sight::all())
    }

    fn snapshot_for(&self, sight: &Sight) -> Result<Arc<Snapshot>, QueryError> {
        Pool::snapshot(&self.pool, sight).map(Arc::new).map_err(|e| self.failed(e))
    }

    /// The recording as it is now, for somebody who changes how it is read.
    pub(crate) fn fresh(&self) -> Result<Snapshot, StoreError> {
        Pool::snapshot(&self.pool, &Sight::all())
    }

    async fn table(&self, sql: &str, sight: &Sight) -> Result<Table, QueryError> {
        let mut running = match self.run(sql, sight).await? {
            Answer::Table(table) => return Ok(table),
            Answer::Running(running) => running,
        };
        let schema = running.stream.schema();
        let mut batches = Vec::new();
        // Rows that are kept count as much as those that are sorted.
        let kept = self.room.reserve("the whole answer");
        loop {
            match running.stream.try_next().await {
                Ok(Some(batch)) => {
                    kept.try_grow(size(&batch)).map_err(|error| running.error(error, sql))?;
                    batches.push(batch);
                }
                Ok(None) => break,
                Err(error) => return Err(running.error(error, sql)),
            }
        }
        let notes = [running.notes.clone(), running.last_notes()].concat();
        Ok(Table::new(schema, batches, running.names, notes).lacking(running.damage.told()))
    }

    /// Runs a statement. Where a recorder is lost that has lent files, others have them, too.
    pub(crate) async fn run(&self, sql: &str, sight: &Sight) -> Result<Answer, QueryError> {
        for _ in 0..LENDERS {
            let lost = self.pool.lost();
            match self.attempt(sql, sight).await {
                Err(_) if self.pool.lost() != lost => {}
                answer => return answer,
            }
        }
        self.attempt(sql, sight).await
    }

    async fn attempt(&self, sql: &str, sight: &Sight) -> Result<Answer, QueryError> {
        let prepared = match self.prepare(sql, sight).await? {
            Ready::Table(table) => return Ok(Answer::Table(table)),
            Ready::Plan(prepared) => *prepared,
        };
        let Prepared { context, plan, used, tags, mut notes, topics, known, tables, damage } =
            prepared;
        let memory = self.room.memory;
        let failed = |error| QueryError::from_datafusion(error, sql, &known, memory);
        let plan = match sight.stretch() {
            Some(stretch) => standing::narrow(plan, stretch).map_err(failed)?,
            None => plan,
        };
        let plan = series::fill(plan).and_then(asof::join).map_err(failed)?;
        let frame = context.execute_logical_plan(plan).await.map_err(failed)?;
        let names = column_names(frame.schema(), &used);
        let (restart, plan) = (Restart::allow(&context), frame.logical_plan().clone());
        let stream = match self.spread.get() {
            Some(spread) => spread.run(&context, &plan).await,
            None => limits::execute(&context, &plan).await,
        };
        let stream = match stream.map(|stream| restart.follow(stream, context, plan)) {
            Ok(stream) if tables.borrows() => hold(stream).await,
            other => other,
        };
        let stream = stream.map_err(failed)?;
        notes.extend(damage.remarks());
        Ok(Answer::Running(Planned { stream, names, tags, notes, topics, known, memory, damage }))
    }

    /// What a statement is about, without an answer.
    async fn prepare(&self, sql: &str, sight: &Sight) -> Result<Ready, QueryError> {
        let snapshot = self.snapshot_for(sight)?;
        let mut summaries = snapshot.topics();
        let tables = Arc::new(snapshot.tables());
        let mut named = tables.catalog().named(summaries.iter().map(|topic| &*topic.meta.name));
        sight.rename(&mut summaries, &mut named);
        let mut known: Vec<String> = summaries.iter().map(|t| t.meta.name.clone()).collect();
        known.extend(named.iter().map(|table| table.title.clone()));
        let memory = self.room.memory;
        let failed = |error| QueryError::from_datafusion(error, sql, &known, memory);

        let context = session(&self.room, sight.stretch()).map_err(failed)?;
        let state = context.state();
        let mut statement = limits::parse(&state, sql).map_err(failed)?;
        match &statement {
            Statement::Statement(ast) => match **ast {
                SqlStatement::ShowTables { .. } => {
                    let listed = listing::tables(&summaries, &snapshot, &tables, &named);
                    return Ok(Ready::Table(listed.map_err(|e| self.failed(e))?));
                }
                SqlStatement::Query(_)
                | SqlStatement::Explain { .. }
                | SqlStatement::ExplainTable { .. }
                | SqlStatement::ShowColumns { .. }
                | SqlStatement::ShowFunctions { .. } => {}
                _ => return Err(read_only(sql)),
            },
            Statement::Explain(_) => {}
            _ => return Err(read_only(sql)),
        }

        if let Some(sql) = names::inner(&mut statement) {
            zone::check(sql)?;
            idioms::translate(sql)?;
        }
        let shapes: Vec<Arc<Shape>> =
            summaries.iter().map(|t| Arc::new(Shape::new(&snapshot.types(&t.meta.name)))).collect();
        let rows: Vec<Arc<RowTable>> = named
            .into_iter()
            .map(|named| Arc::new(RowTable::new(tables.clone(), named, snapshot.damage.clone())))
            .collect();
        let columns_of = |name: &str| match shapes.iter().find(|s| s.topic == name) {
            Some(shape) => shape.schema.fields().iter().map(|f| f.name().clone()).collect(),
            None => {
                let found = rows.iter().find(|table| table.title() == name);
                found.map(|table| table.columns()).unwrap_or_default()
            }
        };
        let (used, notes) = names::resolve(&mut statement, &known, columns_of);
        let mut topics = Vec::new();
        for (summary, shape) in summaries.iter().zip(&shapes) {
            let topic = Arc::new(Topic::new(summary, shape.clone(), snapshot.clone()));
            if used.contains(&summary.meta.name) {
                topics.push(topic.clone());
            }
            let table: Arc<dyn TableProvider> = Arc::new(TopicTable(topic));
            context
                .register_table(TableReference::bare(summary.meta.name.as_str()), table)
                .map_err(failed)?;
        }
        let mut tags: Vec<String> =
            topics.first().map(|_| "point".to_owned()).into_iter().collect();
        for table in rows.iter().filter(|table| used.iter().any(|name| name == table.title())) {
            tags.extend(table.shape().tags().map(str::to_owned));
        }
        if !tables.rollups().is_empty() || !tables.marks().is_empty() {
            let (snapshot, tables) = (snapshot.clone(), Tables::clone(&tables).unfiltered().into());
            context.add_optimizer_rule(Arc::new(ByRollup { snapshot, tables }));
        }
        for table in rows {
            let name = TableReference::bare(table.title());
            context.register_table(name, table).map_err(failed)?;
        }
        for reference in state.resolve_table_references(&statement).map_err(failed)? {
            let written = written(&reference);
            let ours = !written.starts_with("information_schema.")
                && !state.table_functions().contains_key(reference.table());
            if ours && !known.contains(&written) {
                return Err(QueryError::unknown_table(&written, known));
            }
        }

        let plan = context.state().statement_to_plan(statement).await.map_err(failed)?;
        SQLOptions::new()
            .with_allow_ddl(false)
            .with_allow_dml(false)
            .with_allow_statements(false)
            .verify_plan(&plan)
            .map_err(|_| read_only(sql))?;
        let damage = snapshot.damage.clone();
        let ready = Prepared { context, plan, used, tags, notes, topics, known, tables, damage };
        Ok(Ready::Plan(Box::new(ready)))
    }
}

/// A table's name with its dots.
fn written(reference: &TableReference) -> String {
    let parts = [reference.catalog(), reference.schema(), Some(reference.table())];
    parts.into_iter().flatten().collect::<Vec<_>>().join(".")
}

fn read_only(sql: &str) -> QueryError {
    QueryError::ReadOnly(verb(sql))
}

/// Bytes of a batch's rows, which may be a slice of something larger.
pub(crate) fn size(batch: &RecordBatch) -> usize {
    let columns = batch.columns().iter();
    columns.map(|column| column.to_data().get_slice_memory_size().unwrap_or(0)).sum()
}

pub(crate) fn session(
    room: &Room,
    stretch: Option<&Stretch>,
) -> Result<SessionContext, DataFusionError> {
    let config = SessionConfig::new()
        .with_information_schema(true)
        .with_default_catalog_and_schema("recording", "topics");
    let state = SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(room.runtime.clone())
        .with_default_features()
        .with_optimizer_rule(Arc::new(LargeValues))
        .with_physical_optimizer_rule(Arc::new(CancellableJoins))
        .with_physical_optimizer_rule(Arc::new(BoundedFanOut))
        .build();
    let mut context = SessionContext::new_with_state(state);
    limits::register(&mut context)?;
    functions::register(&mut context, stretch)?;
    Ok(context)
}

/// Column names as a user would say them: `avg(x)` for the planner's `avg(plant/vibration.x)`, and
/// with the table in front only where two columns would be called the same.
fn column_names(schema: &DFSchema, topics: &[String]) -> Vec<String> {
    let short: Vec<String> = schema
        .iter()
        .map(|(_, field)| match topics {
            [topic] => plain(&field.name().replace(&format!("{topic}."), "")),
            _ => plain(field.name()),
        })
        .collect();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    short.iter().for_each(|name| *counts.entry(name).or_default() += 1);
    let mut names = Vec::with_capacity(short.len());
    for (i, (relation, field)) in schema.iter().enumerate() {
        let twice = counts[short[i].as_str()] > 1;
        names.push(match relation {
            Some(relation) if twice => format!("{}.{}", relation.table(), field.name()),
            _ => short[i].clone(),
        });
    }
    names
}

/// The planner writes the type around every literal: `round(x,Int64(2))` is read as `round(x,2)`.
fn plain(name: &str) -> String {
    const WRAPPERS: [&str; 6] = ["Utf8(", "Int64(", "Float64(", "Boolean(", "UInt64(", "Int32("];
    let mut out = String::with_capacity(name.len());
    let mut rest = name;
    while let Some((at, wrapper)) =
        WRAPPERS.iter().filter_map(|w| Some((rest.find(w)?, *w))).min_by_key(|(at, _)| *at)
    {
        let inner = &rest[at + wrapper.len()..];
        let Some(end) = inner.find(')') else {
            break;
        };
        out.push_str(&rest[..at]);
        out.push_str(&inner[..end].replace('"', "'"));
        rest = &inner[end + 1..];
    }
    out.push_str(rest);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_lose_their_types() {
        assert_eq!(plain("round(x / Int64(3),Int64(2))"), "round(x / 3,2)");
        assert_eq!(plain(r#"like(point,Utf8("a%"))"#), "like(point,'a%')");
        assert_eq!(plain("x"), "x");
        assert_eq!(plain("Int64("), "Int64(");
    }
}
