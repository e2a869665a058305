//! A live query: its result is sent again whenever it changes.

use std::sync::Arc;
use std::time::Duration;

use tidewire_query::ReadScope;
use tidewire_query::arrow::array::RecordBatch;
use tokio::time::{Instant, sleep_until};

use crate::api_error::ApiError;
use crate::context::ServerContext;
use crate::query_execution::SqlRows;

const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// Limits of one result, which is held in memory and sent repeatedly.
const MAX_ROWS: usize = 100_000;
const MAX_BYTES: usize = 16 << 20;

/// Reruns a query when new data has arrived, at most once per interval.
pub struct LiveQuery {
    context: Arc<ServerContext>,
    sql: String,
    scope: ReadScope,
    interval: Duration,
    next_run: Instant,
    /// The journal position at the last run.
    journal_position: Option<u64>,
    last_result: Option<LiveRows>,
}

/// One result of a live query.
#[derive(Clone, PartialEq)]
pub struct LiveRows {
    pub batches: Vec<RecordBatch>,
    pub notes: Vec<String>,
}

impl LiveQuery {
    pub fn new(
        context: Arc<ServerContext>,
        sql: String,
        scope: ReadScope,
        interval: Duration,
    ) -> Self {
        let interval = interval.max(MIN_INTERVAL);
        Self {
            context,
            sql,
            scope,
            interval,
            next_run: Instant::now(),
            journal_position: None,
            last_result: None,
        }
    }

    /// Waits for a result that differs from the previous one. The first call returns at once.
    pub async fn next(&mut self) -> Result<LiveRows, ApiError> {
        loop {
            sleep_until(self.next_run).await;
            self.next_run = Instant::now() + self.interval;
            // The position is read before the query, so that rows that arrive meanwhile cause
            // another run.
            let journal_position = self.context.store.committed();
            if !self.may_have_changed(journal_position) {
                continue;
            }

            let mut rows = self.context.start_sql(&self.sql, &self.scope).await?;
            let result = collect_result(&mut rows).await?;
            self.journal_position = Some(journal_position);
            if self.last_result.as_ref() != Some(&result) {
                self.last_result = Some(result.clone());
                return Ok(result);
            }
        }
    }

    fn may_have_changed(&self, journal_position: u64) -> bool {
        // `now()` advances even while no data arrives, and the other groups of a sharded cluster
        // have journals of their own.
        self.journal_position != Some(journal_position)
            || self.sql.to_ascii_lowercase().contains("now")
            || self.context.store.shards().is_some()
    }
}

/// Reads a whole result. It has at least one batch, so that an empty result has its columns too.
async fn collect_result(rows: &mut SqlRows) -> Result<LiveRows, ApiError> {
    let mut batches = Vec::new();
    let mut row_count = 0;
    let mut bytes = 0;
    while let Some(batch) = rows.next().await? {
        row_count += batch.num_rows();
        for column in batch.columns() {
            bytes += column.to_data().get_slice_memory_size().unwrap_or(0);
        }
        if row_count > MAX_ROWS || bytes > MAX_BYTES {
            let text = format!(
                "the result of a live query may have at most {MAX_ROWS} rows and {} MiB: \
                 set a LIMIT",
                MAX_BYTES >> 20
            );
            return Err(ApiError::new(400, text));
        }
        batches.push(batch);
    }
    rows.check_complete()?;

    if batches.is_empty() {
        batches.push(RecordBatch::new_empty(rows.schema().clone()));
    }
    Ok(LiveRows { batches, notes: rows.notes().to_vec() })
}
