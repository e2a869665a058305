//! The queries that are running: their deadlines, their cancellation, and the log of slow ones.
//!
//! A handler holds a [`RegisteredQuery`] for as long as its client wants the result. The code that
//! runs the query watches a [`Cancellation`], and stops by itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::Notify;

/// A query that takes this long is logged.
const SLOW_QUERY_TIME: Duration = Duration::from_secs(5);

/// A statement is cut to this, since it may have megabytes of values.
const MAX_TEXT_BYTES: usize = 2_000;

#[derive(Debug, Default)]
pub struct QueryRegistry {
    running: Mutex<BTreeMap<u64, Cancellation>>,
    last_id: AtomicU64,
    slow_count: AtomicU64,
}

#[derive(Debug)]
struct RunningQuery {
    id: u64,
    language: &'static str,
    text: String,
    began: Instant,
    timeout: Duration,
    is_cancelled: AtomicBool,
    wake: Notify,
}

/// A running query, as `/api/v1/queries` lists it.
#[derive(Debug, Serialize)]
pub struct ListedQuery {
    id: u64,
    language: &'static str,
    query: String,
    seconds: f64,
}

/// Keeps a query in the registry. Dropping it, as when the client has disconnected, cancels the
/// query.
#[derive(Debug)]
pub struct RegisteredQuery {
    registry: Arc<QueryRegistry>,
    cancellation: Cancellation,
}

/// Lets a running query check whether it was cancelled.
#[derive(Clone, Debug)]
pub struct Cancellation(Arc<RunningQuery>);

impl QueryRegistry {
    pub fn add(
        self: &Arc<Self>,
        language: &'static str,
        text: &str,
        timeout: Duration,
    ) -> RegisteredQuery {
        let query = RunningQuery {
            id: self.last_id.fetch_add(1, Ordering::Relaxed) + 1,
            language,
            text: text[..text.floor_char_boundary(MAX_TEXT_BYTES)].to_owned(),
            began: Instant::now(),
            timeout,
            is_cancelled: AtomicBool::new(false),
            wake: Notify::new(),
        };
        let cancellation = Cancellation(Arc::new(query));
        self.running.lock().insert(cancellation.0.id, cancellation.clone());
        RegisteredQuery { registry: self.clone(), cancellation }
    }

    /// Lists the running queries, the oldest first.
    pub fn list(&self) -> Vec<ListedQuery> {
        let listed = |Cancellation(query): &Cancellation| ListedQuery {
            id: query.id,
            language: query.language,
            query: query.text.clone(),
            seconds: query.began.elapsed().as_secs_f64(),
        };
        self.running.lock().values().map(listed).collect()
    }

    /// Cancels a query. Returns `false` if none with this id is running.
    pub fn cancel(&self, id: u64) -> bool {
        let running = self.running.lock();
        let Some(query) = running.get(&id) else { return false };
        query.cancel();
        true
    }

    pub fn running_count(&self) -> usize {
        self.running.lock().len()
    }

    /// How many slow queries have ended since the start.
    pub fn slow_count(&self) -> u64 {
        self.slow_count.load(Ordering::Relaxed)
    }
}

impl RegisteredQuery {
    pub fn cancellation(&self) -> Cancellation {
        self.cancellation.clone()
    }
}

impl Drop for RegisteredQuery {
    fn drop(&mut self) {
        self.cancellation.cancel();
        let RunningQuery { id, language, text, began, .. } = &*self.cancellation.0;
        self.registry.running.lock().remove(id);
        let took = began.elapsed();
        if took >= SLOW_QUERY_TIME {
            self.registry.slow_count.fetch_add(1, Ordering::Relaxed);
            tracing::warn!("slow query {id} took {took:.1?}: {language} {text:?}");
        }
    }
}

impl Cancellation {
    fn cancel(&self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
        self.0.wake.notify_one();
    }

    /// Whether the deadline has passed, the client has disconnected, or an admin has cancelled it.
    pub fn is_cancelled(&self) -> bool {
        self.0.is_cancelled.load(Ordering::Relaxed) || self.time_left().is_zero()
    }

    pub fn time_left(&self) -> Duration {
        self.0.timeout.saturating_sub(self.0.began.elapsed())
    }

    /// Returns when it is cancelled, but not at its deadline. Only one task may wait.
    pub async fn cancelled(&self) {
        while !self.0.is_cancelled.load(Ordering::Relaxed) {
            self.0.wake.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_statement_is_cut_between_characters() {
        let registry = Arc::new(QueryRegistry::default());
        let _query = registry.add("sql", &"€".repeat(MAX_TEXT_BYTES), SLOW_QUERY_TIME);
        assert_eq!(registry.list()[0].query, "€".repeat(MAX_TEXT_BYTES / 3));
    }
}
