//! Remembers the tables whose rollups could not be built, so that the others can go on.

use std::collections::HashMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use tidewire_store::TableName;

/// The delay before failed windows are retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct BuildFailures {
    /// When windows of each table last failed.
    failed_at: HashMap<TableName, Instant>,
    /// The message of the first failure that has not been reported yet.
    first: Option<String>,
}

impl BuildFailures {
    pub fn record(&mut self, source: &TableName, why: impl Display) {
        self.failed_at.insert(source.clone(), Instant::now());
        if self.first.is_none() {
            self.first = Some(format!("cannot build the rollups of {:?}: {why}", source.name));
        }
    }

    /// Whether the dirty windows of a table have to wait, because it has failed recently.
    pub fn is_waiting(&self, source: &TableName) -> bool {
        self.failed_at.contains_key(source)
    }

    /// Ends the wait of the tables that failed long enough ago.
    pub fn allow_retries(&mut self) {
        self.failed_at.retain(|_, when| when.elapsed() < RETRY_INTERVAL);
    }

    pub fn take_first(&mut self) -> Option<String> {
        self.first.take()
    }
}
