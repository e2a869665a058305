//! The domain's control file: joining, leaving, and the generation counter that signals changes.
//!
//! Each participant holds a shared lock on `<domain>/control`. A participant that can lock it exclusively is alone: the
//! first to join removes what killed processes left behind, and the last to leave removes the directory.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use tidewire_transport::Prefix;

use crate::backing::back_file;
use crate::error::ShmError;
use crate::hash::{fnv128, unhex12};
use crate::map::{Mapping, Shared};

/// How long to wait for a process that is cleaning up or removing the domain.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
const VERSION: u64 = 1;
/// The longest domain directory: iceoryx2 adds up to 143 bytes and panics past 255.
const PATH_MAX: usize = 110;

#[repr(C)]
struct ControlFile {
    version: AtomicU64,
    generation: AtomicU64,
}

// SAFETY: repr(C), atomics only.
unsafe impl Shared for ControlFile {}

/// A participant's membership of its domain.
pub(crate) struct Control {
    root: PathBuf,
    dir: PathBuf,
    iceoryx_prefix: String,
    lock: File,
    map: Mapping,
    /// Killed participants whose death no survivor has reported.
    dead: Mutex<Vec<Prefix>>,
    left: AtomicBool,
}

impl Control {
    /// Joins `<root>/<domain>`, creating it or cleaning it up as needed.
    pub(crate) fn join(root: &Path, domain: u16) -> Result<Self, ShmError> {
        let dir = root.join(domain.to_string());
        if !root.is_absolute() || dir.as_os_str().len() > PATH_MAX {
            return Err(ShmError::Place {
                path: root.to_owned(),
                detail: "not an absolute path, or too long".into(),
            });
        }
        let iceoryx_prefix = prefix_of(root, domain);
        let deadline = Instant::now() + JOIN_TIMEOUT;
        loop {
            make_private(root)?;
            let made = match make_private(&dir) {
                // The last participant of another domain removed the root meanwhile.
                Err(ShmError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => false,
                made => made.map(|()| true)?,
            };
            let mut dead = Vec::new();
            let entered = if made { Self::enter(&dir, &iceoryx_prefix, &mut dead)? } else { None };
            if let Some((lock, map)) = entered {
                let root = root.to_owned();
                clear_siblings(&root, domain);
                return Ok(Self {
                    root,
                    dir,
                    iceoryx_prefix,
                    lock,
                    map,
                    dead: dead.into(),
                    left: AtomicBool::new(false),
                });
            }
            if Instant::now() > deadline {
                return Err(ShmError::Busy { path: dir.join("control"), waited: JOIN_TIMEOUT });
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// One attempt. `None` if the last participant was just removing the directory.
    fn enter(
        dir: &Path,
        iceoryx_prefix: &str,
        dead: &mut Vec<Prefix>,
    ) -> Result<Option<(File, Mapping)>, ShmError> {
        let path = dir.join("control");
        let opened = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&path);
        let file = match opened {
            Ok(file) => file,
            Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
            Err(e) => return Err(ShmError::io("open", &path, e)),
        };
        let lock = |operation| match flock(&file, operation) {
            Ok(()) => Ok(true),
            Err(Errno::WOULDBLOCK | Errno::INTR) => Ok(false),
            Err(e) => Err(ShmError::io("lock", &path, e)),
        };
        if lock(FlockOperation::NonBlockingLockExclusive)? {
            if !is_still(&file, &path) {
                return Ok(None);
            }
            *dead = clear(dir, iceoryx_prefix, Some(&path));
            rustix::fs::ftruncate(&file, 4096).map_err(|e| ShmError::io("size", &path, e))?;
            back_file(&file, &path, 0, size_of::<ControlFile>())?;
            let map = Mapping::new(&file, &path, size_of::<ControlFile>())?;
            map.get::<ControlFile>().version.store(VERSION, Ordering::Release);
        }
        if !lock(FlockOperation::NonBlockingLockShared)? || !is_still(&file, &path) {
            return Ok(None);
        }
        let map = match Mapping::new(&file, &path, size_of::<ControlFile>()) {
            Ok(map) => map,
            // Its creator died before sizing it. On the next attempt we are alone, and size it.
            Err(_) if file.metadata().is_ok_and(|m| m.len() == 0) => return Ok(None),
            Err(e) => return Err(e),
        };
        let found = map.get::<ControlFile>().version.load(Ordering::Acquire);
        if found != VERSION {
            return Err(ShmError::Version { path, found: found as u32, ours: VERSION as u32 });
        }
        Ok(Some((file, map)))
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

    /// Signals that a participant, endpoint or publisher appeared or disappeared. Returns the new generation.
    pub(crate) fn bump(&self) -> u64 {
        self.map.get::<ControlFile>().generation.fetch_add(1, Ordering::AcqRel) + 1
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

impl Control {
    /// Only the first call has an effect.
    fn leave(&self) {
        if self.left.swap(true, Ordering::AcqRel) {
            return;
        }
        // The upgrade is not atomic. If another participant joins meanwhile, it fails and the domain stays.
        let is_alone = || flock(&self.lock, FlockOperation::NonBlockingLockExclusive).is_ok();
        // Two participants that leave together block each other. The last to unlock is then alone.
        let is_last = is_alone() || flock(&self.lock, FlockOperation::Unlock).is_ok() && is_alone();
        // The other may have removed the domain, and a third may have recreated it.
        if is_last && is_still(&self.lock, &self.dir.join("control")) {
            clear(&self.dir, &self.iceoryx_prefix, None);
            let _ = std::fs::remove_dir(&self.dir);
            let _ = std::fs::remove_dir(&self.root);
        }
        let _ = flock(&self.lock, FlockOperation::Unlock);
    }
}

/// Prefix of a domain's segments in /dev/shm.
fn prefix_of(root: &Path, domain: u16) -> String {
    let hash = fnv128(&[root.as_os_str().as_encoded_bytes()]) as u32;
    let uid = rustix::process::getuid().as_raw();
    format!("tidewire_{uid}_{domain}_{hash:08x}_")
}

/// Removes the other domains under `root` whose participants were all killed.
fn clear_siblings(root: &Path, own: u16) {
    for entry in std::fs::read_dir(root).into_iter().flatten().flatten() {
        let domain = entry.file_name().to_str().and_then(|name| name.parse::<u16>().ok());
        let Some(domain) = domain.filter(|domain| *domain != own) else { continue };
        let (dir, control) = (entry.path(), entry.path().join("control"));
        let Ok(file) = OpenOptions::new().read(true).write(true).open(&control) else { continue };
        if flock(&file, FlockOperation::NonBlockingLockExclusive).is_ok()
            && is_still(&file, &control)
        {
            clear(&dir, &prefix_of(root, domain), None);
            let _ = std::fs::remove_dir(&dir);
        }
    }
}

/// Creates a directory that only this user can access, or verifies an existing one.
fn make_private(dir: &Path) -> Result<(), ShmError> {
    match DirBuilder::new().mode(0o700).create(dir) {
        Ok(()) => return Ok(()),
        Err(e) if e.kind() == ErrorKind::AlreadyExists => (),
        Err(e) => return Err(ShmError::io("create", dir, e)),
    }
    let meta = match std::fs::metadata(dir) {
        Ok(meta) => meta,
        // The last participant removed it. The caller retries.
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(()),
        Err(e) => return Err(ShmError::io("stat", dir, e)),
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
fn is_still(file: &File, path: &Path) -> bool {
    match (file.metadata(), std::fs::metadata(path)) {
        (Ok(ours), Ok(there)) => ours.ino() == there.ino() && ours.dev() == there.dev(),
        _ => false,
    }
}

/// Removes the files of an empty domain: presence files, iceoryx2's directories and its segments in /dev/shm.
/// `control` is removed last, unless it is `keep`. Returns the participants whose presence files it found.
fn clear(dir: &Path, iceoryx_prefix: &str, keep: Option<&Path>) -> Vec<Prefix> {
    let control = dir.join("control");
    let mut present = Vec::new();
    for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        if path == control {
            continue;
        }
        present.extend(entry.file_name().to_str().and_then(unhex12));
        let _ = match entry.file_type() {
            Ok(kind) if kind.is_dir() => std::fs::remove_dir_all(&path),
            _ => std::fs::remove_file(&path),
        };
    }
    for entry in std::fs::read_dir("/dev/shm").into_iter().flatten().flatten() {
        if entry.file_name().as_encoded_bytes().starts_with(iceoryx_prefix.as_bytes()) {
            let _ = std::fs::remove_file(entry.path());
        }
    }
    if keep.is_none() {
        let _ = std::fs::remove_file(&control);
    }
    present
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
