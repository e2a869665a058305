//! Connects a bridge with the snapshots of recordings.
//!
//! A snapshot is the stretch of samples that a recorder in snapshot mode has written on a trigger.
//! The bridge carries it to another site in opaque chunks, which `tidewire_capture` makes and
//! reads.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_bridge::{Failure, Inbox, Outbox, TopicTest};
use tidewire_capture::upload;
use tidewire_store::Store;

use crate::base::edition;

/// This file in the folder of the bridge's log says how far the snapshots are uploaded.
const PROGRESS_FILE: &str = "uploaded.json";

/// Supplies the snapshots of the recording that `upload_from` names.
pub struct SnapshotOutbox {
    recording: PathBuf,
    progress_file: PathBuf,
    /// It is opened once the bridge has told which topics it wants.
    opened: Option<upload::Outbox>,
}

impl SnapshotOutbox {
    pub fn new(recording: PathBuf, log_dir: &Path) -> Self {
        Self { recording, progress_file: log_dir.join(PROGRESS_FILE), opened: None }
    }
}

impl Outbox for SnapshotOutbox {
    fn next_chunk(&mut self, is_wanted: &TopicTest) -> Result<Option<Vec<u8>>, Failure> {
        let outbox = match &mut self.opened {
            Some(outbox) => outbox,
            unopened => {
                let tier = edition::current().tier_access(&self.recording)?;
                let is_wanted = is_wanted.clone();
                let is_wanted = Box::new(move |topic: &str| is_wanted(topic));
                let recording = self.recording.clone();
                let outbox = upload::Outbox::new(recording, self.progress_file.clone(), is_wanted);
                unopened.insert(outbox.with_tier(tier))
            }
        };
        Ok(outbox.next_chunk()?)
    }

    fn confirm(&mut self) -> Result<(), Failure> {
        if let Some(outbox) = &mut self.opened {
            outbox.confirm()?;
        }
        Ok(())
    }
}

/// Adds the snapshots of other sites to the recording that `upload_to` names.
pub struct SnapshotInbox {
    pub recording: PathBuf,
    /// The open store, if the bridge itself writes the recording. Otherwise the recorder that
    /// writes it imports what is delivered.
    pub own_store: Option<Arc<Store>>,
}

impl Inbox for SnapshotInbox {
    fn store(
        &mut self,
        site: &str,
        chunk: &[u8],
        local_name: &dyn Fn(&str) -> String,
    ) -> Result<(), Failure> {
        upload::deliver(&self.recording, site, chunk, local_name)?;
        if let Some(store) = &self.own_store {
            upload::import(store)?;
        }
        Ok(())
    }
}
