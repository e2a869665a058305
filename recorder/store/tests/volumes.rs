//! Tests replicas that hold old data for each other, against maps of the expected rows and samples.
//!
//! A volume is the data before some time. A replica may offload a volume that a peer holds, and
//! then borrows the peer's files to read it. The replicas here are stores in one process, and the
//! test applies each change to all of them, as a cluster's log would.

use std::collections::{BTreeMap, HashMap};
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tempfile::TempDir;
use tidewire_store::replication::{
    Change, ExpiryOrder, IdempotencyKey, Replicator, Samples, WriteOutcome,
};
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::volumes::{RemoteFile, RemoteFiles};
use tidewire_store::{Kind, Rollup, Scan, Store, StoreError, StoreReader, TableName, Value};

use crate::common::{
    ALL, HOUR, Model, count_samples, fast, fill, read, sample, vibration_payload, vibration_topic,
};

/// Payloads by point, time and sequence number.
type SampleModel = BTreeMap<(String, i64, u64), Vec<u8>>;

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
    /// The index of this store among the peers.
    own: usize,
    /// The files of each borrowed volume, with the epoch in which they are valid.
    borrowed: Mutex<HashMap<u64, (u64, RemoteFiles)>>,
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
        let mut borrowed = self.borrowed.lock();
        if let Some((_, remote_files)) = borrowed.get(&volume).filter(|(then, _)| *then == epoch) {
            return Ok(remote_files.clone());
        }

        for (replica, store) in
            self.peers.stores.iter().enumerate().filter(|(replica, _)| *replica != self.own)
        {
            let store = store.read().clone();
            let served = store.map(|store| store.serve_volume(volume).unwrap());
            if let Some(served) = served.flatten() {
                let remote = |(item, file)| RemoteFile {
                    item,
                    path: format!("store {replica}, volume {volume}").into(),
                    file: Arc::new(file),
                };
                let remote_files: RemoteFiles = Arc::new(served.into_iter().map(remote).collect());
                borrowed.insert(volume, (epoch, remote_files.clone()));
                return Ok(remote_files);
            }
        }
        Err("no peer has it".into())
    }
}

/// The ID of the first volume, and the distance between the IDs of later ones.
const VOLUME_ID_STEP: u64 = 3;

/// The replicas, and the rows and samples that each of them must return.
struct Group {
    peers: Arc<Peers>,
    dirs: Vec<TempDir>,
    rows: Model,
    samples: SampleModel,
    last_volume_id: u64,
    volume_end_hour: i64,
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
            samples: SampleModel::new(),
            last_volume_id: 0,
            volume_end_hour: 0,
        };
        (0..count).for_each(|replica| group.open(replica));
        group.change(&Change::Topic { meta: vibration_topic().into() });
        group
    }

    fn replicator_of(&self, own: usize) -> Arc<dyn Replicator> {
        Arc::new(PeerAccess { peers: self.peers.clone(), own, borrowed: Mutex::default() })
    }

    fn open(&self, replica: usize) {
        let store = Store::open(self.dirs[replica].path(), fast()).unwrap();
        assert_eq!(store.recovery().problems, []);
        store.set_replicator(Some(self.replicator_of(replica)));
        *self.peers.stores[replica].write() = Some(store.into());
    }

    fn store(&self, replica: usize) -> Arc<Store> {
        self.peers.stores[replica].read().clone().unwrap()
    }

    fn stores(&self) -> impl Iterator<Item = Arc<Store>> {
        (0..self.dirs.len()).map(|replica| self.store(replica))
    }

    fn restart(&self, replica: usize, killed: bool) {
        let store = Arc::into_inner(self.peers.stores[replica].write().take().unwrap()).unwrap();
        if killed {
            store.sync().unwrap();
            store.abandon();
        } else {
            store.close().unwrap();
        }
        self.open(replica);
    }

    fn write(&mut self, rng: &mut StdRng, rows: usize, hours: RangeInclusive<i64>) {
        let store = self.store(0);
        let mut batch = store.batch();
        fill(&mut batch, &mut self.rows, rng, rows, hours);
        let bytes = store.pack(batch).unwrap().unwrap();
        drop(store);
        self.stores().for_each(|store| assert!(store.apply_rows(&bytes).unwrap() > 0));
    }

    fn append_samples(&mut self, rng: &mut StdRng, count: usize, hours: RangeInclusive<i64>) {
        let store = self.store(0);
        let topic = store.register_topic(&vibration_topic()).unwrap();
        let mut packed = Samples::default();
        for _ in 0..count {
            let point = format!("pump{}", rng.random_range(0..4));
            let time = rng.random_range(hours.clone()) * HOUR;
            let sequence = self.samples.len() as u64 + 1;
            let payload = vibration_payload(&point, sequence);
            packed.add(&store, topic, &sample(&point, time, sequence, &payload)).unwrap();
            self.samples.insert((point, time, sequence), payload);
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

    fn begin_volume(&mut self, end_hour: i64) {
        self.last_volume_id += VOLUME_ID_STEP;
        self.volume_end_hour = end_hour;
        for store in self.stores() {
            store.begin_volume(self.last_volume_id, end_hour * HOUR).unwrap();
        }
    }

    /// Offloads a random volume from a random replica, if that and a peer hold it. Returns whether
    /// it did.
    fn offload_at_random(&self, rng: &mut StdRng) -> bool {
        let volumes = self.store(0).volumes();
        let Some(last) = volumes.len().checked_sub(1) else { return false };
        let id = volumes[rng.random_range(0..=last)].volume.id;
        let replicas = 0..self.dirs.len();
        let giver = rng.random_range(replicas.clone());
        if !replicas.clone().any(|other| other != giver && self.holds(other, id)) {
            return false;
        }

        for holder in replicas.filter(|replica| self.holds(*replica, id)) {
            until("a volume's files", || self.can_serve(holder, id));
        }
        if !self.holds(giver, id) {
            return false;
        }
        assert!(self.store(giver).offload_volume(id).unwrap());
        true
    }

    /// Restores the first volume that a replica has offloaded, if there is one.
    fn take_volume_back(&self, replica: usize) {
        let taker = self.store(replica);
        let away = taker.volumes().into_iter().find(|status| status.volume.away.is_some());
        let Some(id) = away.map(|status| status.volume.id) else { return };

        let changed = taker.change_count();
        let replicator = self.replicator_of(replica);
        let mut remote_files = Err(String::new());
        until("a holder", || {
            remote_files = replicator.borrow(id);
            remote_files.is_ok()
        });
        assert!(taker.restore_volume(id, &remote_files.unwrap(), changed).unwrap());
    }

    fn delete_some_rows(&mut self) {
        let series = ["h1", "h5"].map(|host| vec![("host".to_owned(), host.to_owned())]);
        let table = (&TableName::new("t1")).into();
        let first = 20 * HOUR;
        let last = 90 * HOUR;
        self.change(&Change::Delete { table, series: series.into(), first, last });
        self.rows.retain(|(table, host, time, _), _| {
            table != "t1" || !["h1", "h5"].contains(&&**host) || !(first..=last).contains(time)
        });
    }

    /// Writes rows and samples. One time in four they are late, and fall into existing volumes.
    fn write_at_random(&mut self, rng: &mut StdRng) {
        let late = rng.random_range(0..4) == 0;
        let now = self.volume_end_hour;
        let hours = if late { 0..=now } else { now..=now + 60 };
        let rows = rng.random_range(1..80);
        let samples = rng.random_range(1..60);
        self.write(rng, rows, hours.clone());
        self.append_samples(rng, samples, hours);
    }

    /// Returns whether a replica has a volume itself, and has not offloaded it.
    fn holds(&self, replica: usize, id: u64) -> bool {
        let volumes = self.store(replica).volumes();
        volumes.iter().find(|status| status.volume.id == id).unwrap().volume.away.is_none()
    }

    fn can_serve(&self, replica: usize, id: u64) -> bool {
        self.store(replica).volumes().iter().any(|status| status.volume.id == id && status.is_ready)
    }

    /// Reads everything through each store, and through a reader beside it.
    fn assert_matches_model(&self, what: &str) {
        for replica in 0..self.dirs.len() {
            let store = self.store(replica);
            assert_same(&read(&store.tables()), &self.rows, &format!("store {replica}, {what}"));

            store.sync().unwrap();
            let mut reader = StoreReader::open_among(
                self.dirs[replica].path(),
                Some(self.replicator_of(replica)),
            )
            .unwrap();
            assert_eq!(reader.problems(), [], "beside store {replica}, {what}");
            assert_same(
                &read(&reader.tables()),
                &self.rows,
                &format!("beside store {replica}, {what}"),
            );
            assert_same(
                &read_samples(&reader),
                &self.samples,
                &format!("samples of store {replica}, {what}"),
            );
            reader.refresh().unwrap();
            assert_same(
                &read_samples(&reader),
                &self.samples,
                &format!("again, samples of store {replica}, {what}"),
            );
        }
    }
}

/// Asserts that two maps are equal, and reports only the first differences.
fn assert_same<K: Ord + Debug, V: PartialEq + Debug>(
    found: &BTreeMap<K, V>,
    expected: &BTreeMap<K, V>,
    what: &str,
) {
    let wrong = found.iter().filter(|(key, value)| expected.get(key) != Some(value));
    let lacks = expected.iter().filter(|(key, _)| !found.contains_key(key));
    let wrong: Vec<_> = wrong.take(5).collect();
    let lacks: Vec<_> = lacks.take(5).collect();
    assert!(wrong.is_empty() && lacks.is_empty(), "{what}: has {wrong:?}, lacks {lacks:?}");
}

fn read_samples(reader: &StoreReader) -> SampleModel {
    let mut samples = SampleModel::new();
    for chunk in reader.scan(&Scan::topic("vibration")).unwrap() {
        for sample in chunk.unwrap().samples().unwrap() {
            let info = &sample.info;
            let key = (info.point.to_string(), info.source_time, info.sequence);
            assert_eq!(samples.insert(key, sample.payload.to_vec()), None, "a sample comes once");
        }
    }
    samples
}

/// Waits until a store has made what it has to in the background.
fn until(what: &str, done: impl FnMut() -> bool) {
    tidewire_skip::until_within(Duration::from_secs(60), what, done);
}

#[test]
fn everything_is_read_once_wherever_it_is() {
    let mut rng = StdRng::seed_from_u64(11);
    let mut group = Group::new(3);
    let mut offloads = 0;

    for round in 0..120 {
        let what = match rng.random_range(0..12) {
            0 | 1 => {
                let end_hour = group.volume_end_hour + rng.random_range(0..40);
                group.begin_volume(end_hour);
                "a volume begins"
            }
            2 | 3 => {
                offloads += usize::from(group.offload_at_random(&mut rng));
                "a volume is offloaded"
            }
            4 => {
                group.take_volume_back(rng.random_range(0..3));
                "a volume is taken back"
            }
            5 => {
                group.delete_some_rows();
                "rows are deleted"
            }
            6 if round % 4 == 0 => {
                group.change(&Change::DropTable { table: (&TableName::new("t2")).into() });
                group.rows.retain(|(table, ..), _| table != "t2");
                "a table is dropped"
            }
            7 => {
                let replica = rng.random_range(0..3);
                group.restart(replica, rng.random());
                "a restart"
            }
            _ => {
                group.write_at_random(&mut rng);
                "rows and samples come"
            }
        };
        group.assert_matches_model(&format!("round {round}: {what}"));
    }
    assert!(offloads > 3, "too little happened");
}

/// The keeper of a volume removes expired rows once its own builder has rolled them up.
#[test]
fn windows_that_a_peer_has_built_stand_for_the_rows_that_it_may_have_removed() {
    let mut group = Group::new(2);
    let source = TableName::new("t1");
    let lagging = group.store(0);
    let rules = vec![Rule { tables: "t1".into(), age: Duration::from_secs(86_400) }];
    let retention = Retention { rules: rules.clone(), ..Retention::default() };
    lagging.configure_rollups(&[("t1".into(), HOUR)], Some(retention)).unwrap();
    group.write(&mut StdRng::seed_from_u64(1), 500, 0..=9);
    lagging.mark_sources().unwrap();
    group.begin_volume(10);
    until("the volume's files", || (0..2).all(|replica| group.can_serve(replica, VOLUME_ID_STEP)));
    assert!(lagging.offload_volume(VOLUME_ID_STEP).unwrap());
    lagging.apply_expiry(ExpiryOrder { time: lagging.now(), rules });

    let mut batch = lagging.batch();
    let windows = batch.rows(&Rollup::new("t1", HOUR).table(&source));
    let series = windows.series([("host", "h1")]);
    let count = windows.column("count_v", Kind::Integer);
    windows.set(count, Value::Integer(7));
    windows.end(series, 3 * HOUR);
    lagging.apply_rows(&lagging.pack(batch).unwrap().unwrap()).unwrap();

    let coverage = lagging.tables().coverage(&source).unwrap().remove(0);
    assert_eq!(coverage.kept, (3 * HOUR..4 * HOUR).into());
    assert_eq!(coverage.pending, coverage.kept);
}

#[test]
fn without_a_replica_the_rest_is_read_and_the_error_names_what_is_missing() {
    let mut rng = StdRng::seed_from_u64(12);
    let mut group = Group::new(2);
    group.write(&mut rng, 50, 0..=9);
    group.append_samples(&mut rng, 50, 0..=9);
    group.begin_volume(10);
    let volume = group.last_volume_id;
    group.write(&mut rng, 50, 10..=19);
    group.append_samples(&mut rng, 50, 10..=19);
    for replica in 0..2 {
        group.store(replica).seal().unwrap();
        until("a volume's files", || group.can_serve(replica, volume));
    }

    // Nothing before 10 h is left for another one.
    let store = group.store(0);
    assert_eq!(store.next_volume(10 * HOUR, 1), None);
    assert!((10 * HOUR + 1..=19 * HOUR + 1).contains(&store.next_volume(i64::MAX, 1).unwrap()));
    assert_eq!(store.next_volume(i64::MAX, 1 << 30), None);

    assert!(group.store(0).offload_volume(volume).unwrap());
    group.store(0).sync().unwrap();

    // This reader has no access to the peer, so it can read only what is newer than the volume.
    let reader = StoreReader::open(group.dirs[0].path()).unwrap();
    let tables = reader.tables();
    let name = TableName::new("t0");
    assert!(tables.view(&name, &(10 * HOUR..=i64::MAX)).unwrap().is_some());
    let error = tables.view(&name, &ALL).unwrap_err().to_string();
    assert!(error.contains("1970-01-01T0") && error.contains("/api/v1/sql"), "{error}");

    let late = count_samples(&reader, &Scan { start: Some(10 * HOUR), ..Scan::topic("vibration") });
    assert_eq!(late, group.samples.keys().filter(|(_, time, _)| *time >= 10 * HOUR).count());
    assert!(reader.scan(&Scan::topic("vibration")).unwrap().any(|chunk| chunk.is_err()));
}

/// Recovery took that file for the only copy of its rows, and listed it in place of its originals.
#[test]
fn a_crash_in_the_rewrite_of_a_fetched_volume_leaves_the_old_files() {
    let mut rng = StdRng::seed_from_u64(13);
    let mut group = Group::new(2);
    group.write(&mut rng, 50, 0..=9);
    // The volume gets the seq of a sample, which is beyond that of all rows.
    group.append_samples(&mut rng, 50, 0..=9);
    group.begin_volume(10);
    for replica in 0..2 {
        group.store(replica).seal().unwrap();
        until("a volume's files", || group.can_serve(replica, group.last_volume_id));
    }
    assert!(group.store(0).offload_volume(group.last_volume_id).unwrap());
    group.take_volume_back(0);
    Arc::into_inner(group.peers.stores[0].write().take().unwrap()).unwrap().close().unwrap();

    let parts = group.dirs[0].path().join("parts");
    let mut paths = std::fs::read_dir(&parts).unwrap().map(|entry| entry.unwrap().path());
    let fetched = paths.find(|path| path.extension().is_some_and(|kind| kind == "twp")).unwrap();
    let unlisted = parts.join("19700101T000000Z-9000.twp");
    std::fs::copy(fetched, &unlisted).unwrap();
    group.open(0);

    assert!(!unlisted.exists());
    group.assert_matches_model("after the crash");
}
