//! Three groups of one store each in one process, and a store with all their rows.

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
use tidewire_store::{Series, Store, StoreError, TableName, Value};

use crate::common::{self, payload, register, sample, values};

const NAMES: [&str; 3] = ["a", "b", "c"];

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
struct Node(Arc<Network>, GroupId);

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(NAMES[usize::from(self.1)])
    }
}

impl Node {
    fn stores(&self) -> Vec<Arc<Store>> {
        self.0.stores.lock().unwrap().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Replicator for Node {
    fn rows(&self, batch: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        self.stores()[usize::from(self.1)].apply_rows(&batch).map(|_| WriteOutcome::Written)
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
    NAMES.iter().position(|name| address.starts_with(name)).unwrap()
}

impl Shards for Node {
    fn map(&self) -> Result<Option<Arc<ShardMap>>, StoreError> {
        Ok(self.0.map.lock().unwrap().clone())
    }

    fn own_group(&self) -> Option<GroupId> {
        Some(self.1)
    }

    /// The first replica of each group has failed. The others are its one store.
    fn nodes(&self, group: GroupId) -> Vec<String> {
        [0, 1, 2].map(|port| format!("{}:{port}", NAMES[usize::from(group)])).into()
    }

    fn connect(&self, address: &str, _: Service) -> io::Result<TcpStream> {
        if !self.probe(address) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let (group, listener) = (group_at(address), TcpListener::bind("127.0.0.1:0")?);
        let here = TcpStream::connect(listener.local_addr()?)?;
        let there = listener.accept()?.0;
        self.0.sockets[group].lock().unwrap().push(there.try_clone()?);
        self.0.handlers[group].lock().unwrap().as_ref().unwrap()(there);
        Ok(here)
    }

    fn probe(&self, address: &str) -> bool {
        !address.ends_with('0')
            && !self.0.down.lock().unwrap().contains(&(group_at(address) as GroupId))
    }

    fn sync(&self, _: GroupId) {}

    fn position(&self, _: GroupId, seen: u64) -> u64 {
        seen
    }

    fn accept(&self, _: Service, handler: ConnectionHandler) {
        *self.0.handlers[usize::from(self.1)].lock().unwrap() = Some(handler);
    }

    fn at_version(&self, group: GroupId, version: u64, snapshot: &mut dyn FnMut()) -> bool {
        let is_current = self.map().unwrap().is_some_and(|map| map.version == version);
        self.0.snapshots[usize::from(group)].fetch_add(1, Ordering::Relaxed);
        is_current.then(snapshot).is_some()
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
        let store = Arc::new(common::open(dir.path()));
        let mut engine = Engine::open(dir.path()).unwrap();
        if let Some(node) = node {
            node.0.stores.lock().unwrap().push(Arc::downgrade(&store));
            store.set_replicator(Some(Arc::new(node.clone())));
            engine = engine.with_replicator(Arc::new(node));
        }
        let (influx, worker) = (Influx::new(store.clone()), ShardWorker::start(&store));
        Self { engine, influx, store, _worker: worker, _dir: dir }
    }
}

pub struct Cluster {
    network: Arc<Network>,
    pub groups: Vec<Recorder>,
    pub alone: Recorder,
}

impl Cluster {
    /// Group `a` owns all before the first time. Then the groups share the slots, and from the second time on `b` and `c` swap theirs.
    pub fn new([shared, swapped]: [i64; 2]) -> Self {
        let group =
            |id: GroupId| Group { id, name: NAMES[usize::from(id)].into(), ..Group::default() };
        let mut map = ShardMap::new(group(0), Sharding::default());
        map.groups.extend([group(1), group(2)]);
        let owners = map.owners.at(0).owners.balanced(&[0, 1, 2]);
        let assign = |owners| Assignment { sharding: Sharding::default(), owners };
        map.owners.set(&(shared..=i64::MAX), assign(owners.clone()));
        map.owners
            .set(&(swapped..=i64::MAX), assign(owners.map(|_, it| [0, 2, 1][usize::from(it)])));
        let network = Arc::new(Network { map: Some(Arc::new(map)).into(), ..Network::default() });
        let groups = (0..3).map(|id| Recorder::new(Some(Node(network.clone(), id)))).collect();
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
        self.groups.iter().chain([&self.alone]).map(|it| &it.store)
    }

    /// A collection point of a group at a time.
    pub fn point_of(&self, group: GroupId, time: i64) -> String {
        let map = self.map();
        (0..)
            .map(|it| format!("p{it}"))
            .find(|it| map.owners.at(time).of_point(it) == group)
            .unwrap()
    }

    /// Writes one series to its owners, and to the store that has everything.
    pub fn write<'v>(
        &self,
        (table, tags): (&str, &[(&str, &str)]),
        times: impl Iterator<Item = i64>,
        fields: impl Fn(i64) -> Vec<(&'static str, Value<'v>)>,
    ) {
        let (name, map, mut series) = (TableName::new(table), self.map(), Series::default());
        let number = series.add(tags.iter().copied());
        let slot = Sharding::default().key(&name, false).of(&series).slot(number);
        let mut batches: Vec<_> = self.stores().map(|store| store.batch()).collect();
        for time in times {
            for at in [usize::from(map.owners.at(time).owners.of(slot)), 3] {
                let rows = batches[at].rows(&name);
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

    /// The same for samples of `plant::Pump`. Only the owners know the topic.
    pub fn record(&self, topic: &str, point: &str, times: impl Iterator<Item = i64>) {
        let mut ids = [None; 4];
        for (number, time) in (0..).zip(times) {
            let sample = sample(point, time, payload(&values(point, number)));
            for at in [usize::from(self.map().owners.at(time).of_point(point)), 3] {
                let store = self.stores().nth(at).unwrap();
                let topic = *ids[at].get_or_insert_with(|| {
                    let replicator = store.replicator();
                    store.set_replicator(None);
                    let id = register(store, topic, true);
                    store.set_replicator(replicator);
                    id
                });
                store.apply_sample(topic, &sample).unwrap();
            }
        }
        self.alone.store.sync().unwrap();
    }

    /// Copies what changes its owner in the move of the map.
    pub fn copy_moved(&self) {
        for (own, from) in (0..).zip(&self.groups) {
            let mut send = |group: GroupId, moved| {
                let to = &self.groups[usize::from(group)].store;
                match moved {
                    Moved::Topic(meta) => to.apply_change(Change::Topic { meta }),
                    Moved::Marks(marks) => to.apply_moved_marks(&marks),
                    Moved::Rows(rows) => to.apply_moved_rows(&rows).map(drop),
                    Moved::Samples(bytes) => {
                        let samples = to.unpack(bytes.into())?;
                        samples
                            .iter()
                            .try_for_each(|(id, it)| to.apply_moved_sample(*id, it).map(drop))
                    }
                }
            };
            from.store.export_moved(&self.map(), own, &mut send).unwrap();
        }
    }

    /// How many have been made.
    pub fn connections(&self) -> usize {
        self.network.sockets.iter().map(|it| it.lock().unwrap().len()).sum()
    }

    /// Ends a group's connections.
    pub fn disconnect(&self, group: GroupId) {
        for socket in self.network.sockets[usize::from(group)].lock().unwrap().drain(..) {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }

    pub fn set_down(&self, groups: &[GroupId]) {
        *self.network.down.lock().unwrap() = groups.iter().copied().collect();
        groups.iter().for_each(|group| self.disconnect(*group));
    }

    /// Which groups have taken a snapshot since the last call.
    pub fn asked(&self) -> [bool; 3] {
        self.network.snapshots.each_ref().map(|count| count.swap(0, Ordering::Relaxed) > 0)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.set_down(&[0, 1, 2]);
    }
}
