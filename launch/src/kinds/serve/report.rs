//! Turns the state of a server into its report for the launcher or the terminal.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tidewire_cluster::View;
use tidewire_edge::base::{Counts, Report, output};
use tidewire_store::Store;

use super::brokers::Subscription;
use crate::kinds::shared::cluster;
use crate::kinds::shared::rules::RowRules;

/// Measuring a store walks over its files, so it is done at most this often.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// The sources of a server's report, apart from the store.
#[derive(Clone)]
pub struct ServerReporter {
    pub dir: PathBuf,
    pub url: String,
    /// The address of the HTTP server, as a JSON object.
    pub http: Value,
    pub rules: RowRules,
    pub cluster: Option<View>,
    pub subscription: Option<Subscription>,
}

impl ServerReporter {
    /// Has the node report the current size of `store` from now on. `counts` then keeps the store
    /// open.
    pub fn provide_live(&self, counts: &Counts, store: Arc<Store>) {
        let reporter = self.clone();
        let meter = Mutex::new(StoreMeter::new(store));
        counts.provide(move || {
            let stats = meter.lock().read();
            reporter.report(&stats)
        });
    }

    /// Has the node report `stats` from now on.
    pub fn provide_fixed(&self, counts: &Counts, stats: StoreStats) {
        let reporter = self.clone();
        counts.provide(move || reporter.report(&stats));
    }

    fn report(&self, stats: &StoreStats) -> Report {
        let rows = output::number(stats.rows, "row");
        let note = match &stats.refusal {
            Some(why) => why.clone(),
            None => format!("{rows} in {}, {}", self.dir.display(), self.url),
        };
        let mut report = Report {
            ready: true,
            bytes_on_disk: stats.bytes_on_disk,
            note,
            details: json!({
                "http": self.http["http"],
                "url": self.http["url"],
                "hint": self.http["hint"],
                "topics": stats.topics,
                "tables": stats.tables,
                "rows": stats.rows,
                "rows_per_s": stats.rows_per_s,
                "refusing": stats.refusal,
                "rules": self.rules.details(),
                "cluster": self.cluster.as_ref().map(cluster::describe),
            }),
            ..Report::default()
        };
        if let Some(subscription) = &self.subscription {
            subscription.add_to(&mut report);
        }
        report
    }
}

#[derive(Clone)]
pub struct StoreStats {
    topics: usize,
    tables: usize,
    rows: u64,
    rows_per_s: f64,
    pub bytes_on_disk: u64,
    /// Why the store refuses writes, if it does.
    refusal: Option<String>,
}

impl StoreStats {
    /// Measures a store. One measurement gives no rate, so that is 0.
    pub fn of(store: &Store) -> Self {
        let stats = store.stats();
        let topic_names: HashSet<_> = stats.topics.iter().map(|topic| &topic.name).collect();
        Self {
            topics: topic_names.len(),
            tables: store.catalog().tables.len(),
            rows: stats.rows,
            rows_per_s: 0.0,
            bytes_on_disk: stats.bytes_on_disk,
            refusal: stats.refusal,
        }
    }
}

/// Caches the last measurement of a store, and derives the rate from successive ones.
struct StoreMeter {
    store: Arc<Store>,
    last: StoreStats,
    measured_at: Instant,
}

impl StoreMeter {
    fn new(store: Arc<Store>) -> Self {
        let last = StoreStats::of(&store);
        Self { store, last, measured_at: Instant::now() }
    }

    fn read(&mut self) -> StoreStats {
        let elapsed = self.measured_at.elapsed();
        if elapsed >= MEASURE_INTERVAL {
            let mut stats = StoreStats::of(&self.store);
            let new_rows = stats.rows.saturating_sub(self.last.rows);
            stats.rows_per_s = new_rows as f64 / elapsed.as_secs_f64();
            self.last = stats;
            self.measured_at = Instant::now();
        }
        self.last.clone()
    }
}
