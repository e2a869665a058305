//! Running queries: deadlines and cancellation.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::arrow::datatypes::{Schema, SchemaRef};
use tidewire_query::influxql::DAMAGE;
use tidewire_query::{Encoder, Encoding, QueryError, ReadScope, Running};
use tidewire_store::StoreError;
use tokio::task::spawn_blocking;
use tokio::time::timeout_at;

use crate::admission::Permit;
use crate::response::ApiError;
use crate::routes::Shared;

/// Cancels a query at its deadline, or when dropped because the client has disconnected.
#[derive(Debug)]
pub struct CancelOnDrop {
    deadline: Instant,
    cancelled: Arc<AtomicBool>,
}

/// Lets a running query check whether it was cancelled.
#[derive(Clone, Debug)]
pub struct Cancellation {
    deadline: Instant,
    cancelled: Arc<AtomicBool>,
}

impl CancelOnDrop {
    pub fn new(timeout: Duration) -> Self {
        Self { deadline: Instant::now() + timeout, cancelled: Arc::default() }
    }

    pub fn cancellation(&self) -> Cancellation {
        Cancellation { deadline: self.deadline, cancelled: self.cancelled.clone() }
    }
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }
}

impl Cancellation {
    /// Whether the deadline has passed or the client has disconnected.
    pub fn is_cancelled(&self) -> bool {
        self.cancelled.load(Ordering::Relaxed) || Instant::now() >= self.deadline
    }
}

/// The result stream of a SQL query, with a deadline. Dropping it cancels the query.
#[derive(Debug)]
pub struct Rows {
    running: Running,
    deadline: Instant,
    _permit: Permit,
}

impl Shared {
    /// Waits until this recorder has applied the writes that it has acknowledged, and then for a permit to read rows.
    pub async fn admit_query(&self) -> Result<Permit, ApiError> {
        if let Some(replicator) = self.store.replicator()
            && let acknowledged = replicator.acknowledged()
            && replicator.reached() < acknowledged
        {
            let has_caught_up = spawn_blocking(move || replicator.wait_for(acknowledged)).await;
            if !has_caught_up.unwrap_or(false) {
                return Err(ApiError::busy("this recorder is catching up with its cluster"));
            }
        }
        self.queries.acquire().await
    }

    /// Starts a SQL query once it is admitted.
    pub async fn start(&self, sql: &str, scope: &ReadScope) -> Result<Rows, ApiError> {
        let permit = self.admit_query().await?;
        let deadline = Instant::now() + self.options.max_query_time;
        self.publish_writes().await?;
        let running = with_deadline(deadline, self.engine.start(sql, scope)).await?;
        Ok(Rows { running, deadline, _permit: permit })
    }

    /// The rows of a query with a small result, as JSON objects.
    pub async fn objects(&self, sql: &str, scope: &ReadScope) -> Result<Vec<Value>, ApiError> {
        let mut rows = self.start(sql, scope).await?;
        let (mut encoder, mut text) = (Encoder::new(Encoding::Json, rows.schema())?, Vec::new());
        while let Some(batch) = rows.next().await? {
            text.extend(encoder.put(&batch)?);
        }
        rows.check()?;
        text.extend(encoder.end()?);
        serde_json::from_slice(&text).map_err(|error| ApiError::new(500, error.to_string()))
    }

    /// The names and types of a SQL query's parameters.
    pub async fn parameters(&self, sql: &str, scope: &ReadScope) -> Result<Schema, ApiError> {
        let _permit = self.admit_query().await?;
        let deadline = Instant::now() + self.options.max_query_time;
        self.publish_writes().await?;
        with_deadline(deadline, self.engine.parameters(sql, scope)).await
    }

    /// SQL reads the recording's files. A cluster acknowledges rows before they are visible there.
    pub async fn publish_writes(&self) -> Result<(), ApiError> {
        if self.store.is_replicated() {
            let store = self.store.clone();
            let shown = spawn_blocking(move || store.sync_for_readers()).await;
            shown.map_err(|error| ApiError::new(500, error.to_string()))??;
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

    pub async fn next(&mut self) -> Result<Option<RecordBatch>, ApiError> {
        with_deadline(self.deadline, self.running.next()).await
    }

    /// Fails if the result misses rows because of damaged files. Call it after the last batch.
    pub fn check(&self) -> Result<(), ApiError> {
        match self.running.damaged() {
            [] => Ok(()),
            damaged => {
                let text = format!("{DAMAGE}{}", damaged.join("; "));
                Err(ApiError::new(500, text))
            }
        }
    }
}

/// A string literal of SQL.
pub fn quote_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

async fn with_deadline<T>(
    deadline: Instant,
    work: impl Future<Output = Result<T, QueryError>>,
) -> Result<T, ApiError> {
    match timeout_at(deadline.into(), work).await {
        Ok(done) => done.map_err(ApiError::from),
        Err(_) => Err(ApiError::new(
            408,
            "the query was stopped since it took too long: select a shorter time range or fewer rows",
        )),
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        if let QueryError::Store { source, .. } = &error
            && let Some(problem) = Self::unavailable(source)
        {
            return problem;
        }
        let status = match &error {
            QueryError::Store { source: StoreError::Unlent { .. }, .. } => 503,
            QueryError::Store { .. } | QueryError::Runtime(_) | QueryError::Write(_) => 500,
            QueryError::ReadOnly(_) => 405,
            _ => 400,
        };
        Self::new(status, error.to_string())
    }
}
