//! Policies on order and grouping: destination order and presentation.

use std::fmt;

use serde::{Deserialize, Serialize};

/// DESTINATION_ORDER (DDS 1.4, 2.2.3.17): which of the samples with one key counts as the latest.
/// A writer must offer at least what a reader requests, in the order of the variants.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum DestinationOrder {
    /// The last to arrive counts, which may differ between readers.
    #[default]
    ByReceptionTimestamp,
    /// The writers' timestamps decide, so all readers agree.
    BySourceTimestamp,
}

impl fmt::Display for DestinationOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::ByReceptionTimestamp => "BY_RECEPTION_TIMESTAMP",
            Self::BySourceTimestamp => "BY_SOURCE_TIMESTAMP",
        })
    }
}

/// How far order and coherence reach (DDS 1.4, 2.2.3.6), narrowest first.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum AccessScope {
    /// The samples of a topic that have the same key.
    #[default]
    Instance,
    /// All samples of one writer or reader.
    Topic,
    /// The samples of all writers of a publisher, or of all readers of a subscriber.
    Group,
}

impl fmt::Display for AccessScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Instance => "INSTANCE",
            Self::Topic => "TOPIC",
            Self::Group => "GROUP",
        })
    }
}

/// PRESENTATION (DDS 1.4, 2.2.3.6). A publisher must offer at least the scope that a subscriber
/// requests, and each of the two flags that it requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Presentation {
    pub access_scope: AccessScope,
    /// Changes that are written as a set become visible together.
    pub coherent_access: bool,
    /// Changes are read in the order in which they were written.
    pub ordered_access: bool,
}

impl fmt::Display for Presentation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.access_scope)?;
        if self.coherent_access {
            f.write_str("/coherent")?;
        }
        if self.ordered_access {
            f.write_str("/ordered")?;
        }
        Ok(())
    }
}
