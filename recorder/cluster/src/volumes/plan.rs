//! Plans which recorders store each volume: enough replicas, disks that fill evenly, and few moves.
//!
//! This is pure computation. A recorder is its node id, and a disk's *fill level* counts only the
//! volumes that are assigned to it, in millionths of its capacity.

use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Disks are rebalanced if their fill levels differ by more, in millionths of their capacity.
const MAX_IMBALANCE_PPM: u64 = 100_000;

/// A recorder's disk.
#[derive(Clone, Copy, Debug)]
pub struct Disk {
    /// The disk's size in bytes.
    pub capacity: u64,
    /// Whether it can take volumes now. If not, it keeps those that it has.
    pub accepts_volumes: bool,
    pub is_draining: bool,
}

#[derive(Clone, Debug)]
pub struct Volume {
    pub id: u64,
    pub bytes: u64,
    pub replicas: BTreeSet<u64>,
}

/// The id of a volume, and the recorders that should store it from now on.
pub type Reassignment = (u64, BTreeSet<u64>);

struct PlannedDisk {
    disk: Disk,
    assigned_bytes: u64,
}

impl PlannedDisk {
    fn fill_ppm(&self) -> u64 {
        ratio_ppm(self.assigned_bytes, self.disk.capacity)
    }
}

/// It sorts by the fill level first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DiskFill {
    ppm: u64,
    node: u64,
}

/// All disks, with the bytes that are assigned to them.
pub struct Planner {
    disks: HashMap<u64, PlannedDisk>,
    /// The disks that can take volumes, the emptiest first.
    by_fill: BTreeSet<DiskFill>,
}

impl Planner {
    pub fn new(disks: &BTreeMap<u64, Disk>, volumes: &[Volume]) -> Self {
        let mut disks: HashMap<u64, PlannedDisk> = disks
            .iter()
            .map(|(&node, &disk)| (node, PlannedDisk { disk, assigned_bytes: 0 }))
            .collect();
        for volume in volumes {
            for replica in &volume.replicas {
                if let Some(planned) = disks.get_mut(replica) {
                    planned.assigned_bytes += volume.bytes;
                }
            }
        }

        let by_fill = disks
            .iter()
            .filter(|(_, planned)| planned.disk.accepts_volumes && !planned.disk.is_draining)
            .map(|(&node, planned)| DiskFill { ppm: planned.fill_ppm(), node })
            .collect();
        Self { disks, by_fill }
    }

    /// Chooses the replicas of a new volume.
    pub fn begin(&mut self, bytes: u64, copies: usize) -> BTreeSet<u64> {
        self.fill_up(BTreeSet::new(), bytes, copies)
    }

    /// Returns the new replicas of at most `max` volumes. Disks are rebalanced only if nothing else
    /// has to change.
    pub fn changes(&mut self, volumes: &[Volume], copies: usize, max: usize) -> Vec<Reassignment> {
        let mut changes = Vec::new();
        for volume in volumes {
            if changes.len() == max {
                return changes;
            }
            if let Some(replicas) = self.fix_replicas(volume, copies) {
                changes.push((volume.id, replicas));
            }
        }
        if changes.is_empty() { self.rebalance(volumes, max) } else { changes }
    }

    /// Gives a volume the right number of replicas, on members that stay. Returns `None` if that
    /// changes nothing.
    fn fix_replicas(&mut self, volume: &Volume, copies: usize) -> Option<BTreeSet<u64>> {
        let mut replicas = BTreeSet::new();
        let mut draining = BTreeSet::new();
        for &node in &volume.replicas {
            // A replica without a disk has left the group.
            let Some(planned) = self.disks.get(&node) else { continue };
            if planned.disk.is_draining {
                draining.insert(node);
            } else {
                replicas.insert(node);
            }
        }
        if replicas.len() == copies && volume.replicas.len() == copies {
            return None;
        }

        while replicas.len() > copies
            && let Some(fullest) = self.fullest_of(&replicas)
        {
            self.unassign(fullest, volume.bytes);
            replicas.remove(&fullest);
        }
        replicas = self.fill_up(replicas, volume.bytes, copies);
        for node in draining {
            // A draining recorder keeps a copy that no other one can take.
            if replicas.len() < copies {
                replicas.insert(node);
            } else {
                self.unassign(node, volume.bytes);
            }
        }

        (replicas != volume.replicas && !replicas.is_empty()).then_some(replicas)
    }

    /// Adds the emptiest recorders to `replicas`, until there are enough or none is left.
    fn fill_up(&mut self, mut replicas: BTreeSet<u64>, bytes: u64, copies: usize) -> BTreeSet<u64> {
        while replicas.len() < copies
            && let Some(node) = self.emptiest_outside(&replicas)
        {
            self.assign(node, bytes);
            replicas.insert(node);
        }
        replicas
    }

    /// Moves volumes from the fullest disks to the emptiest ones.
    fn rebalance(&mut self, volumes: &[Volume], max: usize) -> Vec<Reassignment> {
        // This is built on demand, since a balanced cluster does not need it.
        let mut volumes_on = HashMap::new();
        let mut changes: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
        while changes.len() < max
            && let Some(&emptiest) = self.by_fill.first()
            && let Some(&fullest) = self.by_fill.last()
        {
            let imbalance = fullest.ppm - emptiest.ppm;
            if imbalance <= MAX_IMBALANCE_PPM {
                break;
            }
            if volumes_on.is_empty() {
                volumes_on = volumes_by_node(volumes);
            }

            // The target must stay emptier than the source is now, or the volume could move back.
            let capacity =
                self.disks.get(&emptiest.node).map_or(1, |planned| planned.disk.capacity);
            let candidates = volumes_on.entry(fullest.node).or_default();
            let movable = candidates.iter().rposition(|volume| {
                let replicas = changes.get(&volume.id).unwrap_or(&volume.replicas);
                ratio_ppm(volume.bytes, capacity) < imbalance && !replicas.contains(&emptiest.node)
            });
            let Some(position) = movable else {
                // None of its volumes can move there, so it counts as balanced.
                self.by_fill.remove(&fullest);
                continue;
            };

            let volume = candidates.swap_remove(position);
            let replicas = changes.entry(volume.id).or_insert_with(|| volume.replicas.clone());
            replicas.remove(&fullest.node);
            replicas.insert(emptiest.node);
            self.unassign(fullest.node, volume.bytes);
            self.assign(emptiest.node, volume.bytes);
        }
        changes.into_iter().collect()
    }

    fn emptiest_outside(&self, nodes: &BTreeSet<u64>) -> Option<u64> {
        self.by_fill.iter().map(|fill| fill.node).find(|node| !nodes.contains(node))
    }

    fn fullest_of(&self, nodes: &BTreeSet<u64>) -> Option<u64> {
        nodes.iter().copied().max_by_key(|node| self.disks.get(node).map(PlannedDisk::fill_ppm))
    }

    fn assign(&mut self, node: u64, bytes: u64) {
        self.update_assigned(node, |assigned| assigned + bytes);
    }

    fn unassign(&mut self, node: u64, bytes: u64) {
        self.update_assigned(node, |assigned| assigned.saturating_sub(bytes));
    }

    /// Changes a disk's assigned bytes, and keeps `by_fill` in step.
    fn update_assigned(&mut self, node: u64, update: impl FnOnce(u64) -> u64) {
        let Some(planned) = self.disks.get_mut(&node) else { return };
        let was_listed = self.by_fill.remove(&DiskFill { ppm: planned.fill_ppm(), node });
        planned.assigned_bytes = update(planned.assigned_bytes);
        if was_listed {
            self.by_fill.insert(DiskFill { ppm: planned.fill_ppm(), node });
        }
    }
}

fn volumes_by_node(volumes: &[Volume]) -> HashMap<u64, Vec<&Volume>> {
    let mut by_node: HashMap<u64, Vec<&Volume>> = HashMap::new();
    for volume in volumes {
        for node in &volume.replicas {
            by_node.entry(*node).or_default().push(volume);
        }
    }
    by_node
}

fn ratio_ppm(bytes: u64, capacity: u64) -> u64 {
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
                volume
                    .replicas
                    .iter()
                    .all(|node| disks.get(node).is_some_and(|disk| !disk.is_draining))
            );
        }
        let planner = Planner::new(disks, volumes);
        (planner.by_fill.first().unwrap().ppm, planner.by_fill.last().unwrap().ppm)
    }

    #[test]
    fn a_thousand_recorders_share_a_million_volumes() {
        let disk = |node: u64| Disk {
            capacity: (10 + node % 3 * 10) * 1000 * GB,
            accepts_volumes: true,
            is_draining: false,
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
        (10..30).for_each(|node| disks.get_mut(&node).unwrap().is_draining = true);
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
        let disk = Disk { capacity: 100 * GB, accepts_volumes: true, is_draining: false };
        let mut disks: BTreeMap<u64, Disk> = (1..=4).map(|node| (node, disk)).collect();
        let mut volumes = [Volume { id: 9, bytes: GB, replicas: [1, 2, 3].into() }];
        // It does not answer for a while.
        disks.get_mut(&2).unwrap().accepts_volumes = false;
        assert_eq!(settle(&disks, &mut volumes, 3, 9), 0);
        disks.get_mut(&1).unwrap().is_draining = true;
        assert_eq!(settle(&disks, &mut volumes, 3, 9), 1);
        assert_eq!(volumes[0].replicas, [2, 3, 4].into());
        // No other recorder is left.
        disks.get_mut(&3).unwrap().is_draining = true;
        assert_eq!(settle(&disks, &mut volumes, 3, 9), 0);
        disks.remove(&4);
        settle(&disks, &mut volumes, 3, 9);
        assert_eq!(volumes[0].replicas, [2, 3].into());
        // Fewer copies are wanted.
        disks.get_mut(&3).unwrap().is_draining = false;
        settle(&disks, &mut volumes, 1, 9);
        assert_eq!(volumes[0].replicas.len(), 1);
    }
}
