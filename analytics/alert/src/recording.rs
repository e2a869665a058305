//! Runs the queries of rules on a recording, and looks up the tables that they read.
//!
//! The query engine is opened by the first query, and by later ones until that succeeds, so
//! alerting can start before the recording exists.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_cluster::SHARDS;
use tidewire_query::outline::Outline;
use tidewire_query::{Engine, EngineOptions, QueryError, ReadScope, Table, TableSchema};
use tidewire_store::replication::shards::Share;
use tidewire_tiers::TIERS;

use crate::error::EvaluationError;
use crate::result::ResultSet;
use crate::rules::QueryLanguage;

/// How long the columns of tables are cached.
const MAX_SCHEMA_AGE: Duration = Duration::from_secs(10);

/// Queries run one after the other, so in a server a slow one must not keep the other rules waiting
/// for ever.
const SERVER_TIME_LIMIT: Duration = Duration::from_secs(60);

/// How often a running query checks whether it should stop.
const STOP_INTERVAL: Duration = Duration::from_millis(100);

/// Opens an engine on the recording. It is called when the first query is due.
pub type OpenEngine = Box<dyn Fn() -> Result<Engine, QueryError> + Send>;

pub(crate) struct Recording {
    dir: PathBuf,
    open: OpenEngine,
    engine: Option<Engine>,
    schema: Option<CachedSchema>,
    /// A server sets this when it stops.
    server_stop: Option<Arc<AtomicBool>>,
}

struct CachedSchema {
    read_at: Instant,
    tables: Vec<TableSchema>,
}

impl CachedSchema {
    /// An exact match of the name takes precedence over one that differs in case.
    fn table(&self, name: &str) -> Option<&TableSchema> {
        let exact = self.tables.iter().find(|table| table.name == name);
        exact.or_else(|| self.tables.iter().find(|table| table.name.eq_ignore_ascii_case(name)))
    }

    /// A table that the cache lacks may have been created since it was read.
    fn is_current_for(&self, name: &str) -> bool {
        self.read_at.elapsed() < MAX_SCHEMA_AGE && self.table(name).is_some()
    }
}

/// A table that a rule reads.
pub(crate) struct StoredTable {
    pub schema: TableSchema,
    /// The table's rows come when something happens, so their absence is no fault.
    pub has_events: bool,
}

impl Recording {
    /// The folder need not exist yet.
    pub fn new(dir: Option<&Path>) -> Self {
        let dir = dir.map(Path::to_owned).unwrap_or_default();
        Self {
            dir: dir.clone(),
            open: Box::new(move || Engine::open_with(&dir, EngineOptions::new(TIERS, SHARDS))),
            engine: None,
            schema: None,
            server_stop: None,
        }
    }

    /// The recording of a server. Its queries have a time limit, and end when `stop` is set.
    pub fn of_server(dir: &Path, open: OpenEngine, stop: Arc<AtomicBool>) -> Self {
        Self { open, server_stop: Some(stop), ..Self::new(Some(dir)) }
    }

    /// Runs a query on the current data, without the rows from `end` on.
    pub fn execute(
        &mut self,
        language: QueryLanguage,
        query: &str,
        end: Option<i64>,
    ) -> Result<ResultSet, EvaluationError> {
        let scope = end.map_or_else(ReadScope::all, |end| ReadScope::all().before(end));
        let table = self.run(language, query, scope)?;

        // In a sharded cluster, a result without the rows of the other replica groups would resolve
        // their alerts.
        if !table.damaged().is_empty()
            && let Some(lacks) = Share::lacks(&self.dir)
            && let Some(why) = table.damaged().iter().find(|part| part.contains(&lacks))
        {
            return Err(EvaluationError::MissingGroups(why.clone()));
        }

        // A partial result is still worth an alert.
        let mut result = ResultSet::from(&table);
        // Without rows, InfluxQL does not say which columns it would have.
        if language == QueryLanguage::InfluxQl && result.rows.is_empty() {
            result = ResultSet { lacks: result.lacks, ..ResultSet::default() };
        }
        Ok(result)
    }

    /// Whether the server is stopping, which cuts queries short.
    pub fn is_closing(&self) -> bool {
        self.server_stop.as_ref().is_some_and(|stop| stop.load(Ordering::Relaxed))
    }

    /// An outline says what a query reads of one table. If it names tables by a pattern, this gives
    /// an outline for each match.
    pub fn expand(&self, outline: &Outline) -> Vec<Outline> {
        if !outline.has_pattern() {
            return vec![outline.clone()];
        }
        let Some(engine) = &self.engine else { return Vec::new() };
        let Ok((tables, _)) = engine.schema(&ReadScope::all()) else { return Vec::new() };
        tables.iter().filter_map(|table| outline.for_match(table)).collect()
    }

    /// Finds a table by the name that a query has used for it.
    pub fn table(&mut self, name: &str) -> Option<StoredTable> {
        let engine = self.engine.as_ref()?;
        let handle = engine.table(name).ok();
        let name = handle.as_ref().map_or(name, |handle| handle.name());

        if !self.schema.as_ref().is_some_and(|cached| cached.is_current_for(name)) {
            let read_at = Instant::now();
            let (tables, _) = engine.schema(&ReadScope::all()).ok()?;
            self.schema = Some(CachedSchema { read_at, tables });
        }
        let schema = self.schema.as_ref()?.table(name)?.clone();

        let has_event_type =
            schema.type_name.as_ref().is_some_and(|name| name.starts_with("tidewire::event::"));
        let is_event_table = handle.is_some_and(|handle| handle.is_events());
        Some(StoredTable { has_events: has_event_type || is_event_table, schema })
    }

    fn run(
        &mut self,
        language: QueryLanguage,
        query: &str,
        scope: ReadScope,
    ) -> Result<Table, QueryError> {
        let engine = match &mut self.engine {
            Some(engine) => engine,
            None => self.engine.insert((self.open)()?),
        };

        let began = Instant::now();
        let server_stop = self.server_stop.as_deref();
        let must_stop = || {
            server_stop.is_some_and(|stop| {
                stop.load(Ordering::Relaxed) || began.elapsed() > SERVER_TIME_LIMIT
            })
        };
        match language {
            QueryLanguage::Sql => sql_until(engine, query, scope, must_stop),
            QueryLanguage::InfluxQl => engine.influxql_until(query, &scope, &must_stop),
        }
    }
}

/// Runs a SQL query, and drops it as soon as `must_stop` says so.
fn sql_until(
    engine: &Engine,
    query: &str,
    scope: ReadScope,
    must_stop: impl Fn() -> bool,
) -> Result<Table, QueryError> {
    let timer = tokio::runtime::Builder::new_current_thread().enable_time().build();
    timer.map_err(QueryError::Runtime)?.block_on(async {
        let mut running = pin!(engine.query_for(query, scope));
        while !must_stop() {
            if let Ok(result) = tokio::time::timeout(STOP_INTERVAL, &mut running).await {
                return result;
            }
        }
        let seconds = SERVER_TIME_LIMIT.as_secs();
        Err(QueryError::Plan(format!(
            "its query was stopped; one that needs over {seconds} s should read a shorter time"
        )))
    })
}
