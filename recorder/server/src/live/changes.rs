//! A question whose answer comes again when it changes.

use std::sync::Arc;
use std::time::Duration;

use tidewire_query::Sight;
use tidewire_query::arrow::array::RecordBatch;
use tokio::time::{Instant, sleep_until};

use crate::paths::Shared;
use crate::reply::Problem;

/// Nobody needs an answer more often.
const LEAST: Duration = Duration::from_millis(50);

/// Rows of an answer that is sent again and again.
const MOST: usize = 100_000;
const MAX_BYTES: usize = 16 << 20;

/// Asks again when something has come in, but not more often than it should.
pub struct Changes {
    shared: Arc<Shared>,
    sql: String,
    sight: Sight,
    every: Duration,
    next: Instant,
    /// What was recorded when it was asked last.
    through: Option<u64>,
    last: Option<Vec<RecordBatch>>,
}

impl Changes {
    pub fn new(shared: Arc<Shared>, sql: String, sight: Sight, every: Duration) -> Self {
        let every = every.max(LEAST);
        Self { shared, sql, sight, every, next: Instant::now(), through: None, last: None }
    }

    /// The next answer that is another one than the last; the first one at once.
    pub async fn next(&mut self) -> Result<Vec<RecordBatch>, Problem> {
        loop {
            sleep_until(self.next).await;
            self.next = Instant::now() + self.every;
            let through = self.shared.store.acknowledged();
            // Time passes for `now()` also while nothing comes in.
            if self.through == Some(through) && !self.sql.to_ascii_lowercase().contains("now") {
                continue;
            }
            let mut rows = self.shared.start(&self.sql, &self.sight).await?;
            let (mut answer, mut count, mut bytes) = (Vec::new(), 0, 0);
            while let Some(batch) = rows.next().await? {
                count += batch.num_rows();
                let columns =
                    batch.columns().iter().map(|column| column.to_data().get_slice_memory_size());
                bytes += columns.flatten().sum::<usize>();
                if count > MOST || bytes > MAX_BYTES {
                    let text = format!(
                        "an answer that is followed may have {MOST} rows and {} MiB: set a LIMIT",
                        MAX_BYTES >> 20
                    );
                    return Err(Problem::new(400, text));
                }
                answer.push(batch);
            }
            rows.check()?;
            if answer.is_empty() {
                answer.push(RecordBatch::new_empty(rows.schema().clone()));
            }
            self.through = Some(through);
            if self.last.as_ref() != Some(&answer) {
                self.last = Some(answer.clone());
                return Ok(answer);
            }
        }
    }
}
