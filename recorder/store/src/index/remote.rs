//! Who has what a recording has given away.

use std::fmt::Debug;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use tidewire_table::TableName;

use super::remote_file::Loans;
use super::volumes::Content;
use crate::catalog::TopicMeta;

/// Has the files of volumes that are not in a recording.
pub trait Lend: Debug + Send + Sync {
    /// The files of a volume. As long as nothing in it is changed, the same ones come again.
    ///
    /// # Errors
    /// Why they cannot be had.
    fn borrow(&self, volume: u64) -> Result<Loans, String>;

    /// Whether a volume may have rows of a table. This must not wait for others.
    fn may_have(&self, volume: u64, table: &TableName) -> bool {
        let _ = (volume, table);
        true
    }

    /// Removes something from a volume, and says what that has then. `None` if others see to it.
    ///
    /// # Errors
    /// Why it cannot be removed now.
    fn remove(&self, volume: u64, what: &Removal<'_>) -> Result<Option<Content>, String> {
        let _ = (volume, what);
        Ok(None)
    }
}

/// What is to be removed.
pub enum Removal<'a> {
    /// Whole tables.
    Tables(&'a dyn Fn(&TableName) -> bool),
    /// Rows of a table.
    Rows {
        /// The table.
        table: &'a TableName,
        /// The tags of the series that are meant.
        series: &'a [Vec<(String, String)>],
        /// The first time, in ns since the Unix epoch.
        first: i64,
        /// The last time.
        last: i64,
    },
    /// Samples of a topic.
    Samples {
        /// The topic.
        topic: &'a str,
        /// The first source time, in ns since the Unix epoch.
        first: i64,
        /// The last one.
        last: i64,
    },
    /// Those samples of a topic that pass a test.
    SomeSamples {
        /// The topic.
        topic: &'a str,
        /// The first source time, in ns since the Unix epoch.
        first: i64,
        /// The last one.
        last: i64,
        /// The test.
        which: &'a SampleTest<'a>,
    },
}

/// Takes the topic, the collection point and the payload of a sample.
pub type SampleTest<'a> = dyn Fn(&TopicMeta, &str, &[u8]) -> bool + 'a;

impl Removal<'_> {
    /// Whether a volume may have some of it.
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

/// Says who lends what the recording in a folder has given away, if that is not for a cluster.
pub type Find = fn(&Path) -> Option<Arc<dyn Lend>>;

static FIND: OnceLock<Find> = OnceLock::new();

/// Has each recording that this process opens ask who lends what it has given away. Only the first call counts.
pub fn lend_by(find: Find) {
    FIND.get_or_init(|| find);
}

pub fn find(dir: &Path) -> Option<Arc<dyn Lend>> {
    FIND.get().and_then(|find| find(dir))
}
