//! The recording that rules query.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_query::outline::Outline;
use tidewire_query::{Engine, QueryError, ReadScope, Table, TableSchema};
use tidewire_store::replication::shards::Share;

use crate::result::ResultSet;
use crate::rules::Language;

/// How long the columns of tables are cached.
const SCHEMA_AGE: Duration = Duration::from_secs(10);

/// Queries run one after the other, so in a server a slow one must not keep the other rules waiting for ever.
const SERVER_TIME_LIMIT: Duration = Duration::from_secs(60);

/// How often a running query checks whether it should stop.
const STOP_INTERVAL: Duration = Duration::from_millis(100);

/// Opens an engine on the recording. It is called when the first query is due.
pub type OpenEngine = Box<dyn Fn() -> Result<Engine, QueryError> + Send>;

pub(crate) struct Recording {
    dir: PathBuf,
    open: OpenEngine,
    engine: Option<Engine>,
    schema: Option<(Instant, Vec<TableSchema>)>,
    /// A server sets this when it stops.
    server_stop: Option<Arc<AtomicBool>>,
}

/// A table that a rule reads.
pub(crate) struct StoredTable {
    pub schema: TableSchema,
    /// Its rows come when something happens, so their absence is no fault.
    pub has_events: bool,
}

impl Recording {
    /// The folder need not exist yet.
    pub fn new(dir: Option<&Path>) -> Self {
        let dir = dir.map(Path::to_owned).unwrap_or_default();
        Self {
            dir: dir.clone(),
            open: Box::new(move || Engine::open(&dir)),
            engine: None,
            schema: None,
            server_stop: None,
        }
    }

    pub fn of_server(dir: &Path, open: OpenEngine, stop: Arc<AtomicBool>) -> Self {
        Self { open, server_stop: Some(stop), ..Self::new(Some(dir)) }
    }

    /// Runs a query on the current data. An error is returned as one line.
    pub fn execute(&mut self, language: Language, query: &str) -> Result<ResultSet, String> {
        let table = self.run(language, query).map_err(|error| {
            let text = error.to_string();
            let lines: Vec<&str> = text.lines().map(str::trim).collect();
            lines.join("; ")
        })?;
        // Without the other groups, their alerts would resolve.
        if !table.damaged().is_empty()
            && let Some(lacks) = Share::lacks(&self.dir)
            && let Some(why) = table.damaged().iter().find(|part| part.contains(&lacks))
        {
            return Err(why.clone());
        }
        // A partial result is still worth an alert; `tidewire verify` reports the damage.
        table.damaged().iter().for_each(|part| tracing::debug!(query, part, "damaged"));
        let result = ResultSet::from(&table);
        // Without rows, InfluxQL does not say which columns it would have.
        let is_blank = language == Language::InfluxQl && result.rows.is_empty();
        Ok(if is_blank { ResultSet::default() } else { result })
    }

    pub fn is_closing(&self) -> bool {
        self.server_stop.as_ref().is_some_and(|stop| stop.load(Ordering::Relaxed))
    }

    /// The outline itself, or one for each table that its pattern matches.
    pub fn expand(&self, outline: &Outline) -> Vec<Outline> {
        if !outline.has_pattern() {
            return vec![outline.clone()];
        }
        let schema = self.engine.as_ref().and_then(|engine| engine.schema(&ReadScope::all()).ok());
        schema
            .iter()
            .flat_map(|(tables, _)| tables)
            .filter_map(|table| outline.for_match(table))
            .collect()
    }

    /// Finds a table by the name that a query has used for it.
    pub fn table(&mut self, name: &str) -> Option<StoredTable> {
        let engine = self.engine.as_ref()?;
        let handle = engine.table(name).ok();
        let name = handle.as_ref().map_or(name, |handle| handle.name());
        let is_usable = |(read, tables): &(Instant, Vec<TableSchema>)| {
            read.elapsed() < SCHEMA_AGE && named(tables, name).is_some()
        };
        if !self.schema.as_ref().is_some_and(is_usable) {
            self.schema = Some((Instant::now(), engine.schema(&ReadScope::all()).ok()?.0));
        }
        let schema = named(&self.schema.as_ref()?.1, name)?.clone();
        let has_event_type =
            schema.type_name.as_ref().is_some_and(|it| it.starts_with("tidewire::event::"));
        let is_event_table = handle.is_some_and(|it| it.is_events());
        Some(StoredTable { has_events: has_event_type || is_event_table, schema })
    }

    fn run(&mut self, language: Language, query: &str) -> Result<Table, QueryError> {
        let engine = match &mut self.engine {
            Some(engine) => engine,
            none => none.insert((self.open)()?),
        };
        let began = Instant::now();
        let server_stop = self.server_stop.as_deref();
        let must_stop = || {
            server_stop.is_some_and(|stop| {
                stop.load(Ordering::Relaxed) || began.elapsed() > SERVER_TIME_LIMIT
            })
        };
        match language {
            Language::Sql => sql_until(engine, query, must_stop),
            Language::InfluxQl => engine.influxql_until(query, &ReadScope::all(), &must_stop),
        }
    }
}

fn named<'a>(tables: &'a [TableSchema], name: &str) -> Option<&'a TableSchema> {
    let exact = tables.iter().find(|table| table.name == name);
    exact.or_else(|| tables.iter().find(|table| table.name.eq_ignore_ascii_case(name)))
}

fn sql_until(
    engine: &Engine,
    query: &str,
    must_stop: impl Fn() -> bool,
) -> Result<Table, QueryError> {
    let timer = tokio::runtime::Builder::new_current_thread().enable_time().build();
    timer.map_err(QueryError::Runtime)?.block_on(async {
        let mut running = pin!(engine.query(query));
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
