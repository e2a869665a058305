//! Passes the saved alert rules and silences to the program that evaluates them.
//!
//! The server only stores them, among the recording's documents. The program that embeds the server
//! supplies the evaluator, as an [`Alerting`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api_error::ApiError;
use crate::context::ServerContext;
use crate::trouble::Monitored;
use tidewire_store::documents::{Collection, Documents};

/// How soon the changes of another recorder take effect.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Evaluates alert rules. Its methods may block.
pub trait Alerting: Monitored {
    /// Checks the YAML of one rule.
    ///
    /// # Errors
    /// What is wrong with it, and where.
    fn check(&self, name: &str, yaml: &str) -> Result<(), Box<dyn std::error::Error>>;

    /// Replaces the saved rules and the silences. `rules` maps each name to its YAML.
    fn configure(&self, rules: BTreeMap<String, String>, silences: Vec<Silence>);

    /// Returns an object with `rules`, `alerts`, `history` and `receivers`, for `/api/v1/alerts`.
    fn overview(&self) -> Value;

    /// Queues a test notification for the receivers.
    fn send_test(&self);

    /// Returns an array of the times in which alerts have fired, for `/api/v1/alerts/spans`.
    fn spans(&self) -> Value;

    /// Ends the evaluation. The server calls this when it shuts down.
    fn stop(&self);
}

/// Holds back the notifications of some alerts for a time.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Silence {
    pub id: String,
    /// The silence covers the alerts that have all of these labels.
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
pub(crate) async fn watch(context: Arc<ServerContext>) {
    let Some(alerting) = &context.embedding.alerting else { return };
    let documents = context.documents();
    let mut previous_stamp = None;
    loop {
        let stamp = documents.stamp();
        if previous_stamp != Some(stamp)
            && let Err(error) = reload_in_background(documents.clone(), alerting.clone()).await
        {
            tracing::error!("the saved alert rules cannot be read: {}", error.text());
            // At the start, the rules of the server's own file must begin to run all the same.
            if previous_stamp.is_none() {
                alerting.configure(BTreeMap::new(), Vec::new());
            }
        }
        previous_stamp = Some(stamp);
        tokio::time::sleep(WATCH_INTERVAL).await;
    }
}

/// Uses `spawn_blocking`: after `block_in_place`, the timer in [`watch`] would panic if the server
/// had stopped meanwhile.
async fn reload_in_background(
    documents: Documents,
    alerting: Arc<dyn Alerting>,
) -> Result<(), ApiError> {
    let task = tokio::task::spawn_blocking(move || reload(&documents, &*alerting));
    // A task that was cancelled or has panicked says nothing about the file.
    task.await.unwrap_or(Ok(()))
}
