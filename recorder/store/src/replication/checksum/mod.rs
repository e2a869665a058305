//! Checksums of a replica's rows and samples, which depend neither on its files nor on the order of
//! its series and columns.
//!
//! The replicas first agree on a [`Scope`]: the data that all of them must have. Each takes a
//! [`ReplicaSnapshot`] at the same entry of the log, and reads it for one [`Checksum`] per table
//! and topic. Older data is compared by its `volumes`. The cluster then reports a [`Comparison`].
//!
//! See `docs/decisions/0040-replica-checksums.md`.

mod hash;
mod volumes;

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_table::{ReadRequest, Table, TableName, TableView};

use super::shards::INTERNAL_DATABASE;
use super::volumes::RemoteVolumes;
use crate::base::StoreError;
use crate::catalog::cutoff;
use crate::engine::Shared;
use crate::index::{Rollup, Source};
use crate::reader::{SampleSet, Scan, StoreReader};
use crate::rows::{Tables, table_error};
use crate::v1::path;
use volumes::OwnVolumes;

pub use crate::index::floors::Floors;
pub use volumes::PartChecksums;

/// The data that replicas compare.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scope {
    /// Data that is past its retention at this time is left out. In ns since the Unix epoch.
    pub now: i64,
    /// All data before this time is left out.
    pub start: i64,
    /// For each table and topic, the time before which retention has removed data on some replica.
    /// That is left out too.
    pub floors: Floors,
    /// Some replica has a size limit. Its floors may not tell all that it has removed, as after an
    /// upgrade.
    pub has_size_limit: bool,
}

impl Scope {
    /// Leaves out what the other one leaves out, too.
    pub fn narrow_to(&mut self, other: &Self) {
        self.now = self.now.max(other.now);
        self.start = self.start.max(other.start);
        self.floors.raise_to(&other.floors);
        self.has_size_limit |= other.has_size_limit;
    }
}

/// The number of rows or samples of one table or topic, and the wrapping sum of their hashes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    /// The full name of a table, or the name of a topic.
    pub name: String,
    pub is_topic: bool,
    /// It covers the data from this time on. It is `i64::MAX` if the table was dropped before it
    /// was read.
    pub start: i64,
    pub rows: u64,
    pub sum: u64,
}

impl Checksum {
    fn add(&mut self, hash: u64) {
        self.rows += 1;
        self.sum = self.sum.wrapping_add(hash);
    }
}

/// What the replicas of one group have found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Comparison {
    pub group: String,
    /// The addresses of the replicas that took part.
    pub compared: Vec<String>,
    /// Why others did not, or why there was no comparison.
    pub problems: Vec<String>,
    /// The rows and samples that they agree on.
    pub rows: u64,
    pub differences: Vec<Difference>,
    /// The tables that were not compared, since some replica has removed data that the others have.
    pub skipped: Vec<String>,
    /// Data before this time, in ns, was not compared on all replicas: one runs a release that does
    /// not compare volumes, or has data of format 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from_ns: Option<i64>,
}

impl Comparison {
    pub fn is_ok(&self) -> bool {
        self.problems.is_empty() && self.differences.is_empty()
    }
}

/// A [`Comparison`], and how much it has left out.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupComparison {
    #[serde(flatten)]
    pub comparison: Comparison,
    /// The rows and samples of skipped tables, of rollups, and of volumes of which fewer than two
    /// copies were read.
    #[serde(default)]
    pub uncompared_rows: u64,
    /// How many of those are known to be rows of rollups.
    #[serde(default)]
    pub rollup_rows: u64,
}

impl From<Comparison> for GroupComparison {
    fn from(comparison: Comparison) -> Self {
        Self { comparison, ..Self::default() }
    }
}

/// A table or topic on which replicas disagree.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    pub table: String,
    /// How many rows each has, by its address.
    pub rows: BTreeMap<String, u64>,
    /// Those that differ from the majority. It is empty if no majority decides.
    pub outvoted: Vec<String>,
}

/// The rows and samples of a replica at one position of its log.
#[derive(Debug)]
pub struct ReplicaSnapshot {
    tables: Tables,
    /// `None` if there are no topics.
    samples: Option<StoreReader>,
    /// The time from which on retention has left each table and topic whole.
    starts: Vec<(Source, i64)>,
    /// From this time on, the replica has all data on its disk.
    start: i64,
    /// The same time for all replicas, when the round began.
    agreed_start: i64,
    own_volumes: OwnVolumes,
    tier: Option<Arc<dyn RemoteVolumes>>,
    /// The tables at the time of the snapshot. A name may come to mean another table while it is
    /// read.
    registered: HashMap<TableName, Arc<Table>>,
    file_bytes: u64,
}

/// The data of a snapshot that one set of checksums covers.
struct Selection {
    tables: Tables,
    samples: Option<SampleSet>,
    start: i64,
    /// The exclusive end of its times.
    end: Option<i64>,
}

impl Shared {
    /// The data of which this replica should have exactly what the log says.
    pub(crate) fn checksum_scope(&self, now: i64) -> Result<Scope, StoreError> {
        let volumes = self.state.lock().tables.volumes.clone();
        let offloaded = volumes.away().map(|(volume, _)| volume.until);
        // LMDB environments of format 1 are not replicated.
        let v1_envs = path::list(&self.dir, self.period_ns, false)?;
        let unreplicated =
            v1_envs.iter().map(|v1_env| (v1_env.period + 1).saturating_mul(self.period_ns));
        let start = offloaded.chain(unreplicated).max().unwrap_or(i64::MIN);

        let retention = self.retention();
        let has_size_limit = retention.max_bytes.is_some() || retention.min_free.is_some();
        Ok(Scope { now, start, floors: self.expiry.floors(), has_size_limit })
    }

    /// Takes a snapshot of the data in the `agreed` scope. No entry of the log may be applied
    /// meanwhile.
    pub(crate) fn replica_snapshot(&self, agreed: &Scope) -> Result<ReplicaSnapshot, StoreError> {
        let volumes_before = self.volume_states();
        let tables = self.tables();
        let topics = self.topic_names();
        let mut samples = None;
        if !topics.is_empty() {
            // Samples are read through the files and the journal.
            self.sync()?;
            samples = Some(StoreReader::open_tiered(&self.dir, self.tier)?);
        }

        let volumes_after = self.state.lock().tables.volumes.clone();
        let held = tables.clone().held().volumes;
        let own_volumes = OwnVolumes::new(&volumes_before, &volumes_after, &held);

        // This replica may have received its files from one that has removed more, and should know
        // that when the other is gone.
        self.raise_floors(&agreed.floors);
        // IMPORTANT: the own scope is read after the snapshots, since retention may have removed
        // more until then.
        let mut scope = self.checksum_scope(agreed.now)?;
        scope.narrow_to(agreed);

        let retention = self.retention();
        let mut starts = Vec::new();
        let mut registered = HashMap::new();
        let mut add_start = |source: Source, max_age| {
            let start = cutoff(max_age, scope.now).max(scope.floors.of(&source));
            starts.push((source, start));
        };
        for name in tables.catalog().tables.iter().filter(|name| is_compared(name)) {
            if let Some(table) = tables.table(name) {
                registered.insert(name.clone(), table);
            }
            add_start(
                Source { name: name.clone(), is_topic: false },
                self.table_max_age(&retention, name),
            );
        }
        for topic in &topics {
            add_start(Source { name: TableName::new(topic), is_topic: true }, retention.age(topic));
        }
        let file_bytes = self.index.lock().listing.parts.iter().map(|file| file.bytes).sum();
        Ok(ReplicaSnapshot {
            tables,
            samples,
            starts,
            start: scope.start,
            agreed_start: agreed.start,
            own_volumes,
            tier: self.tier.find(&self.dir),
            registered,
            file_bytes,
        })
    }
}

/// Each replica maintains its internal tables and parts of its rollups by itself.
fn is_compared(table: &TableName) -> bool {
    table.database != INTERNAL_DATABASE && !Rollup::is_one(table)
}

impl ReplicaSnapshot {
    /// The size of its local data files.
    pub fn bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Reads the data that all replicas have, unless `is_cancelled` returns `true` first.
    ///
    /// # Errors
    /// Some of it is damaged, or [`StoreError::Closed`] if it was cancelled.
    pub fn checksums(&self, is_cancelled: &dyn Fn() -> bool) -> Result<Vec<Checksum>, StoreError> {
        let selection = Selection {
            tables: self.tables.clone().own(),
            samples: self.samples.as_ref().map(StoreReader::all_samples),
            start: self.start,
            end: None,
        };
        self.read(&selection, is_cancelled)
    }

    fn read(
        &self,
        selection: &Selection,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Vec<Checksum>, StoreError> {
        let mut checksums = Vec::with_capacity(self.starts.len());
        for (Source { name, is_topic }, start) in &self.starts {
            let mut checksum = Checksum {
                name: name.to_string(),
                is_topic: *is_topic,
                start: selection.start.max(*start),
                rows: 0,
                sum: 0,
            };
            if *is_topic {
                add_samples(selection, &name.name, &mut checksum, is_cancelled)?;
            } else {
                self.add_rows(selection, name, &mut checksum, is_cancelled)?;
            }
            if is_cancelled() {
                return Err(StoreError::Closed);
            }
            checksums.push(checksum);
        }
        Ok(checksums)
    }

    fn add_rows(
        &self,
        selection: &Selection,
        name: &TableName,
        checksum: &mut Checksum,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        let times = checksum.start..=selection.end.map_or(i64::MAX, |end| end - 1);
        let view = if times.is_empty() { None } else { selection.tables.view(name, &times)? };
        if self.registered.get(name).is_some_and(|table| table.is_dropped()) {
            checksum.start = i64::MAX;
            return Ok(());
        }

        let Some(view) = view else { return Ok(()) };
        let view = TableView::columns(view.table().clone(), view.layers().to_vec());
        let columns: Vec<u64> = view.fields().iter().map(hash::of_column).collect();
        let fields: Vec<usize> = (0..columns.len()).collect();
        let mut series = view.series_in(&times);
        view.all_series().sort(&mut series);

        let request = ReadRequest { times, ..ReadRequest::new(&series, &fields) };
        let read = view.read(&request, &mut |series, piece| {
            if is_cancelled() {
                return ControlFlow::Break(());
            }
            let tags = hash::of_series(view.all_series(), series);
            hash::of_rows(tags, &columns, piece).for_each(|row| checksum.add(row));
            ControlFlow::Continue(())
        });
        read.map_err(table_error)
    }
}

fn add_samples(
    selection: &Selection,
    topic: &str,
    checksum: &mut Checksum,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<(), StoreError> {
    let Some(samples) = &selection.samples else { return Ok(()) };
    let scan = Scan { start: Some(checksum.start), end: selection.end, ..Scan::topic(topic) };
    for chunk in samples.scan(&scan).take_while(|_| !is_cancelled()) {
        for sample in chunk?.samples()? {
            checksum.add(hash::of_sample(&sample));
        }
    }
    Ok(())
}
