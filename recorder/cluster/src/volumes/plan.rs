//! Plans the placement: enough replicas, disks that fill evenly, and few moves.

use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Disks are rebalanced if their fill levels differ by more, in millionths of their capacity.
const MAX_IMBALANCE_PPM: u64 = 100_000;

/// A recorder's disk.
#[derive(Clone, Copy, Debug)]
pub struct Disk {
    /// In bytes.
    pub capacity: u64,
    /// Whether it can take volumes now. If not, it keeps those that it has.
    pub takes: bool,
    /// Whether it is being drained.
    pub leaves: bool,
}

#[derive(Clone, Debug)]
pub struct Volume {
    pub id: u64,
    pub bytes: u64,
    pub replicas: BTreeSet<u64>,
}

/// All disks, with the bytes that are assigned to them.
pub struct Planner {
    disks: HashMap<u64, (Disk, u64)>,
    /// Those that can take volumes, the emptiest first.
    by_fill: BTreeSet<(u64, u64)>,
}

impl Planner {
    pub fn new(disks: &BTreeMap<u64, Disk>, volumes: &[Volume]) -> Self {
        let all = disks.iter().map(|(node, disk)| (*node, (*disk, 0)));
        let mut planner = Self { disks: all.collect(), by_fill: BTreeSet::new() };
        for volume in volumes {
            for replica in &volume.replicas {
                if let Some((_, placed)) = planner.disks.get_mut(replica) {
                    *placed += volume.bytes;
                }
            }
        }
        let open = planner.disks.iter().filter(|(_, (disk, _))| disk.takes && !disk.leaves);
        planner.by_fill = open.map(|(node, disk)| (fill(disk), *node)).collect();
        planner
    }

    /// Adds to or subtracts from a recorder's assigned bytes.
    fn change(&mut self, node: u64, bytes: u64, more: bool) {
        let Some(disk) = self.disks.get_mut(&node) else { return };
        let is_open = self.by_fill.remove(&(fill(disk), node));
        disk.1 = if more { disk.1 + bytes } else { disk.1.saturating_sub(bytes) };
        if is_open {
            self.by_fill.insert((fill(disk), node));
        }
    }

    /// Assigns bytes to the emptiest recorder outside `but`.
    fn put(&mut self, bytes: u64, but: &BTreeSet<u64>) -> Option<u64> {
        let node = self.by_fill.iter().map(|(_, node)| *node).find(|node| !but.contains(node))?;
        self.change(node, bytes, true);
        Some(node)
    }

    /// Chooses the replicas of a new volume.
    pub fn begin(&mut self, bytes: u64, copies: usize) -> BTreeSet<u64> {
        self.fill_up(BTreeSet::new(), bytes, copies)
    }

    fn fill_up(&mut self, mut replicas: BTreeSet<u64>, bytes: u64, copies: usize) -> BTreeSet<u64> {
        while replicas.len() < copies
            && let Some(node) = self.put(bytes, &replicas)
        {
            replicas.insert(node);
        }
        replicas
    }

    /// The new replicas of at most `max` volumes.
    pub fn changes(
        &mut self,
        volumes: &[Volume],
        copies: usize,
        max: usize,
    ) -> Vec<(u64, BTreeSet<u64>)> {
        let mut changes = Vec::new();
        for volume in volumes {
            if changes.len() == max {
                return changes;
            }
            let Volume { id, bytes, replicas } = volume;
            let (mut stay, mut leave) = (BTreeSet::new(), BTreeSet::new());
            for (node, (disk, _)) in
                replicas.iter().filter_map(|it| Some((*it, self.disks.get(it)?)))
            {
                let side = if disk.leaves { &mut leave } else { &mut stay };
                side.insert(node);
            }
            if stay.len() == copies && leave.is_empty() && stay.len() == replicas.len() {
                continue;
            }
            while stay.len() > copies {
                let fullest = stay.iter().max_by_key(|node| self.disks.get(node).map(fill));
                let Some(fullest) = fullest.copied() else { break };
                self.change(fullest, *bytes, false);
                stay.remove(&fullest);
            }
            stay = self.fill_up(stay, *bytes, copies);
            for node in leave {
                // A draining recorder keeps a copy that no other one can take.
                if stay.len() < copies {
                    stay.insert(node);
                } else {
                    self.change(node, *bytes, false);
                }
            }
            if stay != *replicas && !stay.is_empty() {
                changes.push((*id, stay));
            }
        }
        if changes.is_empty() { self.rebalance(volumes, max) } else { changes }
    }

    /// Moves volumes from the fullest disks to the emptiest ones.
    fn rebalance(&mut self, volumes: &[Volume], max: usize) -> Vec<(u64, BTreeSet<u64>)> {
        let mut on: HashMap<u64, Vec<&Volume>> = HashMap::new();
        let mut changes: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
        while changes.len() < max {
            let (Some(empty), Some(full)) = (self.by_fill.first(), self.by_fill.last()) else {
                break;
            };
            let ((low, empty), (high, full)) = (*empty, *full);
            if high - low <= MAX_IMBALANCE_PPM {
                break;
            }
            if on.is_empty() {
                for volume in volumes {
                    volume
                        .replicas
                        .iter()
                        .for_each(|node| on.entry(*node).or_default().push(volume));
                }
            }
            let own = on.entry(full).or_default();
            let fits = |volume: &&&Volume| {
                let capacity = self.disks.get(&empty).map_or(1, |(disk, _)| disk.capacity);
                let more = ratio(volume.bytes, capacity);
                let known = changes.get(&volume.id).unwrap_or(&volume.replicas);
                more < high - low && !known.contains(&empty)
            };
            let Some(at) = own.iter().rposition(|volume| fits(&volume)) else {
                // None of its volumes can move there, so it counts as balanced.
                self.by_fill.remove(&(high, full));
                continue;
            };
            let volume = own.swap_remove(at);
            let replicas = changes.entry(volume.id).or_insert_with(|| volume.replicas.clone());
            replicas.remove(&full);
            replicas.insert(empty);
            self.change(full, volume.bytes, false);
            self.change(empty, volume.bytes, true);
        }
        changes.into_iter().collect()
    }
}

/// A disk's planned fill level, in millionths.
fn fill((disk, placed): &(Disk, u64)) -> u64 {
    ratio(*placed, disk.capacity)
}

fn ratio(bytes: u64, capacity: u64) -> u64 {
    (u128::from(bytes) * 1_000_000 / u128::from(capacity.max(1))) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1 << 30;

    fn apply(volumes: &mut [Volume], changes: Vec<(u64, BTreeSet<u64>)>) {
        for (id, replicas) in changes {
            let at = volumes.binary_search_by_key(&id, |volume| volume.id).unwrap();
            volumes[at].replicas = replicas;
        }
    }

    /// Plans until nothing is left to do; returns how many copies moved.
    fn settle(
        disks: &BTreeMap<u64, Disk>,
        volumes: &mut [Volume],
        copies: usize,
        max: usize,
    ) -> usize {
        let mut moved = 0;
        for _ in 0..1000 {
            let changes = Planner::new(disks, volumes).changes(volumes, copies, max);
            if changes.is_empty() {
                return moved;
            }
            let before: BTreeMap<u64, BTreeSet<u64>> =
                volumes.iter().map(|volume| (volume.id, volume.replicas.clone())).collect();
            moved +=
                changes.iter().map(|(id, now)| now.difference(&before[id]).count()).sum::<usize>();
            apply(volumes, changes);
        }
        panic!("it never comes to rest");
    }

    fn check(disks: &BTreeMap<u64, Disk>, volumes: &[Volume], copies: usize) -> (u64, u64) {
        for volume in volumes {
            assert_eq!(volume.replicas.len(), copies, "{volume:?}");
            assert!(
                volume.replicas.iter().all(|node| disks.get(node).is_some_and(|it| !it.leaves))
            );
        }
        let planner = Planner::new(disks, volumes);
        (planner.by_fill.first().unwrap().0, planner.by_fill.last().unwrap().0)
    }

    #[test]
    fn a_thousand_recorders_share_a_million_volumes() {
        let disk = |node: u64| Disk {
            capacity: (10 + node % 3 * 10) * 1000 * GB,
            takes: true,
            leaves: false,
        };
        let mut disks: BTreeMap<u64, Disk> = (0..1000).map(|node| (node, disk(node))).collect();
        let mut planner = Planner::new(&disks, &[]);
        let size = |id: u64| (1 + id % 7) * GB;
        let begin = |id| Volume { id, bytes: size(id), replicas: planner.begin(size(id), 3) };
        let mut volumes: Vec<Volume> = (0..1_000_000).map(begin).collect();
        let (low, high) = check(&disks, &volumes, 3);
        assert!(high - low < 2_000, "filled in order, disks are even: {low} to {high}");
        assert_eq!(settle(&disks, &mut volumes, 3, usize::MAX), 0);

        // Ten are lost, twenty leave, a hundred come.
        disks.retain(|node, _| *node >= 10);
        (10..30).for_each(|node| disks.get_mut(&node).unwrap().leaves = true);
        let had =
            volumes.iter().flat_map(|volume| &volume.replicas).filter(|node| **node < 30).count();
        disks.extend((1000..1100).map(|node| (node, disk(node))));
        let moved = settle(&disks, &mut volumes, 3, usize::MAX);
        let (low, high) = check(&disks, &volumes, 3);
        assert!(high - low <= MAX_IMBALANCE_PPM, "{low} to {high}");
        assert!((had..had + 300_000).contains(&moved), "{moved} copies moved, {had} had to");
    }

    #[test]
    fn few_recorders_keep_what_they_can() {
        let disk = Disk { capacity: 100 * GB, takes: true, leaves: false };
        let mut disks: BTreeMap<u64, Disk> = (1..=4).map(|node| (node, disk)).collect();
        let mut volumes = [Volume { id: 9, bytes: GB, replicas: [1, 2, 3].into() }];
        // It does not answer for a while.
        disks.get_mut(&2).unwrap().takes = false;
        assert_eq!(settle(&disks, &mut volumes, 3, 9), 0);
        disks.get_mut(&1).unwrap().leaves = true;
        assert_eq!(settle(&disks, &mut volumes, 3, 9), 1);
        assert_eq!(volumes[0].replicas, [2, 3, 4].into());
        // No other recorder is left.
        disks.get_mut(&3).unwrap().leaves = true;
        assert_eq!(settle(&disks, &mut volumes, 3, 9), 0);
        disks.remove(&4);
        settle(&disks, &mut volumes, 3, 9);
        assert_eq!(volumes[0].replicas, [2, 3].into());
        // Fewer copies are wanted.
        disks.get_mut(&3).unwrap().leaves = false;
        settle(&disks, &mut volumes, 1, 9);
        assert_eq!(volumes[0].replicas.len(), 1);
    }
}
