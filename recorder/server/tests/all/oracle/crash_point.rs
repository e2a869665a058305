//! Simulates a crash at a chosen file operation.
//!
//! At that operation the recording is copied to an image, and the store runs on. Once the store has
//! stopped, a rewind replaces the recording with the image.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, io};

use tidewire_store::files::{Files, LogFile, OsFiles};

/// The folder of the Raft log.
const CLUSTER: &str = "cluster";
/// The file in that folder which says how much of the log is applied.
const APPLIED: &str = "applied.json";

/// The files of one store. Their operations run one at a time, so none runs during the copy.
#[derive(Clone, Debug)]
pub struct CrashPoint {
    dir: PathBuf,
    /// How many operations are left before the crash.
    countdown: Arc<Mutex<Option<usize>>>,
}

impl CrashPoint {
    pub fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), countdown: Arc::default() }
    }

    /// Schedules the crash after this many further operations. `None` cancels it.
    pub fn arm(&self, operations: Option<usize>) {
        *self.countdown.lock().unwrap() = operations;
    }

    /// Takes the stopped recording back to the crash, if that has come. The Raft log stays: it may
    /// be ahead of what was applied.
    pub fn rewind(&self) {
        let image = self.image();
        if !image.exists() {
            return;
        }

        fs::rename(self.dir.join(CLUSTER), image.join(CLUSTER)).unwrap();
        let applied = image.join(CLUSTER).join(APPLIED);
        if fs::rename(image.join(APPLIED), &applied).is_err() {
            // The file did not exist at the crash.
            let _ = fs::remove_file(applied);
        }

        fs::remove_dir_all(&self.dir).unwrap();
        fs::rename(image, &self.dir).unwrap();
    }

    fn image(&self) -> PathBuf {
        self.dir.with_extension("crashed")
    }

    /// Runs a file operation, and takes the image first if the crash is due.
    fn run<T>(&self, operation: impl FnOnce() -> T) -> T {
        let mut countdown = self.countdown.lock().unwrap();
        if *countdown == Some(0) {
            self.copy_recording();
        }
        *countdown = countdown.and_then(|left| left.checked_sub(1));
        operation()
    }

    /// The cluster, the index and the removal of obsolete files do not use [`Files`], so the order
    /// matters.
    fn copy_recording(&self) {
        let image = self.image();
        fs::create_dir(&image).unwrap();
        copy_file(&self.dir.join(CLUSTER).join(APPLIED), &image.join(APPLIED));
        for name in ["parts", "index"] {
            copy_all(&self.dir.join(name), &image.join(name));
        }
        for entry in fs::read_dir(&self.dir).unwrap().flatten() {
            if entry.file_name() != CLUSTER {
                copy_all(&entry.path(), &image.join(entry.file_name()));
            }
        }
    }
}

/// Copies the files that are not there yet.
fn copy_all(from: &Path, to: &Path) {
    if let Ok(entries) = fs::read_dir(from) {
        fs::create_dir_all(to).unwrap();
        entries.flatten().for_each(|entry| copy_all(&entry.path(), &to.join(entry.file_name())));
    } else if !to.exists() && !from.file_name().unwrap().to_string_lossy().contains("lock") {
        copy_file(from, to);
    }
}

/// Reads a file until it is the same twice, since LMDB may be writing it.
fn copy_file(from: &Path, to: &Path) {
    while let Ok(bytes) = fs::read(from) {
        if fs::read(from).is_ok_and(|again| again == bytes) {
            return fs::write(to, bytes).unwrap();
        }
    }
}

impl Files for CrashPoint {
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        let file = self.run(|| OsFiles.create(path))?;
        Ok(Box::new(WatchedFile { file, crash_point: self.clone() }))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        let file = self.run(|| OsFiles.open(path))?;
        Ok(Box::new(WatchedFile { file, crash_point: self.clone() }))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.run(|| OsFiles.remove(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.run(|| OsFiles.rename(from, to))
    }

    /// The copy has all that was written, so a sync would only take time.
    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        self.run(|| Ok(()))
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        OsFiles.free_bytes(dir)
    }
}

struct WatchedFile {
    file: Box<dyn LogFile>,
    crash_point: CrashPoint,
}

impl LogFile for WatchedFile {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.crash_point.run(|| self.file.append(bytes))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.crash_point.run(|| Ok(()))
    }

    fn truncate(&mut self, len: u64) -> io::Result<()> {
        self.crash_point.run(|| self.file.truncate(len))
    }
}
