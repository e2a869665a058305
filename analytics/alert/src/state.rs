//! The state file, which keeps alerts across restarts, so that no notification is repeated or lost.
//!
//! It is one JSON object, [`SavedAlertState`]. The members with a default may be missing from
//! the file of an earlier release. In a cluster, all members but `own` are in the Raft log too.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_log::files::{OsFiles, sync_parent};

use crate::alert_state::ActiveAlert;
use crate::error::AlertError;
use crate::evaluator::{RuleReport, WatchedSeries};
use crate::notification::Notification;
use crate::rules::LabelMatcher;

/// The contents of the state file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SavedAlertState {
    /// Alerts that are pending or firing.
    pub alerts: Vec<ActiveAlert>,
    /// Notifications that receivers have not taken yet, by each receiver's key.
    pub waiting: BTreeMap<String, Vec<Notification>>,
    /// The keys of the receivers that know these alerts. Earlier releases did not list them.
    #[serde(default)]
    pub receivers: Option<Vec<String>>,
    /// The `match` that each of them has had, by its key.
    #[serde(default)]
    pub matchers: BTreeMap<String, LabelMatcher>,
    /// The series of each rule.
    #[serde(default)]
    pub series: BTreeMap<String, WatchedSeries>,
    /// Notifications that wait for the end of a silence.
    #[serde(default)]
    pub withheld: Vec<Notification>,
    /// The alerts that have fired or ended lately, the newest first.
    #[serde(default)]
    pub history: VecDeque<Notification>,
    /// Another group of the cluster has notified the receivers of these alerts.
    #[serde(default)]
    pub is_sent_by_others: bool,
    #[serde(default)]
    pub report: LeaderReport,
    #[serde(default)]
    pub own: OwnAlerts,
}

/// What a leader tells its followers, so that each of them shows the same troubles.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct LeaderReport {
    /// The rules that it evaluates, by their names.
    pub rules: BTreeMap<String, RuleReport>,
    /// Why deliveries fail, by each receiver's key.
    pub receivers: BTreeMap<String, String>,
}

/// What a recorder sends whether it leads or not: tests, and that it has no leader.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct OwnAlerts {
    pub alerts: Vec<ActiveAlert>,
    pub waiting: BTreeMap<String, Vec<Notification>>,
}

pub(crate) struct StateFile {
    path: PathBuf,
    /// The last write failed, and that has been logged.
    failed: bool,
}

impl StateFile {
    /// Opens the file and reads its contents, if it exists.
    pub fn open(path: &Path) -> Result<(Self, SavedAlertState), AlertError> {
        let unusable = |reason: String| AlertError::State { path: path.to_owned(), reason };
        let saved = match fs::read(path) {
            Ok(text) => {
                serde_json::from_slice(&text).map_err(|error| unusable(error.to_string()))?
            }
            Err(error) if error.kind() == ErrorKind::NotFound => SavedAlertState::default(),
            Err(error) => return Err(unusable(error.to_string())),
        };
        Ok((Self::at(path), saved))
    }

    /// A file whose contents will be replaced unread.
    pub fn at(path: &Path) -> Self {
        Self { path: path.to_owned(), failed: false }
    }

    /// Rewrites the file. A failure does not stop alerting.
    pub fn save(&mut self, saved: &SavedAlertState) {
        let written = self.write(saved);
        if let Err(error) = &written
            && !self.failed
        {
            let path = self.path.display();
            tracing::warn!(%path, %error, "alert state will not survive a restart");
        }
        self.failed = written.is_err();
    }

    /// Replaces the file atomically.
    fn write(&self, saved: &SavedAlertState) -> std::io::Result<()> {
        let mut temporary = self.path.clone().into_os_string();
        temporary.push(".new");
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        file.write_all(&serde_json::to_vec(saved)?)?;

        // The data must be on disk before the rename, or a power cut could leave an empty file.
        file.sync_data()?;
        fs::rename(&temporary, &self.path)?;
        sync_parent(&OsFiles, &self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_saved_is_there_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("alerts.json");
        let (mut file, saved) = StateFile::open(&path).unwrap();
        assert_eq!(saved, SavedAlertState::default());
        let waiting = BTreeMap::from([("hook".to_owned(), vec![Notification::default()])]);
        let saved = SavedAlertState { waiting, ..SavedAlertState::default() };
        file.save(&saved);
        assert_eq!(StateFile::open(&path).unwrap().1, saved);
        fs::write(&path, "{}x").unwrap();
        let error = StateFile::open(&path).err().unwrap().to_string();
        assert!(error.contains("alerts.json") && error.contains("delete this one"), "{error}");
    }
}
