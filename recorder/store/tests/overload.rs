//! Tests a store that gets more samples than the disk or the encoders can take.
//!
//! When the journal is behind, a commit bypasses it and writes a sample file directly, and
//! compression is deferred until later. The backlog here is so small that one picture causes this.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngCore, SeedableRng};
use tidewire_idl::Sample;
use tidewire_store::files::{Files, LogFile, OsFiles};
use tidewire_store::{
    Kind, Scan, Store, StoreOptions, StoreReader, TableName, TopicId, TopicMeta, Value, verify,
};

use crate::common::folder;
use crate::common::{lazy, read_all, sample, scan_all};

const PICTURE_BYTES: usize = 200_000;

/// Counts journal segments, and can fail or copy the recording when a sample file gets its name.
#[derive(Debug, Default)]
struct WatchedDisk {
    segments: AtomicUsize,
    refuses_sample_files: AtomicBool,
    /// Where to copy the recording, as a crash before the index lists the file would leave it.
    crash_copy: Mutex<Option<PathBuf>>,
}

impl Files for WatchedDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        if path.extension().is_some_and(|extension| extension == "twj") {
            self.segments.fetch_add(1, Ordering::SeqCst);
        }
        OsFiles.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        OsFiles.open(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        OsFiles.remove(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let is_sample_file = to.extension().is_some_and(|extension| extension == "tws");
        if is_sample_file && self.refuses_sample_files.load(Ordering::SeqCst) {
            return Err(io::Error::other("the disk fails"));
        }
        OsFiles.rename(from, to)?;
        if is_sample_file && let Some(copy) = self.crash_copy.lock().take() {
            folder::copy(to.parent().unwrap().parent().unwrap(), &copy);
        }
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        OsFiles.sync_dir(dir)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        OsFiles.free_bytes(dir)
    }
}

/// One picture is enough to put the journal behind.
fn options(disk: &Arc<WatchedDisk>) -> StoreOptions {
    StoreOptions {
        max_backlog_bytes: 2 * PICTURE_BYTES,
        block_bytes: 64 << 10,
        files: disk.clone(),
        ..lazy()
    }
}

/// Opens a store that compacts only when it is told to.
fn open(dir: &Path, disk: &Arc<WatchedDisk>) -> (Store, TopicId) {
    let store = Store::open_simulated(dir, options(disk), Arc::default()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("camera", "Picture")).unwrap();
    (store, topic)
}

/// Returns a large sample of noise. Three bits of each byte are random, so it can be compressed.
fn picture(number: u64) -> Sample {
    let mut bytes = vec![0; PICTURE_BYTES];
    StdRng::seed_from_u64(number).fill_bytes(&mut bytes);
    bytes.iter_mut().for_each(|byte| *byte &= 7);
    sample("left", number as i64, number, &bytes)
}

fn small_sample(number: u64) -> Sample {
    sample("left", number as i64, number, b"small")
}

fn commit_each(store: &Store, topic: TopicId, samples: &[Sample]) {
    for sample in samples {
        store.wait(store.append(topic, sample).unwrap()).unwrap();
    }
}

/// Leaves a closed recording with deferred blocks, and returns its samples.
fn record_while_behind(dir: &Path) -> Vec<Sample> {
    let (store, topic) = open(dir, &Arc::default());
    let mut samples = Vec::new();
    // A block that an encoder takes before the first bypass is compressed at once.
    while store.deferred_compression().waiting_bytes < 3 * PICTURE_BYTES as u64 {
        assert!(samples.len() < 200, "no compression is deferred");
        samples.push(picture(samples.len() as u64));
        commit_each(&store, topic, &samples[samples.len() - 1..]);
    }
    store.close().unwrap();
    samples
}

/// Asserts that a recording has exactly these samples and no damage, before and after a recovery.
fn assert_recovers(dir: &Path, samples: &[Sample]) {
    assert!(read_all(dir, "camera") == samples);
    assert_eq!(verify(dir, |_| {}).unwrap().problems, []);
    let store = Store::open(dir, lazy()).unwrap();
    assert_eq!(store.recovery().problems, []);
    store.close().unwrap();
    assert!(read_all(dir, "camera") == samples);
}

#[test]
fn samples_that_bypass_the_journal_are_written_once_and_survive_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::<WatchedDisk>::default();
    let (store, topic) = open(dir.path(), &disk);
    let samples =
        [picture(0), picture(1), small_sample(2), picture(3), small_sample(4), small_sample(5)];

    commit_each(&store, topic, &samples[..2]);
    assert_eq!(disk.segments.load(Ordering::SeqCst), 0);

    let mut follower = StoreReader::open(dir.path()).unwrap();
    for end in 3..=samples.len() {
        commit_each(&store, topic, &samples[end - 1..end]);
        follower.refresh().unwrap();
        assert!(scan_all(&follower, "camera") == samples[..end]);
    }
    assert_eq!(follower.problems(), []);
    assert_eq!(disk.segments.load(Ordering::SeqCst), 2, "one for each run of small samples");

    store.abandon();
    assert_recovers(dir.path(), &samples);
}

#[test]
fn a_crash_before_the_file_is_listed_loses_only_its_samples_and_is_no_damage() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::<WatchedDisk>::default();
    let (store, topic) = open(dir.path(), &disk);
    let samples = [picture(0), picture(1)];
    commit_each(&store, topic, &samples[..1]);

    let copy = tempfile::tempdir().unwrap();
    *disk.crash_copy.lock() = Some(copy.path().to_owned());
    commit_each(&store, topic, &samples[1..]);

    assert_recovers(copy.path(), &samples[..1]);
}

#[test]
fn an_index_from_before_a_bypass_is_noticed_and_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let old_index = tempfile::tempdir().unwrap();
    let (store, topic) = open(dir.path(), &Arc::default());
    let samples = [picture(0), picture(1), small_sample(2)];
    commit_each(&store, topic, &samples[..1]);
    folder::copy(&dir.path().join("index"), old_index.path());
    commit_each(&store, topic, &samples[1..]);
    store.abandon();

    folder::copy(old_index.path(), &dir.path().join("index"));
    let store = Store::open(dir.path(), lazy()).unwrap();

    assert_eq!(store.recovery().problems.len(), 1);
    store.close().unwrap();
    assert!(read_all(dir.path(), "camera") == samples);
}

#[test]
fn a_batch_whose_file_cannot_be_written_goes_to_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::<WatchedDisk>::default();
    let (store, topic) = open(dir.path(), &disk);
    disk.refuses_sample_files.store(true, Ordering::SeqCst);

    let samples = [picture(0), small_sample(1), picture(2)];
    commit_each(&store, topic, &samples);
    store.abandon();

    assert_recovers(dir.path(), &samples);
}

#[test]
fn buffered_rows_keep_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let (store, topic) = open(dir.path(), &Arc::default());
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("rows"));
    let series = rows.series([]);
    let column = rows.column("v", Kind::Integer);
    rows.set(column, Value::Integer(1));
    rows.end(series, 1);
    store.write(batch).unwrap();

    let samples = [picture(0), picture(1)];
    commit_each(&store, topic, &samples);
    store.abandon();

    assert_recovers(dir.path(), &samples);
    assert_eq!(Store::open(dir.path(), lazy()).unwrap().stats().rows, 1);
}

#[test]
fn a_reopened_store_compresses_deferred_samples_by_itself_and_only_once() {
    let dir = tempfile::tempdir().unwrap();
    let samples = record_while_behind(dir.path());
    let (store, _) = open(dir.path(), &Arc::default());
    let before = store.stats();
    let deferred_bytes = store.deferred_compression().waiting_bytes;
    store.close().unwrap();
    assert!(deferred_bytes >= 3 * PICTURE_BYTES as u64);

    // This store has its background threads.
    let store = Store::open(dir.path(), lazy()).unwrap();
    let is_done = || store.deferred_compression().done_bytes == deferred_bytes;
    tidewire_skip::until_within(Duration::from_secs(60), "the compression", is_done);
    store.close().unwrap();

    let (store, _) = open(dir.path(), &Arc::default());
    let after = store.stats();
    assert_eq!(store.deferred_compression().waiting_bytes, 0);
    drop(store);
    assert!(after.bytes_on_disk + deferred_bytes / 3 < before.bytes_on_disk);
    assert_recovers(dir.path(), &samples);
}

#[test]
fn a_reader_finds_the_samples_of_files_that_were_compressed_or_merged_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let mut samples = record_while_behind(dir.path());
    let (store, topic) = open(dir.path(), &Arc::default());
    // A reader holds only the newest 64 files open.
    let later: Vec<Sample> = (1000..1070).map(picture).collect();
    commit_each(&store, topic, &later);
    samples.extend(later);
    let reader = StoreReader::open(dir.path()).unwrap();

    store.maintain().unwrap();

    assert_eq!(store.deferred_compression().waiting_bytes, 0);
    assert!(scan_all(&reader, "camera") == samples);
    let chunks = reader.scan(&Scan::topic("camera")).unwrap();
    assert!(chunks.map(Result::unwrap).all(|chunk| chunk.writers().is_ok()));
}

#[test]
fn samples_that_compress_well_do_not_fill_the_journal() {
    let dir = tempfile::tempdir().unwrap();
    let options = StoreOptions { max_unsealed_bytes: 1 << 20, block_bytes: 64 << 10, ..lazy() };
    let store = Store::open(dir.path(), options).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("camera", "Picture")).unwrap();
    let has_file = || std::fs::read_dir(dir.path().join("parts")).unwrap().next().is_some();

    let mut number = 0;
    while !has_file() {
        assert!(number < 300, "20 MB are in the journal alone");
        commit_each(&store, topic, &[sample("left", number, 0, &[0; 70_000])]);
        number += 1;
    }
}
