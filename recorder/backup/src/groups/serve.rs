//! A recorder's side of a backup: it takes a checkpoint, and serves its files.

use std::error::Error;
use std::io::{self, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use tempfile::TempDir;
use tidewire_store::Store;
use tidewire_store::checkpoint::{Checkpoint, DataFile, OpenFile, verify_other_files};
use tidewire_store::replication::Replicator;
use tidewire_store::replication::shards::{GroupId, Service};
use tidewire_store::volumes::ReadAt;

use super::protocol::{Entry, Listing, Request, Response, prepare, receive, send};
use crate::BackupError;
use crate::backup::{data_version, offloaded, volume_file};
use crate::manifest::CHUNK_BYTES;

type Failure = Box<dyn Error>;

/// A file until it is closed, and its index entry if it is a data file.
type ServedFile = (Option<Arc<dyn ReadAt>>, Option<DataFile>);

/// An open checkpoint.
#[derive(Default)]
struct Session {
    dir: PathBuf,
    /// In the order of the listing.
    files: Vec<ServedFile>,
    /// The files before this one are closed, which frees the disk space of removed ones.
    closed: usize,
    /// Has the copy of the index.
    _scratch: Option<TempDir>,
}

/// Lets a backup on any machine of the cluster read this recorder's files. It does nothing outside a cluster.
pub fn serve_checkpoints(store: &Arc<Store>) {
    let Some(shards) = store.replicator().and_then(|replicator| replicator.shards()) else {
        return;
    };
    let store = Arc::downgrade(store);
    let accept = move |stream: TcpStream| {
        let store = store.clone();
        // The client reports a connection that ends.
        let _ =
            std::thread::Builder::new().name("backup".into()).spawn(move || serve(&store, &stream));
    };
    shards.accept(Service::Checkpoints, Box::new(accept));
}

fn serve(store: &Weak<Store>, mut stream: &TcpStream) -> io::Result<()> {
    prepare(stream)?;
    let mut session = Session::default();
    loop {
        let mut bytes = Vec::new();
        let response = match receive(stream)? {
            Request::Open { group, version } => session.open(store, group, version),
            Request::Verify { file } => Ok(Response::Damage(session.damage(file))),
            Request::Read { file, offset, length } => {
                session.read(file, offset, length).map(|read| {
                    bytes = read;
                    Response::Bytes
                })
            }
            Request::KeepAlive => Ok(Response::Alive),
        };
        send(stream, &response.unwrap_or_else(|error| Response::Failed(error.to_string())))?;
        stream.write_all(&bytes)?;
    }
}

/// Applies all that the group has committed, or returns why it cannot.
fn catch_up(replicator: &dyn Replicator) -> Option<String> {
    if let Some(trouble) = replicator.trouble() {
        return Some(trouble);
    }
    replicator.catch_up();
    let applied = replicator.reached();
    let behind = replicator.members().iter().find(|it| it.here).map_or(0, |it| it.behind);
    (!replicator.wait_for(applied + behind)).then(|| "it lags behind the leader".to_owned())
}

impl Session {
    fn open(
        &mut self,
        store: &Weak<Store>,
        group: GroupId,
        version: u64,
    ) -> Result<Response, Failure> {
        let store = store.upgrade().ok_or("it is stopping")?;
        let replicator = store.replicator().ok_or("it is stopping")?;
        let shards = replicator.shards().ok_or("it is stopping")?;
        let (lag, dir) = (catch_up(&*replicator), store.dir().to_owned());
        let (scratch, mut taken) = (tempfile::tempdir()?, None);
        let is_current = shards.at_version(group, version, &mut || {
            let take = || Checkpoint::take(&dir, scratch.path(), &|_| false);
            taken = Some(store.sync().and_then(|_| take()));
        });
        let Some(checkpoint) = taken.filter(|_| is_current).transpose()? else {
            return Ok(Response::OtherVersion);
        };
        let damage = verify_other_files(&dir)?.iter().map(ToString::to_string).collect();
        let source = std::path::absolute(&dir)?.display().to_string();
        let volumes = offloaded(&checkpoint).collect();
        let mut listing = Listing { source, lag, damage, volumes, files: Vec::new() };
        *self = Self { dir, _scratch: Some(scratch), ..Self::default() };
        let data = checkpoint.data.into_iter().filter_map(|(data, open)| Some((open?, Some(data))));
        for (open, data) in data.chain(checkpoint.files.into_iter().map(|open| (open, None))) {
            let OpenFile { name, file, len } = open;
            let version =
                if data.is_some() { data_version(&file.metadata()?) } else { String::new() };
            listing.files.push(Entry { name, bytes: len, version, volume: None });
            self.files.push((Some(Arc::new(file)), data));
        }
        for &volume in &listing.volumes {
            let files = match replicator.tier().filter(|tier| tier.holds(volume)) {
                Some(tier) => tier.borrow_once(volume),
                None => Replicator::borrow(&*replicator, volume),
            };
            let files = files.map_err(|what| BackupError::Volume { volume, what })?;
            for (number, remote) in files.iter().enumerate() {
                let (name, version) = volume_file(volume, number, remote);
                let (bytes, volume) = (remote.file.size()?, Some((volume, remote.item.clone())));
                listing.files.push(Entry { name, bytes, version, volume });
                self.files.push((Some(remote.file.clone()), None));
            }
        }
        // IMPORTANT: a move that began since the checkpoint may have taken rows out of those volumes.
        replicator.catch_up();
        let is_current = shards.at_version(group, version, &mut || {});
        Ok(if is_current { Response::Opened(listing) } else { Response::OtherVersion })
    }

    fn damage(&self, file: usize) -> Option<String> {
        let data = self.files.get(file)?.1.as_ref()?;
        data.verify(&self.dir).first().map(ToString::to_string)
    }

    fn read(&mut self, file: usize, offset: u64, length: u64) -> Result<Vec<u8>, Failure> {
        let open = self.files.get(file).and_then(|(open, _)| open.clone());
        let open = open.filter(|_| length <= CHUNK_BYTES).ok_or("the request is invalid")?;
        self.files[self.closed..file].iter_mut().for_each(|(open, _)| *open = None);
        self.closed = file;
        let mut bytes = vec![0; length as usize];
        open.read_at(&mut bytes, offset)?;
        Ok(bytes)
    }
}
