//! Audits a recording after a run: queries it for its row counts, the faults that simulators have
//! injected, and the anomalies that detectors have found.
//!
//! An audit runs on the host that has the recording, and its result is sent to the launcher.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidewire_capture::snapshots;
use tidewire_query::Engine;
use tidewire_store::Manifest;
use tidewire_store::replication::shards::{GroupId, Share};

use super::summary::{Anomaly, Fault};
use crate::base::output::quoted;
use crate::base::recording::WHOLE_RECORDING;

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
    /// Rows by `SELECT count(*)`, of its topics and of the requested tables.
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
        let engine = Engine::open_with(dir, WHOLE_RECORDING)
            .with_context(|| format!("cannot query {}", dir.display()))?;
        // The recorders of other groups are audited separately.
        let engine = engine.own_share();
        let group = Share::read(dir)?.map(|share| share.group);
        let topics: Vec<String> =
            engine.topics()?.into_iter().map(|topic| topic.meta.name.clone()).collect();
        let is_continued = Manifest::read(dir)?.created_ns < begun_ns;
        let mut audit = Self { disk: disk_bytes(dir), group, is_continued, ..Self::default() };

        for snapshot in snapshots::finished(dir)? {
            let is_uploaded = snapshot.site().is_some();
            if is_uploaded {
                audit.uploaded.extend(snapshot.topics.into_keys());
            }
        }
        for name in topics.iter().chain(tables) {
            if !audit.rows.contains_key(name) {
                let rows = count_rows(&engine, name).map_err(QueryFailure::from);
                audit.rows.insert(name.clone(), rows);
            }
        }
        for topic in topics {
            if let Err(error) = audit.add_topic(&engine, &topic) {
                audit.problems.push(format!("{topic}: {error:#}"));
            }
        }
        Ok(audit)
    }

    fn add_topic(&mut self, engine: &Engine, topic: &str) -> anyhow::Result<()> {
        let count = engine.count(topic)?;
        self.recorded.insert(topic.to_owned(), count);
        if count == 0 {
            return Ok(());
        }
        // These topics may be in a namespace.
        match topic.rsplit('/').next() {
            Some("truth") => self.faults.extend(read_faults(engine, topic)?),
            Some("anomaly") => self.anomalies.extend(read_anomalies(engine, topic)?),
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

fn count_rows(engine: &Engine, topic: &str) -> anyhow::Result<u64> {
    let table = engine.sql_blocking(&format!("SELECT count(*) FROM {}", quoted(topic)))?;
    let count = table.rows().next().and_then(|row| unsigned(row.first()?));
    count.with_context(|| format!("the query returned no count for {topic}"))
}

/// Reads the faults that simulators have announced: at their start, and again at their end.
fn read_faults(engine: &Engine, topic: &str) -> anyhow::Result<Vec<Fault>> {
    let sql = format!("SELECT point, topic, kind, id, start_ns, end_ns FROM {}", quoted(topic));
    let table = engine.sql_blocking(&sql)?;
    Ok(table.rows().filter_map(|row| parse_fault(&row)).collect())
}

fn parse_fault(row: &[Value]) -> Option<Fault> {
    let [point, topic, kind, id, start_ns, end_ns, ..] = row else { return None };
    Some(Fault {
        point: text(point)?,
        topic: text(topic)?,
        kind: text(kind)?,
        id: unsigned(id)?,
        start_ns: number(start_ns)?,
        end_ns: number(end_ns)?,
    })
}

fn read_anomalies(engine: &Engine, topic: &str) -> anyhow::Result<Vec<Anomaly>> {
    // The time is cast, because a timestamp's text would have to be parsed again.
    let sql = format!(
        "SELECT point, topic, start_ns, end_ns, CAST(time AS BIGINT) FROM {}",
        quoted(topic)
    );
    let table = engine.sql_blocking(&sql)?;
    Ok(table.rows().filter_map(|row| parse_anomaly(&row)).collect())
}

fn parse_anomaly(row: &[Value]) -> Option<Anomaly> {
    let [point, topic, start_ns, end_ns, time, ..] = row else { return None };
    Some(Anomaly {
        point: text(point)?,
        topic: text(topic)?,
        start_ns: number(start_ns)?,
        end_ns: number(end_ns)?,
        said_ns: number(time)?,
    })
}

fn unsigned(value: &Value) -> Option<u64> {
    number(value)?.try_into().ok()
}

fn number(value: &Value) -> Option<i64> {
    // Counts beyond 2^53 may come as text.
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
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
    use super::*;

    #[test]
    fn groups_add_up_and_replicas_do_not() {
        assert_eq!(total([(None, 7), (None, 5)]), Some(5));
        assert_eq!(total([(Some(0), 3), (Some(0), 3), (Some(1), 4)]), Some(7));
        assert_eq!(total([(Some(0), 3), (Some(1), 4), (None, 6)]), Some(6));
        assert_eq!(total([]), None);
    }
}
