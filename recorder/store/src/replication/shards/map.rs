//! The shard map: the replica group that owns each slot at each time.
//!
//! Every series hashes to a *slot*. [`Owners`] gives each slot a group, and an [`Assignment`] adds
//! the rules for hashing. The rows' time is divided into *epochs* with one assignment each, so
//! owners can change for some times while the rows of others stay where they are.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;

use super::key::{SLOTS, Sharding, Slot, TagValues};
use crate::index::Ranges;

pub use crate::catalog::tables::INTERNAL_DATABASE;

/// The number of a replica group. None is used twice in a cluster.
pub type GroupId = u16;

/// A replica group: recorders that replicate the same rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    pub id: GroupId,
    pub name: String,
    /// The node id of its first recorder.
    pub founder: u64,
    /// The cluster addresses of its recorders. Empty after a restore, until its folder is started.
    pub nodes: Vec<String>,
    /// Whether one of them records topics.
    pub records: bool,
    /// Whether its data is being moved to the other groups.
    pub draining: bool,
    /// Counts how often it has gained slots.
    pub generation: u64,
}

/// The group of each slot. It is serialised as runs: a group, and its number of consecutive slots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Vec<(GroupId, usize)>", into = "Vec<(GroupId, usize)>")]
pub struct Owners(Arc<[GroupId]>);

/// The owner of every series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub sharding: Sharding,
    pub owners: Owners,
}

/// An assignment for all time: epochs, each from its start in ns since the Unix epoch to that of
/// the next one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Epochs(Vec<(i64, Assignment)>);

/// A change of owners that is under way. Rows that change their owner are being copied, and cannot
/// be written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub times: RangeInclusive<i64>,
    pub to: Assignment,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardMap {
    /// A group accepts a write or a query only for the version that it has.
    pub version: u64,
    /// The groups, ascending by id. The first one with recorders coordinates changes.
    pub groups: Vec<Group>,
    pub next_id: GroupId,
    /// Who stores rows and samples.
    pub owners: Epochs,
    /// Whose recorders take samples from the bus. Unlike `owners` it changes only for the future,
    /// so that recorders with different versions of the map agree.
    pub captors: Epochs,
    pub moving: Option<Move>,
}

impl TryFrom<Vec<(GroupId, usize)>> for Owners {
    type Error = String;

    fn try_from(runs: Vec<(GroupId, usize)>) -> Result<Self, String> {
        let slots = runs.into_iter().flat_map(|(group, count)| std::iter::repeat_n(group, count));
        // The limit keeps a damaged count from filling the memory.
        let slots: Arc<[GroupId]> = slots.take(SLOTS + 1).collect();
        if slots.len() == SLOTS { Ok(Self(slots)) } else { Err(format!("not {SLOTS} slots")) }
    }
}

impl From<Owners> for Vec<(GroupId, usize)> {
    fn from(owners: Owners) -> Self {
        owners.0.chunk_by(GroupId::eq).map(|run| (run[0], run.len())).collect()
    }
}

impl Owners {
    pub fn all(group: GroupId) -> Self {
        Self(vec![group; SLOTS].into())
    }

    #[inline]
    pub fn of(&self, slot: Slot) -> GroupId {
        self.0[usize::from(slot)]
    }

    /// The number of slots of each group that has any.
    pub fn counts(&self) -> BTreeMap<GroupId, usize> {
        let mut counts = BTreeMap::new();
        for run in self.0.chunk_by(GroupId::eq) {
            *counts.entry(run[0]).or_default() += run.len();
        }
        counts
    }

    pub fn has(&self, group: GroupId) -> bool {
        self.0.contains(&group)
    }

    pub fn map(&self, mut change: impl FnMut(Slot, GroupId) -> GroupId) -> Self {
        Self((0..).zip(self.0.iter()).map(|(slot, group)| change(slot, *group)).collect())
    }

    /// Equal shares for some groups, of which there is at least one. As few slots as possible
    /// change their owner.
    pub fn balanced(&self, groups: &[GroupId]) -> Self {
        let counts = self.counts();
        let owned = |group: &GroupId| counts.get(group).copied().unwrap_or(0);

        // If the slots do not divide evenly, the groups that have most get one more.
        let mut largest_first = groups.to_vec();
        largest_first.sort_by_key(|group| std::cmp::Reverse(owned(group)));
        let mut quotas: BTreeMap<GroupId, usize> = BTreeMap::new();
        for (rank, group) in largest_first.into_iter().enumerate() {
            let extra = usize::from(rank < SLOTS % groups.len());
            quotas.insert(group, SLOTS / groups.len() + extra);
        }

        // A group is an heir once for each slot that it lacks.
        let mut heirs = Vec::new();
        for (group, quota) in &quotas {
            heirs.extend(std::iter::repeat_n(*group, quota.saturating_sub(owned(group))));
        }
        let mut heirs = heirs.into_iter();

        // An owner keeps its slots until its quota is used up.
        self.map(|_, owner| match quotas.get_mut(&owner) {
            Some(quota) if *quota > 0 => {
                *quota -= 1;
                owner
            }
            _ => heirs.next().unwrap_or(owner),
        })
    }
}

impl Assignment {
    pub fn of_point(&self, point: &str) -> GroupId {
        self.owners.of(self.sharding.slot_of_point(point))
    }

    /// The groups that may gain rows if it replaces another assignment, and those that may lose
    /// some.
    pub fn gains_and_losses(&self, old: &Self) -> [BTreeSet<GroupId>; 2] {
        // With another key, any series may change its slot.
        let is_same_key =
            self.sharding.keys == old.sharding.keys && self.sharding.hash == old.sharding.hash;
        let pairs = self.owners.0.iter().copied().zip(old.owners.0.iter().copied());
        let (gains, losses) = pairs.filter(|(new, old)| !is_same_key || new != old).unzip();
        [gains, losses]
    }
}

impl Epochs {
    pub fn new(assignment: Assignment) -> Self {
        Self(vec![(i64::MIN, assignment)])
    }

    pub fn at(&self, time: i64) -> &Assignment {
        let begun = self.0.partition_point(|(start, _)| *start <= time);
        let (_, assignment) = &self.0[begun.saturating_sub(1)];
        assignment
    }

    /// The epochs that overlap a time range, cut to it.
    pub fn within<'a>(
        &'a self,
        times: &RangeInclusive<i64>,
    ) -> impl DoubleEndedIterator<Item = (RangeInclusive<i64>, &'a Assignment)> + use<'a> {
        let (first, last) = times.clone().into_inner();
        self.0.iter().enumerate().filter_map(move |(position, (from, assignment))| {
            let end = self.0.get(position + 1).map_or(i64::MAX, |(next, _)| next - 1);
            let times = first.max(*from)..=last.min(end);
            (!times.is_empty()).then_some((times, assignment))
        })
    }

    pub fn all(&self) -> impl DoubleEndedIterator<Item = (RangeInclusive<i64>, &Assignment)> {
        self.within(&(i64::MIN..=i64::MAX))
    }

    /// The epochs that overlap a time range. The first and the last of them also get all earlier
    /// and later times.
    pub fn around(&self, times: &RangeInclusive<i64>) -> Self {
        let epochs =
            self.within(times).map(|(times, assignment)| (*times.start(), assignment.clone()));
        let mut epochs: Vec<_> = epochs.collect();
        match epochs.first_mut() {
            Some((start, _)) => *start = i64::MIN,
            None => return self.clone(),
        }
        Self(epochs)
    }

    /// The times at which the assignment changes.
    pub fn changes(&self) -> impl DoubleEndedIterator<Item = i64> {
        self.0.iter().skip(1).map(|(from, _)| *from)
    }

    /// The windows of a length inside which the assignment changes. No group has all their rows of
    /// a series.
    pub fn split_windows(&self, every: i64) -> Ranges {
        let inside = self.changes().filter(|time| time.rem_euclid(every) != 0);
        inside.map(|time| time - 1..time).collect::<Ranges>().outward(every)
    }

    /// Replaces the assignment of a time range.
    pub fn set(&mut self, times: &RangeInclusive<i64>, assignment: Assignment) {
        // The times after the range keep their assignment, in an epoch that starts there.
        let following = times.end().checked_add(1).map(|start| (start, self.at(start).clone()));
        let replaced_starts = *times.start()..=times.end().saturating_add(1);
        self.0.retain(|(start, _)| !replaced_starts.contains(start));

        self.0.push((*times.start(), assignment));
        self.0.extend(following);
        self.0.sort_by_key(|(start, _)| *start);
        self.merge_equal_neighbours();
    }

    /// Gives a group's slots to the owners that `heirs` has for them.
    pub fn replace(&mut self, group: GroupId, heirs: &Owners) {
        for (_, Assignment { owners, .. }) in &mut self.0 {
            *owners = owners.map(|slot, old| if old == group { heirs.of(slot) } else { old });
        }
        self.merge_equal_neighbours();
    }

    fn merge_equal_neighbours(&mut self) {
        self.0.dedup_by(|(_, later), (_, earlier)| later == earlier);
    }

    /// Drops the oldest epochs until there are at most `max`. The oldest remaining one takes their
    /// place.
    pub fn truncate(&mut self, max: usize) {
        self.0.drain(..self.0.len().saturating_sub(max));
        let (oldest_start, _) = &mut self.0[0];
        *oldest_start = i64::MIN;
    }
}

impl ShardMap {
    /// The map of a cluster whose only group owns everything.
    pub fn new(first: Group, sharding: Sharding) -> Self {
        let epochs = Epochs::new(Assignment { sharding, owners: Owners::all(first.id) });
        Self {
            version: 1,
            next_id: first.id + 1,
            groups: vec![first],
            owners: epochs.clone(),
            captors: epochs,
            moving: None,
        }
    }

    pub fn group(&self, id: GroupId) -> Option<&Group> {
        let position = self.groups.binary_search_by_key(&id, |group| group.id).ok()?;
        Some(&self.groups[position])
    }

    pub fn ids(&self) -> Vec<GroupId> {
        self.groups.iter().map(|group| group.id).collect()
    }

    pub fn group_mut(&mut self, id: GroupId) -> Option<&mut Group> {
        self.groups.iter_mut().find(|group| group.id == id)
    }

    pub fn named(&self, name: &str) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == name)
    }

    /// The name of a group, for messages.
    pub fn name(&self, id: GroupId) -> String {
        self.group(id).map_or_else(|| format!("#{id}"), |group| group.name.clone())
    }

    /// The group whose log orders the changes of the map, of databases and of retention policies.
    pub fn coordinator(&self) -> GroupId {
        self.groups.iter().find(|group| !group.nodes.is_empty()).map_or(0, |group| group.id)
    }

    pub fn owns_anything(&self, group: GroupId) -> bool {
        self.owners.all().any(|(_, assignment)| assignment.owners.has(group))
    }

    /// The groups that may have rows of a table that meet some conditions. See
    /// [`TableKey::slots`](super::TableKey::slots).
    pub fn groups_for(
        &self,
        (table, is_topic): (&TableName, bool),
        times: &RangeInclusive<i64>,
        conditions: &TagValues,
        all_tags: Option<&[String]>,
    ) -> BTreeSet<GroupId> {
        if table.database == INTERNAL_DATABASE {
            // Every group has its own internal tables.
            return self.groups.iter().map(|group| group.id).collect();
        }
        let mut groups = BTreeSet::new();
        for (_, Assignment { sharding, owners }) in self.owners.within(times) {
            match sharding.key(table, is_topic).slots(conditions, all_tags) {
                Some(slots) => groups.extend(slots.into_iter().map(|slot| owners.of(slot))),
                None => groups.extend(owners.counts().into_keys()),
            }
        }
        groups
    }

    /// The times at which owners change, or will when the move that is under way has ended. No row
    /// of a rollup spans one, so that it can stay with its raw rows.
    pub fn cuts(&self) -> BTreeSet<i64> {
        let mut cuts: BTreeSet<i64> = self.owners.changes().collect();
        if let Some(Move { times, .. }) = &self.moving {
            if *times.start() > i64::MIN {
                cuts.insert(*times.start());
            }
            cuts.extend(times.end().checked_add(1));
        }
        cuts
    }

    /// The epochs of the move that is under way: their times, and the old and the new assignment.
    pub fn moves(&self) -> impl Iterator<Item = (RangeInclusive<i64>, &Assignment, &Assignment)> {
        self.moving.iter().flat_map(|Move { times, to }| {
            self.owners.within(times).map(move |(times, from)| (times, from, to))
        })
    }

    /// Ends the move that is under way with a change of owners.
    pub fn finish_move(&mut self) {
        let mut gaining = BTreeSet::new();
        for (_, from, to) in self.moves() {
            let [gains, _] = to.gains_and_losses(from);
            gaining.extend(gains);
        }
        for group in &mut self.groups {
            if gaining.contains(&group.id) {
                group.generation += 1;
            }
        }

        if let Some(Move { times, to }) = self.moving.take() {
            self.owners.set(&times, to);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balancing_moves_only_what_it_must() {
        let mut owners = Owners::all(0);
        for count in 2..40 {
            let groups: Vec<GroupId> = (0..count).collect();
            let next = owners.balanced(&groups);
            let moved = (0..SLOTS as Slot).filter(|slot| owners.of(*slot) != next.of(*slot));
            assert!(moved.into_iter().all(|slot| next.of(slot) == count - 1));
            let even = SLOTS / groups.len();
            assert!(next.counts().values().all(|slots| (even..=even + 1).contains(slots)));
            assert_eq!(next.balanced(&groups), next);
            owners = next;
        }
        let without = owners.balanced(&(1..39).collect::<Vec<_>>());
        assert!((0..SLOTS as Slot).all(|at| owners.of(at) == 0 || owners.of(at) == without.of(at)));
        assert!(!without.has(0));
        let text = serde_json::to_string(&without).unwrap();
        assert_eq!(serde_json::from_str::<Owners>(&text).unwrap(), without);
    }

    #[test]
    fn epochs_split_and_merge() {
        let of = |group| Assignment { sharding: Sharding::default(), owners: Owners::all(group) };
        let list = |epochs: &Epochs| -> Vec<_> {
            epochs.all().map(|(times, it)| (times, it.owners.of(0))).collect()
        };
        let mut epochs = Epochs::new(of(0));
        epochs.set(&(10..=i64::MAX), of(1));
        epochs.set(&(5..=11), of(2));
        assert_eq!(list(&epochs), [(i64::MIN..=4, 0), (5..=11, 2), (12..=i64::MAX, 1)]);
        epochs.set(&(i64::MIN..=11), of(1));
        assert_eq!(list(&epochs), [(i64::MIN..=i64::MAX, 1)]);
    }
}
