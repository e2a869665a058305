//! Snapshots that a bridge uploads from a recording, or delivers to one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_bridge::{Failure, Inbox, Outbox, TopicTest};
use tidewire_capture::upload;
use tidewire_store::Store;

/// How far the snapshots are uploaded, in the folder of the bridge's log.
const PROGRESS_FILE: &str = "uploaded.json";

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
        let outbox = self.opened.get_or_insert_with(|| {
            let is_wanted = is_wanted.clone();
            let is_wanted = Box::new(move |topic: &str| is_wanted(topic));
            upload::Outbox::new(self.recording.clone(), self.progress_file.clone(), is_wanted)
        });
        Ok(outbox.next_chunk()?)
    }

    fn confirm(&mut self) -> Result<(), Failure> {
        Ok(self.opened.as_mut().map_or(Ok(()), upload::Outbox::confirm)?)
    }
}

pub struct SnapshotInbox {
    pub recording: PathBuf,
    /// Present if the recording is the bridge's own. Otherwise its recorder imports what is delivered.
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
