//! Reads a recording, in any process, also while another one writes it.
//!
//! ```
//! use tidewire_idl::{Sample, SampleInfo};
//! use tidewire_store::{Scan, Store, StoreOptions, StoreReader, TopicMeta};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let topic = store.register_topic(&TopicMeta::raw("temperature", "Temperature"))?;
//! for i in 0..10 {
//!     let info = SampleInfo {
//!         source_time: i,
//!         reception_time: i,
//!         writer: Default::default(),
//!         sequence: i as u64 + 1,
//!         key: Default::default(),
//!         state: Default::default(),
//!         point: "pump1".into(),
//!     };
//!     store.append(topic, &Sample { info, payload: vec![i as u8].into() })?;
//! }
//! store.sync()?;
//!
//! let reader = StoreReader::open(dir.path())?; // nothing is sealed yet: all from the journal
//! let mut found = 0;
//! for chunk in reader.scan(&Scan { start: Some(3), ..Scan::topic("temperature") })? {
//!     found += chunk?.samples()?.len();
//! }
//! assert_eq!(found, 7);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub(crate) mod latched;
mod merge;
mod order;
mod refresh;
mod relocate;
pub(crate) mod scan;
mod since;
mod snapshot;
mod topics;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use tidewire_table::part::Cache;

use crate::base::{Manifest, Problem, StoreError};
use crate::catalog::TopicMeta;
use crate::index::RemoteVolumes;
use crate::rows::{Borrowed, TableState, Tables};
use crate::v1::period_ns;
use refresh::Refresher;
use snapshot::Snapshot;

pub use crate::samples::block::pick::{Leaf, Leaves, SharedLeaves, Texts};
pub use merge::Merged;
pub use order::{Order, Position};
pub use scan::{Chunk, Chunks, Scan};
pub use topics::TopicSummary;

/// A reader of one consistent snapshot, which [`Self::open`] takes and [`Self::refresh`] renews. It has exactly the writes up to
/// [`Self::through`]. Methods that read data fail if a file is unreadable or damaged.
#[derive(Debug)]
pub struct StoreReader {
    manifest: Manifest,
    snapshot: Arc<Snapshot>,
    /// Set for the order of reception.
    receptions: Option<Arc<order::Receptions>>,
    refresher: Refresher,
    problems: Vec<Problem>,
}

impl StoreReader {
    /// Opens a recording for reading. It takes no lock and never blocks the writer.
    ///
    /// # Errors
    /// [`StoreError::NotARecording`], [`StoreError::NewerVersion`], [`StoreError::Manifest`], or the catalog is unreadable. A
    /// damaged data file is not an error here: see [`Self::problems`].
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref(), None)
    }

    pub(crate) fn open_with(
        dir: &Path,
        source: Option<Arc<dyn RemoteVolumes>>,
    ) -> Result<Self, StoreError> {
        let dir = dir.to_owned();
        let manifest = Manifest::read(&dir)?;
        let snapshot = Snapshot {
            period_ns: period_ns(&manifest),
            partition: manifest.partition,
            topics: Vec::new(),
            series: Vec::new(),
            shards: BTreeMap::new(),
            tail: BTreeMap::new(),
            files: Vec::new(),
            remote_files: Vec::new(),
            missing: Vec::new(),
            broken: Vec::new(),
            through_files: 0,
            registry: Arc::default(),
            cache: Arc::new(Cache::shared()),
            index: None,
            volumes: None,
            corrections: 0,
            tables: TableState { borrowed: Borrowed::of(&dir), ..TableState::default() },
            through: 0,
            dir,
        };
        snapshot.tables.borrowed.set_source(source);
        let mut reader = Self {
            manifest,
            snapshot: Arc::new(snapshot),
            receptions: None,
            refresher: Refresher::default(),
            problems: Vec::new(),
        };
        reader.refresh()?;
        Ok(reader)
    }

    /// Advances the snapshot to the newest writes. Existing iterators keep theirs.
    pub fn refresh(&mut self) -> Result<(), StoreError> {
        self.receptions = None;
        let snapshot = Arc::make_mut(&mut self.snapshot);
        self.refresher.refresh(snapshot, &mut self.problems)
    }

    /// How many series of tables it has in memory, including those that are gone by now.
    #[doc(hidden)]
    pub fn known_series(&self) -> usize {
        self.snapshot.registry.series_count()
    }

    pub fn dir(&self) -> &Path {
        &self.snapshot.dir
    }

    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Journal seq of the last sample in the snapshot; 0 for an empty recording.
    pub fn through(&self) -> u64 {
        self.snapshot.through
    }

    /// The damage found so far, with its location. Nothing unreadable is skipped silently.
    pub fn problems(&self) -> &[Problem] {
        &self.problems
    }

    /// The topics in order of registration, counts exact for the snapshot unless [`Self::require_whole`] says otherwise.
    pub fn topics(&self) -> Vec<TopicSummary> {
        let mut all = topics::summaries(&self.snapshot);
        for (topic, receptions) in all.iter_mut().zip(self.receptions.iter().cycle()) {
            (topic.first, topic.last) = receptions.topics.get(&topic.meta.name).copied().unzip();
        }
        all
    }

    /// The order that users expect of some topics: that of reception if one of them is of ROS 2.
    pub fn usual_order(&self, is_selected: impl Fn(&str) -> bool) -> Order {
        let mut topics = self.snapshot.topics.iter().map(|topic| &topic.meta);
        if topics.any(|meta| meta.is_ros() && is_selected(&meta.name)) {
            Order::Reception
        } else {
            Order::Source
        }
    }

    /// Sets the time that [`Self::merged`] and [`Self::topics`] use, until the next [`Self::refresh`]. Reception order reads the
    /// beginning of each block, also in a tier. A recording without reception times stays in source order.
    pub fn set_order(&mut self, order: Order) {
        let receptions = (order == Order::Reception).then(|| order::Receptions::of(&self.snapshot));
        self.receptions =
            receptions.filter(|it| it.topics.values().any(|span| *span != (0, 0))).map(Arc::new);
    }

    pub fn order(&self) -> Order {
        if self.receptions.is_some() { Order::Reception } else { Order::Source }
    }

    /// Each description that a topic had, in the order in which they came: more than one where its type, or what is
    /// known of it, changed while recording. Empty for an unknown topic.
    pub fn types(&self, topic: &str) -> Vec<Arc<TopicMeta>> {
        let all = self.snapshot.topics.iter().map(|topic| &topic.meta);
        all.filter(|meta| meta.name == topic).cloned().collect()
    }

    pub fn tables(&self) -> Tables {
        self.snapshot.tables.snapshot(&self.snapshot.registry, &self.snapshot.cache)
    }

    /// Checks that [`Self::topics`] counts all samples of a topic.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] names an unreadable file that may have some. [`StoreError::UnknownTopic`].
    pub fn require_whole(&self, topic: &str) -> Result<(), StoreError> {
        topics::require(&self.snapshot, topic)?;
        // An unreadable file may have samples of any topic.
        if let Some(broken) = self.snapshot.broken.first() {
            return Err(self.snapshot.broken_file(broken));
        }
        if let Some((.., error)) = self.snapshot.unavailable().next() {
            return Err(error);
        }
        // Each statement calls this for every topic, and usually nothing is damaged.
        if self.snapshot.shards.values().all(|shard| shard.broken.is_none()) {
            return Ok(());
        }
        let series = self.snapshot.series_of(topic, None);
        let mut shards = scan::shards_in(&self.snapshot, &series, scan::Range::new(None, None));
        shards.try_for_each(|shard| self.snapshot.whole(&shard))
    }

    /// The samples of a topic as chunks, one for each block, in time order inside each chunk. The journal's tail comes last. Chunks
    /// of one series may overlap in time if samples came late: [`Self::merged`] orders them.
    ///
    /// # Errors
    /// [`StoreError::UnknownTopic`].
    pub fn scan(&self, scan: &Scan) -> Result<Chunks, StoreError> {
        topics::require(&self.snapshot, &scan.topic)?;
        Ok(Chunks::new(self.snapshot.clone(), scan))
    }

    /// All samples of these topics in [order](Self::set_order), by default of source time; with the topic's index in `topics`. An empty list means every topic,
    /// in the order of [`Self::topics`]. `start` is inclusive, `end` exclusive: ns since the Unix
    /// epoch.
    ///
    /// Streams: it holds the blocks that overlap the current time, not the recording.
    pub fn merged<S: AsRef<str>>(
        &self,
        topics: &[S],
        start: Option<i64>,
        end: Option<i64>,
    ) -> Result<Merged, StoreError> {
        let mut names: Vec<String> = topics.iter().map(|t| t.as_ref().to_owned()).collect();
        if names.is_empty() {
            names = self.topics().into_iter().map(|t| t.meta.name.clone()).collect();
        }
        self.merged_at(&names, None, start, end)
    }

    /// As [`Self::merged`], for some collection points, without reading the blocks of others. An empty list of topics means none.
    ///
    /// # Errors
    /// [`StoreError::UnknownTopic`].
    pub fn merged_at<S: AsRef<str>>(
        &self,
        topics: &[S],
        points: Option<&[String]>,
        start: Option<i64>,
        end: Option<i64>,
    ) -> Result<Merged, StoreError> {
        let names: Vec<&str> = topics.iter().map(AsRef::as_ref).collect();
        for name in &names {
            topics::require(&self.snapshot, name)?;
        }
        Ok(Merged::new(
            self.snapshot.clone(),
            &names,
            points,
            start,
            end,
            self.receptions.as_deref(),
        ))
    }
}
