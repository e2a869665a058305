//! The domain's control file: joining, leaving, and the generation counter that signals changes.
//!
//! Each participant holds a shared lock on `<domain>/control`. A participant that can lock it
//! exclusively is alone: the first to join removes what killed processes left behind, and the last
//! to leave removes the directory.
//!
//! The domain's directory also holds a presence file for each participant, and iceoryx2's files.
//! The *generation* is a counter in the mapped control file. It rises with every change of
//! participants, endpoints or publishers, so a single load tells whether a cached view is current.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::{FlockOperation, Timespec, Timestamps, UTIME_NOW, flock, futimens};
use rustix::io::Errno;
use tidewire_transport::Prefix;

use crate::backing::back_file;
use crate::directory::{DEV_SHM, readable_entries};
use crate::error::ShmError;
use crate::hash::{fnv128, prefix_from_hex};
use crate::map::{MIN_PAGE_BYTES, Mapping, SharedLayout};

/// A generation that is never reached. A cache starts with it, so that its first use fills it.
pub(crate) const NO_GENERATION: u64 = u64::MAX;

/// How long to wait for a process that is cleaning up or removing the domain.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
const JOIN_RETRY_DELAY: Duration = Duration::from_millis(2);
const CONTROL_FILE_NAME: &str = "control";
/// The version of [`ControlFile`]'s layout.
const VERSION: u64 = 1;
/// The longest domain directory: iceoryx2 adds up to 143 bytes and panics past 255.
const MAX_DIR_BYTES: usize = 110;

/// The contents of the control file, which all participants map.
#[repr(C)]
struct ControlFile {
    version: AtomicU64,
    generation: AtomicU64,
}

// SAFETY: repr(C), atomics only.
unsafe impl SharedLayout for ControlFile {}

/// A participant's membership of its domain.
pub(crate) struct Control {
    /// The directory of all domains.
    root: PathBuf,
    /// The directory of this domain.
    dir: PathBuf,
    iceoryx_prefix: String,
    /// The control file, on which we hold a shared lock until we leave.
    lock: File,
    map: Mapping,
    /// Killed participants whose death no survivor has reported.
    dead: Mutex<Vec<Prefix>>,
    has_left: AtomicBool,
}

impl Control {
    /// Joins `<root>/<domain>`, creating it or cleaning it up as needed.
    pub(crate) fn join(root: &Path, domain: u16) -> Result<Self, ShmError> {
        let dir = root.join(domain.to_string());
        if !root.is_absolute() || dir.as_os_str().len() > MAX_DIR_BYTES {
            return Err(ShmError::Place {
                path: root.to_owned(),
                detail: "not an absolute path, or too long".into(),
            });
        }

        let iceoryx_prefix = segment_prefix(root, domain);
        let deadline = Instant::now() + JOIN_TIMEOUT;
        let entered = loop {
            if make_directories(root, &dir)?
                && let Some(entered) = try_enter(&dir, &iceoryx_prefix)?
            {
                break entered;
            }
            if Instant::now() > deadline {
                return Err(ShmError::Busy {
                    path: dir.join(CONTROL_FILE_NAME),
                    waited: JOIN_TIMEOUT,
                });
            }
            std::thread::sleep(JOIN_RETRY_DELAY);
        };

        remove_abandoned_domains(root, domain);
        Ok(Self {
            root: root.to_owned(),
            dir,
            iceoryx_prefix,
            lock: entered.lock,
            map: entered.map,
            dead: Mutex::new(entered.dead),
            has_left: AtomicBool::new(false),
        })
    }

    /// Takes the dead participants whose files were removed when we joined.
    pub(crate) fn take_dead(&self) -> Vec<Prefix> {
        std::mem::take(&mut self.dead.lock())
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Prefix of every file iceoryx2 makes for this domain, in /dev/shm and below `dir`.
    pub(crate) fn iceoryx_prefix(&self) -> &str {
        &self.iceoryx_prefix
    }

    /// Changes whenever a participant or endpoint comes or goes.
    pub(crate) fn generation(&self) -> u64 {
        self.map.get::<ControlFile>().generation.load(Ordering::Acquire)
    }

    /// Signals that a participant, endpoint or publisher appeared or disappeared, and wakes the
    /// janitors of the domain. Returns the new generation.
    pub(crate) fn announce_change(&self) -> u64 {
        let generation = self.bump_generation();
        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
        // If this fails, the janitors find the change in a later round.
        let _ = futimens(&self.lock, &Timestamps { last_access: now, last_modification: now });
        generation
    }

    /// Makes all endpoints look at the domain again when they are next used. Returns the new
    /// generation.
    pub(crate) fn bump_generation(&self) -> u64 {
        self.map.get::<ControlFile>().generation.fetch_add(1, Ordering::AcqRel) + 1
    }

    /// Leaves the domain, and removes it if no participant remains. Only the first call has an
    /// effect.
    fn leave(&self) {
        if self.has_left.swap(true, Ordering::AcqRel) {
            return;
        }
        // While we held no lock, another participant may have removed the domain, and a third may
        // have recreated it.
        if self.lock_if_last() && is_still_linked(&self.lock, &self.dir.join(CONTROL_FILE_NAME)) {
            remove_domain(&self.dir, &self.iceoryx_prefix);
            // This fails while other domains exist.
            let _ = std::fs::remove_dir(&self.root);
        }
        let _ = flock(&self.lock, FlockOperation::Unlock);
    }

    /// Trades our shared lock for an exclusive one. Returns false if other participants remain.
    fn lock_if_last(&self) -> bool {
        // The upgrade is not atomic. If another participant joins meanwhile, it fails and the
        // domain stays.
        if try_lock_exclusively(&self.lock) {
            return true;
        }
        // Two participants that leave together block each other. The last to unlock is then alone.
        if flock(&self.lock, FlockOperation::Unlock).is_err() {
            return false;
        }
        try_lock_exclusively(&self.lock)
    }
}

/// Leaves the domain when dropped, even if `Control` is still referenced.
pub(crate) struct LeaveGuard(pub Arc<Control>);

impl Drop for LeaveGuard {
    fn drop(&mut self) {
        self.0.leave();
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        self.leave();
    }
}

/// The result of a successful attempt to join.
struct EnteredDomain {
    lock: File,
    map: Mapping,
    /// The killed participants whose files the attempt removed.
    dead: Vec<Prefix>,
}

/// Makes one attempt to lock and map the control file. `None` asks for a retry: another process is
/// just setting the domain up, or removing it.
fn try_enter(dir: &Path, iceoryx_prefix: &str) -> Result<Option<EnteredDomain>, ShmError> {
    let path = dir.join(CONTROL_FILE_NAME);
    let opened = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(&path);
    let file = match opened {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(ShmError::io("open", &path, error)),
    };

    let mut dead = Vec::new();
    let is_alone = try_lock(&file, &path, FlockOperation::NonBlockingLockExclusive)?;
    if is_alone {
        if !is_still_linked(&file, &path) {
            return Ok(None);
        }
        dead = remove_leftovers(dir, iceoryx_prefix);
        initialize_control_file(&file, &path)?;
    }

    let is_member = try_lock(&file, &path, FlockOperation::NonBlockingLockShared)?;
    if !is_member || !is_still_linked(&file, &path) {
        return Ok(None);
    }

    let map = match Mapping::new(&file, &path, size_of::<ControlFile>()) {
        Ok(map) => map,
        // The file's creator died before sizing it. On the next attempt we are alone, and size it.
        Err(_) if file.metadata().is_ok_and(|meta| meta.len() == 0) => return Ok(None),
        Err(error) => return Err(error),
    };
    let found = map.get::<ControlFile>().version.load(Ordering::Acquire);
    if found != VERSION {
        return Err(ShmError::Version { path, found: found as u32, ours: VERSION as u32 });
    }
    Ok(Some(EnteredDomain { lock: file, map, dead }))
}

/// Sizes the control file and writes its version. The caller holds the exclusive lock.
fn initialize_control_file(file: &File, path: &Path) -> Result<(), ShmError> {
    rustix::fs::ftruncate(file, MIN_PAGE_BYTES as u64)
        .map_err(|error| ShmError::io("size", path, error))?;
    back_file(file, path, 0, size_of::<ControlFile>())?;
    let map = Mapping::new(file, path, size_of::<ControlFile>())?;
    map.get::<ControlFile>().version.store(VERSION, Ordering::Release);
    Ok(())
}

/// Returns false if another participant's lock, or a signal, is in the way.
fn try_lock(file: &File, path: &Path, operation: FlockOperation) -> Result<bool, ShmError> {
    match flock(file, operation) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK | Errno::INTR) => Ok(false),
        Err(error) => Err(ShmError::io("lock", path, error)),
    }
}

/// Locks a control file for cleaning up, which is skipped after any error.
fn try_lock_exclusively(file: &File) -> bool {
    flock(file, FlockOperation::NonBlockingLockExclusive).is_ok()
}

/// Prefix of a domain's segments in /dev/shm.
fn segment_prefix(root: &Path, domain: u16) -> String {
    let hash = fnv128(&[root.as_os_str().as_encoded_bytes()]) as u32;
    let uid = rustix::process::getuid().as_raw();
    format!("tidewire_{uid}_{domain}_{hash:08x}_")
}

/// Removes the other domains under `root` whose participants were all killed.
fn remove_abandoned_domains(root: &Path, own_domain: u16) {
    for entry in readable_entries(root) {
        let domain = entry.file_name().to_str().and_then(|name| name.parse::<u16>().ok());
        let Some(domain) = domain else { continue };
        if domain == own_domain {
            continue;
        }

        let dir = entry.path();
        let control = dir.join(CONTROL_FILE_NAME);
        let Ok(file) = OpenOptions::new().read(true).write(true).open(&control) else { continue };
        if try_lock_exclusively(&file) && is_still_linked(&file, &control) {
            remove_domain(&dir, &segment_prefix(root, domain));
        }
    }
}

/// Creates the root and the domain's directory. Returns false if the caller should retry.
fn make_directories(root: &Path, dir: &Path) -> Result<bool, ShmError> {
    make_private_dir(root)?;
    match make_private_dir(dir) {
        Ok(()) => Ok(true),
        // The last participant of another domain removed the root meanwhile.
        Err(ShmError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Creates a directory that only this user can access, or verifies an existing one.
fn make_private_dir(dir: &Path) -> Result<(), ShmError> {
    match DirBuilder::new().mode(0o700).create(dir) {
        Ok(()) => return Ok(()),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => (),
        Err(error) => return Err(ShmError::io("create", dir, error)),
    }

    let meta = match std::fs::metadata(dir) {
        Ok(meta) => meta,
        // The last participant removed it. The caller retries.
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(ShmError::io("stat", dir, error)),
    };
    if !meta.is_dir() {
        return Err(ShmError::Place { path: dir.to_owned(), detail: "not a directory".into() });
    }
    let uid = rustix::process::getuid().as_raw();
    if meta.uid() != uid {
        return Err(ShmError::Permission {
            path: dir.to_owned(),
            detail: format!("it belongs to user id {}, we run as {uid}", meta.uid()),
        });
    }
    Ok(())
}

/// Whether `path` still names the file we hold.
fn is_still_linked(file: &File, path: &Path) -> bool {
    match (file.metadata(), std::fs::metadata(path)) {
        (Ok(ours), Ok(there)) => ours.ino() == there.ino() && ours.dev() == there.dev(),
        _ => false,
    }
}

/// Removes a domain whose control file the caller has locked exclusively.
fn remove_domain(dir: &Path, iceoryx_prefix: &str) {
    remove_leftovers(dir, iceoryx_prefix);
    // The control file goes last, because its lock keeps new participants out until then.
    let _ = std::fs::remove_file(dir.join(CONTROL_FILE_NAME));
    let _ = std::fs::remove_dir(dir);
}

/// Removes all but the control file of a domain without participants: presence files, iceoryx2's
/// directories and its segments in /dev/shm. Returns the owners of the presence files.
fn remove_leftovers(dir: &Path, iceoryx_prefix: &str) -> Vec<Prefix> {
    let control = dir.join(CONTROL_FILE_NAME);
    let mut dead = Vec::new();
    for entry in readable_entries(dir) {
        let path = entry.path();
        if path == control {
            continue;
        }
        if let Some(prefix) = entry.file_name().to_str().and_then(prefix_from_hex) {
            dead.push(prefix);
        }
        let _ = match entry.file_type() {
            Ok(kind) if kind.is_dir() => std::fs::remove_dir_all(&path),
            _ => std::fs::remove_file(&path),
        };
    }

    for entry in readable_entries(DEV_SHM) {
        if entry.file_name().as_encoded_bytes().starts_with(iceoryx_prefix.as_bytes()) {
            let _ = std::fs::remove_file(entry.path());
        }
    }
    dead
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coming_and_going_in_one_domain_disturbs_no_other() {
        let place = tempfile::tempdir().unwrap();
        let root = place.path().join("bus");
        std::thread::scope(|scope| {
            for domain in 0..4 {
                let root = &root;
                scope.spawn(move || {
                    for _ in 0..500 {
                        Control::join(root, domain).unwrap();
                    }
                });
            }
        });
    }
}
