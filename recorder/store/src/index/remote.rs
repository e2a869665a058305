//! The interface to whatever holds offloaded volumes: a cluster or an object store.
//!
//! A *volume* is a portion of old data, named by its id. Once it is *offloaded*, the recording has
//! none of its files, and reads them from their *holder*. The crates for clusters and tiers
//! implement the interface. Its errors are messages for the user.

use std::fmt::Debug;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use tidewire_table::TableName;

use super::remote_file::RemoteFiles;
use super::volumes::Content;
use crate::catalog::TopicMeta;

/// Provides the files of offloaded volumes.
pub trait RemoteVolumes: Debug + Send + Sync {
    /// The files of a volume. An unchanged volume yields the same files again.
    ///
    /// # Errors
    /// Why they are unavailable.
    #[doc(alias = "fetch")]
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String>;

    /// Grows when the recording has had a change that the holder's files must have too: a correction,
    /// or the removal of rows that have moved to another group. It must not block.
    #[doc(hidden)]
    fn generation(&self) -> u64 {
        0
    }

    /// Grows when files that were borrowed have become unreadable, and others stand in for them. A
    /// read that failed meanwhile can borrow the volume again.
    #[doc(hidden)]
    fn lost_files(&self) -> u64 {
        0
    }

    /// Whether a volume may have rows of a table. It must not block.
    fn may_have(&self, volume: u64, table: &TableName) -> bool {
        let _ = (volume, table);
        true
    }

    /// Whether the holder keeps a copy for this recording alone, to which the recording applies
    /// deletions itself.
    fn holds(&self, volume: u64) -> bool {
        let _ = volume;
        false
    }

    /// Returns the files like [`Self::borrow`], but they close when the caller drops them.
    fn borrow_once(&self, volume: u64) -> Result<RemoteFiles, String> {
        self.borrow(volume)
    }

    /// Checks that the holder's own copy of a volume is whole, whatever is cached of it.
    ///
    /// # Errors
    /// What is missing, damaged or out of reach.
    #[doc(hidden)]
    fn verify(&self, volume: u64) -> std::io::Result<()> {
        let _ = volume;
        Ok(())
    }

    /// Whether the holder has a copy that may have missed a deletion. Such a copy is neither held
    /// nor read.
    fn is_outdated(&self, volume: u64) -> bool {
        let _ = volume;
        false
    }

    /// Marks all copies as outdated, durably.
    fn mark_outdated(&self) -> Result<(), String> {
        Ok(())
    }

    /// Uses an outdated copy again, because there is no other.
    fn reinstate(&self, volume: u64) -> Result<(), String> {
        let _ = volume;
        Ok(())
    }

    /// Deletes the holder's copy of a volume.
    fn discard(&self, volume: u64) -> Result<(), String> {
        let _ = volume;
        Ok(())
    }

    /// Removes data from a volume and returns the remaining content. `None` if its holders apply
    /// the removal themselves.
    fn remove(&self, volume: u64, what: &Removal<'_>) -> Result<Option<Content>, String> {
        let _ = (volume, what);
        Ok(None)
    }
}

/// What to remove. `first` and `last` are inclusive, in ns since the Unix epoch.
pub enum Removal<'a> {
    /// All rows of the tables that pass a test.
    Tables(&'a dyn Fn(&TableName) -> bool),
    /// Rows of some series, each named by its tags.
    Rows { table: &'a TableName, series: &'a [Vec<(String, String)>], first: i64, last: i64 },
    /// Samples of a topic, by source time.
    Samples { topic: &'a str, first: i64, last: i64 },
    /// The samples of a topic that pass a test.
    SomeSamples { topic: &'a str, first: i64, last: i64, which: &'a SampleTest<'a> },
}

/// Selects samples by their topic, their collection point and their payload.
pub type SampleTest<'a> = dyn Fn(&TopicMeta, &str, &[u8]) -> bool + 'a;

impl Removal<'_> {
    /// Whether a volume with this content may have data to remove.
    pub(crate) fn touches(&self, content: &Content) -> bool {
        let within = |first: i64, last: i64| first <= content.last && last >= content.first;
        match self {
            Self::Tables(_) => content.rows > 0,
            Self::Rows { first, last, .. } => content.rows > 0 && within(*first, *last),
            Self::Samples { first, last, .. } | Self::SomeSamples { first, last, .. } => {
                content.samples > 0 && within(*first, *last)
            }
        }
    }
}

/// Finds the holder of the offloaded volumes of a recording that is not in a cluster.
pub type Find = fn(&Path) -> Option<Arc<dyn RemoteVolumes>>;

/// How a store or a reader finds the volumes that its recording has moved to a *tier*, an object
/// store. `tidewire_tiers::TIERS` finds them. With the default, reading such data is an error.
#[derive(Clone, Copy, Debug, Default)]
pub struct TierAccess(Option<Find>);

impl TierAccess {
    pub const fn new(find: Find) -> Self {
        Self(Some(find))
    }

    /// The tier of the recording in `dir`, once it has one.
    pub fn find(self, dir: &Path) -> Option<Arc<dyn RemoteVolumes>> {
        let find = INSTALLED.get().copied().or(self.0)?;
        find(dir)
    }
}

/// Programs written for version 0.1 install one finder for their whole process.
static INSTALLED: OnceLock<Find> = OnceLock::new();

/// Overrides every [`TierAccess`] in this process. Only the first call counts.
#[doc(hidden)]
pub fn set_remote_finder(find: Find) {
    INSTALLED.get_or_init(|| find);
}

/// The tier of a recording, according to [`set_remote_finder`].
pub fn find(dir: &Path) -> Option<Arc<dyn RemoteVolumes>> {
    TierAccess::default().find(dir)
}
