//! The state of a sharded cluster, as `/api/v1/cluster` reports it.
//!
//! The cluster consists of *replica groups*, whose recorders hold the same data. Rows are hashed to
//! *slots*, and the shard map says which group owns each slot. That can differ by the rows' time:
//! an *epoch* is a time range with one assignment. The command line reads these types back from
//! JSON.

use std::fmt;

use serde::{Deserialize, Serialize};
use tidewire_store::replication::Member;
use tidewire_store::replication::shards::{
    Group, GroupStatus, HashFunction, KeyRule, SLOTS, ShardMap,
};

/// Returns the name of the server's group, once it has joined one.
pub(crate) struct GroupName(pub Box<dyn Fn() -> Option<String> + Send + Sync>);

impl fmt::Debug for GroupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0().fmt(f)
    }
}

/// A member of a replica group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recorder {
    #[serde(flatten)]
    pub member: Member,
    #[serde(default)]
    pub damaged_files: u64,
}

/// The report on all groups.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Groups {
    pub groups: Vec<GroupReport>,
    pub map: MapReport,
    pub skew: Skew,
    /// Why the map does not change as it should.
    pub problem: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GroupReport {
    pub name: String,
    pub state: GroupState,
    /// The fraction of the slots that the group owns in the last epoch.
    pub share: f64,
    pub rows: u64,
    /// The size of the group's largest replica.
    pub bytes_on_disk: u64,
    pub writes_per_s: f64,
    pub nodes: Vec<Recorder>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupState {
    Active,
    /// The group is handing its data to the others.
    Draining,
    /// The group owns nothing, and can be removed.
    Drained,
    /// The group has no quorum.
    Unavailable,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MapReport {
    pub version: u64,
    /// Whether rows are being copied between groups.
    pub moving: bool,
    /// The start of the last epoch in ns since the Unix epoch, unless it is the only one.
    pub since: Option<i64>,
    pub hash: HashFunction,
    /// Owners change only at multiples of this time, in ns.
    pub period: i64,
    pub keys: Vec<KeyRule>,
}

/// The largest value among the active groups, divided by their mean. It is 1 if all are equal.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Skew {
    pub rows: f64,
    pub writes: f64,
}

impl From<(Member, u64)> for Recorder {
    fn from((member, damaged_files): (Member, u64)) -> Self {
        Self { member, damaged_files }
    }
}

/// How many voters respond, and how many there are.
pub fn voters(recorders: &[Recorder]) -> (usize, usize) {
    let voters = || recorders.iter().filter(|recorder| recorder.member.votes);
    (voters().filter(|recorder| recorder.member.answers).count(), voters().count())
}

impl Groups {
    /// Combines the shard map with what the groups have reported. A group may be missing in
    /// `polled`.
    pub fn new(map: &ShardMap, polled: &[GroupStatus]) -> Self {
        let last_epoch = map.owners.at(i64::MAX);
        let slot_counts = last_epoch.owners.counts();
        let mut groups = Vec::new();
        for group in &map.groups {
            let status = polled.iter().find(|status| status.id == group.id).cloned();
            let share =
                slot_counts.get(&group.id).map_or(0.0, |count| *count as f64 / SLOTS as f64);
            groups.push(GroupReport::new(map, group, status.unwrap_or_default(), share));
        }

        let last_epoch_start = map.owners.all().next_back().map(|(times, _)| *times.start());
        Self {
            map: MapReport {
                version: map.version,
                moving: map.moving.is_some(),
                since: last_epoch_start.filter(|start| *start != i64::MIN),
                hash: last_epoch.sharding.hash,
                period: last_epoch.sharding.period,
                keys: last_epoch.sharding.keys.clone(),
            },
            skew: Skew {
                rows: skew(&groups, |group| group.rows as f64),
                writes: skew(&groups, |group| group.writes_per_s),
            },
            problem: polled.iter().find_map(|status| status.problem.clone()),
            groups,
        }
    }
}

impl GroupReport {
    fn new(map: &ShardMap, group: &Group, status: GroupStatus, share: f64) -> Self {
        let mut nodes: Vec<Recorder> = status.members.into_iter().map(Into::into).collect();
        if nodes.is_empty() {
            // The group has not reported, so only the addresses in the map are known.
            nodes = group.nodes.iter().cloned().map(silent_voter).collect();
        }

        let (responding, voter_count) = voters(&nodes);
        let has_quorum = 2 * responding > voter_count;
        let state = if group.draining && !map.owns_anything(group.id) {
            GroupState::Drained
        } else if !has_quorum {
            GroupState::Unavailable
        } else if group.draining {
            GroupState::Draining
        } else {
            GroupState::Active
        };
        Self {
            name: group.name.clone(),
            state,
            share,
            rows: status.rows,
            bytes_on_disk: nodes.iter().map(|node| node.member.bytes_on_disk).max().unwrap_or(0),
            writes_per_s: status.writes_per_s,
            nodes,
        }
    }
}

fn silent_voter(address: String) -> Recorder {
    Recorder { member: Member { address, votes: true, ..Member::default() }, damaged_files: 0 }
}

impl GroupState {
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Drained => "drained",
            Self::Unavailable => "unavailable",
        }
    }
}

fn skew(groups: &[GroupReport], value: fn(&GroupReport) -> f64) -> f64 {
    let active = groups.iter().filter(|group| group.state == GroupState::Active);
    let values: Vec<f64> = active.map(value).collect();
    let sum: f64 = values.iter().sum();
    let largest = values.iter().copied().fold(0.0, f64::max);
    if sum > 0.0 { largest * values.len() as f64 / sum } else { 1.0 }
}

#[cfg(test)]
mod tests {
    use tidewire_store::replication::shards::{Assignment, Sharding};

    use super::*;

    #[test]
    fn groups_are_reported_with_state_share_and_skew() {
        let group = |id: u16| Group {
            id,
            name: format!("g{id}"),
            nodes: vec![format!("n{id}:1")],
            draining: id >= 3,
            ..Group::default()
        };
        let mut map = ShardMap::new(group(3), Sharding::default());
        map.groups = (0..5).map(group).collect();
        let owners = map.owners.at(0).owners.balanced(&[0, 1]);
        map.owners.set(&(7..=i64::MAX), Assignment { sharding: Sharding::default(), owners });
        let status = |(id, rows)| GroupStatus {
            id,
            rows,
            members: vec![(Member { votes: true, answers: true, ..Member::default() }, 0)],
            ..GroupStatus::default()
        };
        let all = Groups::new(&map, &[(0, 300), (1, 100), (3, 9000)].map(status));

        let states: Vec<_> = all.groups.iter().map(|it| (it.state.name(), it.share)).collect();
        let expected = [
            ("active", 0.5),
            ("active", 0.5),
            ("unavailable", 0.0),
            ("draining", 0.0),
            ("drained", 0.0),
        ];
        assert_eq!(states, expected);
        assert_eq!(all.groups[2].nodes[0].member.address, "n2:1");
        assert_eq!((all.skew.rows, all.skew.writes, all.map.since), (1.5, 1.0, Some(7)));
    }
}
