//! Applies the steps in which old data is divided into volumes, and those of its tiers and
//! snapshots.
//!
//! A cluster moves volumes and purges its log by the real clock, so these steps take seconds.

use tidewire_store::replication::{ClusterServices, PlacementChange};
use tidewire_store::volumes::VolumeState;

use super::node::{Node, until};
use super::script::{DAY, HOUR};
use super::world::{World, error_text};

impl Node {
    fn services(&self) -> ClusterServices {
        self.cluster.as_ref().expect("it is in a cluster").view().services()
    }

    /// Whether the node's volumes are where they belong, as far as its group has decided.
    fn has_placed_volumes(&self, group_size: usize) -> bool {
        let services = self.services();
        let placement = services.placement.placement();
        let copies = placement.copies.min(group_size);
        let is_divided =
            self.store.volumes().iter().all(|state| state.volume.away.is_some() || state.is_ready);
        is_divided
            && placement.volumes.iter().all(|volume| volume.keepers.len() == copies)
            && services.membership.members().iter().all(|member| member.moving == 0)
    }

    fn purged_index(&self) -> Option<u64> {
        let file = std::fs::read(self.dir.join("cluster/purged.json")).ok()?;
        serde_json::from_slice::<serde_json::Value>(&file).ok()?["index"].as_u64()
    }

    /// Does what a recorder does in the background, and a simulated one only when it is told.
    fn tend_volumes(&self, tier: &tidewire_tiers::ObjectStorage) {
        // It may lack a quorum, or be about to restart. The caller repeats this.
        let _ = self.store.compact_once();
        if tidewire_tiers::remote_volumes(&self.dir).is_some() {
            // Nothing is that old, so this only removes objects that are no longer needed.
            let _ = tidewire_tiers::offload(&self.store, tier, i64::MIN, &|| false, &mut |_| {});
        }
    }
}

impl World {
    fn members_of(&self, group: &str) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.group == group)
    }

    fn shared_tier(&self) -> tidewire_tiers::ObjectStorage {
        let folder = self.root.path().join("tier");
        tidewire_tiers::ObjectStorage::open(&folder.display().to_string()).unwrap()
    }

    /// Puts the data of a node's group up to an hour ago into a volume with so many copies.
    pub fn divide(&mut self, node_index: usize, copies: usize) -> Result<(), String> {
        let services = self.nodes[node_index].services();
        let setting = PlacementChange::All { copies: Some(copies), after_s: None };
        services.placement.change_placement(setting).map_err(error_text)?;
        self.has_volumes = true;
        until("a volume begins", || services.replication.volumes.begin_volume(self.now() - HOUR));
        self.settle();
        self.await_placement(&self.nodes[node_index].group.clone());
        Ok(())
    }

    /// Moves a node's copies of the volumes so far to its tier.
    pub fn move_copies_to_tier(&self, node_index: usize) -> Result<(), String> {
        let store = &self.nodes[node_index].store;
        let Some(newest) = store.volumes().last().map(|state| state.volume) else { return Ok(()) };
        let tier = self.shared_tier();
        let mut moved = Ok(());
        // A volume is released only after the next checkpoint of the log.
        until("the copies are in the tier", || {
            let outcome =
                tidewire_tiers::offload(store, &tier, newest.until, &|| false, &mut |_| {});
            moved = outcome.map(drop).map_err(error_text);
            moved.is_err() || store.volumes().iter().all(|state| state.volume.away.is_some())
        });
        moved
    }

    /// Waits until the running nodes of a group have the volumes that are placed on them.
    pub fn await_placement(&mut self, group: &str) {
        if !self.has_volumes {
            return;
        }
        let tier = self.shared_tier();
        until("the volumes are placed", || {
            self.install_snapshots();
            self.members_of(group).for_each(|node| node.tend_volumes(&tier));
            let size = self.members_of(group).next().unwrap().services().membership.members().len();
            self.members_of(group).all(|node| node.has_placed_volumes(size))
        });
    }

    /// Waits until the running nodes of a group can list all volumes.
    pub fn await_readable(&self, group: &str) {
        until("all volumes are available", || {
            self.members_of(group).all(|node| {
                let volumes = node.services().replication.volumes;
                let is_available = |state: VolumeState| {
                    state.volume.away.is_none()
                        || volumes.open_remote_volume(state.volume.id).is_ok()
                };
                node.store.volumes().into_iter().all(is_available)
            })
        });
    }

    /// Restarts the nodes that have got a snapshot.
    pub fn install_snapshots(&mut self) {
        while let Some(index) = self.nodes.iter().position(Node::is_replaced) {
            let stopped = self.nodes.remove(index).close();
            let mut node = self.start_again(stopped);
            node.configure(self.settings);
            self.nodes.insert(index, node);
        }
    }

    /// Waits until a group's nodes have applied the same, also by way of snapshots.
    pub fn await_group(&mut self, group: &str) {
        let last = self.members_of(group).map(Node::reached).max().unwrap_or(0);
        until("the group has caught up", || {
            self.install_snapshots();
            self.members_of(group).all(|node| node.reached() >= last)
        });
    }

    /// Writes to a table that is not in the model, until a group has purged its present log.
    pub fn purge_log(&self, group: &str) -> Result<(), String> {
        let last = self.members_of(group).map(Node::reached).max();
        // The rows are in no volume, and belong to every group.
        let time = self.now() + DAY;
        let lines: String =
            (0..40).map(|id| format!("filler,point=p{id},host={id} v=1 {time}\n")).collect();
        let mut written = Ok(());
        until("the log is purged", || {
            written = self.nodes[0].post("/write", "text/plain", &lines).map(drop);
            written.is_err() || self.members_of(group).all(|node| node.purged_index() > last)
        });
        written
    }
}
