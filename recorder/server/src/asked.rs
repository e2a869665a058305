//! Questions at work, and how long they may take.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::arrow::datatypes::SchemaRef;
use tidewire_query::{QueryError, Running, Sight};
use tidewire_store::StoreError;
use tokio::task::spawn_blocking;
use tokio::time::timeout_at;

use crate::gate::Turn;
use crate::paths::Shared;
use crate::reply::Problem;

/// Ends a question when its time is up, or when who asked has gone: then this is dropped.
#[derive(Debug)]
pub struct Patience {
    until: Instant,
    gone: Arc<AtomicBool>,
}

/// Knows whether a question is still wanted.
#[derive(Clone, Debug)]
pub struct Wanted {
    until: Instant,
    gone: Arc<AtomicBool>,
}

impl Patience {
    pub fn new(most: Duration) -> Self {
        Self { until: Instant::now() + most, gone: Arc::default() }
    }

    pub fn wanted(&self) -> Wanted {
        Wanted { until: self.until, gone: self.gone.clone() }
    }
}

impl Drop for Patience {
    fn drop(&mut self) {
        self.gone.store(true, Ordering::Relaxed);
    }
}

impl Wanted {
    /// Whether nobody waits for the answer any more.
    pub fn is_over(&self) -> bool {
        self.gone.load(Ordering::Relaxed) || Instant::now() >= self.until
    }
}

/// The rows that a statement of SQL gives, until its time is up. It ends when this is dropped.
#[derive(Debug)]
pub struct Rows {
    running: Running,
    until: Instant,
    _turn: Turn,
}

impl Shared {
    /// Starts a statement of SQL when it is its turn.
    pub async fn start(&self, sql: &str, sight: &Sight) -> Result<Rows, Problem> {
        let turn = self.queries.turn().await?;
        let until = Instant::now() + self.options.max_query_time;
        self.show().await?;
        let running = in_time(until, self.engine.start(sql, sight)).await?;
        Ok(Rows { running, until, _turn: turn })
    }

    /// SQL reads the recording's files. In a cluster, rows are answered for before they are there.
    async fn show(&self) -> Result<(), Problem> {
        if self.store.is_agreed() {
            let store = self.store.clone();
            let shown = spawn_blocking(move || store.show()).await;
            shown.map_err(|error| Problem::new(500, error.to_string()))??;
        }
        Ok(())
    }
}

impl Rows {
    pub fn schema(&self) -> &SchemaRef {
        self.running.schema()
    }

    pub fn notes(&self) -> &[String] {
        self.running.notes()
    }

    pub fn tags(&self) -> &[String] {
        self.running.tags()
    }

    pub async fn next(&mut self) -> Result<Option<RecordBatch>, Problem> {
        in_time(self.until, self.running.next()).await
    }

    /// A problem if some of the rows that should have come are damaged. It is known after the last one.
    pub fn check(&self) -> Result<(), Problem> {
        match self.running.damaged() {
            [] => Ok(()),
            damaged => {
                let text = format!("the answer lacks what is damaged: {}", damaged.join("; "));
                Err(Problem::new(500, text))
            }
        }
    }
}

async fn in_time<T>(
    until: Instant,
    work: impl Future<Output = Result<T, QueryError>>,
) -> Result<T, Problem> {
    match timeout_at(until.into(), work).await {
        Ok(done) => done.map_err(Problem::from),
        Err(_) => Err(Problem::new(
            408,
            "the question was stopped since it took too long: ask for a shorter time or fewer rows",
        )),
    }
}

impl From<QueryError> for Problem {
    fn from(error: QueryError) -> Self {
        let status = match &error {
            QueryError::Store { source: StoreError::Unlent { .. }, .. } => 503,
            QueryError::Store { .. } | QueryError::Runtime(_) | QueryError::Write(_) => 500,
            QueryError::ReadOnly(_) => 405,
            _ => 400,
        };
        Self::new(status, error.to_string())
    }
}
