//! An RPC client for the backup of one recorder's folder. It is not a member of the cluster.
//!
//! The folder alone may be incomplete: its recorder may lag behind the leader, and volumes of old
//! data may be on other recorders only. This client asks for both.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_store::volumes::{Item, ReadAt, RemoteFile, RemoteFiles, RemoteVolumes};
use tokio::runtime::{Builder, Runtime};

use crate::ClusterError;
use crate::identity::Identity;
use crate::raft::applied::AppliedState;
use crate::raft::files;
use crate::raft::files::CLUSTER_DIR;
use crate::rpc::{Handshaker, LastCorrection, Peer, Request, Response};
use crate::volumes::serve::MAX_READ_BYTES;

/// Connections to the recorder of a folder and to its peers. It fetches the volumes that only the
/// peers store.
pub struct BackupClient {
    runtime: Arc<Runtime>,
    /// This is `None` if the folder does not say where its recorder listens.
    own_recorder: Option<Peer>,
    peers: Vec<Arc<Peer>>,
    recording: PathBuf,
}

impl std::fmt::Debug for BackupClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupClient").finish_non_exhaustive()
    }
}

impl BackupClient {
    /// Returns a client for the recording in a folder, or `None` if that belongs to no cluster. The
    /// client connects on demand.
    ///
    /// # Errors
    /// The recorder's files cannot be read.
    pub fn of(recording: &Path, secret: &str) -> Result<Option<Self>, ClusterError> {
        let dir = recording.join(CLUSTER_DIR);
        let Some(identity) = Identity::read(&dir)? else {
            return Ok(None);
        };
        let applied_state: AppliedState =
            files::read(&dir.join(AppliedState::FILE))?.unwrap_or_default();

        let handshaker = Arc::new(Handshaker::client(&identity, secret));
        let own_recorder = identity
            .address
            .map(|address| Peer::new(address.to_string(), Some(identity.node), handshaker.clone()));
        let peers = applied_state
            .members
            .nodes()
            .filter(|(id, _)| **id != identity.node)
            .map(|(id, node)| Arc::new(Peer::new(node.addr.clone(), Some(*id), handshaker.clone())))
            .collect();

        let runtime =
            Builder::new_current_thread().enable_all().build().map_err(ClusterError::io(&dir))?;
        Ok(Some(Self {
            runtime: Arc::new(runtime),
            own_recorder,
            peers,
            recording: recording.to_owned(),
        }))
    }

    /// Returns once the recording's files have everything that the cluster has acknowledged.
    ///
    /// # Errors
    /// [`io::ErrorKind::ConnectionRefused`] if its recorder is not running,
    /// [`io::ErrorKind::ResourceBusy`] if that cannot catch up now, and others if it rejects this
    /// client.
    pub fn flush(&self) -> io::Result<()> {
        let own_recorder = self.own_recorder.as_ref().ok_or(io::ErrorKind::ConnectionRefused)?;
        match self.runtime.block_on(own_recorder.request(Request::Flush))? {
            Response::Failed { what } => Err(io::Error::new(io::ErrorKind::ResourceBusy, what)),
            _ => Ok(()),
        }
    }

    /// Returns the request for a copy of a volume that fits the folder's files as they are now.
    fn listing_request(&self, volume: u64) -> Result<impl Fn() -> Request, ClusterError> {
        let saved: Option<AppliedState> =
            files::read(&self.recording.join(CLUSTER_DIR).join(AppliedState::FILE))?;
        let status = self.own_recorder.as_ref().and_then(|own| self.runtime.block_on(own.status()));
        let saved_index = saved.map_or(0, |saved| saved.applied_index());
        let applied_index = status.map_or(0, |status| status.applied).max(saved_index);
        let exactly = Some(LastCorrection::of(&self.recording)?);
        Ok(move || Request::ListVolume { volume, applied_index, exactly })
    }

    /// Makes a file that `peer` has listed readable.
    fn remote_file(&self, peer: &Arc<Peer>, volume: u64, item: Item) -> RemoteFile {
        let Item { number, bytes, .. } = item;
        let path = format!("{}/volume {volume}/{number}", peer.address).into();
        let file =
            BackupFile { runtime: self.runtime.clone(), peer: peer.clone(), volume, number, bytes };
        RemoteFile { item, path, file: Arc::new(file) }
    }
}

impl RemoteVolumes for BackupClient {
    /// Returns the files of a volume from the first peer that has it.
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        let request = self.listing_request(volume).map_err(|error| error.to_string())?;
        let mut reasons = Vec::new();
        for peer in &self.peers {
            let reason = match self.runtime.block_on(peer.request(request())) {
                Ok(Response::VolumeFiles { items: Some(items), .. }) => {
                    let files = items.into_iter().map(|item| self.remote_file(peer, volume, item));
                    return Ok(Arc::new(files.collect()));
                }
                Ok(Response::Failed { what }) => what,
                Ok(_) => "it has no replica of the volume".to_owned(),
                Err(error) => error.to_string(),
            };
            reasons.push(format!("{}: {reason}", peer.address));
        }
        Err(format!("no recorder sends it ({})", reasons.join("; ")))
    }
}

/// A file of another recorder. Each read is an RPC.
struct BackupFile {
    runtime: Arc<Runtime>,
    peer: Arc<Peer>,
    volume: u64,
    /// The number by which the peer has listed the file.
    number: u64,
    bytes: u64,
}

impl std::fmt::Debug for BackupFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BackupFile {{ {}, file {} }}", self.peer.address, self.number)
    }
}

impl ReadAt for BackupFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn read_at(&self, into: &mut [u8], mut offset: u64) -> io::Result<()> {
        for piece in into.chunks_mut(MAX_READ_BYTES as usize) {
            let length = piece.len() as u64;
            let size = Some(self.bytes);
            let request =
                Request::Read { volume: self.volume, file: self.number, offset, length, size };
            match self.runtime.block_on(self.peer.exchange(request, Default::default()))? {
                (Response::Failed { what }, _) => return Err(io::Error::other(what)),
                (_, bytes) if bytes.len() == piece.len() => piece.copy_from_slice(&bytes),
                _ => return Err(io::ErrorKind::UnexpectedEof.into()),
            }
            offset += length;
        }
        Ok(())
    }
}
