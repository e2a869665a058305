//! Compares old data *part* by part: each volume among the replicas that have a copy, and the late
//! data that is in no volume among all.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_store::replication::checksum::{Difference, GroupComparison, PartChecksums, Scope};

use super::verdict::{self, ChecksumsByReplica, ReplicaVerdict};

/// The parts that each replica has read, by its address.
pub type PartsByReplica = BTreeMap<String, Vec<PartChecksums>>;

/// What the leader knows of a volume without reading it.
pub struct VolumeFacts {
    /// The number of recorders that should have a copy.
    pub copies: usize,
    /// Its rows and samples, if it has any from before the round's start.
    pub old_rows: u64,
}

/// The volumes of which a replica's copy differs from the majority, by its address.
pub type OutvotedCopies = BTreeMap<String, BTreeSet<u64>>;

/// What the replicas are told of the parts.
#[derive(Default)]
pub struct PartVerdicts {
    pub outvoted_copies: OutvotedCopies,
    /// Those that do not simply agree, by their addresses.
    pub replicas: BTreeMap<String, ReplicaVerdict>,
}

/// Adds the comparison of all parts to `result`.
pub fn compare(
    collected: &PartsByReplica,
    volumes: &BTreeMap<u64, VolumeFacts>,
    voters: usize,
    scope: &Scope,
    result: &mut GroupComparison,
) -> PartVerdicts {
    let mut verdicts = PartVerdicts::default();
    for volume in [None].into_iter().chain(volumes.keys().copied().map(Some)) {
        let facts = volume.map(|id| &volumes[&id]);
        let copies = copies_of(collected, volume);
        let rollup_rows = rollup_rows_of(&copies);
        result.rollup_rows += rollup_rows;
        result.uncompared_rows += rollup_rows;

        let exact: ChecksumsByReplica = copies
            .iter()
            .filter(|(_, part)| part.is_exact)
            .map(|(address, part)| (String::clone(address), part.checksums.clone()))
            .collect();
        if exact.len() < 2 {
            let read = copies.values().map(|part| rows_of(part)).max();
            result.uncompared_rows += read.or(facts.map(|facts| facts.old_rows)).unwrap_or(0);
            continue;
        }

        // Until it is given up, a spare copy votes too.
        let electorate = facts.map_or(voters, |facts| facts.copies).max(exact.len());
        let mut compared = verdict::compare(&exact, electorate, scope);
        if let Some(id) = volume {
            let differences = &mut compared.comparison.differences;
            let is_decided = differences.iter().all(is_missed_deletion);
            for difference in differences {
                difference.table += &format!(" in volume {id}");
                if !is_decided {
                    difference.outvoted.clear();
                }
            }
        }
        for address in exact.into_keys() {
            match (ReplicaVerdict::on(&address, &compared.comparison.differences), volume) {
                (ReplicaVerdict::Agrees, _) => {}
                (ReplicaVerdict::Outvoted(_), Some(id)) => {
                    verdicts.outvoted_copies.entry(address).or_default().insert(id);
                }
                (verdict, _) => drop(verdicts.replicas.entry(address).or_insert(verdict)),
            }
        }
        add(result, compared);
    }
    verdicts
}

/// Describes the first copy of each replica that its tier has failed to deliver.
pub fn tier_failures(collected: &PartsByReplica) -> impl Iterator<Item = String> {
    collected.iter().filter_map(|(address, parts)| {
        let (volume, why) =
            parts.iter().find_map(|part| part.volume.zip(part.tier_failure.as_ref()))?;
        Some(format!(
            "{address} cannot read its copy of volume {volume}: {why}; `tidewire verify` there \
             lists all such objects"
        ))
    })
}

/// Whether each outvoted copy has more rows than the majority.
///
/// Copies of a volume are fetched from each other, so several may have missed the same statement
/// under release 0.2. A majority alone therefore proves nothing, but a missed deletion only ever
/// leaves too many rows.
fn is_missed_deletion(difference: &Difference) -> bool {
    let (outvoted, majority): (Vec<_>, Vec<_>) =
        difference.rows.iter().partition(|(address, _)| difference.outvoted.contains(address));
    let majority_rows = majority.first().map(|(_, rows)| rows);
    !outvoted.is_empty() && outvoted.iter().all(|(_, rows)| Some(rows) > majority_rows)
}

fn copies_of(collected: &PartsByReplica, volume: Option<u64>) -> BTreeMap<&String, &PartChecksums> {
    let mut copies = BTreeMap::new();
    for (address, parts) in collected {
        let copy = parts.iter().find(|part| part.volume == volume && part.tier_failure.is_none());
        copies.extend(copy.map(|part| (address, part)));
    }
    copies
}

/// A copy that is not exact may have rows of other parts, so it counts only for want of a better one.
fn rollup_rows_of(copies: &BTreeMap<&String, &PartChecksums>) -> u64 {
    let best = copies.values().max_by_key(|part| (part.is_exact, part.rollup_rows));
    best.map_or(0, |part| part.rollup_rows)
}

fn rows_of(part: &PartChecksums) -> u64 {
    part.checksums.iter().map(|checksum| checksum.rows).sum()
}

fn add(total: &mut GroupComparison, part: GroupComparison) {
    total.uncompared_rows += part.uncompared_rows;
    let total = &mut total.comparison;
    let part = part.comparison;
    total.rows += part.rows;
    total.differences.extend(part.differences);
    for table in part.skipped {
        if !total.skipped.contains(&table) {
            total.skipped.push(table);
        }
    }
}
