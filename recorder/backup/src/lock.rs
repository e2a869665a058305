//! Keeps a prune from removing chunks that a running backup relies on.
//!
//! Each puts an object into `locks/`, and then looks for the other's. Since both write before they
//! look, at least one sees the other. A holder rewrites its object every few seconds. One that
//! stays unchanged for a minute was left by a process that has died, so no clocks are compared.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Mutex;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant, SystemTime};

use crate::{BackupError, Repository};

const LOCKS: &str = "locks";
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
const ABANDONED_AFTER: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A folder's `locks/` disappears with its last object, which can fail a write at the same moment.
const WRITE_ATTEMPTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockHolder {
    Backup,
    Prune,
}

impl LockHolder {
    fn prefix(self) -> &'static str {
        match self {
            Self::Backup => "backup-",
            Self::Prune => "prune-",
        }
    }
}

pub struct RepositoryLock<'a> {
    repository: &'a Repository,
    /// The name of the lock's object.
    object: String,
    renewals: Mutex<Renewals>,
}

struct Renewals {
    /// The content of the next write. It rises, so that others see a change.
    count: u64,
    /// When the last successful renewal began. Unlike `Instant`, this clock goes on while the
    /// machine sleeps.
    last: SystemTime,
    /// Whether any renewal came too late. A later one cannot undo what others did meanwhile.
    has_lapsed: bool,
}

impl Renewals {
    /// Whether no other process can have taken the lock for abandoned. Half of the time is a
    /// margin.
    fn are_recent(&self) -> bool {
        !self.has_lapsed && self.last.elapsed().unwrap_or_default() < ABANDONED_AFTER / 2
    }
}

impl RepositoryLock<'_> {
    fn acquire(&self) -> Result<(), BackupError> {
        for _ in 1..WRITE_ATTEMPTS {
            if self.renew().is_ok() {
                return Ok(());
            }
        }
        self.renew()
    }

    fn renew(&self) -> Result<(), BackupError> {
        let began = SystemTime::now();
        let count = self.renewals.lock().map_or(0, |renewals| renewals.count);
        self.repository.storage.put(&self.object, count.to_string().into())?;
        if let Ok(mut renewals) = self.renewals.lock() {
            *renewals =
                Renewals { count: count + 1, last: began, has_lapsed: !renewals.are_recent() };
        }
        Ok(())
    }

    /// Fails if another process may have taken this lock for an abandoned one.
    pub fn check(&self) -> Result<(), BackupError> {
        let is_held = self.renewals.lock().is_ok_and(|renewals| renewals.are_recent());
        if is_held { Ok(()) } else { Err(BackupError::Stalled) }
    }
}

impl Drop for RepositoryLock<'_> {
    fn drop(&mut self) {
        // Credentials for backups may lack the permission. The next prune removes it then.
        let _ = self.repository.storage.remove(&self.object);
    }
}

impl Repository {
    /// Runs `work` while other processes see a lock of this kind.
    pub(crate) fn locked<T>(
        &self,
        holder: LockHolder,
        work: impl FnOnce(&RepositoryLock<'_>) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        // Each `RandomState` has random keys, so this is a random number.
        let unique = RandomState::new().hash_one(std::process::id());
        let lock = RepositoryLock {
            repository: self,
            object: format!("{LOCKS}/{}{unique:016x}", holder.prefix()),
            renewals: Mutex::new(Renewals { count: 0, last: SystemTime::now(), has_lapsed: false }),
        };
        lock.acquire()?;

        std::thread::scope(|scope| {
            // The sender is dropped when `work` ends, even by a panic, which stops the renewals.
            let (_working, ended) = channel::<()>();
            let lock = &lock;
            scope.spawn(move || {
                while ended.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    // `check` notices if it keeps failing.
                    let _ = lock.renew();
                }
            });
            work(lock)
        })
    }

    /// The objects of the locks of a kind.
    pub(crate) fn locks(&self, holder: LockHolder) -> Result<Vec<String>, BackupError> {
        let names = self.storage.list(LOCKS)?.into_iter().map(|(name, _)| name);
        // A name with a dot is the temporary file of a write to a folder.
        let matching =
            names.filter(|name| name.starts_with(holder.prefix()) && !name.contains('.'));
        Ok(matching.map(|name| format!("{LOCKS}/{name}")).collect())
    }

    /// Returns once no process has a lock of a kind, and removes abandoned ones. It calls `on_wait`
    /// meanwhile.
    pub(crate) fn await_unlocked(
        &self,
        holder: LockHolder,
        on_wait: &mut dyn FnMut(),
    ) -> Result<(), BackupError> {
        // When each lock was first seen with each content.
        let mut first_seen = HashMap::new();
        loop {
            let mut is_locked = false;
            for object in self.locks(holder)? {
                let content = match self.storage.get(&object) {
                    Ok(content) => content,
                    // The lock was released since it was listed.
                    Err(_) if !self.locks(holder)?.contains(&object) => continue,
                    Err(error) => return Err(error.into()),
                };
                let since =
                    first_seen.entry((object.clone(), content)).or_insert_with(Instant::now);
                if since.elapsed() < ABANDONED_AFTER {
                    is_locked = true;
                } else {
                    self.remove_abandoned(holder, &object)?;
                }
            }
            if !is_locked {
                return Ok(());
            }
            on_wait();
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn remove_abandoned(&self, holder: LockHolder, object: &str) -> Result<(), BackupError> {
        let removed = self.storage.remove(object);
        match holder {
            // It is a backup that waits for a prune. Its credentials may lack the permission to
            // remove the lock, and it can go on all the same.
            LockHolder::Prune => Ok(()),
            LockHolder::Backup => Ok(removed?),
        }
    }
}
