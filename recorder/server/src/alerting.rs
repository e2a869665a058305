//! Connects the alert rules and silences among a recording's documents to the program that evaluates them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::documents::{Collection, Documents};
use crate::metrics::Metric;
use crate::response::ApiError;
use crate::routes::Shared;

/// How soon the changes of another recorder take effect.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Evaluates alert rules. Its methods may block.
pub trait Alerting: Send + Sync {
    /// Checks the YAML of one rule.
    ///
    /// # Errors
    /// What is wrong with it, and where.
    fn check(&self, name: &str, yaml: &str) -> Result<(), Box<dyn std::error::Error>>;

    /// Replaces the saved rules, which come by name, and the silences.
    fn configure(&self, rules: BTreeMap<String, String>, silences: Vec<Silence>);

    /// An object with `rules`, `alerts`, `history` and `receivers`.
    fn overview(&self) -> Value;

    fn send_test(&self);

    fn metrics(&self) -> Vec<Metric>;

    /// What keeps alerts from reaching people.
    fn warnings(&self) -> Vec<String>;

    fn stop(&self);
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Silence {
    pub id: String,
    /// It covers the alerts that have all of these.
    pub labels: BTreeMap<String, String>,
    /// The silence ends at this time, in µs since the Unix epoch.
    pub until: i64,
    pub comment: String,
}

/// The stored silences, including those that have ended.
pub(crate) fn silences(documents: &Documents) -> Result<Vec<Silence>, ApiError> {
    let texts = documents.all(Collection::Silences)?;
    Ok(texts.values().filter_map(|text| serde_json::from_str(text).ok()).collect())
}

/// Passes the stored rules and silences on. It blocks.
pub(crate) fn reload(documents: &Documents, alerting: &dyn Alerting) -> Result<(), ApiError> {
    // Without this lock, an earlier state could overtake a later one.
    static RELOADING: Mutex<()> = Mutex::new(());
    let _reloading = RELOADING.lock();
    alerting.configure(documents.all(Collection::AlertRules)?, silences(documents)?);
    Ok(())
}

/// Loads the rules, and loads them again whenever their file changes.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let Some(alerting) = &shared.embedding.alerting else { return };
    let documents = Documents::of(shared.store.dir());
    let mut loaded = None;
    loop {
        let stamp = Some(documents.stamp());
        let load = {
            let documents = documents.clone();
            let alerting = alerting.clone();
            move || reload(&documents, &*alerting)
        };
        // After `block_in_place`, the timer below would panic if the server had stopped meanwhile.
        if loaded != stamp
            && let Ok(Err(error)) = tokio::task::spawn_blocking(load).await
        {
            tracing::error!("the saved alert rules cannot be read: {}", error.text());
            // The rules of the server's own file run all the same.
            if loaded.is_none() {
                alerting.configure(BTreeMap::new(), Vec::new());
            }
        }
        loaded = stamp;
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}
