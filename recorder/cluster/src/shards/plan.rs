//! Plans the next change of the shard map, for the coordinator. These functions depend on their
//! arguments alone, and all times are in ns since the Unix epoch.
//!
//! - An *assignment* gives each hash slot an owner, for a range of times, its *epoch*.
//! - A *move* replaces the assignment of some times. Writes to the rows that move wait meanwhile.
//! - Owners change at multiples of the *period*. The one that has the present time is *open*.
//! - A *window* is the time that one row of a rollup covers. `windows` are their lengths.
//! - A *captor* is the group that takes a sample from the bus.

use tidewire_store::replication::shards::{
    Assignment, Epochs, GroupId, MAX_WINDOW_WAIT_NS, Move, ShardMap, Sharding, common_multiple,
    windows_stay_whole,
};

/// Writes wait while their rows are copied, so a drain copies about this many rows at a time.
const MAX_STEP_ROWS: u64 = 4_000_000;

/// The current period moves only if it has at most this many rows. Otherwise it moves after its
/// end.
const MAX_OPEN_ROWS: u64 = 1_000_000;

/// Captors change this far in the future, when all recorders have the new map.
const CAPTOR_DELAY_NS: i64 = 5_000_000_000;

/// Beyond this many epochs of captors, the oldest are dropped from the map.
const MAX_CAPTOR_EPOCHS: usize = 16;

/// The inclusive time range and the row count of a file.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    pub first: i64,
    pub last: i64,
    pub rows: u64,
}

impl Extent {
    fn overlaps(&self, start: i64, end: i64) -> bool {
        self.first <= end && self.last >= start
    }
}

/// A move has to wait until this time.
#[derive(Debug, PartialEq, Eq)]
pub struct PostponedUntil(pub i64);

/// The times at which owners may change: the multiples of a length.
#[derive(Clone, Copy, Debug)]
pub struct Boundaries(i64);

impl Boundaries {
    /// Returns the multiples of the period that keep the short windows whole. Longer ones are
    /// stored in two parts.
    pub fn for_new_rows(period: i64, windows: &[i64]) -> Self {
        let mut windows = windows.to_vec();
        windows.sort_unstable();
        let mut length = 1;
        for window in windows {
            let longer = common_multiple(length, window);
            if longer <= MAX_WINDOW_WAIT_NS {
                length = longer;
            }
        }
        Self(common_multiple(length, period))
    }

    /// Returns the multiples of the period that cut no window, since one whose rows have expired
    /// cannot be divided any more.
    pub fn for_stored_rows(period: i64, windows: &[i64]) -> Self {
        Self(windows.iter().copied().fold(period.max(1), common_multiple))
    }

    /// Returns the last boundary up to `time`.
    fn floor(self, time: i64) -> i64 {
        time.saturating_sub(time.rem_euclid(self.0))
    }

    /// Returns the first boundary after `time`.
    fn after(self, time: i64) -> i64 {
        self.floor(time).saturating_add(self.0)
    }
}

/// The groups that take new rows.
pub fn active(map: &ShardMap) -> Vec<GroupId> {
    map.groups.iter().filter(|group| !group.draining).map(|group| group.id).collect()
}

/// The assignment that new rows should have, if they have another one.
pub fn wanted(map: &ShardMap, sharding: Option<Sharding>) -> Option<Assignment> {
    let last = map.owners.at(i64::MAX);
    let sharding = sharding.unwrap_or_else(|| last.sharding.clone());
    let balanced = Assignment { sharding, owners: last.owners.balanced(&active(map)) };
    (balanced != *last).then_some(balanced)
}

/// Changes the owners of new rows. Only rows with times in the future move.
pub fn move_future(to: Assignment, extents: &[Extent], now: i64, boundaries: Boundaries) -> Move {
    let start = match extents.iter().map(|file| file.last).max() {
        Some(newest) => boundaries.after(newest.min(now)),
        // Without any stored row, the new owners get all times.
        None => i64::MIN,
    };
    Move { times: start..=i64::MAX, to }
}

/// Moves the last change of owners that cuts a window of a newer rollup back to a boundary, unless
/// windows are stored in parts.
pub fn align(map: &ShardMap, windows: &[i64]) -> Option<Move> {
    if !windows_stay_whole(windows.iter().copied()) {
        return None;
    }
    let boundaries = Boundaries::for_stored_rows(1, windows);
    let change = map.owners.changes().rfind(|time| boundaries.floor(*time) != *time)?;
    Some(Move { times: boundaries.floor(change)..=change - 1, to: map.owners.at(change).clone() })
}

/// Postpones a move that would hold up current writes for long, until its times are over.
pub fn unless_open(step: Move, extents: &[Extent], now: i64) -> Result<Move, PostponedUntil> {
    let (start, end) = step.times.clone().into_inner();
    let rows: u64 =
        extents.iter().filter(|file| file.overlaps(start, end)).map(|file| file.rows).sum();
    if step.times.contains(&now) && rows > MAX_OPEN_ROWS {
        return Err(PostponedUntil(end + 1));
    }
    Ok(step)
}

/// The draining groups that still own something.
pub fn draining(map: &ShardMap) -> Vec<GroupId> {
    let draining = map.groups.iter().filter(|group| group.draining && map.owns_anything(group.id));
    draining.map(|group| group.id).collect()
}

/// Plans the next step of a drain, which moves the oldest rows first. `extents` are the files of
/// the draining groups.
pub fn drain_step(
    map: &ShardMap,
    extents: &[Extent],
    now: i64,
    boundaries: Boundaries,
) -> Result<Move, PostponedUntil> {
    let draining = draining(map);
    let (times, from) = map
        .owners
        .all()
        .find(|(_, assignment)| draining.iter().any(|group| assignment.owners.has(*group)))
        .ok_or(PostponedUntil(now))?;
    let (start, mut end) = times.into_inner();

    let mut files: Vec<_> = extents.iter().filter(|file| file.overlaps(start, end)).collect();
    files.sort_unstable_by_key(|file| file.last);
    if let Some(last) = end_of_full_step(&files) {
        end = end.min(boundaries.after(last) - 1);
    }

    // A step stops before a large open period, and waits if nothing else is left.
    let open_start = boundaries.floor(now);
    let open_rows: u64 =
        files.iter().filter(|file| file.last >= open_start).map(|file| file.rows).sum();
    if (start..=end).contains(&now) && open_rows > MAX_OPEN_ROWS {
        if open_start <= start {
            return Err(PostponedUntil(boundaries.after(now).min(end.saturating_add(1))));
        }
        end = open_start - 1;
    }

    // Each slot goes to the group that gets its new rows.
    let heirs = &map.owners.at(i64::MAX).owners;
    let owners =
        from.owners.map(|slot, old| if draining.contains(&old) { heirs.of(slot) } else { old });
    Ok(Move { times: start..=end, to: Assignment { sharding: from.sharding.clone(), owners } })
}

/// Returns the time by which files, sorted by their ends, have enough rows for one step.
fn end_of_full_step(files: &[&Extent]) -> Option<i64> {
    let mut rows = 0;
    for file in files {
        rows += file.rows;
        if rows >= MAX_STEP_ROWS {
            return Some(file.last);
        }
    }
    None
}

/// Returns the captors that the map should have, if it has others. In future each owner captures
/// its own samples, and a group that records topics does so for one that does not.
pub fn captors(map: &ShardMap, now: i64) -> Option<Epochs> {
    let recording: Vec<GroupId> =
        map.groups.iter().filter(|group| group.records).map(|group| group.id).collect();
    let captor = |owner: GroupId| match recording.binary_search(&owner) {
        Err(_) if !recording.is_empty() => recording[usize::from(owner) % recording.len()],
        _ => owner,
    };

    let mut captors = map.captors.clone();
    for (times, assignment) in map.owners.within(&(now.saturating_add(CAPTOR_DELAY_NS)..=i64::MAX))
    {
        let owners = assignment.owners.map(|_, owner| captor(owner));
        captors.set(&times, Assignment { sharding: assignment.sharding.clone(), owners });
    }
    if captors == map.captors {
        return None;
    }
    captors.truncate(MAX_CAPTOR_EPOCHS);
    Some(captors)
}

#[cfg(test)]
mod tests {
    use tidewire_store::replication::shards::Group;

    use super::*;

    const HOUR: i64 = 3_600_000_000_000;
    const NOW: i64 = 100 * HOUR + 7;

    fn file(first: i64, last: i64, rows: u64) -> Extent {
        Extent { first, last, rows }
    }

    fn hourly() -> Boundaries {
        Boundaries::for_new_rows(HOUR, &[])
    }

    /// Group 1 has owned half of the slots from the start.
    fn two_groups() -> ShardMap {
        let mut map = ShardMap::new(Group::default(), Sharding::default());
        map.groups.push(Group { id: 1, ..Group::default() });
        map.moving = Some(move_future(wanted(&map, None).unwrap(), &[], NOW, hourly()));
        map.finish_move();
        map
    }

    #[test]
    fn a_new_group_gets_no_stored_row() {
        let to = || two_groups().owners.at(0).clone();
        let start = |extents: &[Extent], at| *move_future(to(), extents, NOW, at).times.start();
        assert_eq!(start(&[], hourly()), i64::MIN);
        assert_eq!(start(&[file(0, 5 * HOUR, 1)], hourly()), 6 * HOUR);
        assert_eq!(start(&[file(0, i64::MAX, 1)], hourly()), 101 * HOUR);
        let with_daily_rollups = Boundaries::for_new_rows(HOUR, &[60, 24 * HOUR]);
        assert_eq!(start(&[file(0, 5 * HOUR, 1)], with_daily_rollups), 24 * HOUR);
        assert!(wanted(&two_groups(), None).is_none());
    }

    #[test]
    fn a_drain_goes_in_steps_and_waits_for_a_large_current_period() {
        let mut map = two_groups();
        map.groups[1].draining = true;
        let files: Vec<Extent> =
            (96..=100).map(|hour| file(hour * HOUR, hour * HOUR + 5, 2_000_000)).collect();
        map.moving = Some(move_future(wanted(&map, None).unwrap(), &files, NOW, hourly()));
        let mut ends = Vec::new();
        let waits_for = loop {
            map.finish_move();
            match drain_step(&map, &files, NOW, hourly()) {
                Ok(step) => ends.push((map.moving.insert(step).times.end() + 1) / HOUR),
                Err(PostponedUntil(time)) => break time,
            }
        };
        assert_eq!((ends, waits_for), (vec![98, 100], 101 * HOUR));
        map.moving = drain_step(&map, &files, waits_for, hourly()).ok();
        map.finish_move();
        assert!(draining(&map).is_empty() && map.owners.all().count() == 1);
    }

    #[test]
    fn a_change_of_owners_moves_to_the_start_of_a_new_rollup_window() {
        let mut map = ShardMap::new(Group::default(), Sharding::default());
        map.owners.set(&(101 * HOUR..=i64::MAX), two_groups().owners.at(0).clone());
        assert!(align(&map, &[HOUR]).is_none() && align(&map, &[HOUR, 168 * HOUR]).is_none());
        let days = &[HOUR, 24 * HOUR];
        let step = align(&map, days).unwrap();
        let large = [file(0, NOW, 2_000_000)];
        assert_eq!(unless_open(step.clone(), &large, NOW), Err(PostponedUntil(101 * HOUR)));
        map.moving = unless_open(step, &large, 101 * HOUR).ok();
        map.finish_move();
        assert_eq!(map.owners.changes().collect::<Vec<_>>(), [96 * HOUR]);
        assert!(align(&map, days).is_none());
    }

    #[test]
    fn long_windows_postpone_neither_new_owners_nor_a_drain() {
        let windows = [7, 30, 365].map(|days| days * 24 * HOUR);
        let files = [file(90 * HOUR, 95 * HOUR, 5_000_000), file(96 * HOUR, NOW, 2_000_000)];
        let mut map = two_groups();
        map.groups[1].draining = true;
        let for_new_rows = Boundaries::for_new_rows(HOUR, &windows);
        map.moving = Some(move_future(wanted(&map, None).unwrap(), &files, NOW, for_new_rows));
        map.finish_move();
        assert_eq!(map.cuts(), [101 * HOUR].into());

        let step = |map: &ShardMap, now| {
            drain_step(map, &files, now, Boundaries::for_stored_rows(HOUR, &windows))
        };
        map.moving = step(&map, NOW).ok();
        assert_eq!(map.cuts(), [0, 101 * HOUR].into(), "no stored window is cut");
        map.finish_move();
        assert_eq!(step(&map, NOW), Err(PostponedUntil(101 * HOUR)));
        map.moving = step(&map, 101 * HOUR).ok();
        map.finish_move();
        assert!(draining(&map).is_empty());
    }

    #[test]
    fn captors_change_in_the_future_and_then_rest() {
        let mut map = two_groups();
        map.groups.iter_mut().for_each(|group| group.records = true);
        map.captors = captors(&map, NOW).unwrap();
        assert!(!map.captors.at(NOW).owners.has(1) && map.captors.at(NOW + HOUR).owners.has(1));
        assert!(captors(&map, NOW + 1).is_none());
        map.groups[1].records = false;
        assert!(!captors(&map, NOW + HOUR).unwrap().at(i64::MAX).owners.has(1));
    }
}
