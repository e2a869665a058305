//! A power loss takes names that no fsync of their folder has reached. Before samples count as
//! acknowledged, and before their journal goes, all names on the way to them are durable.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use crate::common::*;
use tidewire_store::files::{Files, LogFile, OsFiles};
use tidewire_store::{Store, StoreOptions, TopicMeta};

/// The names that are durable, by folder, and what a power loss would have taken when the first segment of the journal went.
#[derive(Debug, Default)]
struct Disk {
    durable: Mutex<HashMap<PathBuf, HashSet<OsString>>>,
    taken: Mutex<Option<BTreeSet<PathBuf>>>,
    root: PathBuf,
}

impl Disk {
    /// Folders and files below `dir` that a power loss would take now, but for the locks.
    fn at_risk(&self, dir: &Path) -> BTreeSet<PathBuf> {
        let mut risky = BTreeSet::new();
        for entry in std::fs::read_dir(dir).unwrap().flatten() {
            let (path, name) = (entry.path(), entry.file_name());
            let durable = self.durable.lock().unwrap();
            if !durable.get(dir).is_some_and(|names| names.contains(&name))
                && name != "lock"
                && name != "lock.mdb"
            {
                risky.insert(path.clone());
            }
            drop(durable);
            if path.is_dir() {
                risky.extend(self.at_risk(&path));
            }
        }
        risky
    }
}

impl Files for Disk {
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        OsFiles.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        OsFiles.open(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        if path.extension().is_some_and(|e| e == "twj") {
            self.taken.lock().unwrap().get_or_insert_with(|| self.at_risk(&self.root));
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
        let disk = Arc::new(Disk { root: root.path().to_owned(), ..Disk::default() });
        let options = StoreOptions { files: disk.clone(), ..lazy() };
        let store = Store::open(&dir, options).unwrap();
        let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
        for i in 0..40u64 {
            let point = ["north", "south"][i as usize % 2];
            let time = i as i64 / 20 * 3_600_000_000_000;
            store.append(topic, &sample(point, time, i + 40 * round, &[1])).unwrap();
        }
        store.sync().unwrap();
        let mut risky = disk.at_risk(root.path());
        if round > 0 {
            // What the first round left; it was durable then.
            risky.retain(|path| !path.starts_with(dir.join("parts")));
            risky.retain(|path| !dir.parent().unwrap().starts_with(path));
        }
        assert_eq!(risky, BTreeSet::new(), "acknowledged");
        assert_eq!(*disk.taken.lock().unwrap(), None, "the journal is whole");
        store.close().unwrap();
        let mut risky = disk.taken.lock().unwrap().take().expect("the journal went");
        if round > 0 {
            risky.retain(|path| !dir.parent().unwrap().starts_with(path));
        }
        assert_eq!(risky, BTreeSet::new(), "sealed");
    }
    assert_eq!(read_all(&dir, "raw").len(), 80);
}
