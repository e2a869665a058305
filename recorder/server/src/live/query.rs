//! A live query: its result is sent again whenever it changes.

use std::sync::Arc;
use std::time::Duration;

use tidewire_query::ReadScope;
use tidewire_query::arrow::array::RecordBatch;
use tokio::time::{Instant, sleep_until};

use crate::response::ApiError;
use crate::routes::Shared;

const MIN_INTERVAL: Duration = Duration::from_millis(50);

/// Limits of one result, which is held in memory and sent repeatedly.
const MAX_ROWS: usize = 100_000;
const MAX_BYTES: usize = 16 << 20;

/// Reruns a query when new data has arrived, at most once per interval.
pub struct LiveQuery {
    shared: Arc<Shared>,
    sql: String,
    scope: ReadScope,
    every: Duration,
    next: Instant,
    /// The journal position at the last run.
    through: Option<u64>,
    last: Option<Vec<RecordBatch>>,
}

impl LiveQuery {
    pub fn new(shared: Arc<Shared>, sql: String, scope: ReadScope, every: Duration) -> Self {
        let every = every.max(MIN_INTERVAL);
        Self { shared, sql, scope, every, next: Instant::now(), through: None, last: None }
    }

    /// Waits for a result that differs from the previous one. The first call returns at once.
    pub async fn next(&mut self) -> Result<Vec<RecordBatch>, ApiError> {
        loop {
            sleep_until(self.next).await;
            self.next = Instant::now() + self.every;
            let through = self.shared.store.acknowledged();
            // `now()` advances even while no data arrives, and other groups have journals of their own.
            if self.through == Some(through)
                && !self.sql.to_ascii_lowercase().contains("now")
                && self.shared.store.shards().is_none()
            {
                continue;
            }
            let mut rows = self.shared.start(&self.sql, &self.scope).await?;
            let (mut result, mut count, mut bytes) = (Vec::new(), 0, 0);
            while let Some(batch) = rows.next().await? {
                count += batch.num_rows();
                let columns =
                    batch.columns().iter().map(|column| column.to_data().get_slice_memory_size());
                bytes += columns.flatten().sum::<usize>();
                if count > MAX_ROWS || bytes > MAX_BYTES {
                    let text = format!(
                        "the result of a live query may have at most {MAX_ROWS} rows and {} MiB: set a LIMIT",
                        MAX_BYTES >> 20
                    );
                    return Err(ApiError::new(400, text));
                }
                result.push(batch);
            }
            rows.check()?;
            if result.is_empty() {
                result.push(RecordBatch::new_empty(rows.schema().clone()));
            }
            self.through = Some(through);
            if self.last.as_ref() != Some(&result) {
                self.last = Some(result.clone());
                return Ok(result);
            }
        }
    }
}
