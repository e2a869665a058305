//! Writes the files of an arriving snapshot into a staging folder, beside the open recording.
//!
//! A marker file is written after all others are durable. The next start installs the snapshot only
//! if it finds that marker.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use tidewire_log::files::sync_dir;

use super::{
    INCOMING_DIR, Purpose, READY_FILE, RECORDING_DIR, REPLICATED_PARTS, ROLLUPS_FILE, Ready,
};
use crate::raft::applied::AppliedState;
use crate::raft::{Vote, files};

/// Received bytes are synced in steps of this size.
const SYNC_BYTES: usize = 32 << 20;

/// A snapshot that is being received.
pub struct IncomingSnapshot {
    sender_vote: Vote,
    /// Identifies the transfer.
    pub number: u64,
    dir: PathBuf,
    current_file: Option<IncomingFile>,
    unsynced_bytes: usize,
    /// Unless this is set, dropping the snapshot removes its files.
    is_complete: bool,
}

struct IncomingFile {
    /// The path within the recording.
    name: String,
    file: File,
}

impl Drop for IncomingSnapshot {
    fn drop(&mut self) {
        if !self.is_complete {
            // IMPORTANT: the marker goes first, so that a partly removed snapshot never counts as
            // complete.
            let _ = fs::remove_file(self.dir.join(READY_FILE));
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

impl IncomingSnapshot {
    /// Creates the staging folder, in place of that of an incomplete snapshot.
    pub fn begin(cluster_dir: &Path, vote: Vote, number: u64) -> io::Result<Self> {
        let dir = cluster_dir.join(INCOMING_DIR);
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        // They replace this recorder's own, also if the sender has no file in them.
        for folder in ["journal", "parts"] {
            fs::create_dir_all(dir.join(RECORDING_DIR).join(folder))?;
        }
        Ok(Self {
            sender_vote: vote,
            number,
            dir,
            current_file: None,
            unsynced_bytes: 0,
            is_complete: false,
        })
    }

    /// Appends to a file. Chunks come in order, file after file.
    pub fn append(&mut self, name: String, bytes: &[u8]) -> io::Result<()> {
        if self.current_file.as_ref().is_none_or(|current| current.name != name) {
            self.close_file()?;
            self.current_file = Some(self.create_file(name)?);
        }
        let Some(IncomingFile { file, .. }) = &mut self.current_file else { return Ok(()) };

        file.write_all(bytes)?;
        self.unsynced_bytes += bytes.len();
        if self.unsynced_bytes >= SYNC_BYTES {
            // Syncing a large file at once would make the sender time out.
            file.sync_data()?;
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    fn create_file(&self, name: String) -> io::Result<IncomingFile> {
        let path = Path::new(&name);
        if !is_within_recording(path) {
            return Err(io::Error::other(format!("{name:?} is not a file of a recording")));
        }

        let path = self.dir.join(RECORDING_DIR).join(path);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)?;
        }
        Ok(IncomingFile { name, file: File::create_new(path)? })
    }

    fn close_file(&mut self) -> io::Result<()> {
        if let Some(current) = self.current_file.take() {
            current.file.sync_all()?;
        }
        Ok(())
    }

    /// Marks the snapshot as complete. It is installed when the recorder next opens its recording.
    pub fn end(
        mut self,
        saved: AppliedState,
        purpose: Purpose,
        has_unapplied_entry: bool,
    ) -> io::Result<()> {
        self.close_file()?;
        let recording = self.dir.join(RECORDING_DIR);

        // This recorder's own file describes the rows that are being replaced. So if the sender had
        // none, an empty one takes its place.
        if let Ok(mut file) = File::create_new(recording.join(ROLLUPS_FILE)) {
            file.write_all(b"[]")?;
            file.sync_all()?;
        }

        for part in fs::read_dir(&recording)? {
            let part = part?.path();
            if part.is_dir() {
                sync_dir(&part)?;
            }
        }
        sync_dir(&recording)?;

        files::write(
            &self.dir.join(READY_FILE),
            &Ready { vote: self.sender_vote, saved, purpose, has_unapplied_entry },
        )?;
        sync_dir(self.dir.parent().unwrap_or(Path::new(".")))?;
        self.is_complete = true;
        Ok(())
    }
}

/// Whether a path that a peer has sent stays inside the replicated parts of a recording.
fn is_within_recording(path: &Path) -> bool {
    let only_descends = path.components().all(|part| matches!(part, Component::Normal(_)));
    only_descends && REPLICATED_PARTS.iter().any(|part| path.starts_with(part))
}
