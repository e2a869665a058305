//! Replicas that hold old volumes for each other, checked against a map.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::common::{
    ALL, HOUR, Model, fast, fill, read, sample, vibration_payload, vibration_topic,
};
use parking_lot::{Mutex, RwLock};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tempfile::TempDir;
use tidewire_store::replication::{Change, IdempotencyKey, Replicator, Samples, WriteOutcome};
use tidewire_store::volumes::{RemoteFile, RemoteFiles};
use tidewire_store::{Scan, Store, StoreError, StoreReader, TableName};

/// Payloads by point, time and sequence number.
type SeriesSummary = BTreeMap<(String, i64, u64), Vec<u8>>;

#[derive(Debug, Default)]
struct Peers {
    stores: Vec<RwLock<Option<Arc<Store>>>>,
    /// Counts changes of what is there, as a cluster's log does.
    epoch: AtomicU64,
}

/// One store's access to its peers.
#[derive(Debug)]
struct PeerAccess {
    peers: Arc<Peers>,
    own: usize,
    known: Mutex<HashMap<u64, (u64, RemoteFiles)>>,
}

impl Replicator for PeerAccess {
    fn rows(&self, _: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        Err(StoreError::Alone { what: "not here".into() })
    }

    fn change(&self, _: Change) -> Result<(), StoreError> {
        Err(StoreError::Alone { what: "not here".into() })
    }

    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        let epoch = self.peers.epoch.load(Ordering::Acquire);
        let mut known = self.known.lock();
        if let Some((_, remote_files)) = known.get(&volume).filter(|(then, _)| *then == epoch) {
            return Ok(remote_files.clone());
        }
        for (at, store) in self.peers.stores.iter().enumerate().filter(|(at, _)| *at != self.own) {
            let store = store.read().clone();
            let served = store.map(|store| store.serve_volume(volume).unwrap());
            if let Some(served) = served.flatten() {
                let remote = |(item, file)| RemoteFile {
                    item,
                    path: format!("store {at}, volume {volume}").into(),
                    file: Arc::new(file),
                };
                let remote_files: RemoteFiles = Arc::new(served.into_iter().map(remote).collect());
                known.insert(volume, (epoch, remote_files.clone()));
                return Ok(remote_files);
            }
        }
        Err("no peer has it".into())
    }
}

struct Group {
    peers: Arc<Peers>,
    dirs: Vec<TempDir>,
    rows: Model,
    heard: SeriesSummary,
    volumes: u64,
    until: i64,
}

impl Group {
    fn new(count: usize) -> Self {
        let stores = (0..count).map(|_| RwLock::default()).collect();
        let peers = Arc::new(Peers { stores, epoch: AtomicU64::new(0) });
        let dirs = (0..count).map(|_| tempfile::tempdir().unwrap()).collect();
        let group = Self {
            peers,
            dirs,
            rows: Model::new(),
            heard: SeriesSummary::new(),
            volumes: 0,
            until: 0,
        };
        (0..count).for_each(|at| group.open(at));
        group.change(&Change::Topic { meta: vibration_topic().into() });
        group
    }

    fn source(&self, own: usize) -> Arc<dyn Replicator> {
        Arc::new(PeerAccess { peers: self.peers.clone(), own, known: Mutex::default() })
    }

    fn open(&self, at: usize) {
        let store = Store::open(self.dirs[at].path(), fast()).unwrap();
        assert_eq!(store.recovery().problems, []);
        store.set_replicator(Some(self.source(at)));
        *self.peers.stores[at].write() = Some(store.into());
    }

    fn store(&self, at: usize) -> Arc<Store> {
        self.peers.stores[at].read().clone().unwrap()
    }

    fn stores(&self) -> impl Iterator<Item = Arc<Store>> {
        (0..self.dirs.len()).map(|at| self.store(at))
    }

    fn restart(&self, at: usize, killed: bool) {
        let store = Arc::into_inner(self.peers.stores[at].write().take().unwrap()).unwrap();
        if killed {
            store.sync().unwrap();
            store.abandon();
        } else {
            store.close().unwrap();
        }
        self.open(at);
    }

    fn write(&mut self, rng: &mut StdRng, rows: usize, times: RangeInclusive<i64>) {
        let store = self.store(0);
        let mut batch = store.batch();
        fill(&mut batch, &mut self.rows, rng, rows, times);
        let bytes = store.pack(batch).unwrap().unwrap();
        drop(store);
        self.stores().for_each(|store| assert!(store.apply_rows(&bytes).unwrap() > 0));
    }

    fn append_samples(&mut self, rng: &mut StdRng, samples: usize, times: RangeInclusive<i64>) {
        let store = self.store(0);
        let topic = store.register_topic(&vibration_topic()).unwrap();
        let mut packed = Samples::default();
        for _ in 0..samples {
            let point = format!("pump{}", rng.random_range(0..4));
            let (time, sequence) =
                (rng.random_range(times.clone()) * HOUR, self.heard.len() as u64 + 1);
            let payload = vibration_payload(&point, sequence);
            packed.add(&store, topic, &sample(&point, time, sequence, &payload)).unwrap();
            self.heard.insert((point, time, sequence), payload);
        }
        drop(store);
        let bytes = packed.into_bytes();
        for store in self.stores() {
            for (topic, sample) in store.unpack(bytes.clone().into()).unwrap() {
                store.apply_sample(topic, &sample).unwrap();
            }
        }
    }

    fn change(&self, change: &Change) {
        self.stores().for_each(|store| store.apply_change(change.clone()).unwrap());
        self.peers.epoch.fetch_add(1, Ordering::AcqRel);
    }

    fn begin(&mut self, until: i64) {
        (self.volumes, self.until) = (self.volumes + 3, until);
        let (id, until) = (self.volumes, until * HOUR);
        self.stores().for_each(|store| store.begin_volume(id, until).unwrap());
    }

    /// Whether a store can serve a volume.
    fn has(&self, at: usize, id: u64) -> bool {
        self.store(at).volumes().iter().any(|own| own.volume.id == id && own.is_ready)
    }

    fn check(&self, what: &str) {
        for at in 0..self.dirs.len() {
            let store = self.store(at);
            same(&read(&store.tables()), &self.rows, &format!("store {at}, {what}"));
            store.sync().unwrap();
            let mut reader =
                StoreReader::open_among(self.dirs[at].path(), Some(self.source(at))).unwrap();
            assert_eq!(reader.problems(), [], "beside store {at}, {what}");
            same(&read(&reader.tables()), &self.rows, &format!("beside store {at}, {what}"));
            same(&listen(&reader), &self.heard, &format!("samples of store {at}, {what}"));
            reader.refresh().unwrap();
            same(&listen(&reader), &self.heard, &format!("again, samples of store {at}, {what}"));
        }
    }
}

/// Reports only what differs.
fn same<K: Ord + Debug, V: PartialEq + Debug>(
    is: &BTreeMap<K, V>,
    be: &BTreeMap<K, V>,
    what: &str,
) {
    let wrong = is.iter().filter(|(key, value)| be.get(key) != Some(value));
    let lacks = be.iter().filter(|(key, _)| !is.contains_key(key));
    let (wrong, lacks): (Vec<_>, Vec<_>) = (wrong.take(5).collect(), lacks.take(5).collect());
    assert!(wrong.is_empty() && lacks.is_empty(), "{what}: has {wrong:?}, lacks {lacks:?}");
}

fn listen(reader: &StoreReader) -> SeriesSummary {
    let mut heard = SeriesSummary::new();
    for chunk in reader.scan(&Scan::topic("vibration")).unwrap() {
        for sample in chunk.unwrap().samples().unwrap() {
            let info = &sample.info;
            let key = (info.point.to_string(), info.source_time, info.sequence);
            assert_eq!(heard.insert(key, sample.payload.to_vec()), None, "a sample comes once");
        }
    }
    heard
}

/// Waits until a store has made what it has to in the background.
fn until(what: &str, done: impl FnMut() -> bool) {
    tidewire_skip::until_within(Duration::from_secs(60), what, done);
}

#[test]
fn everything_is_read_once_wherever_it_is() {
    let mut rng = StdRng::seed_from_u64(11);
    let (mut group, mut given) = (Group::new(3), 0);
    for round in 0..120 {
        let what = match rng.random_range(0..12) {
            0 | 1 => {
                let until = group.until + rng.random_range(0..40);
                group.begin(until);
                "a volume begins"
            }
            2 | 3 => {
                let all = group.store(0).volumes();
                if let Some(at) = all.len().checked_sub(1).map(|last| rng.random_range(0..=last)) {
                    let (id, giver) = (all[at].volume.id, rng.random_range(0..3));
                    let has = |at: usize| {
                        group.store(at).volumes()[at_of(&group, at, id)].volume.away.is_none()
                    };
                    if (0..3).any(|other| other != giver && has(other)) {
                        for at in (0..3).filter(|at| has(*at)) {
                            until("a volume's files", || group.has(at, id));
                        }
                        if has(giver) {
                            assert!(group.store(giver).offload_volume(id).unwrap());
                            given += 1;
                        }
                    }
                }
                "a volume is offloaded"
            }
            4 => {
                let taker = group.store(rng.random_range(0..3));
                let away = taker.volumes().into_iter().find(|own| own.volume.away.is_some());
                if let Some(id) = away.map(|own| own.volume.id) {
                    let changed = taker.change_count();
                    let source = group
                        .source((0..3).find(|at| Arc::ptr_eq(&group.store(*at), &taker)).unwrap());
                    let mut remote_files = Err(String::new());
                    until("a holder", || {
                        remote_files = source.borrow(id);
                        remote_files.is_ok()
                    });
                    assert!(taker.restore_volume(id, &remote_files.unwrap(), changed).unwrap());
                }
                "a volume is taken back"
            }
            5 => {
                let series = ["h1", "h5"].map(|host| vec![("host".to_owned(), host.to_owned())]);
                let (table, first, last) = ((&TableName::new("t1")).into(), 20 * HOUR, 90 * HOUR);
                group.change(&Change::Delete { table, series: series.into(), first, last });
                group.rows.retain(|(table, host, time, _), _| {
                    table != "t1"
                        || !["h1", "h5"].contains(&&**host)
                        || !(first..=last).contains(time)
                });
                "rows are deleted"
            }
            6 if round % 4 == 0 => {
                group.change(&Change::DropTable { table: (&TableName::new("t2")).into() });
                group.rows.retain(|(table, ..), _| table != "t2");
                "a table is dropped"
            }
            7 => {
                let at = rng.random_range(0..3);
                group.restart(at, rng.random());
                "a restart"
            }
            _ => {
                // Most is new, some is old.
                let (late, now) = (rng.random_range(0..4) == 0, group.until);
                let times = if late { 0..=now } else { now..=now + 60 };
                let (rows, samples) = (rng.random_range(1..80), rng.random_range(1..60));
                group.write(&mut rng, rows, times.clone());
                group.append_samples(&mut rng, samples, times);
                "rows and samples come"
            }
        };
        group.check(&format!("round {round}: {what}"));
    }
    assert!(given > 3, "too little happened");
}

/// The position of a volume among those of a store.
fn at_of(group: &Group, store: usize, id: u64) -> usize {
    group.store(store).volumes().iter().position(|own| own.volume.id == id).unwrap()
}

#[test]
fn without_a_replica_the_rest_is_read_and_the_error_names_what_is_missing() {
    let mut rng = StdRng::seed_from_u64(12);
    let mut group = Group::new(2);
    group.write(&mut rng, 50, 0..=9);
    group.append_samples(&mut rng, 50, 0..=9);
    group.begin(10);
    group.write(&mut rng, 50, 10..=19);
    group.append_samples(&mut rng, 50, 10..=19);
    for at in 0..2 {
        group.store(at).seal().unwrap();
        until("a volume's files", || group.has(at, 3));
    }
    // Nothing before 10 h is left for another one.
    let store = group.store(0);
    assert_eq!(store.next_volume(10 * HOUR, 1), None);
    assert!((10 * HOUR + 1..=19 * HOUR + 1).contains(&store.next_volume(i64::MAX, 1).unwrap()));
    assert_eq!(store.next_volume(i64::MAX, 1 << 30), None);
    assert!(group.store(0).offload_volume(3).unwrap());
    group.store(0).sync().unwrap();
    let reader = StoreReader::open(group.dirs[0].path()).unwrap();
    let tables = reader.tables();
    let name = TableName::new("t0");
    assert!(tables.view(&name, &(10 * HOUR..=i64::MAX)).unwrap().is_some());
    let error = tables.view(&name, &ALL).unwrap_err().to_string();
    assert!(error.contains("1970-01-01T0") && error.contains("/api/v1/sql"), "{error}");
    let late: usize = reader
        .scan(&Scan { start: Some(10 * HOUR), ..Scan::topic("vibration") })
        .unwrap()
        .map(|chunk| chunk.unwrap().samples().unwrap().len())
        .sum();
    assert_eq!(late, group.heard.keys().filter(|(_, time, _)| *time >= 10 * HOUR).count());
    assert!(reader.scan(&Scan::topic("vibration")).unwrap().any(|chunk| chunk.is_err()));
}
