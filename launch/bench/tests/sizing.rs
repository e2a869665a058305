//! Computes the table in `docs/guides/sizing.md`: the shard map of up to a thousand recorders and a
//! million collection points.
//!
//! The map assigns each point to a slot, and each slot to a group of recorders for a range of time.
//! No recorder runs here: the test builds the maps as a coordinator would.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use tidewire_store::TableName;
use tidewire_store::replication::shards::{
    Assignment, Group, GroupId, POINT, SLOTS, ShardMap, Sharding, Share,
};

const POINTS: usize = 1_000_000;

#[derive(Clone, Copy)]
struct Cluster {
    groups: GroupId,
    recorders_per_group: usize,
}

/// The columns of the table.
const CLUSTERS: [Cluster; 4] = [
    Cluster { groups: 10, recorders_per_group: 3 },
    Cluster { groups: 200, recorders_per_group: 5 },
    Cluster { groups: 333, recorders_per_group: 3 },
    Cluster { groups: 1000, recorders_per_group: 1 },
];
/// The coordinator keeps this many past assignments in `ShardMap::captors`.
const MAX_CAPTOR_EPOCHS: usize = 16;
/// The number of queries over which a fan-out is averaged.
const QUERIES: usize = 100;
const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;
/// 2027-01-01T00:00:00Z.
const START: i64 = 1_798_761_600_000_000_000;

fn point_name(number: usize) -> String {
    format!("site{}/machine{}", number / 1000, number % 1000)
}

/// Adds groups one after the other, each with slots from the time that `since` gives for it.
fn grow_map(cluster: Cluster, since: impl Fn(GroupId) -> i64) -> ShardMap {
    let group = |id: GroupId| Group {
        id,
        name: format!("g{id}"),
        founder: u64::MAX - u64::from(id),
        nodes: (0..cluster.recorders_per_group)
            .map(|index| format!("tidewire-g{id}-{index}.tidewire:9001"))
            .collect(),
        ..Group::default()
    };
    let mut map = ShardMap::new(group(0), Sharding::default());
    for id in 1..cluster.groups {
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
fn file_size(map: &ShardMap) -> String {
    let dir = tempfile::tempdir().unwrap();
    Share { group: 0, map: map.clone() }.write(dir.path()).unwrap();
    match std::fs::metadata(dir.path().join(Share::FILE)).unwrap().len() as f64 {
        bytes @ ..1e6 => format!("{:.0} kB", bytes / 1e3),
        bytes => format!("{:.1} MB", bytes / 1e6),
    }
}

/// The mean number of groups that a query for some collection points asks. Without any it has no
/// condition.
fn fan_out(map: &ShardMap, points: usize, times: &RangeInclusive<i64>) -> String {
    let table = TableName::new("pump");
    let queries = if points == 0 { 1 } else { QUERIES };
    let asked = (0..queries).map(|query| {
        let values =
            (0..points).map(|index| point_name(query * (POINTS / QUERIES) + index)).collect();
        let conditions = (points > 0).then(|| (POINT.to_owned(), values)).into_iter().collect();
        let is_topic = true;
        map.groups_for((&table, is_topic), times, &conditions, None).len()
    });
    format!("{:.0}", asked.sum::<usize>() as f64 / queries as f64)
}

fn points_per_slot() -> Vec<u32> {
    let sharding = Sharding::default();
    let mut counts = vec![0; SLOTS];
    for number in 0..POINTS {
        counts[usize::from(sharding.slot_of_point(&point_name(number)))] += 1;
    }
    counts
}

/// The points of the fullest group, relative to the mean.
fn skew(map: &ShardMap, points_per_slot: &[u32]) -> f64 {
    let owners = &map.owners.at(i64::MAX).owners;
    let mut points_per_group: BTreeMap<GroupId, u32> = BTreeMap::new();
    for (slot, points) in (0..).zip(points_per_slot) {
        *points_per_group.entry(owners.of(slot)).or_default() += points;
    }

    let mean = POINTS as f64 / map.groups.len() as f64;
    f64::from(*points_per_group.values().max().unwrap()) / mean
}

/// For each row of the table, its label and one cluster's cell.
type Column = Vec<(&'static str, String)>;

fn column(cluster: Cluster, points_per_slot: &[u32]) -> Column {
    let period = Sharding::default().period;
    let at_once = grow_map(cluster, |_| i64::MIN);
    let stepwise = grow_map(cluster, |id| START + i64::from(id) * period);
    let skew = skew(&stepwise, points_per_slot);
    let now = i64::MAX..=i64::MAX;

    vec![
        ("groups × recorders", format!("{} × {}", cluster.groups, cluster.recorders_per_group)),
        ("skew: collection points of the fullest group, to the mean", format!("{skew:.2}")),
        ("map, if all groups joined before the first row", file_size(&at_once)),
        ("map, if each joined in a period of its own", file_size(&stepwise)),
        ("groups asked for one collection point, now", fan_out(&stepwise, 1, &now)),
        ("the same over all those periods", fan_out(&stepwise, 1, &ALL_TIME)),
        ("groups asked for 100 collection points, now", fan_out(&stepwise, 100, &now)),
        ("groups asked without a key", fan_out(&stepwise, 0, &now)),
    ]
}

fn markdown_table(columns: &[Column]) -> String {
    let mut rows = Vec::new();
    for (row, (label, _)) in columns[0].iter().enumerate() {
        let cells: Vec<&str> = columns.iter().map(|column| column[row].1.as_str()).collect();
        rows.push(format!("| {} | {} |\n", label, cells.join(" | ")));
    }

    rows.insert(1, format!("|---|{}\n", "---:|".repeat(columns.len())));
    rows.concat()
}

#[test]
fn the_guide_states_what_the_shard_map_does_for_a_thousand_recorders() {
    let points_per_slot = points_per_slot();

    let table = markdown_table(&CLUSTERS.map(|cluster| column(cluster, &points_per_slot)));

    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/sizing.md");
    let guide = std::fs::read_to_string(guide).unwrap();
    assert!(guide.contains(&table), "docs/guides/sizing.md must have this table:\n{table}");
    assert!(guide.contains(&format!("There are {SLOTS} slots")));
}
