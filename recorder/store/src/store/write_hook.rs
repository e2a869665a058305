//! Somebody who looks at rows and samples before a store takes them in.

use std::collections::HashMap;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use tidewire_idl::Sample;
use tidewire_table::{Batch, Rows, TableName};

use super::Store;
use crate::StoreError;
use crate::catalog::{TopicId, TopicMeta};

/// Looks at the rows of some tables before they are taken in, and may change them. It may look at samples of topics, too.
///
/// It sees what [`Store::write`] and [`Store::append`] are given. Where others have to agree on that, they see it
/// afterwards.
pub trait Gate: Debug + Send + Sync {
    /// Whether it looks at the rows of a table. The answer never changes.
    fn watches(&self, table: &TableName) -> bool;

    /// Puts what is to be written of some rows into a batch. Series and columns have numbers of their own in `rows`.
    ///
    /// # Errors
    /// The rows cannot be looked at now: nothing of the batch is written.
    fn pass(&self, rows: Vec<Rows>, store: &Store, batch: &mut Batch) -> Result<(), StoreError>;

    /// Who looks at the samples of a topic, if anybody does. It is asked when the topic is registered.
    fn topic(&self, topic: &TopicMeta) -> Option<Box<dyn Inspect>> {
        let _ = topic;
        None
    }
}

/// Looks at the samples of one topic before they are taken in. It cannot change them.
pub trait Inspect: Debug + Send {
    /// Whether a sample is to be taken in. What there is to tell of it goes into a batch of rows.
    fn passes(&mut self, sample: &Sample, told: &mut Batch) -> bool;
}

/// The write hook of a store, and its inspector for each topic.
#[derive(Debug, Default)]
pub struct Hooks {
    gate: OnceLock<Arc<dyn Gate>>,
    inspectors: RwLock<HashMap<TopicId, SharedInspector>>,
}

type SharedInspector = Arc<Mutex<Box<dyn Inspect>>>;

impl Store {
    /// Has somebody look at rows from now on. Batches that were begun before are not looked at. It cannot be changed
    /// while the store is open: the first call counts.
    pub fn guard(&self, gate: Arc<dyn Gate>) {
        if self.hooks.gate.set(gate.clone()).is_ok() {
            self.shared.registry.watch(move |table| gate.watches(table));
        }
    }

    /// Has the samples of a topic looked at from now on, if somebody wants that.
    pub(crate) fn watch(&self, id: TopicId, topic: &TopicMeta) {
        let Some(gate) = self.hooks.gate.get() else { return };
        if self.hooks.inspectors.read().contains_key(&id) {
            return;
        }
        if let Some(inspector) = gate.topic(topic) {
            self.hooks.inspectors.write().insert(id, Arc::new(Mutex::new(inspector)));
        }
    }

    /// Whether a sample is to be taken in. `told` becomes a batch if somebody looks at its topic, with what there is to tell
    /// of the sample.
    ///
    /// # Errors
    /// The disk takes nothing now: the sample was not looked at.
    pub fn inspect(
        &self,
        topic: TopicId,
        sample: &Sample,
        told: &mut Option<Batch>,
    ) -> Result<bool, StoreError> {
        let inspector = self.hooks.inspectors.read().get(&topic).cloned();
        let Some(inspector) = inspector else { return Ok(true) };
        self.refusal().map_or(Ok(()), Err)?;
        let passes = inspector.lock().passes(sample, told.get_or_insert_with(|| self.batch()));
        Ok(passes)
    }

    /// Has rows looked at, as [`Store::write`] does, unless they were already.
    ///
    /// # Errors
    /// They cannot be looked at now.
    pub fn let_in(&self, mut batch: Batch) -> Result<Batch, StoreError> {
        if let Some(gate) = self.hooks.gate.get() {
            let rows = batch.release();
            if !rows.is_empty() {
                gate.pass(rows, self, &mut batch)?;
            }
        }
        Ok(batch)
    }
}
