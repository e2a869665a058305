//! Tests that folders are synced in time, on a file system that tracks which names are durable.
//!
//! A power loss takes the names that no fsync of their folder has reached. All names on the path to
//! a sample must be durable before it is acknowledged, and before its journal is removed.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tidewire_store::files::{Files, LogFile, OsFiles};
use tidewire_store::{Store, StoreOptions, TopicMeta};

use crate::common::{HOUR, lazy, read_all, sample};

#[derive(Debug, Default)]
struct TrackingDisk {
    /// The names that each folder had when it was last synced.
    durable: Mutex<HashMap<PathBuf, HashSet<OsString>>>,
    /// What a power loss would have taken when the first journal segment was removed.
    at_risk_at_removal: Mutex<Option<BTreeSet<PathBuf>>>,
    root: PathBuf,
}

impl TrackingDisk {
    fn is_durable(&self, dir: &Path, name: &OsString) -> bool {
        self.durable.lock().unwrap().get(dir).is_some_and(|names| names.contains(name))
    }

    /// Returns the folders and files below `dir` that a power loss would take now, except locks.
    fn at_risk(&self, dir: &Path) -> BTreeSet<PathBuf> {
        let mut risky = BTreeSet::new();
        for entry in std::fs::read_dir(dir).unwrap().flatten() {
            let path = entry.path();
            let name = entry.file_name();
            let is_lock = name == "lock" || name == "lock.mdb";
            if !self.is_durable(dir, &name) && !is_lock {
                risky.insert(path.clone());
            }
            if path.is_dir() {
                risky.extend(self.at_risk(&path));
            }
        }
        risky
    }
}

impl Files for TrackingDisk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        OsFiles.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        OsFiles.open(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        if path.extension().is_some_and(|extension| extension == "twj") {
            self.at_risk_at_removal.lock().unwrap().get_or_insert_with(|| self.at_risk(&self.root));
        }
        OsFiles.remove(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsFiles.rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let names = std::fs::read_dir(dir)?.flatten().map(|entry| entry.file_name()).collect();
        self.durable.lock().unwrap().insert(dir.to_owned(), names);
        OsFiles.sync_dir(dir)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        OsFiles.free_bytes(dir)
    }
}

#[test]
fn names_are_durable_before_the_journal_goes() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("plant/today/run");

    // The second opening finds folders that it did not make.
    for round in 0..2 {
        let disk =
            Arc::new(TrackingDisk { root: root.path().to_owned(), ..TrackingDisk::default() });
        let options = StoreOptions { files: disk.clone(), ..lazy() };
        let store = Store::open(&dir, options).unwrap();
        let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
        for number in 0..40u64 {
            let point = ["north", "south"][number as usize % 2];
            let time = number as i64 / 20 * HOUR;
            store.append(topic, &sample(point, time, number + 40 * round, &[1])).unwrap();
        }

        store.sync().unwrap();
        let mut risky = disk.at_risk(root.path());
        if round > 0 {
            // The first round has made these durable, which this round's disk does not know.
            risky.retain(|path| !path.starts_with(dir.join("parts")));
            risky.retain(|path| !dir.parent().unwrap().starts_with(path));
        }
        assert_eq!(risky, BTreeSet::new(), "acknowledged");
        assert_eq!(*disk.at_risk_at_removal.lock().unwrap(), None, "the journal is whole");

        store.close().unwrap();
        let mut risky = disk.at_risk_at_removal.lock().unwrap().take().expect("the journal went");
        if round > 0 {
            risky.retain(|path| !dir.parent().unwrap().starts_with(path));
        }
        assert_eq!(risky, BTreeSet::new(), "sealed");
    }
    assert_eq!(read_all(&dir, "raw").len(), 80);
}
