//! Snapshots that a bridge uploads from a recording, or delivers to one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_bridge::{Failure, Inbox, Outbox, Routes};
use tidewire_capture::upload;
use tidewire_qos::names::ROS_GRAPH;
use tidewire_store::Store;

/// How far the snapshots are uploaded, in the folder of the bridge's log.
const PROGRESS_FILE: &str = "uploaded.json";

pub struct SnapshotOutbox(upload::Outbox);

impl SnapshotOutbox {
    pub fn new(recording: PathBuf, log_dir: &Path, routes: Arc<Routes>) -> Self {
        let is_wanted = move |topic: &str| topic != ROS_GRAPH && !routes.is_sent_in_full(topic);
        Self(upload::Outbox::new(recording, log_dir.join(PROGRESS_FILE), Box::new(is_wanted)))
    }
}

impl Outbox for SnapshotOutbox {
    fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        Ok(self.0.next_chunk()?)
    }

    fn confirm(&mut self) -> Result<(), Failure> {
        Ok(self.0.confirm()?)
    }
}

pub struct SnapshotInbox {
    pub recording: PathBuf,
    /// Present if the recording is the bridge's own. Otherwise its recorder imports what is delivered.
    pub own_store: Option<Arc<Store>>,
    pub routes: Arc<Routes>,
}

impl Inbox for SnapshotInbox {
    fn store(&mut self, site: &str, chunk: &[u8]) -> Result<(), Failure> {
        upload::deliver(&self.recording, site, chunk, &|topic| {
            self.routes.local_name(site, topic)
        })?;
        if let Some(store) = &self.own_store {
            upload::import(store)?;
        }
        Ok(())
    }
}
