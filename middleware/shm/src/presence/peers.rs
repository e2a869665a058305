//! One participant's cached view of the others in its domain.
//!
//! Each participant has a presence file in the domain's directory, named by its GUID prefix and
//! locked while its process lives. A file that is not locked belongs to a killed participant, and
//! [`Peers::reap`] removes it. The domain's *generation* counts changes, and tells when to rescan.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;
use rustix::fs::{FlockOperation, flock};
use tidewire_text::hex;
use tidewire_transport::Prefix;

use super::own::OwnPresence;
use super::peer::Peer;
use crate::control::{Control, NO_GENERATION};
use crate::error::ShmError;
use crate::hash::prefix_from_hex;

/// How many departed participants are remembered. Their last DDS samples may still be in flight,
/// and must still count as local.
const MAX_DEPARTED: usize = 65_536;

/// A presence file begins as a draft, `<prefix>.new`, which its creator locks right after creating
/// it. A younger draft may be unlocked although its creator is alive.
const MIN_ABANDONED_AGE: Duration = Duration::from_secs(1);

/// A cache of the domain's presence files. It is valid until the domain's generation changes, so a
/// look-up costs one load from shared memory.
pub(crate) struct Peers {
    dir: PathBuf,
    control: Arc<Control>,
    /// The generation for which `table` is current.
    generation: AtomicU64,
    table: RwLock<PeerTable>,
}

#[derive(Default)]
struct PeerTable {
    /// The participants that had a file at the last scan.
    present: HashMap<Prefix, Arc<Peer>>,
    /// The names of the participants that are present or have departed.
    names: HashMap<Prefix, Arc<str>>,
}

impl PeerTable {
    /// Records the presence file at `path`. Returns true if its owner is dead.
    fn record_file(&mut self, prefix: Prefix, path: &Path) -> bool {
        if let Some(peer) = self.present.get(&prefix) {
            return !peer.is_alive();
        }

        let peer = match Peer::open(path, prefix) {
            Ok(peer) => peer,
            // The participant left between the listing and now.
            Err(ShmError::Io { .. }) => return false,
            Err(error) => {
                tracing::warn!(%error, "ignoring a participant");
                return false;
            }
        };
        if !peer.is_alive() {
            self.names.insert(prefix, peer.name().clone());
            return true;
        }

        if self.names.len() >= MAX_DEPARTED {
            self.names.retain(|prefix, _| self.present.contains_key(prefix));
        }
        self.names.insert(prefix, peer.name().clone());
        self.present.insert(prefix, Arc::new(peer));
        false
    }
}

impl Peers {
    /// Starts with our own presence, which is a peer like any other.
    pub(crate) fn new(dir: &Path, control: Arc<Control>, presence: &OwnPresence) -> Self {
        let peer = presence.peer();
        let mut table = PeerTable::default();
        table.present.insert(peer.prefix(), peer.clone());
        table.names.insert(peer.prefix(), peer.name().clone());
        Self {
            dir: dir.to_owned(),
            control,
            generation: AtomicU64::new(NO_GENERATION),
            table: RwLock::new(table),
        }
    }

    /// Name of a participant that is, or was, on this host.
    pub(crate) fn name_of(&self, prefix: &Prefix) -> Option<Arc<str>> {
        self.refresh();
        self.table.read().names.get(prefix).cloned()
    }

    /// Whether a participant is, or was, on this host.
    pub(crate) fn is_known(&self, prefix: &Prefix) -> bool {
        self.refresh();
        self.table.read().names.contains_key(prefix)
    }

    /// Records a participant whose sample arrived through shared memory. It may be gone before the
    /// next scan.
    pub(crate) fn remember(&self, prefix: &Prefix) {
        if !self.is_known(prefix) {
            self.table.write().names.entry(*prefix).or_insert_with(|| hex(prefix).into());
        }
    }

    /// The participants that are on this host now, including this one.
    pub(crate) fn present(&self) -> Vec<Arc<Peer>> {
        self.refresh();
        self.table.read().present.values().cloned().collect()
    }

    /// Rescans the directory if the generation has changed.
    fn refresh(&self) {
        let generation = self.control.generation();
        if self.generation.load(Ordering::Acquire) == generation {
            return;
        }
        if let Err(error) = self.scan() {
            tracing::warn!(%error, "cannot list participants on this host");
        }
        // A change after `generation` was read triggers another scan.
        self.generation.store(generation, Ordering::Release);
    }

    /// Updates the cache from the directory. Returns the files of participants that are dead.
    fn scan(&self) -> Result<Vec<PathBuf>, ShmError> {
        // Lock before listing, so that an older listing never overwrites another thread's newer
        // one.
        let mut table = self.table.write();
        let entries =
            std::fs::read_dir(&self.dir).map_err(|error| ShmError::io("list", &self.dir, error))?;

        let mut dead = Vec::new();
        let mut found = Vec::new();
        for entry in entries.flatten() {
            let name = entry.file_name();
            if let Some(prefix) = name.to_str().and_then(prefix_from_hex) {
                found.push((prefix, entry.path()));
            } else if name.to_str().is_some_and(|name| name.ends_with(".new"))
                && is_abandoned(&entry.path())
            {
                dead.push(entry.path());
            }
        }

        table.present.retain(|prefix, _| found.iter().any(|(listed, _)| listed == prefix));
        for (prefix, path) in found {
            let is_dead = table.record_file(prefix, &path);
            if is_dead {
                dead.push(path);
            }
        }
        Ok(dead)
    }

    /// Removes the files of killed participants, and returns those that this call removed. `None`
    /// if there were no dead ones.
    pub(crate) fn reap(&self) -> Option<Vec<Prefix>> {
        let dead = match self.scan() {
            Ok(dead) => dead,
            Err(error) => {
                tracing::warn!(%error, "cannot look for participants that were killed");
                return None;
            }
        };
        if dead.is_empty() {
            return None;
        }

        let mut removed = Vec::new();
        for path in &dead {
            tracing::debug!(path = %path.display(), "removing a killed participant");
            // Several processes may try at once. The one that succeeds reports the death.
            if std::fs::remove_file(path).is_err() {
                continue;
            }
            let name = path.file_name().and_then(|name| name.to_str());
            if let Some(prefix) = name.and_then(prefix_from_hex) {
                removed.push(prefix);
            }
        }

        let mut table = self.table.write();
        table.present.retain(|_, peer| !dead.iter().any(|path| path == peer.path()));
        drop(table);
        self.control.announce_change();
        Some(removed)
    }
}

/// Whether this is a draft whose creator died before publishing it.
fn is_abandoned(path: &Path) -> bool {
    let Ok(file) = std::fs::File::open(path) else { return false };
    let Ok(modified) = file.metadata().and_then(|meta| meta.modified()) else { return false };
    let is_old = modified.elapsed().is_ok_and(|age| age >= MIN_ABANDONED_AGE);
    is_old && flock(&file, FlockOperation::NonBlockingLockShared).is_ok()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    #[test]
    fn a_new_peer_is_found_despite_concurrent_scans() {
        let root = tempfile::tempdir().unwrap();
        let control = Arc::new(Control::join(root.path(), 0).unwrap());
        let presence = OwnPresence::create(control.dir(), [1; 12], "looks").unwrap();
        let peers = Peers::new(control.dir(), control.clone(), &presence);
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    while !over.load(Ordering::Relaxed) {
                        peers.reap();
                    }
                });
            }
            let mut missed = 0;
            for number in 0..2000u32 {
                let mut prefix = [2; 12];
                prefix[..4].copy_from_slice(&number.to_le_bytes());
                let come = OwnPresence::create(control.dir(), prefix, "comes").unwrap();
                control.bump_generation();
                peers.present();
                // An earlier scan may still be running.
                std::thread::sleep(std::time::Duration::from_micros(200));
                missed += u32::from(!peers.present().iter().any(|peer| peer.prefix() == prefix));
                drop(come);
            }
            over.store(true, Ordering::Relaxed);
            assert_eq!(missed, 0);
        });
    }
}
