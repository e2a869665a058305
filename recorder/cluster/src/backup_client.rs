//! A program that talks to the cluster of a recording without being a member: a backup.

use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::volumes::{Item, Lend, Loan, Loans, ReadAt};
use tokio::runtime::{Builder, Runtime};

use crate::ClusterError;
use crate::cluster::Identity;
use crate::link::{Answer, Call, Greeter, Peer, Tls};
use crate::raft::files;
use crate::raft::saved::Saved;
use crate::snapshot::DIR;
use crate::volumes::lend::MOST;

/// Connections to the recorder of a folder and to the others of its cluster. It lends the volumes that only those keep.
pub struct BackupClient {
    runtime: Arc<Runtime>,
    own: Option<Peer>,
    others: Vec<Arc<Peer>>,
    /// The entry of the log that a lender must have applied.
    reached: u64,
}

impl std::fmt::Debug for BackupClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupClient").finish_non_exhaustive()
    }
}

impl BackupClient {
    /// For the recording in a folder; `None` if it belongs to no cluster. It connects when it has to.
    ///
    /// # Errors
    /// The recorder's files cannot be read.
    pub fn of(recording: &Path, secret: &str) -> Result<Option<Self>, ClusterError> {
        let dir = recording.join(DIR);
        let Some(identity) = files::read::<Identity>(&dir.join(Identity::FILE))? else {
            return Ok(None);
        };
        let saved: Saved = files::read(&dir.join("applied.json"))?.unwrap_or_default();
        let greeter = Arc::new(Greeter {
            node: 0,
            name: "backup".into(),
            http: String::new(),
            cluster: Mutex::new(identity.cluster),
            secret: secret.to_owned(),
            tls: Tls::new(secret, false),
            moved: Mutex::default(),
            strangers: Mutex::default(),
        });
        let peer = |address: String, node| Peer::new(address, Some(node), greeter.clone());
        let others = saved.members.nodes().filter(|(node, _)| **node != identity.node);
        let runtime = Builder::new_current_thread().enable_all().build();
        Ok(Some(Self {
            runtime: runtime.map_err(ClusterError::io(&dir))?.into(),
            own: identity.address.map(|address| peer(address.to_string(), identity.node)),
            others: others.map(|(node, it)| peer(it.addr.clone(), *node).into()).collect(),
            reached: saved.applied.map_or(0, |id| id.index),
        }))
    }

    /// Returns once the recording's files have everything that the cluster has acknowledged.
    ///
    /// # Errors
    /// [`io::ErrorKind::ConnectionRefused`] if its recorder does not run, [`io::ErrorKind::ResourceBusy`] if that cannot catch up
    /// now, and others if it does not let this client in.
    pub fn flush(&self) -> io::Result<()> {
        let own = self.own.as_ref().ok_or(io::ErrorKind::ConnectionRefused)?;
        match self.runtime.block_on(own.call(Call::Flush, Bytes::new()))? {
            Answer::Failed { what } => Err(io::Error::new(io::ErrorKind::ResourceBusy, what)),
            _ => Ok(()),
        }
    }
}

impl Lend for BackupClient {
    fn borrow(&self, volume: u64) -> Result<Loans, String> {
        let mut reasons = Vec::new();
        for peer in &self.others {
            let call = Call::Lend { volume, reached: self.reached };
            let reason = match self.runtime.block_on(peer.call(call, Bytes::new())) {
                Ok(Answer::Lent { items: Some(items), .. }) => {
                    let loan = |item: Item| {
                        let path =
                            format!("{}/volume {volume}/{}", peer.address, item.number).into();
                        let (runtime, peer) = (self.runtime.clone(), peer.clone());
                        let file = Remote {
                            runtime,
                            peer,
                            volume,
                            number: item.number,
                            bytes: item.bytes,
                        };
                        Loan { item, path, file: Arc::new(file) }
                    };
                    return Ok(Arc::new(items.into_iter().map(loan).collect()));
                }
                Ok(Answer::Failed { what }) => what,
                Ok(_) => "it does not keep it".to_owned(),
                Err(error) => error.to_string(),
            };
            reasons.push(format!("{}: {reason}", peer.address));
        }
        Err(format!("no recorder sends it ({})", reasons.join("; ")))
    }
}

/// A file of another recorder.
struct Remote {
    runtime: Arc<Runtime>,
    peer: Arc<Peer>,
    volume: u64,
    number: u64,
    bytes: u64,
}

impl std::fmt::Debug for Remote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Remote {{ {}, file {} }}", self.peer.address, self.number)
    }
}

impl ReadAt for Remote {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn read_at(&self, into: &mut [u8], mut offset: u64) -> io::Result<()> {
        for piece in into.chunks_mut(MOST as usize) {
            let length = piece.len() as u64;
            let call = Call::Read { volume: self.volume, file: self.number, offset, length };
            match self.runtime.block_on(self.peer.ask(call, Bytes::new()))? {
                (Answer::Failed { what }, _) => return Err(io::Error::other(what)),
                (_, bytes) if bytes.len() == piece.len() => piece.copy_from_slice(&bytes),
                _ => return Err(io::ErrorKind::UnexpectedEof.into()),
            }
            offset += length;
        }
        Ok(())
    }
}
