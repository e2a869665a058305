//! How a sample file names its series, so that a lost catalog can be restored.

/// A series as the catalog had it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    pub id: u32,
    pub topic: u32,
    pub name: String,
    pub point: String,
}
