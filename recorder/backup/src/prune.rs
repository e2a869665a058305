//! Removes old backups, and the chunks that no other backup has.
//!
//! A backup is a manifest that lists *chunks* of file content, which backups share. A running
//! backup relies on chunks that no manifest lists yet, so a prune works only while none runs.

use std::collections::{BTreeMap, HashSet};

use jiff::Timestamp;

use crate::lock::{LockHolder, RepositoryLock};
use crate::owner::histories;
use crate::policy::{PruneCandidate, PrunePolicy};
use crate::repository::{CHUNKS, chunk_object, manifest_name};
use crate::{Backup, BackupError, Progress, Repository, id};

/// A chunk's name is a SHA-256 in hexadecimal.
const CHUNK_NAME_BYTES: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PruneReport {
    /// The names of backups, the oldest first.
    pub kept: Vec<String>,
    pub removed: Vec<String>,
    /// The [recording](Backup::owner) of each of them.
    pub owners: BTreeMap<String, String>,
    /// The size of the chunks that no kept backup has.
    pub freed_bytes: u64,
}

/// What a prune is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PruneStage {
    AwaitingBackup,
    Removing(Progress),
}

struct PrunePlan {
    report: PruneReport,
    /// The name and the length of each chunk to remove.
    unused_chunks: Vec<(String, u64)>,
}

impl Repository {
    /// What [`Self::prune`] would do now.
    ///
    /// # Errors
    /// The repository or a manifest cannot be read.
    pub fn plan_prune(&self, policy: &PrunePolicy) -> Result<PruneReport, BackupError> {
        Ok(self.plan(policy)?.report)
    }

    /// Removes the backups that a policy does not keep. It waits for backups that are running.
    ///
    /// # Errors
    /// The repository or a manifest cannot be read, or an object cannot be removed. Every backup
    /// that is still listed is whole.
    pub fn prune(
        &self,
        policy: &PrunePolicy,
        progress: &mut dyn FnMut(PruneStage),
    ) -> Result<PruneReport, BackupError> {
        // A wrong address is reported before anything is written there.
        self.plan(policy)?;
        loop {
            self.await_unlocked(LockHolder::Backup, &mut || progress(PruneStage::AwaitingBackup))?;
            let pruned = self.locked(LockHolder::Prune, |lock| {
                // A backup that has begun meanwhile comes first.
                if !self.locks(LockHolder::Backup)?.is_empty() {
                    return Ok(None);
                }
                self.carry_out(self.plan(policy)?, lock, progress).map(Some)
            })?;
            if let Some(report) = pruned {
                return Ok(report);
            }
        }
    }

    fn plan(&self, policy: &PrunePolicy) -> Result<PrunePlan, BackupError> {
        let ids = self.ids()?;
        if ids.is_empty() {
            return Err(BackupError::NotFound { place: self.address().to_owned(), id: None });
        }

        // The policy applies to each recording separately, and takes its backups newest first.
        let mut report = PruneReport::default();
        for history in histories(ids.iter().rev().map(|id| self.read(id)))? {
            let candidates: Vec<PruneCandidate> = history.0.iter().map(candidate).collect();
            for (backup, stays) in history.0.iter().zip(policy.keeps(&candidates)) {
                let stays = stays || history.ends_branch(backup);
                let list = if stays { &mut report.kept } else { &mut report.removed };
                list.push(backup.id.clone());
                report.owners.insert(backup.id.clone(), backup.owner());
            }
        }
        report.kept.sort();
        report.removed.sort();

        let unused_chunks = self.chunks_outside(&report.kept)?;
        report.freed_bytes = unused_chunks.iter().map(|(_, bytes)| bytes).sum();
        Ok(PrunePlan { report, unused_chunks })
    }

    /// The chunks that none of these backups has, including what interrupted ones have left.
    fn chunks_outside(&self, ids: &[String]) -> Result<Vec<(String, u64)>, BackupError> {
        let mut used = HashSet::new();
        for id in ids {
            used.extend(self.read(id)?.all_files().flat_map(|file| file.chunks.iter().cloned()));
        }
        let mut chunks = self.storage.list(CHUNKS)?;
        chunks.retain(|(name, _)| is_chunk(name) && !used.contains(name));
        Ok(chunks)
    }

    fn carry_out(
        &self,
        plan: PrunePlan,
        lock: &RepositoryLock<'_>,
        progress: &mut dyn FnMut(PruneStage),
    ) -> Result<PruneReport, BackupError> {
        // IMPORTANT: manifests first, so that no listed backup lacks a chunk after an interruption.
        for id in &plan.report.removed {
            self.storage.remove(&manifest_name(id))?;
        }

        let mut removed = Progress { done: 0, total: plan.report.freed_bytes };
        for (name, bytes) in &plan.unused_chunks {
            // If this prune has hung, a backup may have begun that uses the chunk.
            lock.check()?;
            self.storage.remove(&chunk_object(name))?;
            removed.done += bytes;
            progress(PruneStage::Removing(removed));
        }
        Ok(plan.report)
    }
}

fn candidate(backup: &Backup) -> PruneCandidate {
    // After a backup with a wrong clock, the names of all later ones are wrong too.
    let clock = backup.clock.and_then(|seconds| Timestamp::from_second(seconds).ok());
    let time = clock.or_else(|| id::time_of(&backup.id)).unwrap_or_default();
    PruneCandidate {
        time,
        is_intact: backup.damage.is_empty(),
        has_all_groups: !backup.groups.is_empty(),
    }
}

/// Whether an object is a chunk, or the temporary file of one. Anything else is not ours to remove.
fn is_chunk(name: &str) -> bool {
    let digest = name.strip_suffix(".tmp").unwrap_or(name);
    digest.len() == CHUNK_NAME_BYTES && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
}
