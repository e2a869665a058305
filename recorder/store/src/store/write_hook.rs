//! Hooks that check rows and samples before the store accepts them.
//!
//! A batch holds back the rows of *watched* tables, and the hook decides what is written in their
//! place. Samples pass an *inspector* of their topic, which may reject them and report *findings*
//! as rows.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use tidewire_idl::Sample;
use tidewire_table::{Batch, Rows, TableName};

use super::Store;
use crate::base::StoreError;
use crate::catalog::{TopicId, TopicMeta};

/// Checks and may rewrite the rows of some tables before they are written. It can also filter the
/// samples of topics.
///
/// It sees the input of [`Store::write`] and [`Store::append`], before replication.
pub trait WriteHook: Debug + Send + Sync {
    /// Whether the hook wants the rows of a table. The result must never change.
    fn watches(&self, table: &TableName) -> bool;

    /// Adds to `batch` what is to be written in place of `rows`, which have their own series and
    /// column ids.
    ///
    /// # Errors
    /// The rows cannot be checked now. Nothing of the batch is written then.
    fn pass(&self, rows: Vec<Rows>, store: &Store, batch: &mut Batch) -> Result<(), StoreError>;

    /// The inspector for a topic's samples, if it needs one. It is called when the topic is
    /// registered.
    fn topic(&self, topic: &TopicMeta) -> Option<Box<dyn Inspect>> {
        let _ = topic;
        None
    }
}

/// Filters the samples of one topic. It cannot change them.
pub trait Inspect: Debug + Send {
    /// Whether to accept a sample. Findings about it go into `findings` as rows.
    fn passes(&mut self, sample: &Sample, findings: &mut Batch) -> bool;
}

/// The write hook of a store, and its inspector for each topic.
#[derive(Debug, Default)]
pub struct Hooks {
    hook: OnceLock<Arc<dyn WriteHook>>,
    inspectors: RwLock<HashMap<TopicId, SharedInspector>>,
}

type SharedInspector = Arc<Mutex<Box<dyn Inspect>>>;

impl Store {
    /// Sets the write hook. Batches that were begun before bypass it. Only the first call counts.
    pub fn set_write_hook(&self, hook: Arc<dyn WriteHook>) {
        let is_first = self.hooks.hook.set(hook.clone()).is_ok();
        if is_first {
            // A batch may come from either registry.
            let staging_hook = hook.clone();
            self.staging.watch(move |table| staging_hook.watches(table));
            self.shared.registry().watch(move |table| hook.watches(table));
        }
    }

    /// Creates the inspector of a topic, if the hook wants one.
    pub(crate) fn add_inspector(&self, id: TopicId, topic: &TopicMeta) {
        let Some(hook) = self.hooks.hook.get() else { return };
        if self.hooks.inspectors.read().contains_key(&id) {
            return;
        }
        if let Some(inspector) = hook.topic(topic) {
            self.hooks.inspectors.write().insert(id, Arc::new(Mutex::new(inspector)));
        }
    }

    /// Whether the write hook accepts a sample. If the topic has an inspector, `findings` becomes a
    /// batch with its rows.
    ///
    /// # Errors
    /// The disk refuses writes now. The sample was not inspected.
    pub fn inspect(
        &self,
        topic: TopicId,
        sample: &Sample,
        findings: &mut Option<Batch>,
    ) -> Result<bool, StoreError> {
        let inspector = self.hooks.inspectors.read().get(&topic).cloned();
        let Some(inspector) = inspector else { return Ok(true) };
        self.shared.require_writable()?;
        let passes = inspector.lock().passes(sample, findings.get_or_insert_with(|| self.batch()));
        Ok(passes)
    }

    pub(crate) fn has_inspector(&self, topic: TopicId) -> bool {
        self.hooks.inspectors.read().contains_key(&topic)
    }

    /// Inspects a sample and writes the findings. Returns their seq if the sample is rejected.
    #[inline]
    pub(crate) fn screen(
        &self,
        topic: TopicId,
        sample: &Sample,
    ) -> Result<Option<u64>, StoreError> {
        let mut findings = None;
        let passes = self.inspect(topic, sample, &mut findings)?;
        // Without an inspector there are no findings, and every sample passes.
        let Some(findings) = findings else { return Ok(None) };
        let seq = self.shared.write(findings)?;
        Ok(if passes { None } else { Some(seq) })
    }

    /// Passes a batch through the write hook and numbers the rows of event tables, as
    /// [`Store::write`] does, unless that has happened already.
    pub fn run_write_hook(&self, mut batch: Batch) -> Result<Batch, StoreError> {
        if let Some(hook) = self.hooks.hook.get() {
            let held_back = batch.release();
            if !held_back.is_empty() {
                hook.pass(held_back, self, &mut batch)?;
            }
        }
        batch.widen_decimals();
        self.number_events(&mut batch);
        Ok(batch)
    }
}
