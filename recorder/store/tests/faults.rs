//! A disk that fails: full, with I/O errors, half-way through a write. Nothing acknowledged is lost, appends are refused with a
//! path and a remedy, and recording resumes when the disk recovers.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::common::*;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::until;
use tidewire_store::files::{Files, LogFile, OsFiles};
use tidewire_store::{Store, StoreError, StoreOptions, StoreReader, TopicId, TopicMeta, verify};

/// What shall go wrong; all switches may be thrown while a store runs.
#[derive(Debug, Default)]
struct Faults {
    /// Bytes that may still be written before the disk is full; `u64::MAX` for no limit.
    capacity: AtomicU64,
    fail_sync: AtomicBool,
    fail_truncate: AtomicBool,
    fail_create: AtomicBool,
    /// How long each sync takes, ms.
    slow: AtomicU64,
    free: AtomicU64,
}

#[derive(Debug, Clone)]
struct Faulty(Arc<Faults>);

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
        // As a real full disk: what fits is written.
        self.faults.capacity.store(0, Ordering::SeqCst);
        self.inner.append(&bytes[..capacity as usize])?;
        Err(errno(ENOSPC))
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.faults.fail_sync.load(Ordering::SeqCst) {
            return Err(errno(EIO));
        }
        std::thread::sleep(Duration::from_millis(self.faults.slow.load(Ordering::SeqCst)));
        self.inner.sync()
    }

    fn truncate(&mut self, len: u64) -> io::Result<()> {
        if self.faults.fail_truncate.load(Ordering::SeqCst) {
            return Err(errno(EIO));
        }
        self.inner.truncate(len)
    }
}

impl Faulty {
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

impl Files for Faulty {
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

struct Fixture {
    dir: tempfile::TempDir,
    files: Faulty,
    store: Store,
    topic: TopicId,
    /// The accepted sequence numbers, with their journal seqs.
    taken: Vec<(u64, u64)>,
    next: u64,
}

impl Fixture {
    fn new(options: StoreOptions) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let files = Faulty::new();
        let options = StoreOptions { files: Arc::new(files.clone()), ..options };
        let store = Store::open(dir.path(), options).unwrap();
        let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
        Self { dir, files, store, topic, taken: Vec::new(), next: 0 }
    }

    fn append(&mut self) -> Result<u64, StoreError> {
        let i = self.next;
        let seq = self.store.append(self.topic, &sample("p", i as i64, i, &[i as u8; 50]))?;
        self.taken.push((i, seq));
        self.next += 1;
        Ok(seq)
    }

    /// Appends until the store refuses.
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

    /// Waits until appends are taken again.
    fn append_until_taken(&mut self) {
        until("an append to be taken", || self.append().is_ok());
    }

    fn found(&self) -> Vec<u64> {
        let samples = read_all(self.dir.path(), "raw");
        samples.iter().map(|s| s.info.sequence).collect()
    }

    fn all(&self) -> Vec<u64> {
        self.taken.iter().map(|(i, _)| *i).collect()
    }

    fn acknowledged(&self) -> Vec<u64> {
        let limit = self.store.acknowledged();
        self.taken.iter().filter(|(_, seq)| *seq <= limit).map(|(i, _)| *i).collect()
    }
}

#[test]
fn a_full_disk_refuses_with_path_and_remedy_and_recovers_when_space_is_free() {
    let mut fixture = Fixture::new(lazy());
    for _ in 0..100 {
        fixture.append().unwrap();
    }
    fixture.store.sync().unwrap();
    for capacity in [0, 1, 70, 131, 5000] {
        fixture.files.0.capacity.store(capacity, Ordering::SeqCst);
        fixture.files.0.free.store(12_345, Ordering::SeqCst);
        let error = fixture.append_until_refused();
        let text = error.to_string();
        assert!(matches!(error, StoreError::DiskFull { free: 12_345, .. }), "{text}");
        assert!(text.contains("journal") && text.contains("free some space"), "{text}");
        assert!(fixture.store.stats().refusal.is_some());
        let acknowledged = fixture.acknowledged();
        let found = fixture.found();
        assert!(acknowledged.iter().all(|i| found.contains(i)));
        fixture.files.0.capacity.store(u64::MAX, Ordering::SeqCst);
        fixture.files.0.free.store(u64::MAX, Ordering::SeqCst);
        fixture.append_until_taken();
        fixture.store.sync().unwrap();
        // What was accepted before the refusal is there too, once.
        assert_eq!(fixture.found(), fixture.all());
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
            fixture.append_until_taken();
        }
        if random.random_bool(0.5) {
            fixture.store.sync().unwrap();
        }
        let faults = fixture.files.0.clone();
        faults.fail_sync.store(random.random_bool(0.7), Ordering::SeqCst);
        faults.fail_truncate.store(random.random_bool(0.5), Ordering::SeqCst);
        faults.fail_create.store(random.random_bool(0.3), Ordering::SeqCst);
        if random.random_bool(0.5) {
            faults.capacity.store(random.random_range(0..3000), Ordering::SeqCst);
        }
        for _ in 0..random.random_range(1..30) {
            let _ = fixture.append();
        }
        let _ = fixture.store.sync();
        let acknowledged = fixture.acknowledged();
        let found = fixture.found();
        assert!(acknowledged.iter().all(|i| found.contains(i)), "round {round}");
        assert!(found.is_sorted_by(|a, b| a < b), "doubled in round {round}: {found:?}");
        faults.fail_sync.store(false, Ordering::SeqCst);
        faults.fail_truncate.store(false, Ordering::SeqCst);
        faults.fail_create.store(false, Ordering::SeqCst);
        faults.capacity.store(u64::MAX, Ordering::SeqCst);
        fixture.append_until_taken();
        fixture.store.sync().unwrap();
        assert_eq!(fixture.found(), fixture.all(), "round {round}");
    }
    let (dir, all) = (fixture.dir, fixture.taken.len());
    fixture.store.abandon();
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems, []);
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "raw").len(), all);
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

#[test]
fn a_crash_while_the_disk_fails_keeps_what_was_acknowledged() {
    for (seed, truncate) in [(1, false), (2, true), (3, false), (4, true)] {
        let mut random = StdRng::seed_from_u64(seed);
        let mut fixture = Fixture::new(lazy());
        for _ in 0..50 {
            fixture.append().unwrap();
        }
        fixture.store.sync().unwrap();
        fixture.files.0.fail_truncate.store(truncate, Ordering::SeqCst);
        fixture.files.0.capacity.store(random.random_range(0..4000), Ordering::SeqCst);
        let error = fixture.append_until_refused();
        assert!(matches!(error, StoreError::DiskFull { .. }));
        let acknowledged = fixture.acknowledged();
        let taken = fixture.all();
        fixture.store.abandon();
        let store = Store::open(fixture.dir.path(), lazy()).unwrap();
        assert_eq!(store.recovery().problems, []);
        store.close().unwrap();
        let found: Vec<u64> =
            read_all(fixture.dir.path(), "raw").iter().map(|s| s.info.sequence).collect();
        assert!(acknowledged.iter().all(|i| found.contains(i)));
        assert!(found.iter().all(|i| taken.contains(i)), "nothing is invented");
        assert!(found.is_sorted_by(|a, b| a < b), "nothing is doubled");
    }
}

#[test]
fn a_disk_down_to_its_reserve_refuses_before_it_is_full() {
    let mut fixture = Fixture::new(StoreOptions { min_free_bytes: 1 << 20, ..lazy() });
    fixture.append().unwrap();
    fixture.store.sync().unwrap();
    fixture.files.0.free.store(1 << 19, Ordering::SeqCst);
    let error = loop {
        match fixture.append() {
            Ok(_) => std::thread::sleep(Duration::from_millis(5)),
            Err(error) => break error,
        }
    };
    let text = error.to_string();
    assert!(text.contains("524288 bytes free, 1048576 kept in reserve"), "{text}");
    fixture.files.0.free.store(1 << 30, Ordering::SeqCst);
    fixture.append_until_taken();
    fixture.store.sync().unwrap();
    assert_eq!(fixture.found(), fixture.all());
}

#[test]
fn closing_on_a_dead_disk_fails_and_the_next_opening_recovers() {
    let mut fixture = Fixture::new(lazy());
    for _ in 0..20 {
        fixture.append().unwrap();
    }
    fixture.store.sync().unwrap();
    fixture.files.0.fail_sync.store(true, Ordering::SeqCst);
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
    for _ in 0..200 {
        fixture.append().unwrap();
    }
    fixture.store.sync().unwrap();
    let error = fixture.store.seal().unwrap_err();
    assert!(error.to_string().contains("parts"), "{error}");
    std::fs::remove_file(fixture.dir.path().join("parts")).unwrap();
    until("the file to be written", || fixture.store.seal().is_ok());
    assert_eq!(fixture.found(), fixture.all());
    let reader = StoreReader::open(fixture.dir.path()).unwrap();
    assert_eq!(reader.topics()[0].samples, 200);
}

#[test]
fn a_sample_that_is_too_large_is_refused_alone() {
    let mut fixture = Fixture::new(lazy());
    let huge = sample("p", 0, 0, &vec![0; (256 << 20) + 1]);
    let error = fixture.store.append(fixture.topic, &huge).unwrap_err();
    assert!(matches!(error, StoreError::TooLarge { .. }));
    fixture.append().unwrap();
    fixture.store.sync().unwrap();
    assert_eq!(fixture.found(), fixture.all());
}

#[test]
fn appends_wait_for_a_slow_disk_and_none_is_lost() {
    let options = StoreOptions { max_backlog_bytes: 2000, max_unsealed_bytes: 20_000, ..fast() };
    let mut fixture = Fixture::new(options);
    for _ in 0..2000 {
        fixture.append().unwrap();
    }
    fixture.store.sync().unwrap();
    assert_eq!(fixture.found().len(), 2000);
}

/// One more row of a table; its time is its number.
fn write_row(store: &Store, number: i64) -> Result<u64, StoreError> {
    use tidewire_store::{TableName, Value};
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("rows"));
    let (series, column) = (rows.series([]), rows.column("v", Value::Integer(0).kind()));
    rows.set(column, Value::Integer(number));
    rows.end(series, number);
    store.write(batch)
}

#[test]
fn rows_wait_for_a_full_disk_and_none_is_lost() {
    let fixture = Fixture::new(fast());
    let (store, faults) = (&fixture.store, &fixture.files.0);
    let (mut next, mut refused) = (0, 0);
    for round in 0..6 {
        faults.capacity.store(400 * round, Ordering::SeqCst);
        // Some are taken, then the disk is full and says so.
        let error = loop {
            match write_row(store, next).and_then(|seq| store.wait(seq).map(|()| seq)) {
                Ok(_) => next += 1,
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
    let all = i64::MIN..=i64::MAX;
    let view =
        reader.tables().view(&tidewire_store::TableName::new("rows"), &all).unwrap().unwrap();
    let mut times = Vec::new();
    let want = tidewire_store::Want::new(&[0], &[0]);
    view.read(&want, &mut |_, piece| {
        times.extend_from_slice(piece.times);
        std::ops::ControlFlow::Continue(())
    })
    .unwrap();
    assert!(times.iter().copied().eq(0..next), "{times:?}");
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

#[test]
fn samples_appended_while_the_disk_stalls_are_stored_once() {
    let mut fixture = Fixture::new(StoreOptions { max_unsealed_bytes: 64 << 10, ..fast() });
    // The file that is due waits for the journal, while more full blocks arrive.
    fixture.files.0.slow.store(230, Ordering::SeqCst);
    for _ in 0..600 {
        fixture.append().unwrap();
        std::thread::sleep(Duration::from_millis(2));
    }
    fixture.files.0.slow.store(0, Ordering::SeqCst);
    fixture.store.sync().unwrap();
    assert_eq!(fixture.found(), fixture.all());
    std::mem::replace(&mut fixture.store, other()).abandon();
    assert_eq!(fixture.found(), fixture.all());
}

/// A store to put in the place of another.
fn other() -> Store {
    Store::open(tempfile::tempdir().unwrap().keep(), lazy()).unwrap()
}
