//! The steps that queries share, whichever protocol they arrive by.
//!
//! A query in any language is *admitted*, which limits how many run at once, and *registered*,
//! which gives it a deadline and lets an admin cancel it. For SQL, [`ServerContext::start_sql`]
//! does both and returns the stream of rows.

use futures::stream::{self, Stream};
use serde_json::Value;
use tidewire_query::arrow::array::RecordBatch;
use tidewire_query::arrow::datatypes::{Schema, SchemaRef};
use tidewire_query::influxql::DAMAGE;
use tidewire_query::{Encoder, Encoding, QueryError, ReadScope, Running};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::admission::Permit;
use crate::api_error::ApiError;
use crate::context::ServerContext;
use crate::query_registry::RegisteredQuery;

/// The result stream of a SQL query, with a deadline. Dropping it cancels the query.
#[derive(Debug)]
pub struct SqlRows {
    running: Running,
    query: RegisteredQuery,
    _permit: Permit,
}

impl ServerContext {
    /// Waits until this recorder has applied the writes that it has acknowledged, and then for a
    /// permit to read rows.
    pub async fn admit_query(&self) -> Result<Permit, ApiError> {
        if let Some(log) = self.store.replicated_log()
            && let acknowledged = log.acknowledged_index()
            && log.applied_index() < acknowledged
        {
            let has_caught_up = spawn_blocking(move || log.wait_for(acknowledged)).await;
            if !has_caught_up.unwrap_or(false) {
                return Err(ApiError::busy("this recorder is catching up with its cluster"));
            }
        }
        self.query_limiter.acquire().await
    }

    /// Lists a query as running, and starts its time limit.
    pub fn register_query(&self, language: &'static str, text: &str) -> RegisteredQuery {
        self.query_registry.add(language, text, self.options.max_query_time)
    }

    /// Starts a SQL query once it is admitted.
    pub async fn start_sql(&self, sql: &str, scope: &ReadScope) -> Result<SqlRows, ApiError> {
        let permit = self.admit_query().await?;
        let query = self.register_query("sql", sql);
        self.publish_writes().await?;
        let running = unless_stopped(&query, self.engine.start(sql, scope)).await?;
        Ok(SqlRows { running, query, _permit: permit })
    }

    /// The rows of a query with a small result, as JSON objects.
    pub async fn query_objects(
        &self,
        sql: &str,
        scope: &ReadScope,
    ) -> Result<Vec<Value>, ApiError> {
        let mut rows = self.start_sql(sql, scope).await?;
        let mut encoder = Encoder::new(Encoding::Json, rows.schema())?;
        let mut text = Vec::new();
        while let Some(batch) = rows.next().await? {
            text.extend(encoder.put(&batch)?);
        }
        rows.check_complete()?;
        text.extend(encoder.end()?);
        serde_json::from_slice(&text).map_err(ApiError::internal)
    }

    /// The names and types of a SQL query's parameters.
    pub async fn sql_parameters(&self, sql: &str, scope: &ReadScope) -> Result<Schema, ApiError> {
        let _permit = self.admit_query().await?;
        let query = self.register_query("sql", sql);
        self.publish_writes().await?;
        unless_stopped(&query, self.engine.parameters(sql, scope)).await
    }

    /// Makes acknowledged rows visible to SQL. It reads the recording's files, and a cluster
    /// acknowledges rows before they are visible there.
    pub async fn publish_writes(&self) -> Result<(), ApiError> {
        if self.store.is_replicated() {
            let store = self.store.clone();
            let synced = spawn_blocking(move || store.sync_for_readers()).await;
            synced.map_err(ApiError::internal)??;
        }
        Ok(())
    }
}

impl SqlRows {
    pub fn schema(&self) -> &SchemaRef {
        self.running.schema()
    }

    /// The warnings about the result. More may be added while it is read.
    pub fn notes(&self) -> &[String] {
        self.running.notes()
    }

    /// The names of the columns that are tags.
    pub fn tags(&self) -> &[String] {
        self.running.tags()
    }

    pub async fn next(&mut self) -> Result<Option<RecordBatch>, ApiError> {
        unless_stopped(&self.query, self.running.next()).await
    }

    /// Fails if the result misses rows because of damaged files. Call it after the last batch.
    pub fn check_complete(&self) -> Result<(), ApiError> {
        require_undamaged(self.running.damaged())
    }

    /// The remaining batches. The stream ends with an error if damaged files were skipped.
    pub fn into_stream(self) -> impl Stream<Item = Result<RecordBatch, ApiError>> + Send {
        stream::try_unfold(self, async |mut rows| {
            let Some(batch) = rows.next().await? else {
                rows.check_complete()?;
                return Ok(None);
            };
            Ok(Some((batch, rows)))
        })
    }
}

/// Fails with status 500 if a query has reported any damage.
pub fn require_undamaged(damage: &[String]) -> Result<(), ApiError> {
    if damage.is_empty() {
        return Ok(());
    }
    Err(ApiError::new(500, format!("{DAMAGE}{}", damage.join("; "))))
}

/// A string literal of SQL.
pub fn quote_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Awaits one step of a query, unless the query is cancelled or reaches its deadline first.
async fn unless_stopped<T>(
    query: &RegisteredQuery,
    work: impl Future<Output = Result<T, QueryError>>,
) -> Result<T, ApiError> {
    let cancellation = query.cancellation();
    let in_time = tokio::select! {
        biased;
        () = cancellation.cancelled() => {
            return Err(ApiError::new(409, "an admin has cancelled the query"));
        }
        in_time = timeout(cancellation.time_left(), work) => in_time,
    };
    match in_time {
        Ok(done) => done.map_err(ApiError::from),
        Err(_) => Err(ApiError::new(
            408,
            "the query was stopped since it took too long: select a shorter time range or fewer \
             rows",
        )),
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        if let QueryError::Store { source, .. } = &error
            && let Some(unavailable) = Self::unavailable(source)
        {
            return unavailable;
        }
        let status = match &error {
            QueryError::Store { .. } | QueryError::Runtime(_) | QueryError::Write(_) => 500,
            QueryError::ReadOnly(_) => 405,
            _ => 400,
        };
        Self::new(status, error.to_string())
    }
}
