//! Reads a recording, in any process, also while another one writes it.
//!
//! A [`StoreReader`] joins the data files and the *tail* of the journal, the writes that no file
//! has yet, into one snapshot. Writes are numbered by the journal's sequence number, the *seq*. Use
//! [`StoreReader::scan`] for the blocks of one topic, [`StoreReader::merged`] for samples in time
//! order, and [`StoreReader::tables`] for rows.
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

pub(crate) mod chunk;
pub(crate) mod latched;
mod merge;
mod order;
mod range;
mod refresh;
mod relocate;
pub(crate) mod scan;
mod since;
mod snapshot;
mod topics;

use std::path::Path;
use std::sync::Arc;

use crate::base::{Manifest, Problem, StoreError};
use crate::catalog::TopicMeta;
use crate::index::{RemoteVolumes, TierAccess};
use crate::rows::Tables;
use order::Receptions;
use range::TimeRange;
use refresh::Refresher;
use snapshot::Snapshot;

pub use crate::samples::block::leaves::{Leaf, Leaves, SharedLeaves, Texts};
pub use chunk::Chunk;
pub use merge::Merged;
pub use order::{Order, Position};
pub(crate) use scan::SampleSet;
pub use scan::{Chunks, Scan};
pub use topics::TopicSummary;

/// A reader of one consistent snapshot, which [`Self::open`] takes and [`Self::refresh`] renews. It
/// has exactly the writes up to [`Self::through`]. Methods that read data fail if a file is
/// unreadable or damaged.
#[derive(Debug)]
pub struct StoreReader {
    manifest: Manifest,
    snapshot: Arc<Snapshot>,
    /// The ranges of reception times. They are set exactly while the order is [`Order::Reception`].
    receptions: Option<Arc<Receptions>>,
    refresher: Refresher,
    problems: Vec<Problem>,
}

impl StoreReader {
    /// Opens a recording for reading. It takes no lock and never blocks the writer.
    ///
    /// # Errors
    /// [`StoreError::NotARecording`], [`StoreError::NewerVersion`], [`StoreError::Manifest`], or
    /// the catalog is unreadable. A damaged data file is not an error here: see [`Self::problems`].
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, StoreError> {
        Self::open_tiered(dir, TierAccess::default())
    }

    /// Opens a recording like [`Self::open`], with the data that it has moved to a tier.
    pub fn open_tiered(dir: impl AsRef<Path>, tier: TierAccess) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref(), tier, None)
    }

    /// Opens a recording whose offloaded volumes are read from `source`, or else from its tier.
    pub(crate) fn open_with(
        dir: &Path,
        tier: TierAccess,
        source: Option<Arc<dyn RemoteVolumes>>,
    ) -> Result<Self, StoreError> {
        let manifest = Manifest::read(dir)?;
        let snapshot = Snapshot::empty(dir, &manifest, tier);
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
        // This copies the snapshot only if an iterator still holds it.
        let snapshot = Arc::make_mut(&mut self.snapshot);
        self.refresher.refresh(snapshot, &mut self.problems)
    }

    /// How many series of tables the reader has in memory, including those that are gone by now.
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

    /// The topics in order of registration. Their counts are exact for the snapshot, unless
    /// [`Self::require_whole`] fails.
    pub fn topics(&self) -> Vec<TopicSummary> {
        let mut summaries = topics::summaries(&self.snapshot);
        if let Some(receptions) = &self.receptions {
            for summary in &mut summaries {
                let span = receptions.of_topic(&summary.meta.name);
                summary.first = span.map(|span| span.first);
                summary.last = span.map(|span| span.last);
            }
        }
        summaries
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

    /// Sets the time that [`Self::merged`] and [`Self::topics`] use, until the next
    /// [`Self::refresh`]. Reception order reads the beginning of each block, also in a tier. A
    /// recording without reception times stays in source order.
    pub fn set_order(&mut self, order: Order) {
        self.receptions = match order {
            Order::Source => None,
            Order::Reception => {
                let receptions = Receptions::of(&self.snapshot);
                receptions.were_recorded().then(|| Arc::new(receptions))
            }
        };
    }

    pub fn order(&self) -> Order {
        if self.receptions.is_some() { Order::Reception } else { Order::Source }
    }

    /// Each description that a topic had, in the order in which they came: more than one where its
    /// type, or what is known of it, changed while recording. Empty for an unknown topic.
    pub fn types(&self, topic: &str) -> Vec<Arc<TopicMeta>> {
        let descriptions = self.snapshot.topics.iter().map(|topic| &topic.meta);
        descriptions.filter(|meta| meta.name == topic).cloned().collect()
    }

    /// The tables of the snapshot.
    pub fn tables(&self) -> Tables {
        let Snapshot { tables, registry, cache, generation, .. } = &*self.snapshot;
        Tables { generation: *generation, ..tables.snapshot(registry, cache) }
    }

    /// Checks that [`Self::topics`] counts all samples of a topic.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] names an unreadable file that may have some.
    /// [`StoreError::UnknownTopic`].
    pub fn require_whole(&self, topic: &str) -> Result<(), StoreError> {
        topics::require(&self.snapshot, topic)?;

        // An unreadable file may have samples of any topic.
        if let Some(broken) = self.snapshot.broken_files.first() {
            return Err(broken.error(&self.snapshot.dir));
        }
        if let Some(volume) = self.snapshot.unavailable_volumes.first() {
            return Err(volume.error());
        }

        // Each SQL statement calls this for every topic, and usually no LMDB environment of
        // format 1 is damaged.
        if self.snapshot.v1_envs.values().all(|v1_env| v1_env.damage.is_none()) {
            return Ok(());
        }
        let series = self.snapshot.series_of(topic, None);
        let mut v1_envs = scan::v1_envs_in(&self.snapshot, &series, TimeRange::ALL);
        v1_envs.try_for_each(|v1_env| self.snapshot.require_intact(&v1_env))
    }

    /// The samples of a topic as chunks, one for each block, in time order inside each chunk. The
    /// journal's tail comes last. Chunks of one series may overlap in time if samples came late:
    /// [`Self::merged`] orders them.
    ///
    /// # Errors
    /// [`StoreError::UnknownTopic`].
    pub fn scan(&self, scan: &Scan) -> Result<Chunks, StoreError> {
        topics::require(&self.snapshot, &scan.topic)?;
        Ok(Chunks::new(self.snapshot.clone(), scan))
    }

    pub(crate) fn all_samples(&self) -> SampleSet {
        SampleSet(self.snapshot.clone())
    }

    /// The samples of one volume, or with `None` the replicated ones that are in no volume.
    pub(crate) fn samples_of_part(&self, volume: Option<u64>) -> SampleSet {
        SampleSet(Arc::new(self.snapshot.part(volume)))
    }

    /// All samples of these topics in [order](Self::set_order), by default of source time. Each
    /// comes with its topic's index in `topics`. An empty list means every topic, in the order of
    /// [`Self::topics`]. `start` is inclusive, `end` exclusive: ns since the Unix epoch.
    ///
    /// The iterator holds only the blocks that overlap its current time, not the recording.
    pub fn merged<S: AsRef<str>>(
        &self,
        topics: &[S],
        start: Option<i64>,
        end: Option<i64>,
    ) -> Result<Merged, StoreError> {
        let mut names: Vec<String> = topics.iter().map(|name| name.as_ref().to_owned()).collect();
        if names.is_empty() {
            names = self.topics().into_iter().map(|topic| topic.meta.name.clone()).collect();
        }
        self.merged_at(&names, None, start, end)
    }

    /// Merges like [`Self::merged`], but only some collection points, without reading the blocks of
    /// others. An empty list of topics means none.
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
