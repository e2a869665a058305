//! A thousand recorders and a million collection points on the shard map, and the table that `docs/guides/sizing.md` has of it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use tidewire_store::TableName;
use tidewire_store::replication::shards::{
    Assignment, Group, GroupId, POINT, SLOTS, ShardMap, Sharding, Share,
};

const POINTS: usize = 1_000_000;
/// Numbers of groups, and their recorders.
const CLUSTERS: [(GroupId, usize); 4] = [(10, 3), (200, 5), (333, 3), (1000, 1)];
/// As the coordinator keeps them.
const MAX_CAPTOR_EPOCHS: usize = 16;
/// The queries of each kind.
const QUERIES: usize = 100;
const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;
/// 2027-01-01T00:00:00Z.
const START: i64 = 1_798_761_600_000_000_000;

fn point(number: usize) -> String {
    format!("site{}/machine{}", number / 1000, number % 1000)
}

/// Adds groups one after the other, each with slots from the time that `since` gives for it.
fn grown((groups, size): (GroupId, usize), since: impl Fn(GroupId) -> i64) -> ShardMap {
    let group = |id: GroupId| Group {
        id,
        name: format!("g{id}"),
        founder: u64::MAX - u64::from(id),
        nodes: (0..size).map(|at| format!("tidewire-g{id}-{at}.tidewire:9001")).collect(),
        ..Group::default()
    };
    let mut map = ShardMap::new(group(0), Sharding::default());
    for id in 1..groups {
        map.groups.push(group(id));
        let Assignment { sharding, owners } = map.owners.at(i64::MAX).clone();
        let owners = owners.balanced(&(0..=id).collect::<Vec<_>>());
        map.owners.set(&(since(id)..=i64::MAX), Assignment { sharding, owners });
    }
    map.captors = map.owners.clone();
    map.captors.truncate(MAX_CAPTOR_EPOCHS);
    map
}

/// The size of `shards.json`.
fn size(map: &ShardMap) -> String {
    let dir = tempfile::tempdir().unwrap();
    Share { group: 0, map: map.clone() }.write(dir.path()).unwrap();
    match std::fs::metadata(dir.path().join(Share::FILE)).unwrap().len() as f64 {
        bytes @ ..1e6 => format!("{:.0} kB", bytes / 1e3),
        bytes => format!("{:.1} MB", bytes / 1e6),
    }
}

/// The mean number of groups that a query for some collection points asks. Without any it has no condition.
fn fan_out(map: &ShardMap, points: usize, times: &RangeInclusive<i64>) -> String {
    let table = TableName::new("pump");
    let queries = if points == 0 { 1 } else { QUERIES };
    let asked = (0..queries).map(|query| {
        let values = (0..points).map(|at| point(query * (POINTS / QUERIES) + at)).collect();
        let conditions = (points > 0).then(|| (POINT.to_owned(), values)).into_iter().collect();
        map.groups_for((&table, true), times, &conditions, None).len()
    });
    format!("{:.0}", asked.sum::<usize>() as f64 / queries as f64)
}

#[test]
fn the_guide_states_what_the_shard_map_does_for_a_thousand_recorders() {
    let sharding = Sharding::default();
    let mut in_slot = vec![0; SLOTS];
    (0..POINTS).for_each(|at| in_slot[usize::from(sharding.slot_of_point(&point(at)))] += 1);
    let columns = CLUSTERS.map(|cluster| {
        let empty = grown(cluster, |_| i64::MIN);
        let stepwise = grown(cluster, |id| START + i64::from(id) * sharding.period);
        let owners = &stepwise.owners.at(i64::MAX).owners;
        let mut in_group: BTreeMap<GroupId, u32> = BTreeMap::new();
        for (slot, points) in (0..).zip(&in_slot) {
            *in_group.entry(owners.of(slot)).or_default() += points;
        }
        let mean = POINTS as f64 / f64::from(cluster.0);
        let skew = f64::from(*in_group.values().max().unwrap()) / mean;
        let now = i64::MAX..=i64::MAX;
        [
            ("groups × recorders", format!("{} × {}", cluster.0, cluster.1)),
            ("skew: collection points of the fullest group, to the mean", format!("{skew:.2}")),
            ("map, if all groups joined before the first row", size(&empty)),
            ("map, if each joined in a period of its own", size(&stepwise)),
            ("groups asked for one collection point, now", fan_out(&stepwise, 1, &now)),
            ("the same over all those periods", fan_out(&stepwise, 1, &ALL_TIME)),
            ("groups asked for 100 collection points, now", fan_out(&stepwise, 100, &now)),
            ("groups asked without a key", fan_out(&stepwise, 0, &now)),
        ]
    });
    let row = |at: usize| {
        let cells = columns.each_ref().map(|column| column[at].1.as_str());
        format!("| {} | {} |\n", columns[0][at].0, cells.join(" | "))
    };
    let mut rows: Vec<String> = (0..columns[0].len()).map(row).collect();
    rows.insert(1, format!("|---|{}\n", "---:|".repeat(columns.len())));
    let table = rows.concat();
    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/sizing.md");
    let guide = std::fs::read_to_string(guide).unwrap();
    assert!(guide.contains(&table), "docs/guides/sizing.md must have this table:\n{table}");
    assert!(guide.contains(&format!("There are {SLOTS} slots")));
}
