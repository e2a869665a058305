//! Tests a store on a simulated disk that is full, slow, or fails with I/O errors.
//!
//! Nothing acknowledged may be lost, a refused append must name a path and a remedy, and recording
//! must resume when the disk recovers.

use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::until;
use tidewire_store::files::{Files, LogFile, OsFiles};
use tidewire_store::{
    Kind, Store, StoreError, StoreOptions, StoreReader, TableName, TopicId, TopicMeta, Value, Want,
    verify,
};

use crate::common::{ALL, fast, lazy, read_all, sample};

const MAX_PAYLOAD_BYTES: usize = 256 << 20;

/// What goes wrong on the disk. A test may change it while the store runs.
#[derive(Debug, Default)]
struct Faults {
    /// Bytes that may still be written before the disk is full; `u64::MAX` for no limit.
    capacity: AtomicU64,
    fail_sync: AtomicBool,
    fail_truncate: AtomicBool,
    fail_create: AtomicBool,
    sync_delay_ms: AtomicU64,
    /// The free bytes that the disk reports, whatever its capacity is.
    free: AtomicU64,
}

impl Faults {
    fn fail_at_random(&self, random: &mut StdRng) {
        self.fail_sync.store(random.random_bool(0.7), Ordering::SeqCst);
        self.fail_truncate.store(random.random_bool(0.5), Ordering::SeqCst);
        self.fail_create.store(random.random_bool(0.3), Ordering::SeqCst);
        if random.random_bool(0.5) {
            self.capacity.store(random.random_range(0..3000), Ordering::SeqCst);
        }
    }

    fn stop_failing(&self) {
        self.fail_sync.store(false, Ordering::SeqCst);
        self.fail_truncate.store(false, Ordering::SeqCst);
        self.fail_create.store(false, Ordering::SeqCst);
        self.capacity.store(u64::MAX, Ordering::SeqCst);
    }
}

#[derive(Debug, Clone)]
struct FaultyDisk(Arc<Faults>);

struct FaultyFile {
    inner: Box<dyn LogFile>,
    faults: Arc<Faults>,
}

fn errno(code: i32) -> io::Error {
    io::Error::from_raw_os_error(code)
}

const ENOSPC: i32 = 28;
const EIO: i32 = 5;

impl LogFile for FaultyFile {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let capacity = self.faults.capacity.load(Ordering::SeqCst);
        if (bytes.len() as u64) <= capacity {
            if capacity != u64::MAX {
                self.faults.capacity.fetch_sub(bytes.len() as u64, Ordering::SeqCst);
            }
            return self.inner.append(bytes);
        }
        // A real disk also writes what fits.
        self.faults.capacity.store(0, Ordering::SeqCst);
        self.inner.append(&bytes[..capacity as usize])?;
        Err(errno(ENOSPC))
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.faults.fail_sync.load(Ordering::SeqCst) {
            return Err(errno(EIO));
        }
        std::thread::sleep(Duration::from_millis(self.faults.sync_delay_ms.load(Ordering::SeqCst)));
        self.inner.sync()
    }

    fn truncate(&mut self, len: u64) -> io::Result<()> {
        if self.faults.fail_truncate.load(Ordering::SeqCst) {
            return Err(errno(EIO));
        }
        self.inner.truncate(len)
    }
}

impl FaultyDisk {
    fn new() -> Self {
        let faults = Faults::default();
        faults.capacity.store(u64::MAX, Ordering::SeqCst);
        faults.free.store(u64::MAX, Ordering::SeqCst);
        Self(Arc::new(faults))
    }

    fn wrap(&self, inner: io::Result<Box<dyn LogFile>>) -> io::Result<Box<dyn LogFile>> {
        Ok(Box::new(FaultyFile { inner: inner?, faults: self.0.clone() }))
    }
}

impl Files for FaultyDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        if self.0.fail_create.load(Ordering::SeqCst) {
            return Err(errno(EIO));
        }
        self.wrap(OsFiles.create(path))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        self.wrap(OsFiles.open(path))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        OsFiles.remove(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsFiles.rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        OsFiles.sync_dir(dir)
    }

    fn free_bytes(&self, _dir: &Path) -> io::Result<u64> {
        Ok(self.0.free.load(Ordering::SeqCst))
    }
}

/// A sample that `append` has accepted. It is acknowledged once the journal is durable up to `seq`.
struct Accepted {
    number: u64,
    seq: u64,
}

/// A store on a faulty disk, which gets samples with consecutive numbers.
struct Fixture {
    dir: tempfile::TempDir,
    faults: Arc<Faults>,
    store: Store,
    topic: TopicId,
    accepted: Vec<Accepted>,
    next: u64,
}

impl Fixture {
    fn new(options: StoreOptions) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let files = FaultyDisk::new();
        let options = StoreOptions { files: Arc::new(files.clone()), ..options };
        let store = Store::open(dir.path(), options).unwrap();
        let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
        Self { dir, faults: files.0, store, topic, accepted: Vec::new(), next: 0 }
    }

    fn append(&mut self) -> Result<u64, StoreError> {
        let number = self.next;
        let seq = self
            .store
            .append(self.topic, &sample("p", number as i64, number, &[number as u8; 50]))?;
        self.accepted.push(Accepted { number, seq });
        self.next += 1;
        Ok(seq)
    }

    fn append_and_sync(&mut self, count: usize) {
        for _ in 0..count {
            self.append().unwrap();
        }
        self.store.sync().unwrap();
    }

    fn append_until_refused(&mut self) -> StoreError {
        loop {
            if let Err(error) = self.append() {
                return error;
            }
            if let Err(error) = self.store.sync() {
                return error;
            }
        }
    }

    fn append_until_accepted(&mut self) {
        until("an append to be taken", || self.append().is_ok());
    }

    fn stored_numbers(&self) -> Vec<u64> {
        let samples = read_all(self.dir.path(), "raw");
        samples.iter().map(|sample| sample.info.sequence).collect()
    }

    fn accepted_numbers(&self) -> Vec<u64> {
        self.accepted.iter().map(|sample| sample.number).collect()
    }

    fn acknowledged_numbers(&self) -> Vec<u64> {
        let limit = self.store.acknowledged();
        self.accepted
            .iter()
            .filter(|sample| sample.seq <= limit)
            .map(|sample| sample.number)
            .collect()
    }
}

#[test]
fn a_full_disk_refuses_with_path_and_remedy_and_recovers_when_space_is_free() {
    let mut fixture = Fixture::new(lazy());
    fixture.append_and_sync(100);

    // The disk fills up at different places of a write.
    for capacity in [0, 1, 70, 131, 5000] {
        fixture.faults.capacity.store(capacity, Ordering::SeqCst);
        fixture.faults.free.store(12_345, Ordering::SeqCst);
        let error = fixture.append_until_refused();
        let text = error.to_string();
        assert!(matches!(error, StoreError::DiskFull { free: 12_345, .. }), "{text}");
        assert!(text.contains("journal") && text.contains("free some space"), "{text}");
        assert!(fixture.store.stats().refusal.is_some());
        let acknowledged = fixture.acknowledged_numbers();
        let found = fixture.stored_numbers();
        assert!(acknowledged.iter().all(|number| found.contains(number)));

        fixture.faults.capacity.store(u64::MAX, Ordering::SeqCst);
        fixture.faults.free.store(u64::MAX, Ordering::SeqCst);
        fixture.append_until_accepted();
        fixture.store.sync().unwrap();
        // What was accepted before the refusal is there too, once.
        assert_eq!(fixture.stored_numbers(), fixture.accepted_numbers());
    }

    let Fixture { dir, store, next, .. } = fixture;
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "raw").len() as u64, next);
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

#[test]
fn failed_syncs_and_truncations_never_lose_or_duplicate_an_acknowledged_sample() {
    let mut random = StdRng::seed_from_u64(11);
    let mut fixture = Fixture::new(StoreOptions { segment_bytes: 4 << 10, ..fast() });
    for round in 0..25 {
        for _ in 0..random.random_range(1..60) {
            fixture.append_until_accepted();
        }
        if random.random_bool(0.5) {
            fixture.store.sync().unwrap();
        }

        fixture.faults.fail_at_random(&mut random);
        for _ in 0..random.random_range(1..30) {
            let _ = fixture.append();
        }
        let _ = fixture.store.sync();
        let acknowledged = fixture.acknowledged_numbers();
        let found = fixture.stored_numbers();
        assert!(acknowledged.iter().all(|number| found.contains(number)), "round {round}");
        assert!(found.is_sorted_by(|a, b| a < b), "doubled in round {round}: {found:?}");

        fixture.faults.stop_failing();
        fixture.append_until_accepted();
        fixture.store.sync().unwrap();
        assert_eq!(fixture.stored_numbers(), fixture.accepted_numbers(), "round {round}");
    }

    let dir = fixture.dir;
    fixture.store.abandon();
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems, []);
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "raw").len(), fixture.accepted.len());
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

#[test]
fn a_crash_while_the_disk_fails_keeps_what_was_acknowledged() {
    for (seed, truncate_fails) in [(1, false), (2, true), (3, false), (4, true)] {
        let mut random = StdRng::seed_from_u64(seed);
        let mut fixture = Fixture::new(lazy());
        fixture.append_and_sync(50);

        fixture.faults.fail_truncate.store(truncate_fails, Ordering::SeqCst);
        fixture.faults.capacity.store(random.random_range(0..4000), Ordering::SeqCst);
        let error = fixture.append_until_refused();
        assert!(matches!(error, StoreError::DiskFull { .. }));
        let acknowledged = fixture.acknowledged_numbers();
        let accepted = fixture.accepted_numbers();
        fixture.store.abandon();

        let store = Store::open(fixture.dir.path(), lazy()).unwrap();
        assert_eq!(store.recovery().problems, []);
        store.close().unwrap();
        let found: Vec<u64> =
            read_all(fixture.dir.path(), "raw").iter().map(|sample| sample.info.sequence).collect();
        assert!(acknowledged.iter().all(|number| found.contains(number)));
        assert!(found.iter().all(|number| accepted.contains(number)), "nothing is invented");
        assert!(found.is_sorted_by(|a, b| a < b), "nothing is doubled");
    }
}

/// A store whose commits are not synced for the length of a test, with two commits of one sample
/// each. Only the first is synced, since it begins a segment.
fn with_unsynced_commit() -> Fixture {
    let mut fixture = Fixture::new(lazy());
    fixture.store.sync_every(Duration::from_secs(100 * 365 * 86_400));
    fixture.append_and_sync(1);
    let seq = fixture.append().unwrap();
    until("the commit", || fixture.store.committed() == seq);
    fixture
}

#[test]
fn a_commit_that_nobody_waits_for_is_visible_before_its_sync() {
    let fixture = with_unsynced_commit();
    assert_eq!(fixture.stored_numbers(), [0, 1]);
    assert_eq!(fixture.acknowledged_numbers(), [0]);

    fixture.store.sync_soon();
    until("the sync", || fixture.acknowledged_numbers() == [0, 1]);
}

#[test]
fn the_sync_interval_acknowledges_the_last_commit() {
    let mut fixture = Fixture::new(lazy());
    fixture.store.sync_every(Duration::from_millis(200));
    fixture.append_and_sync(1);
    fixture.append().unwrap();
    until("the sync", || fixture.acknowledged_numbers() == [0, 1]);
}

#[test]
fn a_failed_sync_has_all_commits_since_the_last_one_written_again() {
    for truncate_fails in [false, true] {
        let mut fixture = with_unsynced_commit();
        fixture.faults.fail_truncate.store(truncate_fails, Ordering::SeqCst);
        fixture.faults.fail_sync.store(true, Ordering::SeqCst);
        fixture.append().unwrap();
        assert!(fixture.store.sync().is_err());
        assert_eq!(fixture.acknowledged_numbers(), [0]);

        fixture.faults.stop_failing();
        until("the retry", || fixture.acknowledged_numbers() == [0, 1, 2]);
        assert_eq!(fixture.stored_numbers(), [0, 1, 2]);
        assert_eq!(verify(fixture.dir.path(), |_| {}).unwrap().problems, []);
    }
}

#[test]
fn a_disk_down_to_its_reserve_refuses_before_it_is_full() {
    let mut fixture = Fixture::new(StoreOptions { min_free_bytes: 1 << 20, ..lazy() });
    fixture.append().unwrap();
    fixture.store.sync().unwrap();

    fixture.faults.free.store(1 << 19, Ordering::SeqCst);
    let error = loop {
        match fixture.append() {
            Ok(_) => std::thread::sleep(Duration::from_millis(5)),
            Err(error) => break error,
        }
    };
    let text = error.to_string();
    assert!(text.contains("524288 bytes free, 1048576 kept in reserve"), "{text}");

    fixture.faults.free.store(1 << 30, Ordering::SeqCst);
    fixture.append_until_accepted();
    fixture.store.sync().unwrap();
    assert_eq!(fixture.stored_numbers(), fixture.accepted_numbers());
}

#[test]
fn closing_on_a_dead_disk_fails_and_the_next_opening_recovers() {
    let mut fixture = Fixture::new(lazy());
    fixture.append_and_sync(20);

    fixture.faults.fail_sync.store(true, Ordering::SeqCst);
    fixture.append().unwrap();
    let Fixture { dir, store, .. } = fixture;
    let error = store.close().unwrap_err();
    assert!(matches!(error, StoreError::Refusing { .. }), "{error}");

    let store = Store::open(dir.path(), lazy()).unwrap();
    store.close().unwrap();
    assert!(read_all(dir.path(), "raw").len() >= 20);
}

#[test]
fn a_file_that_cannot_be_made_leaves_its_samples_in_the_journal() {
    let mut fixture = Fixture::new(fast());
    // A file stands where the folder should be.
    std::fs::remove_dir(fixture.dir.path().join("parts")).unwrap();
    std::fs::write(fixture.dir.path().join("parts"), "in the way").unwrap();

    fixture.append_and_sync(200);
    let error = fixture.store.seal().unwrap_err();
    assert!(error.to_string().contains("parts"), "{error}");

    std::fs::remove_file(fixture.dir.path().join("parts")).unwrap();
    until("the file to be written", || fixture.store.seal().is_ok());
    assert_eq!(fixture.stored_numbers(), fixture.accepted_numbers());
    let reader = StoreReader::open(fixture.dir.path()).unwrap();
    assert_eq!(reader.topics()[0].samples, 200);
}

#[test]
fn a_sample_that_is_too_large_is_refused_alone() {
    let mut fixture = Fixture::new(lazy());
    let huge = sample("p", 0, 0, &vec![0; MAX_PAYLOAD_BYTES + 1]);
    let error = fixture.store.append(fixture.topic, &huge).unwrap_err();
    assert!(matches!(error, StoreError::TooLarge { .. }));

    fixture.append().unwrap();
    fixture.store.sync().unwrap();
    assert_eq!(fixture.stored_numbers(), fixture.accepted_numbers());
}

#[test]
fn appends_wait_for_a_slow_disk_and_none_is_lost() {
    let options = StoreOptions { max_backlog_bytes: 2000, max_unsealed_bytes: 20_000, ..fast() };
    let mut fixture = Fixture::new(options);

    fixture.append_and_sync(2000);

    assert_eq!(fixture.stored_numbers().len(), 2000);
}

/// Writes a row whose time and value are its number.
fn write_row(store: &Store, number: i64) -> Result<u64, StoreError> {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("rows"));
    let series = rows.series([]);
    let column = rows.column("v", Kind::Integer);
    rows.set(column, Value::Integer(number));
    rows.end(series, number);
    store.write(batch)
}

fn row_times(reader: &StoreReader) -> Vec<i64> {
    let view = reader.tables().view(&TableName::new("rows"), &ALL).unwrap().unwrap();
    let mut times = Vec::new();
    let want = Want::new(&[0], &[0]);
    view.read(&want, &mut |_, piece| {
        times.extend_from_slice(piece.times);
        ControlFlow::Continue(())
    })
    .unwrap();
    times
}

#[test]
fn rows_wait_for_a_full_disk_and_none_is_lost() {
    let fixture = Fixture::new(fast());
    let Fixture { store, faults, .. } = &fixture;
    let mut next = 0;
    let mut refused = 0;

    for round in 0..6 {
        faults.capacity.store(400 * round, Ordering::SeqCst);
        // Some are taken, then the disk is full and says so.
        let error = loop {
            match write_row(store, next).and_then(|seq| store.wait(seq)) {
                Ok(()) => next += 1,
                Err(error) => break error,
            }
        };
        assert!(matches!(error, StoreError::DiskFull { .. }), "{error}");
        refused += 1;

        faults.capacity.store(u64::MAX, Ordering::SeqCst);
        // A refused row may have been accepted: writing it again changes nothing.
        until("the row to be stored", || {
            write_row(store, next).and_then(|seq| store.wait(seq)).is_ok()
        });
        next += 1;
        store.seal().unwrap();
    }
    assert_eq!(refused, 6);

    let dir = fixture.dir;
    fixture.store.close().unwrap();
    let reader = StoreReader::open(dir.path()).unwrap();
    let times = row_times(&reader);
    assert!(times.iter().copied().eq(0..next), "{times:?}");
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

#[test]
fn samples_appended_while_the_disk_stalls_are_stored_once() {
    let mut fixture = Fixture::new(StoreOptions { max_unsealed_bytes: 64 << 10, ..fast() });

    // The file that is due waits for the journal, while more full blocks arrive.
    fixture.faults.sync_delay_ms.store(230, Ordering::SeqCst);
    for _ in 0..600 {
        fixture.append().unwrap();
        std::thread::sleep(Duration::from_millis(2));
    }

    fixture.faults.sync_delay_ms.store(0, Ordering::SeqCst);
    fixture.store.sync().unwrap();
    assert_eq!(fixture.stored_numbers(), fixture.accepted_numbers());

    std::mem::replace(&mut fixture.store, placeholder_store()).abandon();
    assert_eq!(fixture.stored_numbers(), fixture.accepted_numbers());
}

/// Opens a store that takes the place of a fixture's store, so that this can be abandoned.
fn placeholder_store() -> Store {
    Store::open(tempfile::tempdir().unwrap().keep(), lazy()).unwrap()
}
