//! Keeps a prune from removing chunks that a running backup relies on.
//!
//! Each puts an object into `locks/`, and then looks for the other's. Since both write before they look, at least one sees the other.
//! A holder rewrites its object every few seconds. One that stays unchanged for a minute was left by a process that has died, so no
//! clocks are compared.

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
pub enum Holder {
    Backup,
    Prune,
}

impl Holder {
    fn prefix(self) -> &'static str {
        match self {
            Self::Backup => "backup-",
            Self::Prune => "prune-",
        }
    }
}

pub struct Lock<'a> {
    repository: &'a Repository,
    object: String,
    renewals: Mutex<Renewals>,
}

struct Renewals {
    count: u64,
    /// When the last one began. Unlike `Instant`, this clock goes on while the machine sleeps.
    last: SystemTime,
    has_lapsed: bool,
}

impl Renewals {
    fn are_recent(&self) -> bool {
        !self.has_lapsed && self.last.elapsed().unwrap_or_default() < ABANDONED_AFTER / 2
    }
}

impl Lock<'_> {
    fn renew(&self) -> Result<(), BackupError> {
        let began = SystemTime::now();
        let count = self.renewals.lock().map_or(0, |renewals| renewals.count);
        self.repository.place.put(&self.object, count.to_string().into())?;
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

impl Drop for Lock<'_> {
    fn drop(&mut self) {
        // Credentials for backups may lack the permission. The next prune removes it then.
        let _ = self.repository.place.remove(&self.object);
    }
}

impl Repository {
    /// Runs `work` while other processes see a lock of this kind.
    pub(crate) fn locked<T>(
        &self,
        holder: Holder,
        work: impl FnOnce(&Lock<'_>) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        let unique = RandomState::new().hash_one(std::process::id());
        let lock = Lock {
            repository: self,
            object: format!("{LOCKS}/{}{unique:016x}", holder.prefix()),
            renewals: Mutex::new(Renewals { count: 0, last: SystemTime::now(), has_lapsed: false }),
        };
        (1..WRITE_ATTEMPTS).fold(lock.renew(), |written, _| written.or_else(|_| lock.renew()))?;

        std::thread::scope(|scope| {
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
    pub(crate) fn locks(&self, holder: Holder) -> Result<Vec<String>, BackupError> {
        let names = self.place.list(LOCKS)?.into_iter().map(|(name, _)| name);
        let own = names.filter(|name| name.starts_with(holder.prefix()) && !name.contains('.'));
        Ok(own.map(|name| format!("{LOCKS}/{name}")).collect())
    }

    /// Returns once no process has a lock of a kind, and removes abandoned ones. It calls `on_wait` meanwhile.
    pub(crate) fn await_unlocked(
        &self,
        holder: Holder,
        on_wait: &mut dyn FnMut(),
    ) -> Result<(), BackupError> {
        // When each lock was first seen with each content.
        let mut first_seen = HashMap::new();
        loop {
            let mut is_locked = false;
            for object in self.locks(holder)? {
                let content = match self.place.get(&object) {
                    Ok(content) => content,
                    Err(_) if !self.locks(holder)?.contains(&object) => continue,
                    Err(error) => return Err(error.into()),
                };
                let since =
                    first_seen.entry((object.clone(), content)).or_insert_with(Instant::now);
                if since.elapsed() < ABANDONED_AFTER {
                    is_locked = true;
                } else {
                    // The credentials of a backup may lack the permission. It need not wait all the same.
                    self.place.remove(&object).or_else(|error| match holder {
                        Holder::Prune => Ok(()),
                        Holder::Backup => Err(error),
                    })?;
                }
            }
            if !is_locked {
                return Ok(());
            }
            on_wait();
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
