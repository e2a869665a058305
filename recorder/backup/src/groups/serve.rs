//! A recorder's side of the backup of a sharded cluster: it takes a checkpoint, and serves its
//! files.
//!
//! A *checkpoint* is a consistent set of the recording's files. They are held open, so they stay
//! readable if compaction removes them. Each connection has a thread and a checkpoint of its own.

use std::io::{self, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use tempfile::TempDir;
use tidewire_store::checkpoint::{
    Checkpoint, Companion, DataFile, OpenFile, RELEASED_COMPANIONS, verify_other_files,
};
use tidewire_store::correction::last_position;
use tidewire_store::replication::shards::{GroupId, Service, Shards};
use tidewire_store::replication::{ReplicaVolumes, ReplicatedLog, Replication};
use tidewire_store::volumes::ReadAt;
use tidewire_store::{Store, StoreError};

use super::protocol::{Entry, Listing, Request, Response, configure, receive, send};
use crate::BackupError;
use crate::backup::offloaded;
use crate::manifest::CHUNK_BYTES;
use crate::upload::FileKey;

/// Why a request has failed. The backup gets the message.
#[derive(Debug, thiserror::Error)]
enum ServeError {
    #[error("it is stopping")]
    Stopping,
    #[error("the request is invalid")]
    InvalidRequest,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Backup(#[from] BackupError),
}

/// A file of the checkpoint.
struct ServedFile {
    /// The open file, until it is closed.
    handle: Option<Arc<dyn ReadAt>>,
    /// The index entry of a data file, which is needed to verify it.
    data_file: Option<DataFile>,
}

/// An open checkpoint.
#[derive(Default)]
struct BackupSession {
    dir: PathBuf,
    /// The files, in the order of the listing that the backup has got.
    files: Vec<ServedFile>,
    /// The files before this one are closed, which frees the disk space of removed ones.
    first_open: usize,
    /// This folder has the checkpoint's copy of the index, and is removed with the session.
    _scratch: Option<TempDir>,
}

/// Serves checkpoints with the companions that version 0.1 had.
#[doc(hidden)]
pub fn serve_checkpoints(store: &Arc<Store>) {
    serve_checkpoints_with(store, RELEASED_COMPANIONS.to_vec());
}

/// Lets a backup on any machine of the cluster read the store's files and the `companions`, which
/// are those of other crates. It does nothing outside a cluster.
pub fn serve_checkpoints_with(store: &Arc<Store>, companions: Vec<Companion>) {
    let Some(shards) = store.replicated_log().and_then(|log| log.shards()) else {
        return;
    };
    let store = Arc::downgrade(store);
    let accept = move |stream: TcpStream| {
        let store = store.clone();
        let companions = companions.clone();
        // Any failure ends the connection, which the backup reports.
        let _ = std::thread::Builder::new()
            .name("backup".into())
            .spawn(move || serve(&store, &companions, &stream));
    };
    shards.accept(Service::Checkpoints, Box::new(accept));
}

/// Answers requests until the connection ends.
fn serve(store: &Weak<Store>, companions: &[Companion], mut stream: &TcpStream) -> io::Result<()> {
    configure(stream)?;
    let mut session = BackupSession::default();
    loop {
        let mut payload = Vec::new();
        let response = match receive(stream)? {
            Request::Open { group, version } => session.open(store, companions, group, version),
            Request::Verify { file } => Ok(Response::Damage(session.damage(file))),
            Request::Read { file, offset, length } => match session.read(file, offset, length) {
                Ok(read) => {
                    payload = read;
                    Ok(Response::Bytes)
                }
                Err(error) => Err(error),
            },
            Request::KeepAlive => Ok(Response::Alive),
        };
        send(stream, &response.unwrap_or_else(|error| Response::Failed(error.to_string())))?;
        stream.write_all(&payload)?;
    }
}

/// Applies all that the group has committed, or returns why it cannot.
fn catch_up(log: &dyn ReplicatedLog) -> Option<String> {
    if let Some(error) = log.error() {
        return Some(error);
    }
    log.catch_up();
    let applied = log.applied_index();
    let behind = log.entries_behind();
    let has_caught_up = log.wait_for(applied + behind);
    if has_caught_up { None } else { Some("it lags behind the leader".to_owned()) }
}

/// Takes a checkpoint while the shard map has this version. Returns `None` if it has another.
fn checkpoint_at_version(
    store: &Store,
    companions: &[Companion],
    shards: &dyn Shards,
    group: GroupId,
    version: u64,
    scratch: &Path,
) -> Result<Option<Checkpoint>, StoreError> {
    let is_copied = |_: &DataFile| false;
    let mut taken = None;
    let is_current = shards.at_version(group, version, &mut || {
        taken = Some(
            store
                .sync()
                .and_then(|_| Checkpoint::take_with(store.dir(), scratch, companions, &is_copied)),
        );
    });
    if is_current { taken.transpose() } else { Ok(None) }
}

impl BackupSession {
    /// Takes a checkpoint in place of any earlier one, and lists its files.
    fn open(
        &mut self,
        store: &Weak<Store>,
        companions: &[Companion],
        group: GroupId,
        version: u64,
    ) -> Result<Response, ServeError> {
        let store = store.upgrade().ok_or(ServeError::Stopping)?;
        let Replication { log, volumes, .. } = store.replication().ok_or(ServeError::Stopping)?;
        let shards = log.shards().ok_or(ServeError::Stopping)?;
        let lag = catch_up(&*log);
        let scratch = tempfile::tempdir()?;
        let correction = last_position(store.dir())?;
        let checkpoint =
            checkpoint_at_version(&store, companions, &*shards, group, version, scratch.path())?;
        let Some(checkpoint) = checkpoint else { return Ok(Response::OtherVersion) };

        let dir = store.dir().to_owned();
        let mut listing = Listing {
            lag,
            damage: verify_other_files(&dir)?.iter().map(ToString::to_string).collect(),
            source: std::path::absolute(&dir)?.display().to_string(),
            volumes: offloaded(&checkpoint).collect(),
            files: Vec::new(),
        };
        *self = Self { dir, _scratch: Some(scratch), ..Self::default() };
        for (data_file, open) in checkpoint.data {
            if let Some(open) = open {
                listing.files.push(self.add_local_file(open, Some(data_file))?);
            }
        }
        for open in checkpoint.files {
            listing.files.push(self.add_local_file(open, None)?);
        }
        for &volume in &listing.volumes {
            listing.files.extend(self.add_volume(&*volumes, volume)?);
        }

        // IMPORTANT: a move that began since the checkpoint may have taken rows out of those
        // volumes, so the version is checked again.
        log.catch_up();
        let is_current = shards.at_version(group, version, &mut || {});
        // The same goes for a correction, which the volumes would have and the checkpoint lack.
        let is_corrected = !listing.volumes.is_empty() && last_position(store.dir())? != correction;
        Ok(if is_current && !is_corrected {
            Response::Opened(listing)
        } else {
            Response::OtherVersion
        })
    }

    /// Serves a file of the recording's folder, and returns its entry for the listing.
    fn add_local_file(&mut self, open: OpenFile, data_file: Option<DataFile>) -> io::Result<Entry> {
        let FileKey { name, version } = if data_file.is_some() {
            FileKey::of_data_file(open.name, &open.file.metadata()?)
        } else {
            FileKey::unversioned(open.name)
        };
        self.files.push(ServedFile { handle: Some(Arc::new(open.file)), data_file });
        Ok(Entry { name, bytes: open.len, version, volume: None })
    }

    /// Serves the files of an offloaded volume, from this recorder's tier or else from its peers.
    fn add_volume(
        &mut self,
        volumes: &dyn ReplicaVolumes,
        volume: u64,
    ) -> Result<Vec<Entry>, ServeError> {
        let files = match volumes.tier().filter(|tier| tier.holds(volume)) {
            Some(tier) => tier.borrow_once(volume),
            None => volumes.open_remote_volume(volume).map_err(|error| error.to_string()),
        };
        let files = files.map_err(|what| BackupError::Volume { volume, what })?;

        let mut entries = Vec::new();
        for (index, remote) in files.iter().enumerate() {
            let FileKey { name, version } = FileKey::of_volume_file(volume, index, remote);
            entries.push(Entry {
                name,
                bytes: remote.file.size()?,
                version,
                volume: Some((volume, remote.item.clone())),
            });
            self.files.push(ServedFile { handle: Some(remote.file.clone()), data_file: None });
        }
        Ok(entries)
    }

    /// Verifies a data file, and returns its first problem.
    fn damage(&self, index: usize) -> Option<String> {
        let data_file = self.files.get(index)?.data_file.as_ref()?;
        data_file.verify(&self.dir).first().map(ToString::to_string)
    }

    /// Reads from a file, and closes all earlier ones.
    fn read(&mut self, index: usize, offset: u64, length: u64) -> Result<Vec<u8>, ServeError> {
        if length > CHUNK_BYTES {
            return Err(ServeError::InvalidRequest);
        }
        let file = self.files.get(index).ok_or(ServeError::InvalidRequest)?;
        let handle = file.handle.clone().ok_or(ServeError::InvalidRequest)?;

        // The file is open, so its index is not below `first_open`.
        for earlier in &mut self.files[self.first_open..index] {
            earlier.handle = None;
        }
        self.first_open = index;

        let mut bytes = vec![0; length as usize];
        handle.read_at(&mut bytes, offset)?;
        Ok(bytes)
    }
}
