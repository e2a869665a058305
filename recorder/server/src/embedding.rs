//! What the program that runs a server tells it, beyond its options.

use std::fmt;
use std::sync::Arc;

use tidewire_store::TableName;

use crate::bus::Bus;
use crate::groups::GroupName;

/// Returns the unit of a row table's field.
pub type Units = Box<dyn Fn(&TableName, &str) -> Option<String> + Send + Sync>;

#[derive(Default)]
pub struct Embedding {
    pub group: Option<GroupName>,
    pub bus: Option<Arc<dyn Bus>>,
    pub units: Option<Units>,
}

impl fmt::Debug for Embedding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Embedding").field("group", &self.group).finish_non_exhaustive()
    }
}
