//! Audits a recording after a run: counts its rows, and reads the faults that simulators have
//! injected, and the anomalies that detectors have found.
//!
//! An audit runs on the host that has the recording, and its result is sent to the launcher.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidewire_capture::snapshots;
use tidewire_idl::{InstanceState, SampleInfo};
use tidewire_store::replication::shards::{GroupId, Share};
use tidewire_store::{Manifest, StoreReader, TopicSummary};

use super::summary::{Anomaly, Fault};
use crate::base::edition;

/// Why a recording or a table could not be queried. Between hosts it travels as its message.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(transparent)]
#[error("{0}")]
pub struct QueryFailure(String);

impl From<anyhow::Error> for QueryFailure {
    fn from(error: anyhow::Error) -> Self {
        Self(format!("{error:#}"))
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Audit {
    /// Samples of each topic, by the recording's own index.
    pub recorded: BTreeMap<String, u64>,
    /// Rows of its topics and of the requested tables. The full program asks `SELECT count(*)`.
    pub rows: BTreeMap<String, Result<u64, QueryFailure>>,
    pub faults: Vec<Fault>,
    pub anomalies: Vec<Anomaly>,
    /// Failed queries, each prefixed with its topic.
    pub problems: Vec<String>,
    /// The bytes that the recording takes on disk.
    pub disk: u64,
    /// The replica group, if the recording holds only that group's share of a sharded cluster.
    #[serde(default)]
    pub group: Option<GroupId>,
    /// Whether the recording is older than the run.
    #[serde(default)]
    pub is_continued: bool,
    /// The topics of the snapshots that other sites have uploaded.
    #[serde(default)]
    pub uploaded: BTreeSet<String>,
}

impl Audit {
    /// Audits the recording in `dir`, including those of `tables` that are not topics. The run
    /// began at `begun_ns`.
    pub fn open(dir: &Path, tables: &[String], begun_ns: i64) -> anyhow::Result<Self> {
        let cannot_query = || format!("cannot query {}", dir.display());
        let reader = edition::open_reader(dir).with_context(cannot_query)?;
        let group = Share::read(dir)?.map(|share| share.group);
        let topics = reader.topics();
        let is_continued = Manifest::read(dir)?.created_ns < begun_ns;
        let mut audit = Self { disk: disk_bytes(dir), group, is_continued, ..Self::default() };

        for snapshot in snapshots::finished(dir)? {
            let is_uploaded = snapshot.site().is_some();
            if is_uploaded {
                audit.uploaded.extend(snapshot.topics.into_keys());
            }
        }

        let topic_names = topics.iter().map(|topic| topic.meta.name.as_str());
        let names: BTreeSet<&str> = topic_names.chain(tables.iter().map(String::as_str)).collect();
        let names = Vec::from_iter(names);
        let counts = edition::current().count_rows(dir, &names).with_context(cannot_query)?;
        for (name, rows) in names.into_iter().zip(counts) {
            audit.rows.insert(name.to_owned(), rows.map_err(QueryFailure::from));
        }

        for topic in &topics {
            if let Err(error) = audit.add_topic(&reader, topic) {
                audit.problems.push(format!("{}: {error:#}", topic.meta.name));
            }
        }
        Ok(audit)
    }

    fn add_topic(&mut self, reader: &StoreReader, topic: &TopicSummary) -> anyhow::Result<()> {
        let name = &topic.meta.name;
        reader.require_whole(name)?;
        self.recorded.insert(name.clone(), topic.alive);
        // These topics may be in a namespace.
        match name.rsplit('/').next() {
            Some("truth") => self.faults.extend(read_all(reader, topic, parse_fault)?),
            Some("anomaly") => self.anomalies.extend(read_all(reader, topic, parse_anomaly)?),
            _ => {}
        }
        Ok(())
    }
}

/// Combines the counts of a site's recorders, each with its replica group.
///
/// Replicas should have the same samples, so the lowest count stands for a group. The groups add
/// up. A recorder without a group should have everything, like all groups together.
pub fn total(counts: impl IntoIterator<Item = (Option<GroupId>, u64)>) -> Option<u64> {
    let mut lowest_by_group = BTreeMap::new();
    for (group, count) in counts {
        let lowest = lowest_by_group.entry(group).or_insert(count);
        *lowest = count.min(*lowest);
    }
    let unsharded = lowest_by_group.remove(&None);
    let sharded = lowest_by_group.into_values().reduce(u64::saturating_add);
    [sharded, unsharded].into_iter().flatten().min()
}

/// Decodes all samples of a topic. Fails at one that lacks the members that `parse` looks for.
fn read_all<T>(
    reader: &StoreReader,
    topic: &TopicSummary,
    parse: fn(&SampleInfo, &Value) -> Option<T>,
) -> anyhow::Result<Vec<T>> {
    let meta = &topic.meta;
    let mut parsed = Vec::new();
    for sample in reader.merged(&[&meta.name], None, None)? {
        let (_, sample) = sample?;
        if sample.info.state != InstanceState::Alive {
            continue;
        }
        let descriptor = meta.descriptor.as_ref().context("the recording lacks its type")?;
        let value = tidewire_idl::decode(descriptor, &sample.payload)?;
        let Some(item) = parse(&sample.info, &value.to_json()) else {
            bail!(
                "a run reads its faults and anomalies from topics of this name, and {} has other \
                 members; rename the topic",
                descriptor.name
            );
        };
        parsed.push(item);
    }
    Ok(parsed)
}

/// Simulators announce a fault at its start, and again at its end.
fn parse_fault(info: &SampleInfo, value: &Value) -> Option<Fault> {
    Some(Fault {
        point: info.point.to_string(),
        topic: text(&value["topic"])?,
        kind: text(&value["kind"])?,
        id: value["id"].as_u64()?,
        start_ns: value["start_ns"].as_i64()?,
        end_ns: value["end_ns"].as_i64()?,
    })
}

fn parse_anomaly(info: &SampleInfo, value: &Value) -> Option<Anomaly> {
    Some(Anomaly {
        point: info.point.to_string(),
        topic: text(&value["topic"])?,
        start_ns: value["start_ns"].as_i64()?,
        end_ns: value["end_ns"].as_i64()?,
        said_ns: info.source_time,
    })
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

/// Bytes a folder's files take on disk, holes not counted.
fn disk_bytes(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(meta) if meta.is_dir() => disk_bytes(&entry.path()),
            // `stat` counts blocks of 512 bytes on every file system.
            Ok(meta) => meta.blocks() * 512,
            Err(_) => 0,
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use tidewire_tests::Recording;
    use tidewire_types::sensor::Temperature;

    use super::*;

    #[test]
    fn a_topic_of_anomalies_with_another_type_is_a_problem() {
        let dir = tempfile::tempdir().unwrap();
        let store = Recording::open(dir.path());
        let temperature = |_| Temperature { point: "oven".into(), celsius: 180.0 };
        Recording::append(&store, "north/anomaly", 2, 1, temperature);
        store.close().unwrap();

        let audit = Audit::open(dir.path(), &[], 0).unwrap();

        assert_eq!(audit.recorded["north/anomaly"], 2);
        let [problem] = &audit.problems[..] else { panic!("{:?}", audit.problems) };
        assert!(problem.starts_with("north/anomaly: ") && problem.contains("Temperature"));
    }

    #[test]
    fn groups_add_up_and_replicas_do_not() {
        assert_eq!(total([(None, 7), (None, 5)]), Some(5));
        assert_eq!(total([(Some(0), 3), (Some(0), 3), (Some(1), 4)]), Some(7));
        assert_eq!(total([(Some(0), 3), (Some(1), 4), (None, 6)]), Some(6));
        assert_eq!(total([]), None);
    }
}
