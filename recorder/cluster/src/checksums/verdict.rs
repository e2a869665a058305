//! Finds the replicas whose checksums differ from those of the majority.
//!
//! Each table and topic is compared by itself. A replica is *outvoted* only by a majority of all
//! voters, not just of those that took part, because it then replaces its files with theirs.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_store::Problem;
use tidewire_store::replication::checksum::{
    Checksum, Comparison, Difference, GroupComparison, Scope,
};

/// The checksums of each replica that has computed them, by its address.
pub type ChecksumsByReplica = BTreeMap<String, Vec<Checksum>>;

/// What one replica has of a table. The default is an empty table.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct TableContent {
    rows: u64,
    sum: u64,
}

/// What a replica learns from a round. The text is the name of a table.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaVerdict {
    Agrees,
    Outvoted(String),
    /// The replicas differ, and no majority decides.
    Disputed(String),
}

impl ReplicaVerdict {
    /// Returns the verdict on the replica at `address`.
    pub fn on(address: &String, differences: &[Difference]) -> Self {
        if let Some(difference) =
            differences.iter().find(|difference| difference.outvoted.contains(address))
        {
            return Self::Outvoted(difference.table.clone());
        }
        let disputed = differences.iter().find(|difference| difference.outvoted.is_empty());
        disputed.map_or(Self::Agrees, |difference| Self::Disputed(difference.table.clone()))
    }

    /// The damage that it means for a recording. Only damage in the data files makes a replica
    /// heal.
    pub fn problem(&self, recording: &Path) -> Option<Problem> {
        match self {
            Self::Agrees => None,
            Self::Outvoted(table) => Some(Problem {
                file: recording.join("parts"),
                offset: 0,
                what: format!("{table:?} differs from the majority of the replicas"),
                remedy: "this recorder gets all files from one of them".to_owned(),
            }),
            Self::Disputed(table) => Some(Problem {
                file: recording.to_owned(),
                offset: 0,
                what: format!("the replicas differ in {table:?}, and no majority decides"),
                remedy:
                    "`tidewire cluster verify` shows their rows; repeat the statement that one \
                     has missed, or give it an empty folder"
                        .to_owned(),
            }),
        }
    }
}

/// Compares the checksums of a group that has so many voters.
pub fn compare(collected: &ChecksumsByReplica, voters: usize, scope: &Scope) -> GroupComparison {
    // The checksums are regrouped by table, and then by address. A topic may have a table's name.
    let mut tables: BTreeMap<(&String, bool), BTreeMap<&String, &Checksum>> = BTreeMap::new();
    for (address, checksums) in collected {
        for checksum in checksums {
            let table = (&checksum.name, checksum.is_topic);
            tables.entry(table).or_default().insert(address, checksum);
        }
    }

    let mut comparison =
        Comparison { compared: collected.keys().cloned().collect(), ..Comparison::default() };
    let mut uncompared_rows = 0;
    for ((table, _), checksums) in tables {
        let starts = || checksums.values().map(|checksum| checksum.start);
        // A replica has removed data since the round began, has another retention, or has removed
        // rows from the future.
        if starts().min() != starts().max() || starts().any(|start| start > scope.now) {
            comparison.skipped.push(table.clone());
            uncompared_rows += checksums.values().map(|checksum| checksum.rows).max().unwrap_or(0);
            continue;
        }

        let mut contents = BTreeMap::new();
        for address in collected.keys() {
            let content = checksums
                .get(address)
                .map(|checksum| TableContent { rows: checksum.rows, sum: checksum.sum });
            // A table that a replica does not know is an empty one.
            contents.insert(address, content.unwrap_or_default());
        }
        match difference(table, &contents, voters, scope) {
            Some(difference) => comparison.differences.push(difference),
            None => comparison.rows += contents.values().next().map_or(0, |content| content.rows),
        }
    }
    if collected.len() == 1 {
        uncompared_rows += comparison.rows;
    }
    let mut result = GroupComparison::from(comparison);
    result.uncompared_rows = uncompared_rows;
    result
}

/// Compares the content of one table on each replica, by address. Returns `None` if all agree.
fn difference(
    table: &str,
    contents: &BTreeMap<&String, TableContent>,
    voters: usize,
    scope: &Scope,
) -> Option<Difference> {
    let votes =
        |content: &TableContent| contents.values().filter(|other| *other == content).count();
    let leading = contents.values().max_by_key(|content| votes(content))?;
    if votes(leading) == contents.len() {
        return None;
    }

    let mut outvoted = Vec::new();
    // The majority may have removed rows for space, which must not cost the only replica that still
    // has them.
    let may_have_evicted =
        scope.has_size_limit && contents.values().any(|content| content.rows > leading.rows);
    if 2 * votes(leading) > voters && !may_have_evicted {
        let others = contents.iter().filter(|(_, content)| *content != leading);
        outvoted.extend(others.map(|(address, _)| String::clone(address)));
    }

    let rows = contents.iter().map(|(address, content)| (String::clone(address), content.rows));
    Some(Difference { table: table.to_owned(), rows: rows.collect(), outvoted })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pump(start: i64, sum: u64) -> Vec<Checksum> {
        vec![Checksum { name: "pump".into(), is_topic: false, start, rows: sum.min(5), sum }]
    }

    fn verdicts<const N: usize>(
        replicas: [Vec<Checksum>; N],
        voters: usize,
    ) -> Vec<ReplicaVerdict> {
        verdicts_in(replicas, voters, false)
    }

    fn verdicts_in<const N: usize>(
        replicas: [Vec<Checksum>; N],
        voters: usize,
        has_size_limit: bool,
    ) -> Vec<ReplicaVerdict> {
        let collected: ChecksumsByReplica = (0..N).map(|at| at.to_string()).zip(replicas).collect();
        let scope = Scope { now: 100, start: 0, floors: Default::default(), has_size_limit };
        let comparison = compare(&collected, voters, &scope).comparison;
        collected
            .keys()
            .map(|address| ReplicaVerdict::on(address, &comparison.differences))
            .collect()
    }

    #[test]
    fn only_a_majority_of_all_voters_outvotes() {
        let replicas = || [pump(0, 7), pump(0, 8), pump(0, 7)];
        let expected = [
            ReplicaVerdict::Agrees,
            ReplicaVerdict::Outvoted("pump".into()),
            ReplicaVerdict::Agrees,
        ];
        assert_eq!(verdicts(replicas(), 3), expected);
        assert_eq!(
            verdicts(replicas(), 5),
            [(); 3].map(|()| ReplicaVerdict::Disputed("pump".into()))
        );
    }

    #[test]
    fn under_a_size_limit_a_replica_with_more_rows_keeps_them() {
        let third = |rows| verdicts_in([pump(0, 2), pump(0, 2), pump(0, rows)], 3, true).remove(2);
        assert_eq!(third(1), ReplicaVerdict::Outvoted("pump".into()));
        assert_eq!(third(3), ReplicaVerdict::Disputed("pump".into()));
    }

    #[test]
    fn the_rows_of_a_single_replica_are_not_compared() {
        let collected = ChecksumsByReplica::from([("only".to_owned(), pump(0, 4))]);
        let scope = Scope { now: 100, start: 0, floors: Default::default(), has_size_limit: false };
        assert_eq!(compare(&collected, 1, &scope).uncompared_rows, 4);
    }

    #[test]
    fn a_missing_table_is_an_empty_one() {
        assert_eq!(verdicts([pump(0, 0), pump(0, 0), Vec::new()], 3)[2], ReplicaVerdict::Agrees);
        assert_ne!(verdicts([pump(0, 7), pump(0, 7), Vec::new()], 3)[2], ReplicaVerdict::Agrees);
    }

    #[test]
    fn checksums_of_different_times_are_not_compared() {
        assert_eq!(verdicts([pump(0, 7), pump(0, 7), pump(1, 8)], 3)[2], ReplicaVerdict::Agrees);
    }
}
