//! Writes an LMDB environment: the index, or the replacement for one of format 1.
//!
//! A replacement is built as a *scratch* environment in the recording's folder, and its data file
//! is then renamed over the old one.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use heed::types::Bytes;
use heed::{CommitOrAbort, Env, EnvOpenOptions, MdbError, RwTxn, WithoutTls};

use super::pages::PageFile;
use super::{DATA, read};
use crate::base::StoreError;
use crate::files::{Files, OsFiles, sync_names};

/// The one database of an environment, whose keys and values are plain bytes.
pub type RawDatabase = heed::Database<'static, Bytes, Bytes>;

/// An LMDB environment that is open for writing.
pub struct EnvWriter {
    /// This is `None` after a fatal LMDB error, until the next write reopens the environment.
    open: Option<(Env<WithoutTls>, RawDatabase)>,
    /// The size of the memory map, which limits that of the file.
    map_bytes: usize,
    dir: PathBuf,
}

/// This many readers of other programs may hold a transaction at the same time. Ours hold none.
const MAX_READERS: u32 = 510;

/// LMDB's table of readers, in the folder of an environment.
const LOCK_FILE: &str = "lock.mdb";

/// The initial size of a scratch environment's map, which grows on demand.
const SCRATCH_MAP_BYTES: usize = 16 << 20;

/// The size of a map has to be a multiple of the system's page size, which is at most this.
const MAX_PAGE_BYTES: usize = 64 << 10;

/// The folder of a recording's scratch environment.
pub fn scratch_dir(recording: &Path) -> PathBuf {
    recording.join("shard.new")
}

impl EnvWriter {
    /// Creates the folder and an empty data file, and syncs their names up to `recording`. LMDB
    /// syncs only the contents.
    pub fn make(files: &dyn Files, recording: &Path, dir: &Path) -> io::Result<()> {
        fs::create_dir_all(dir)?;
        // The file is created here and not by LMDB, so that the user's umask sets its permissions,
        // as for all other files of a recording.
        OpenOptions::new().append(true).create(true).open(dir.join(DATA))?;
        sync_names(files, recording, &dir.join(DATA))
    }

    /// Creates an empty environment in [`scratch_dir`], in place of any that a crash has left
    /// there.
    pub fn create_scratch(recording: &Path) -> Result<Self, StoreError> {
        let scratch = scratch_dir(recording);
        let _ = fs::remove_dir_all(&scratch);
        Self::make(&OsFiles, recording, &scratch).map_err(StoreError::io(&scratch, "create"))?;
        Self::open(&scratch, SCRATCH_MAP_BYTES)
    }

    /// Opens the environment in `dir`. LMDB initialises an empty file. Any other is checked before
    /// it is mapped.
    pub fn open(dir: &Path, map_bytes: usize) -> Result<Self, StoreError> {
        let data = dir.join(DATA);
        let is_new = fs::metadata(&data).map_err(StoreError::io(&data, "open"))?.len() == 0;
        if !is_new {
            read::check(dir)?;
        }

        let open = open_env(dir, map_bytes)
            .map_err(StoreError::lmdb(dir, "cannot open the LMDB environment"))?;
        if is_new {
            // LMDB does not sync its first pages. Without them a power cut would leave data files
            // beside an empty index, as in an incomplete copy.
            let (env, _) = &open;
            env.force_sync().map_err(StoreError::lmdb(dir, "cannot sync the LMDB environment"))?;
        }
        Ok(Self { open: Some(open), map_bytes, dir: dir.to_owned() })
    }

    /// Runs `work` inside a write transaction and commits it: two fsyncs, after which all of it is
    /// on disk. Grows the map and starts over when it is full.
    pub fn write(
        &mut self,
        mut work: impl FnMut(&mut RwTxn<'_>, RawDatabase) -> heed::Result<()>,
    ) -> Result<(), StoreError> {
        let (env, db) = match self.open.take() {
            Some(open) => open,
            None => {
                read::check(&self.dir)?;
                open_env(&self.dir, self.map_bytes).map_err(self.failed("cannot open it again"))?
            }
        };
        let written = self.write_to(&env, db, &mut work);

        // After a failed write of a meta page, LMDB refuses all writes until it is reopened.
        let is_fatal = matches!(
            &written,
            Err(StoreError::Shard { source: heed::Error::Mdb(MdbError::Panic), .. })
        );
        if is_fatal {
            env.prepare_for_closing().wait();
        } else {
            self.map_bytes = self.map_bytes.max(env.info().map_size);
            self.open = Some((env, db));
        }
        written
    }

    pub fn close(self) {
        if let Some((env, _)) = self.open {
            env.prepare_for_closing().wait();
        }
    }

    fn write_to(
        &self,
        env: &Env<WithoutTls>,
        db: RawDatabase,
        work: &mut dyn FnMut(&mut RwTxn<'_>, RawDatabase) -> heed::Result<()>,
    ) -> Result<(), StoreError> {
        // A reader that was killed inside a transaction pins every page freed since, and the file
        // grows. LMDB itself clears such readers only when its reader table is full.
        env.clear_stale_readers().map_err(self.failed("cannot clear its readers"))?;

        loop {
            let result = env.write_txn().and_then(|mut txn| {
                work(&mut txn, db)?;
                txn.commit()
            });
            let size = match result {
                Ok(()) => return Ok(()),
                Err(heed::Error::Mdb(MdbError::MapFull)) => env.info().map_size.saturating_mul(2),
                // Another process has grown the map. A size of 0 adopts its size.
                Err(heed::Error::Mdb(MdbError::MapResized)) => 0,
                Err(e) => return Err(self.failed("cannot write")(e)),
            };
            // SAFETY: LMDB demands that this process has no transaction in the environment. Only
            // `write` begins one, which borrows `self` exclusively, and has ended its own.
            unsafe { env.resize(size) }.map_err(self.failed("cannot grow the map"))?;
        }
    }

    fn failed(&self, doing: &'static str) -> impl FnOnce(heed::Error) -> StoreError + use<> {
        StoreError::lmdb(&self.dir, doing)
    }
}

/// Rewrites a closed environment without its free pages, and replaces it atomically.
pub fn shrink(recording: &Path, dir: &Path) -> Result<(), StoreError> {
    let path = dir.join(DATA);
    copy_to_scratch(recording, &path)?;
    keep_smaller(recording, &path).map_err(StoreError::io(&path, "write"))?;

    // The next opening creates a new lock file.
    let lock = dir.join(LOCK_FILE);
    match fs::remove_file(&lock) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(StoreError::io(&lock, "remove")(error))
        }
        _ => Ok(()),
    }
}

/// Copies all entries of the data file at `path` into a new scratch environment.
fn copy_to_scratch(recording: &Path, path: &Path) -> Result<(), StoreError> {
    let file = PageFile::open(path).map_err(|error| read::failed(path, error))?;
    let mut writer = EnvWriter::create_scratch(recording)?;

    // Neither callback can return the errors of the other side, so both results are kept outside.
    let mut read_result = Ok(());
    writer.write(|txn, db| {
        let mut write_result = Ok(());
        read_result = file.walk(&|_| true, &mut |key, value, _| {
            if write_result.is_ok() {
                write_result = db.put(txn, key, value);
            }
        });
        write_result
    })?;
    writer.close();
    read_result.map_err(|error| read::failed(path, error))
}

/// Replaces the data file at `path` with the scratch copy if that is smaller, and removes the
/// scratch environment.
fn keep_smaller(recording: &Path, path: &Path) -> io::Result<()> {
    let scratch = scratch_dir(recording);
    let copy = scratch.join(DATA);
    if fs::metadata(&copy)?.len() < fs::metadata(path)?.len() {
        fs::rename(&copy, path)?;
        sync_names(&OsFiles, recording, path)?;
    }
    fs::remove_dir_all(&scratch)
}

/// LMDB makes its lock file sparse, maps it and writes to it: on a full disk that is a SIGBUS. So
/// its blocks are allocated first, where a full disk is an error.
fn reserve_lock(dir: &Path) -> io::Result<()> {
    let path = dir.join(LOCK_FILE);
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
    // The file has a header of three cache lines of 64 bytes, and one line per reader but the
    // first.
    let bytes = u64::from(MAX_READERS + 2) * 64;
    match rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes) {
        // Not every file system supports preallocation.
        Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Ok(()),
        other => Ok(other?),
    }
}

fn open_env(dir: &Path, map_bytes: usize) -> heed::Result<(Env<WithoutTls>, RawDatabase)> {
    reserve_lock(dir)?;
    let mut options = EnvOpenOptions::new().read_txn_without_tls();
    options.map_size(map_bytes.next_multiple_of(MAX_PAGE_BYTES)).max_readers(MAX_READERS);
    // SAFETY: the map stays valid because nothing but LMDB changes the file while it is open
    // (retention removes whole folders, which keeps the inode), the recording's writer lock and
    // LMDB's own keep two writers apart, and `check` has seen that every page the trees reach lies
    // inside the file.
    let env = unsafe { options.open(dir) }?;

    let txn = env.read_txn()?;
    let opened = env.open_databases_and_commit(txn, |opener, txn| {
        let db = opener.open_database::<Bytes, Bytes>(txn, None)?;
        Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(db))
    })?;
    match opened {
        CommitOrAbort::Commit(Some(db)) => Ok((env, db)),
        _ => Err(heed::Error::Mdb(MdbError::NotFound)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(recording: &Path, map_bytes: usize) -> Result<EnvWriter, StoreError> {
        let dir = recording.join("shards/p/x");
        EnvWriter::make(&OsFiles, recording, &dir).unwrap();
        EnvWriter::open(&dir, map_bytes)
    }

    fn len(recording: &Path, key: u8) -> Option<usize> {
        let value = read::read(&recording.join("shards/p/x"), |view| view.get(&[key])).unwrap();
        value.map(|value| value.len())
    }

    #[test]
    fn a_full_map_grows() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = open(dir.path(), 256 << 10).unwrap();
        let value = vec![7u8; 100_000];
        for i in 0..20u8 {
            writer.write(|txn, db| db.put(txn, &[i], &value)).unwrap();
            assert_eq!(len(dir.path(), i), Some(100_000));
        }
        // This is the state after a fatal LMDB error.
        let (env, _) = writer.open.take().unwrap();
        env.prepare_for_closing().wait();
        writer.write(|txn, db| db.put(txn, &[20], &value)).unwrap();
        assert_eq!(len(dir.path(), 20), Some(100_000));
        drop(writer);
        open(dir.path(), 256 << 10).unwrap();
        assert_eq!((len(dir.path(), 0), len(dir.path(), 20)), (Some(100_000), Some(100_000)));
    }

    #[test]
    fn a_truncated_file_is_an_error_and_not_a_signal() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = open(dir.path(), 1 << 20).unwrap();
        writer.write(|txn, db| (0..50u8).try_for_each(|i| db.put(txn, &[i], &[i; 5000]))).unwrap();
        drop(writer);
        let path = dir.path().join("shards/p/x").join(DATA);
        let whole = fs::read(&path).unwrap();
        for len in (1..whole.len()).step_by(4096).chain([100, whole.len() - 1]) {
            fs::write(&path, &whole[..len]).unwrap();
            let error = open(dir.path(), 1 << 20).err();
            assert!(matches!(error, Some(StoreError::Damaged { .. })), "{len}: {error:?}");
        }
        fs::write(&path, &whole).unwrap();
        assert!(open(dir.path(), 1 << 20).is_ok());
    }
}
