//! An RPC client for backups, which is not a member of the cluster.

use std::io;
use std::path::Path;
use std::sync::Arc;

use tidewire_store::volumes::{Item, ReadAt, RemoteFile, RemoteFiles, RemoteVolumes};
use tokio::runtime::{Builder, Runtime};

use crate::ClusterError;
use crate::identity::Identity;
use crate::raft::applied::AppliedState;
use crate::raft::files;
use crate::rpc::{Handshaker, Peer, Request, Response};
use crate::snapshot::DIR;
use crate::volumes::serve::MAX_READ_BYTES;

/// Connections to the recorder of a folder and to its peers. It fetches the volumes that only the peers store.
pub struct BackupClient {
    runtime: Arc<Runtime>,
    own: Option<Peer>,
    others: Vec<Arc<Peer>>,
    /// The log index that a peer must have applied to serve a volume.
    applied_index: u64,
}

impl std::fmt::Debug for BackupClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupClient").finish_non_exhaustive()
    }
}

impl BackupClient {
    /// A client for the recording in a folder; `None` if that belongs to no cluster. It connects on demand.
    ///
    /// # Errors
    /// The recorder's files cannot be read.
    pub fn of(recording: &Path, secret: &str) -> Result<Option<Self>, ClusterError> {
        let dir = recording.join(DIR);
        let Some(identity) = files::read::<Identity>(&dir.join(Identity::FILE))? else {
            return Ok(None);
        };
        let saved: AppliedState = files::read(&dir.join(AppliedState::FILE))?.unwrap_or_default();
        let handshaker = Arc::new(Handshaker::client(&identity, secret));
        let peer = |address: String, node| Peer::new(address, Some(node), handshaker.clone());
        let others = saved.members.nodes().filter(|(node, _)| **node != identity.node);
        let runtime = Builder::new_current_thread().enable_all().build();
        Ok(Some(Self {
            runtime: runtime.map_err(ClusterError::io(&dir))?.into(),
            own: identity.address.map(|address| peer(address.to_string(), identity.node)),
            others: others.map(|(node, it)| peer(it.addr.clone(), *node).into()).collect(),
            applied_index: saved.applied_index(),
        }))
    }

    /// Returns once the recording's files have everything that the cluster has acknowledged.
    ///
    /// # Errors
    /// [`io::ErrorKind::ConnectionRefused`] if its recorder is not running, [`io::ErrorKind::ResourceBusy`] if that cannot catch up
    /// now, and others if it rejects this client.
    pub fn flush(&self) -> io::Result<()> {
        let own = self.own.as_ref().ok_or(io::ErrorKind::ConnectionRefused)?;
        match self.runtime.block_on(own.request(Request::Flush))? {
            Response::Failed { what } => Err(io::Error::new(io::ErrorKind::ResourceBusy, what)),
            _ => Ok(()),
        }
    }
}

impl RemoteVolumes for BackupClient {
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        let mut reasons = Vec::new();
        for peer in &self.others {
            let call = Request::ListVolume { volume, applied_index: self.applied_index };
            let reason = match self.runtime.block_on(peer.request(call)) {
                Ok(Response::VolumeFiles { items: Some(items), .. }) => {
                    let loan = |item: Item| {
                        let Item { number, bytes, .. } = item;
                        let path = format!("{}/volume {volume}/{number}", peer.address).into();
                        let (runtime, peer) = (self.runtime.clone(), peer.clone());
                        let file = BackupFile { runtime, peer, volume, number, bytes };
                        RemoteFile { item, path, file: Arc::new(file) }
                    };
                    return Ok(Arc::new(items.into_iter().map(loan).collect()));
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

/// A file of another recorder.
struct BackupFile {
    runtime: Arc<Runtime>,
    peer: Arc<Peer>,
    volume: u64,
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
            let call = Request::Read { volume: self.volume, file: self.number, offset, length };
            match self.runtime.block_on(self.peer.exchange(call, Default::default()))? {
                (Response::Failed { what }, _) => return Err(io::Error::other(what)),
                (_, bytes) if bytes.len() == piece.len() => piece.copy_from_slice(&bytes),
                _ => return Err(io::ErrorKind::UnexpectedEof.into()),
            }
            offset += length;
        }
        Ok(())
    }
}
