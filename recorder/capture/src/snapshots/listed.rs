//! One line of `snapshots.jsonl`: a [`Snapshot`], and what rings and the limits of uploads add to it.
//!
//! Programs may name all fields of a `Snapshot`, so it cannot get further ones.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Serialize};

use super::entry::Snapshot;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedSnapshot {
    #[serde(flatten)]
    pub(crate) snapshot: Snapshot,
    /// Tells what the trigger has reported from other things. It is empty for a request.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) cause: String,
    /// Whether it is a range of a ring, which also has other samples, and forgets them all in time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_range: bool,
    /// For a range, the only samples from before its start: the sequence number of each latched
    /// writer's state, by its GUID in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) latched: Option<BTreeMap<String, u64>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) outline: Option<Outline>,
}

impl ListedSnapshot {
    pub fn outline(&self) -> Option<&Outline> {
        self.outline.as_ref()
    }

    /// Why its site has only announced it.
    pub fn left_out(&self) -> Option<LeftOut> {
        self.outline()?.left_out
    }
}

impl From<Snapshot> for ListedSnapshot {
    fn from(snapshot: Snapshot) -> Self {
        Self { snapshot, ..Self::default() }
    }
}

impl Deref for ListedSnapshot {
    type Target = Snapshot;

    fn deref(&self) -> &Snapshot {
        &self.snapshot
    }
}

impl DerefMut for ListedSnapshot {
    fn deref_mut(&mut self) -> &mut Snapshot {
        &mut self.snapshot
    }
}

/// What a site says of an upload in advance. Releases before 0.3 say nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Outline {
    /// The samples that it has for the upload, and their payload bytes.
    pub samples: u64,
    pub bytes: u64,
    /// Why it sends none of them unless it is asked.
    pub left_out: Option<LeftOut>,
    /// For a request, when the site's recording begins.
    pub kept_since_ns: Option<i64>,
    /// For a request, the site's time when it began to answer.
    pub answered_ns: Option<i64>,
    /// The names and patterns of a request that have selected no sample.
    pub absent: Vec<String>,
    /// For a request, how many samples of each topic the site has not recorded between those that it
    /// has.
    pub gaps: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeftOut {
    /// The same trigger has caused an upload shortly before.
    CoolDown,
    /// The bytes of the day are used up.
    Budget,
}

impl std::fmt::Display for LeftOut {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(match self {
            Self::CoolDown => "cool-down",
            Self::Budget => "budget",
        })
    }
}
