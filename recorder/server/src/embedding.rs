//! What the program that runs a server tells it, beyond its options.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde_json::Value;
use tidewire_store::{StoreError, TableName};

use crate::alerting::Alerting;
use crate::bus::Bus;
use crate::groups::GroupName;

/// Returns the unit of a row table's field.
pub type Units = Box<dyn Fn(&TableName, &str) -> Option<String> + Send + Sync>;

/// Returns the snapshots of a collection point's site that overlap some times, in ns. Each object has `topics`, each with its
/// `topic`. It blocks.
pub type FindSnapshots =
    Box<dyn Fn(&str, RangeInclusive<i64>) -> Result<Vec<Value>, StoreError> + Send + Sync>;

#[derive(Default)]
pub struct Embedding {
    pub commit: Option<&'static str>,
    pub group: Option<GroupName>,
    pub bus: Option<Arc<dyn Bus>>,
    pub alerting: Option<Arc<dyn Alerting>>,
    pub units: Option<Units>,
    pub snapshots: Option<FindSnapshots>,
}

impl fmt::Debug for Embedding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Embedding").field("group", &self.group).finish_non_exhaustive()
    }
}
