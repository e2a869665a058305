//! Sends this recorder's recording to a peer, as a snapshot.
//!
//! The store keeps running meanwhile. Its files are hard-linked into a temporary folder and sent
//! from there, so they may contain later entries than the snapshot's [`AppliedState`] says.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use tidewire_store::Store;
use tidewire_store::activity::Work;
use tokio::task::{block_in_place, spawn_blocking};

use super::{Purpose, ROLLUPS_FILE, ScratchFolder, damage};
use crate::ClusterError;
use crate::identity::random_id;
use crate::raft::applied::AppliedState;
use crate::raft::files::CLUSTER_DIR;
use crate::raft::log::RaftLog;
use crate::raft::{Vote, contained};
use crate::rpc::{Peer, Request, Response};

/// One request carries at most this much of a file.
const CHUNK_BYTES: usize = 1 << 20;

/// Sends a snapshot. Returns the higher of both recorders' votes.
pub async fn send(
    peer: &Peer,
    store: &Arc<Store>,
    log: &RaftLog,
    vote: Vote,
    state: AppliedState,
    purpose: Purpose,
) -> io::Result<Vote> {
    // Without this file the receiver would rebuild rollups, even those whose rows have expired. It
    // is read before the rows.
    let rollups = fs::read(store.dir().join(ROLLUPS_FILE)).ok();
    let sender = SnapshotSender { peer, store, log, vote, purpose };
    match sender.transfer(state.clone(), rollups).await {
        Err(error) if is_refusal_of_rollups(&error) => sender.transfer(state, None).await,
        result => result,
    }
}

/// Whether an earlier release has refused [`ROLLUPS_FILE`]. It tells so only by this wording, which
/// differs from that of this release.
fn is_refusal_of_rollups(error: &io::Error) -> bool {
    error.to_string().contains(&format!("{ROLLUPS_FILE:?} is no file"))
}

struct SnapshotSender<'a> {
    peer: &'a Peer,
    store: &'a Arc<Store>,
    log: &'a RaftLog,
    vote: Vote,
    purpose: Purpose,
}

impl SnapshotSender<'_> {
    /// Makes one attempt. `rollups` is the content of [`ROLLUPS_FILE`], if that is to be sent.
    async fn transfer(
        &self,
        mut state: AppliedState,
        rollups: Option<Vec<u8>>,
    ) -> io::Result<Vote> {
        let &Self { peer, store, vote, purpose, .. } = self;
        self.require_undamaged()?;

        let began = Instant::now();
        let number = random_id();
        let bytes = block_in_place(|| store.stats().bytes_on_disk);
        let peer_vote =
            self.call(Request::BeginSnapshot { vote, number, bytes }, Bytes::new()).await?;
        if peer_vote > vote {
            return Ok(peer_vote);
        }

        let copy = self.copy_recording().await?;
        let copy_dir = copy.path();
        if let Some(rollups) = rollups {
            fs::write(copy_dir.join(ROLLUPS_FILE), rollups)?;
        }
        block_in_place(|| self.note_later_entries(copy_dir, &mut state))
            .map_err(io::Error::other)?;
        for path in list_files(copy_dir)? {
            self.send_file(number, copy_dir, &path).await?;
        }

        let end = Request::EndSnapshot { vote, number, saved: Box::new(state), purpose };
        let peer_vote = self.call(end, Bytes::new()).await?;
        store.activity().report(
            Work::Snapshot,
            began,
            bytes,
            format_args!("sent to {}", peer.address),
        );
        Ok(peer_vote)
    }

    fn require_undamaged(&self) -> io::Result<()> {
        match block_in_place(|| damage(self.store)) {
            Some(problem) => Err(io::Error::other(format!("its own files are damaged: {problem}"))),
            None => Ok(()),
        }
    }

    /// Links the recording's files into a new folder. It then scrubs them, so that no damage
    /// spreads.
    async fn copy_recording(&self) -> io::Result<ScratchFolder> {
        let copy = ScratchFolder::new(&self.store.dir().join(CLUSTER_DIR));
        let dir = copy.path().to_owned();

        let store = self.store.clone();
        let copy_and_scrub = move || {
            store.copy_to(&dir).map_err(|error| io::Error::other(error.to_string()))?;
            store.scrub();
            io::Result::Ok(())
        };
        spawn_blocking(copy_and_scrub).await??;
        self.require_undamaged()?;
        Ok(copy)
    }

    /// Notes in `state` what the copied files may contain beyond its applied index. The receiver
    /// cannot find that out, since it may lack those entries.
    fn note_later_entries(
        &self,
        copy_dir: &Path,
        state: &mut AppliedState,
    ) -> Result<(), ClusterError> {
        state.ahead = self.log.last_index();
        contained::note_contained(copy_dir, self.log, state)
    }

    async fn send_file(&self, number: u64, copy_dir: &Path, path: &Path) -> io::Result<()> {
        let name = path.strip_prefix(copy_dir).unwrap_or(path).to_string_lossy().into_owned();
        let mut file = File::open(path)?;
        loop {
            let mut chunk = Vec::new();
            block_in_place(|| (&mut file).take(CHUNK_BYTES as u64).read_to_end(&mut chunk))?;
            if chunk.is_empty() {
                return Ok(());
            }
            let request = Request::SnapshotChunk { vote: self.vote, number, file: name.clone() };
            self.call(request, chunk.into()).await?;
        }
    }

    /// Sends one request, and returns the vote in the response.
    async fn call(&self, request: Request, body: Bytes) -> io::Result<Vote> {
        match self.peer.call(request, body).await? {
            Response::Accepted { vote } => Ok(vote),
            other => Err(other.into_error()),
        }
    }
}

/// All files under a folder.
fn list_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            files.extend(list_files(&entry.path())?);
        } else {
            files.push(entry.path());
        }
    }
    Ok(files)
}
