//! Whose backup is it? A repository may hold those of many recordings, which may have the same
//! path, and a recording may have been moved or restored between two of its backups.

use std::path::Path;

use tidewire_store::backup_times::BackupTimes;
use tidewire_store::identity::RecordingIdentity;
use tidewire_store::manifest::MANIFEST;
use tidewire_store::replication::shards::Share;

use crate::{Backup, BackupError, Repository};

impl Backup {
    /// Notes that this is a backup of the recording in `dir`.
    pub(crate) fn with_owner(mut self, dir: &Path) -> Result<Self, BackupError> {
        let mut recording = RecordingIdentity::read(dir)?;
        // One group's share cannot stand for another's.
        if self.groups.is_empty() && Share::lacks(dir).is_some() {
            recording.cluster = None;
        }
        self.recording = Some(recording);
        self.restored_from = BackupTimes::read(dir).restored_from;
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname");
        self.host = host.ok().map(|name| name.trim().to_owned());
        Ok(self)
    }

    /// The id of its recording, unless the files that tell are damaged.
    pub fn recording_id(&self) -> Option<&str> {
        Some(&self.recording.as_ref()?.id)
    }

    /// Its recording, for people: `/data/plant on amber`.
    pub fn owner(&self) -> String {
        match &self.host {
            Some(host) => format!("{} on {host}", self.source),
            None => self.source.clone(),
        }
    }

    pub fn is_of(&self, recording: &RecordingIdentity) -> bool {
        self.recording.as_ref().is_some_and(|own| own.is_same_recording(recording))
    }

    fn has_same_recording(&self, other: &Self) -> bool {
        match (&self.recording, &other.recording) {
            (Some(own), Some(other)) => own.is_same_recording(other),
            (None, None) => self.source == other.source,
            _ => false,
        }
    }

    /// The backup without its lists of files, which are large.
    fn into_summary(mut self) -> Self {
        self.files = Vec::new();
        self.volumes = Vec::new();
        self.groups =
            self.groups.into_iter().map(|(name, share)| (name, share.into_summary())).collect();
        self
    }
}

/// The backups of one recording, the newest first. There is at least one.
pub(crate) struct History(pub Vec<Backup>);

impl History {
    pub fn latest(&self) -> &Backup {
        &self.0[0]
    }

    /// Whether this is the last backup of a folder that has gone on after another was restored from
    /// it, as for a test. It has rows that no backup of the restored folder has.
    pub fn ends_branch(&self, backup: &Backup) -> bool {
        let last_of_folder =
            self.0.iter().find(|other| other.restored_from == backup.restored_from);
        let mut bases = self.0.iter().filter_map(|other| other.restored_from.as_ref());
        last_of_folder.is_some_and(|last| last.id == backup.id)
            && bases.all(|base| *base < backup.id)
    }
}

/// Sorts backups, which come newest first, by their recordings.
pub(crate) fn histories(
    backups: impl Iterator<Item = Result<Backup, BackupError>>,
) -> Result<Vec<History>, BackupError> {
    let mut histories: Vec<History> = Vec::new();
    for backup in backups {
        let backup = backup?.into_summary();
        let is_its_history = |history: &&mut History| {
            history.0.iter().any(|known| known.has_same_recording(&backup))
        };
        match histories.iter_mut().find(is_its_history) {
            Some(history) => history.0.push(backup),
            None => histories.push(History(vec![backup])),
        }
    }
    Ok(histories)
}

impl Repository {
    /// The latest backup of a recording, or else that of the only recording that has backups here.
    ///
    /// # Errors
    /// There is none, several recordings have some, or the latest manifest is damaged.
    pub fn find_latest(&self, wanted: Option<&RecordingIdentity>) -> Result<Backup, BackupError> {
        // If the latest is damaged, an older one must not stand in for it unasked.
        self.find(None)?;
        let ids = self.ids()?;
        let readable = ids.iter().rev().map(|id| self.read(id));
        let histories =
            histories(readable.filter(|read| !matches!(read, Err(BackupError::Damaged { .. }))))?;

        let is_wanted = |backup: &Backup| wanted.is_some_and(|wanted| backup.is_of(wanted));
        let own = histories.iter().find(|history| history.0.iter().any(is_wanted));
        match (own, &histories[..]) {
            (Some(history), _) | (None, [history]) => self.read(&history.latest().id),
            _ => Err(BackupError::SeveralRecordings {
                place: self.address().to_owned(),
                latest: histories.iter().map(|history| describe(history.latest())).collect(),
            }),
        }
    }

    /// The identity in the files of a backup that an earlier release has made.
    pub(crate) fn identity_in_files(&self, backup: &Backup) -> Option<RecordingIdentity> {
        // Of several groups, the share of the folder that was backed up has that folder's identity.
        let own_share = backup.groups.values().find(|share| share.source.ends_with(&backup.source));
        let mut files = own_share.unwrap_or(backup).all_files();
        let manifest = files.find(|file| file.name == MANIFEST)?;
        let bytes = self.read_chunk(manifest.chunks.first()?).ok()?;
        Some(RecordingIdentity::of(&serde_json::from_slice(bytes.as_ref()).ok()?))
    }
}

fn describe(backup: &Backup) -> String {
    format!("--id {} for {}", backup.id, backup.owner())
}
