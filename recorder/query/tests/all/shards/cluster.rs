//! Three groups of one store each in one process, and a store with all their rows.
//!
//! In a sharded cluster each series hashes to a slot, and the shard map says which group owns a
//! slot at which time. [`Cluster`] writes each row to its owner and to the store `alone`, so that
//! tests can compare results. Replication is faked, and queries travel over loopback sockets.

use std::collections::BTreeSet;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::{fmt, io};

use tidewire_query::influxql::Influx;
use tidewire_query::{Engine, ShardWorker};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::shards::{
    Assignment, Group, GroupId, Moved, Service, ShardMap, Sharding, Shards,
};
use tidewire_store::replication::{
    Change, ConnectionHandler, IdempotencyKey, Replicator, WriteOutcome,
};
use tidewire_store::{Series, Store, StoreError, TableName, TopicId, Value};

use crate::common::{open_store, pump_payload, pump_values, register_pumps, sample};

const GROUP_NAMES: [&str; 3] = ["a", "b", "c"];

/// The position of the store with all rows in [`Cluster::stores`].
const ALONE: usize = 3;

/// What the nodes share. Its lists are indexed by group.
#[derive(Default)]
pub struct Network {
    map: Mutex<Option<Arc<ShardMap>>>,
    stores: Mutex<Vec<Weak<Store>>>,
    handlers: [Mutex<Option<ConnectionHandler>>; 3],
    /// The workers' ends of all connections.
    sockets: [Mutex<Vec<TcpStream>>; 3],
    down: Mutex<BTreeSet<GroupId>>,
    /// Counts the snapshots of each group.
    snapshots: [AtomicUsize; 3],
}

/// The replicator of a group's only store.
#[derive(Clone)]
struct Node {
    network: Arc<Network>,
    group: GroupId,
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(GROUP_NAMES[usize::from(self.group)])
    }
}

impl Node {
    fn stores(&self) -> Vec<Arc<Store>> {
        self.network.stores.lock().unwrap().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Replicator for Node {
    fn rows(&self, batch: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        self.stores()[usize::from(self.group)].apply_rows(&batch).map(|_| WriteOutcome::Written)
    }

    fn change(&self, change: Change) -> Result<(), StoreError> {
        self.stores().iter().try_for_each(|store| store.apply_change(change.clone()))
    }

    fn delete(&self, deletion: Deletion, _: Vec<Change>) -> Result<(), StoreError> {
        self.stores().iter().try_for_each(|store| store.apply_deletion(&deletion))
    }

    fn shards(&self) -> Option<Arc<dyn Shards>> {
        Some(Arc::new(self.clone()))
    }
}

fn group_at(address: &str) -> usize {
    GROUP_NAMES.iter().position(|name| address.starts_with(name)).unwrap()
}

impl Shards for Node {
    fn map(&self) -> Result<Option<Arc<ShardMap>>, StoreError> {
        Ok(self.network.map.lock().unwrap().clone())
    }

    fn own_group(&self) -> Option<GroupId> {
        Some(self.group)
    }

    /// The first replica of each group has failed. The others are its one store.
    fn nodes(&self, group: GroupId) -> Vec<String> {
        [0, 1, 2].map(|port| format!("{}:{port}", GROUP_NAMES[usize::from(group)])).into()
    }

    fn connect(&self, address: &str, _: Service) -> io::Result<TcpStream> {
        if !self.probe(address) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let group = group_at(address);
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let client = TcpStream::connect(listener.local_addr()?)?;
        let server = listener.accept()?.0;
        self.network.sockets[group].lock().unwrap().push(server.try_clone()?);
        self.network.handlers[group].lock().unwrap().as_ref().unwrap()(server);
        Ok(client)
    }

    fn probe(&self, address: &str) -> bool {
        !address.ends_with('0')
            && !self.network.down.lock().unwrap().contains(&(group_at(address) as GroupId))
    }

    fn sync(&self, _: GroupId) {}

    fn position(&self, _: GroupId, seen: u64) -> u64 {
        seen
    }

    fn accept(&self, _: Service, handler: ConnectionHandler) {
        *self.network.handlers[usize::from(self.group)].lock().unwrap() = Some(handler);
    }

    fn at_version(&self, group: GroupId, version: u64, snapshot: &mut dyn FnMut()) -> bool {
        let is_current = self.map().unwrap().is_some_and(|map| map.version == version);
        self.network.snapshots[usize::from(group)].fetch_add(1, Ordering::Relaxed);
        if is_current {
            snapshot();
        }
        is_current
    }
}

/// A store with its readers.
pub struct Recorder {
    pub engine: Engine,
    pub influx: Influx,
    pub store: Arc<Store>,
    _worker: Option<ShardWorker>,
    _dir: tempfile::TempDir,
}

impl Recorder {
    fn new(node: Option<Node>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(open_store(dir.path()));
        let mut engine = Engine::open(dir.path()).unwrap();
        if let Some(node) = node {
            node.network.stores.lock().unwrap().push(Arc::downgrade(&store));
            store.set_replicator(Some(Arc::new(node.clone())));
            engine = engine.with_replicator(Arc::new(node));
        }
        let influx = Influx::new(store.clone());
        let worker = ShardWorker::start(&store);
        Self { engine, influx, store, _worker: worker, _dir: dir }
    }
}

pub struct Cluster {
    network: Arc<Network>,
    pub groups: Vec<Recorder>,
    /// This recorder is not sharded, and has the data of all groups.
    pub alone: Recorder,
}

impl Cluster {
    /// Group `a` owns all before the first time. Then the groups share the slots, and from the
    /// second time on `b` and `c` swap theirs.
    pub fn new([shared, swapped]: [i64; 2]) -> Self {
        let group = |id: GroupId| Group {
            id,
            name: GROUP_NAMES[usize::from(id)].into(),
            ..Group::default()
        };
        let mut map = ShardMap::new(group(0), Sharding::default());
        map.groups.extend([group(1), group(2)]);
        let owners = map.owners.at(0).owners.balanced(&[0, 1, 2]);
        let assign = |owners| Assignment { sharding: Sharding::default(), owners };
        map.owners.set(&(shared..=i64::MAX), assign(owners.clone()));
        let swapped_owners = owners.map(|_, owner| [0, 2, 1][usize::from(owner)]);
        map.owners.set(&(swapped..=i64::MAX), assign(swapped_owners));

        let network = Arc::new(Network { map: Some(Arc::new(map)).into(), ..Network::default() });
        let nodes = (0..3).map(|group| Node { network: network.clone(), group });
        let groups = nodes.map(|node| Recorder::new(Some(node))).collect();
        Self { network, groups, alone: Recorder::new(None) }
    }

    pub fn map(&self) -> Arc<ShardMap> {
        self.network.map.lock().unwrap().clone().unwrap()
    }

    pub fn change_map(&self, change: impl FnOnce(&mut ShardMap)) {
        let mut map = ShardMap::clone(&self.map());
        change(&mut map);
        map.version += 1;
        *self.network.map.lock().unwrap() = Some(map.into());
    }

    pub fn stores(&self) -> impl Iterator<Item = &Arc<Store>> {
        self.groups.iter().chain([&self.alone]).map(|recorder| &recorder.store)
    }

    /// Finds the name of a collection point that a group owns at a time.
    pub fn point_of(&self, group: GroupId, time: i64) -> String {
        let map = self.map();
        (0..)
            .map(|number| format!("p{number}"))
            .find(|point| map.owners.at(time).of_point(point) == group)
            .unwrap()
    }

    /// Writes one series to its owners, and to the store that has everything.
    pub fn write<'v>(
        &self,
        table: &str,
        tags: &[(&str, &str)],
        times: impl Iterator<Item = i64>,
        fields: impl Fn(i64) -> Vec<(&'static str, Value<'v>)>,
    ) {
        let name = TableName::new(table);
        let map = self.map();
        let mut series = Series::default();
        let number = series.add(tags.iter().copied());
        let slot = Sharding::default().key(&name, false).of(&series).slot(number);

        let mut batches: Vec<_> = self.stores().map(|store| store.batch()).collect();
        for time in times {
            let owner = usize::from(map.owners.at(time).owners.of(slot));
            for index in [owner, ALONE] {
                let rows = batches[index].rows(&name);
                for (field, value) in fields(time) {
                    let column = rows.column(field, value.kind());
                    rows.set(column, value);
                }
                rows.end(rows.series(tags.iter().copied()), time);
            }
        }

        for (store, batch) in self.stores().zip(batches).filter(|(_, batch)| !batch.is_empty()) {
            store.write(batch).unwrap();
        }
        self.alone.store.sync().unwrap();
    }

    /// Writes samples of `plant::Pump` in the same way. Only the owners know the topic.
    pub fn record_pumps(&self, topic: &str, point: &str, times: impl Iterator<Item = i64>) {
        let mut ids = [None; 4];
        for (number, time) in (0..).zip(times) {
            let sample = sample(point, time, pump_payload(&pump_values(point, number)));
            let owner = usize::from(self.map().owners.at(time).of_point(point));
            for index in [owner, ALONE] {
                let store = self.stores().nth(index).unwrap();
                let topic = *ids[index].get_or_insert_with(|| register_locally(store, topic));
                store.apply_sample(topic, &sample).unwrap();
            }
        }
        self.alone.store.sync().unwrap();
    }

    /// Copies what changes its owner in the move of the map.
    pub fn copy_moved(&self) {
        for (id, from) in (0..).zip(&self.groups) {
            let mut send =
                |group: GroupId, moved| apply_moved(&self.groups[usize::from(group)].store, moved);
            from.store.export_moved(&self.map(), id, &mut send).unwrap();
        }
    }

    /// Counts the connections that were made, and not ended by [`Self::disconnect`].
    pub fn connections(&self) -> usize {
        self.network.sockets.iter().map(|sockets| sockets.lock().unwrap().len()).sum()
    }

    /// Ends a group's connections.
    pub fn disconnect(&self, group: GroupId) {
        for socket in self.network.sockets[usize::from(group)].lock().unwrap().drain(..) {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }

    /// Makes these groups unreachable, and all others reachable.
    pub fn set_down(&self, groups: &[GroupId]) {
        *self.network.down.lock().unwrap() = groups.iter().copied().collect();
        groups.iter().for_each(|group| self.disconnect(*group));
    }

    /// Which groups have taken a snapshot since the last call.
    pub fn take_asked_groups(&self) -> [bool; 3] {
        self.network.snapshots.each_ref().map(|count| count.swap(0, Ordering::Relaxed) > 0)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.set_down(&[0, 1, 2]);
    }
}

/// Registers a topic without the replicator, which would tell the other groups.
fn register_locally(store: &Store, topic: &str) -> TopicId {
    let replicator = store.replicator();
    store.set_replicator(None);
    let id = register_pumps(store, topic);
    store.set_replicator(replicator);
    id
}

fn apply_moved(store: &Store, moved: Moved) -> Result<(), StoreError> {
    match moved {
        Moved::Topic(meta) => store.apply_change(Change::Topic { meta }),
        Moved::Marks(marks) => store.apply_moved_marks(&marks),
        Moved::Rows(rows) => store.apply_moved_rows(&rows).map(drop),
        Moved::Samples(bytes) => {
            let samples = store.unpack(bytes.into())?;
            samples
                .iter()
                .try_for_each(|(id, sample)| store.apply_moved_sample(*id, sample).map(drop))
        }
    }
}
