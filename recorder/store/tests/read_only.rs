//! Tests readers that have no permission to write: another user, and a folder closed to writing.
//!
//! Only root can become another user, so these checks are skipped for everyone else.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::process::{Gid, Uid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};
use tidewire_store::{Store, StoreError, StoreReader, TopicMeta, verify};

use crate::common::{lazy, read_all, sample};

/// The ID of the user `nobody` and of its group.
const NOBODY: u32 = 65534;

/// Runs `work` as a user who owns nothing here, or returns `None` if that is impossible. To the
/// kernel, the user ID is per thread.
fn as_other_user<R: Send>(work: impl FnOnce() -> R + Send) -> Option<R> {
    if !rustix::process::geteuid().is_root() {
        tidewire_skip::skip!("it takes root to become another user");
        return None;
    }
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            set_thread_groups(&[]).unwrap();
            set_thread_gid(Gid::from_raw(NOBODY)).unwrap();
            set_thread_uid(Uid::from_raw(NOBODY)).unwrap();
            work()
        });
        Some(thread.join().unwrap())
    })
}

/// A folder others may enter, with a recording of 300 samples of which 100 are only in the journal.
fn recording() -> (tempfile::TempDir, PathBuf, Store) {
    let root = tempfile::tempdir().unwrap();
    fs::set_permissions(root.path(), Permissions::from_mode(0o755)).unwrap();
    let dir = root.path().join("run");
    let store = Store::open(&dir, lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    for number in 0..300u64 {
        if number == 200 {
            store.seal().unwrap();
        }
        store.append(topic, &sample("p", number as i64, number, &[0; 30])).unwrap();
    }
    store.sync().unwrap();
    (root, dir, store)
}

/// A file or folder, with the properties that a write would change.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    path: PathBuf,
    len: u64,
    modified: std::time::SystemTime,
}

fn list_entries(dir: &Path) -> Vec<Entry> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().flatten() {
        let meta = entry.metadata().unwrap();
        found.push(Entry {
            path: entry.path(),
            len: meta.len(),
            modified: meta.modified().unwrap(),
        });
        if meta.is_dir() {
            found.extend(list_entries(&entry.path()));
        }
    }
    found.sort();
    found
}

/// Sets the mode of a folder and of all below it. Files do not become executable.
fn chmod_all(dir: &Path, mode: u32) {
    for entry in fs::read_dir(dir).unwrap().flatten() {
        if entry.path().is_dir() {
            chmod_all(&entry.path(), mode);
        } else {
            fs::set_permissions(entry.path(), Permissions::from_mode(mode & 0o666)).unwrap();
        }
    }
    fs::set_permissions(dir, Permissions::from_mode(mode)).unwrap();
}

#[test]
fn another_user_reads_while_it_is_written_and_changes_nothing() {
    let (_root, dir, store) = recording();
    let before = list_entries(&dir);

    let found = as_other_user(|| {
        fs::write(dir.join("mine"), "").expect_err("another user owns it");
        (read_all(&dir, "raw").len(), verify(&dir, |_| {}).unwrap().problems)
    });

    if let Some((samples, problems)) = found {
        assert_eq!((samples, problems), (300, vec![]));
    }
    assert_eq!(list_entries(&dir), before);

    store.close().unwrap();
    assert_eq!(as_other_user(|| read_all(&dir, "raw").len()).unwrap_or(300), 300);
}

#[test]
fn a_folder_closed_to_writing_is_read() {
    let (_root, dir, store) = recording();
    store.close().unwrap();
    chmod_all(&dir, 0o555);

    assert_eq!(as_other_user(|| read_all(&dir, "raw").len()).unwrap_or(300), 300);
    assert_eq!(read_all(&dir, "raw").len(), 300);

    chmod_all(&dir, 0o755);
}

#[test]
fn a_denied_read_names_the_remedy() {
    let (_root, dir, store) = recording();
    store.close().unwrap();
    // A strict umask leaves the data files like this.
    for entry in files(&dir.join("parts")) {
        fs::set_permissions(entry, Permissions::from_mode(0o600)).unwrap();
    }
    let message = |error: StoreError| error.to_string();
    let remedy = format!(
        "it belongs to user id 0: read it as that user, or let others read it: `chmod -R a+rX {}`",
        dir.display()
    );

    let Some(error) = as_other_user(|| message(StoreReader::open(&dir).unwrap_err())) else {
        return;
    };
    assert!(error.contains(".tws: cannot open: ") && error.ends_with(&remedy), "{error}");

    let error = as_other_user(|| message(Store::open(&dir, lazy()).unwrap_err())).unwrap();
    assert!(error.ends_with("user id 0: record into a folder of your own"), "{error}");

    chmod_all(&dir, 0o700);
    let error = as_other_user(|| message(StoreReader::open(&dir).unwrap_err())).unwrap();
    assert!(error.ends_with(&remedy), "{error}");
}

fn files(dir: &Path) -> Vec<PathBuf> {
    list_entries(dir).into_iter().map(|entry| entry.path).filter(|path| path.is_file()).collect()
}
