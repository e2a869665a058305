//! Queries the recordings of a run for row counts, faults and anomalies.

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

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Audit {
    /// Samples of each topic, by the recording's own index.
    pub recorded: BTreeMap<String, u64>,
    /// Rows by `SELECT count(*)`, of its topics and of the requested tables.
    pub rows: BTreeMap<String, Result<u64, String>>,
    pub faults: Vec<Fault>,
    pub anomalies: Vec<Anomaly>,
    /// Failed queries, each prefixed with its topic.
    pub problems: Vec<String>,
    pub disk: u64,
    /// Set if the recording is the share of a replica group.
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
    /// Audits the recording in `dir`, including those of `tables` that are not topics. The run began at `begun_ns`.
    pub fn open(dir: &Path, tables: &[String], begun_ns: i64) -> anyhow::Result<Self> {
        let engine =
            Engine::open(dir).with_context(|| format!("cannot query {}", dir.display()))?;
        let (query, group) = (Queries(engine.own_share()), Share::read(dir)?.map(|it| it.group));
        let topics: Vec<String> =
            query.0.topics()?.into_iter().map(|it| it.meta.name.clone()).collect();
        let is_continued = Manifest::read(dir)?.created_ns < begun_ns;
        let mut audits = Self { disk: size(dir), group, is_continued, ..Self::default() };
        for snapshot in snapshots::finished(dir)? {
            if snapshot.site().is_some() {
                audits.uploaded.extend(snapshot.topics.into_keys());
            }
        }
        for name in topics.iter().chain(tables) {
            audits
                .rows
                .entry(name.clone())
                .or_insert_with(|| query.count(name).map_err(|error| format!("{error:#}")));
        }
        for topic in topics {
            let outcome = query.0.count(&topic).map_err(anyhow::Error::from).and_then(|count| {
                audits.recorded.insert(topic.clone(), count);
                match topic.rsplit('/').next().filter(|_| count > 0) {
                    Some("truth") => audits.faults.extend(query.faults(&topic)?),
                    Some("anomaly") => audits.anomalies.extend(query.anomalies(&topic)?),
                    _ => {}
                }
                Ok(())
            });
            audits.problems.extend(outcome.err().map(|error| format!("{topic}: {error:#}")));
        }
        Ok(audits)
    }
}

/// What the recorders of a site have, from the count and the group of each: replicas have the same samples, and groups add up.
pub fn total(counts: impl IntoIterator<Item = (Option<GroupId>, u64)>) -> Option<u64> {
    let mut least = BTreeMap::new();
    for (group, count) in counts {
        least
            .entry(group)
            .and_modify(|known: &mut u64| *known = count.min(*known))
            .or_insert(count);
    }
    let unsharded = least.remove(&None);
    least.into_values().reduce(u64::saturating_add).into_iter().chain(unsharded).min()
}

struct Queries(Engine);

impl Queries {
    /// Rows of a topic by `SELECT count(*)`.
    fn count(&self, topic: &str) -> anyhow::Result<u64> {
        let table = self.0.sql_blocking(&format!("SELECT count(*) FROM {}", quoted(topic)))?;
        let first = table.rows().next().and_then(|row| row.first().and_then(number));
        first
            .and_then(|n| u64::try_from(n).ok())
            .with_context(|| format!("the query returned no count for {topic}"))
    }

    /// The faults announced on `truth`, each once or twice.
    fn faults(&self, truth: &str) -> anyhow::Result<Vec<Fault>> {
        let sql = format!("SELECT point, topic, kind, id, start_ns, end_ns FROM {}", quoted(truth));
        let table = self.0.sql_blocking(&sql)?;
        Ok(table
            .rows()
            .filter_map(|row| {
                Some(Fault {
                    point: text(row.first()?)?,
                    topic: text(row.get(1)?)?,
                    kind: text(row.get(2)?)?,
                    id: u64::try_from(number(row.get(3)?)?).ok()?,
                    start_ns: number(row.get(4)?)?,
                    end_ns: number(row.get(5)?)?,
                })
            })
            .collect())
    }

    fn anomalies(&self, anomaly: &str) -> anyhow::Result<Vec<Anomaly>> {
        // As an integer: a timestamp's text would have to be parsed again.
        let sql = format!(
            "SELECT point, topic, start_ns, end_ns, CAST(time AS BIGINT) FROM {}",
            quoted(anomaly)
        );
        let table = self.0.sql_blocking(&sql)?;
        Ok(table
            .rows()
            .filter_map(|row| {
                Some(Anomaly {
                    point: text(row.first()?)?,
                    topic: text(row.get(1)?)?,
                    start_ns: number(row.get(2)?)?,
                    end_ns: number(row.get(3)?)?,
                    said_ns: number(row.get(4)?)?,
                })
            })
            .collect())
    }
}

fn number(value: &Value) -> Option<i64> {
    // Counts beyond 2^53 may come as text.
    value.as_i64().or_else(|| value.as_str()?.parse().ok())
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

/// Bytes a folder's files take on disk, holes not counted.
fn size(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(meta) if meta.is_dir() => size(&entry.path()),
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
