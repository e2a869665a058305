//! Admits queries, and runs those in SQL.

use serde_json::Value;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::arrow::datatypes::{Schema, SchemaRef};
use tidewire_query::influxql::DAMAGE;
use tidewire_query::{Encoder, Encoding, QueryError, ReadScope, Running};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::admission::Permit;
use crate::query_registry::CancelOnDrop;
use crate::response::ApiError;
use crate::routes::Shared;

/// The result stream of a SQL query, with a deadline. Dropping it cancels the query.
#[derive(Debug)]
pub struct Rows {
    running: Running,
    query: CancelOnDrop,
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

    /// Lists a query as running, and starts its time limit.
    pub fn register_query(&self, language: &'static str, text: &str) -> CancelOnDrop {
        self.running.add(language, text, self.options.max_query_time)
    }

    /// Starts a SQL query once it is admitted.
    pub async fn start(&self, sql: &str, scope: &ReadScope) -> Result<Rows, ApiError> {
        let permit = self.admit_query().await?;
        let query = self.register_query("sql", sql);
        self.publish_writes().await?;
        let running = unless_stopped(&query, self.engine.start(sql, scope)).await?;
        Ok(Rows { running, query, _permit: permit })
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
        let query = self.register_query("sql", sql);
        self.publish_writes().await?;
        unless_stopped(&query, self.engine.parameters(sql, scope)).await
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
        unless_stopped(&self.query, self.running.next()).await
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

async fn unless_stopped<T>(
    query: &CancelOnDrop,
    work: impl Future<Output = Result<T, QueryError>>,
) -> Result<T, ApiError> {
    let cancellation = query.cancellation();
    let in_time = tokio::select! {
        biased;
        () = cancellation.cancelled() => return Err(ApiError::new(409, "an admin has cancelled the query")),
        in_time = timeout(cancellation.time_left(), work) => in_time,
    };
    match in_time {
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
            QueryError::Store { .. } | QueryError::Runtime(_) | QueryError::Write(_) => 500,
            QueryError::ReadOnly(_) => 405,
            _ => 400,
        };
        Self::new(status, error.to_string())
    }
}
