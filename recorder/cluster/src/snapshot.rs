//! Snapshots: whole recordings, for followers that need purged entries or have damaged files.
//!
//! The sender hard-links its files into a folder and sends them. The receiver stages them beside its own recording, and installs
//! them before it next opens that: [`prepare`].

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_log::files::sync_dir;
use tidewire_store::activity::Work;
use tidewire_store::correction::last_position;
use tidewire_store::replication::while_closed;
use tidewire_store::volumes::{find_tier, has_more};
use tidewire_store::{Problem, Store, StoreError};
use tokio::task::{block_in_place, spawn_blocking};

use crate::ClusterError;
use crate::raft::applied::AppliedState;
use crate::raft::log::Log;
use crate::raft::{Vote, contained, files};
use crate::rpc::{Peer, Request, Response};

/// The folder of the cluster's state, inside a recording.
pub const DIR: &str = "cluster";

const CHUNK_BYTES: usize = 1 << 20;

/// Received bytes are synced in steps of this size.
const SYNC_BYTES: usize = 32 << 20;

/// Prefix of the folders of snapshots being sent.
const COPY: &str = "copy-";

/// The recording that a snapshot replaced, for as long as it may have the only copy of a volume.
pub const BEFORE: &str = "before";

const INCOMING: &str = "incoming";
const RECORDING: &str = "recording";
const READY: &str = "ready.json";

/// The replicated files and folders of a recording.
const PARTS: [&str; 7] =
    ["journal", "catalog.twl", "parts", "index", "volumes.json", ROLLUPS, "tidewire.json"];

/// Older releases refuse this file, and never ask to be healed.
const ROLLUPS: &str = "rollups.json";

/// Marks a snapshot that was received completely.
#[derive(Serialize, Deserialize)]
struct Ready {
    vote: Vote,
    saved: AppliedState,
    #[serde(default)]
    purpose: Purpose,
}

/// Why a snapshot is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// The receiver needs purged entries. Its own log is discarded.
    #[default]
    CatchUp,
    /// The receiver's files are damaged. Its log stays, since it has acknowledged those entries.
    Heal,
}

/// Known damage in the files that recorders send each other.
pub fn damage(store: &Store) -> Option<Problem> {
    let is_sent =
        |it: &Problem| PARTS.iter().any(|part| it.file.starts_with(store.dir().join(part)));
    store.damage().into_iter().find(is_sent)
}

/// Removes a folder when dropped.
struct RemoveOnDrop(PathBuf);

impl Drop for RemoveOnDrop {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Sends a snapshot. Returns the higher of both recorders' votes.
pub async fn send(
    peer: &Peer,
    store: &Arc<Store>,
    log: &Log,
    vote: Vote,
    saved: AppliedState,
    purpose: Purpose,
) -> io::Result<Vote> {
    // Without it the receiver would rebuild rollups, even those whose rows have expired. It is read before the rows.
    let rollups = fs::read(store.dir().join(ROLLUPS)).ok();
    match send_files(peer, store, log, vote, (saved.clone(), rollups), purpose).await {
        // An earlier release refuses that file.
        Err(error) if error.to_string().contains(&format!("{ROLLUPS:?} is no file")) => {
            send_files(peer, store, log, vote, (saved, None), purpose).await
        }
        sent => sent,
    }
}

async fn send_files(
    peer: &Peer,
    store: &Arc<Store>,
    log: &Log,
    vote: Vote,
    (mut saved, rollups): (AppliedState, Option<Vec<u8>>),
    purpose: Purpose,
) -> io::Result<Vote> {
    let check = || match block_in_place(|| damage(store)) {
        Some(problem) => Err(io::Error::other(format!("its own files are damaged: {problem}"))),
        None => Ok(()),
    };
    check()?;
    let began = Instant::now();
    let (own, number) = (vote, rand::random::<u64>() >> 11);
    let request = async |call, body| match peer.call(call, body).await? {
        Response::Accepted { vote } => Ok(vote),
        other => Err(other.into_error()),
    };
    let bytes = block_in_place(|| store.stats().bytes_on_disk);
    let vote = request(Request::BeginSnapshot { vote, number, bytes }, Bytes::new()).await?;
    if vote > own {
        return Ok(vote);
    }
    let dir = store.dir().join(DIR).join(format!("{COPY}{:016x}", rand::random::<u64>()));
    let copy = RemoveOnDrop(dir.clone());
    let source = store.clone();
    let copied = spawn_blocking(move || source.copy_to(&dir).map(|()| source.scrub())).await?;
    copied.map_err(|error| io::Error::other(error.to_string()))?;
    check()?;
    rollups.map_or(Ok(()), |rollups| fs::write(copy.0.join(ROLLUPS), rollups))?;
    saved.ahead = log.last().map_or(0, |last| last.index);
    let newest = block_in_place(|| contained::newest_volume(&copy.0, log, saved.applied_index()));
    saved.contained_volume = saved.contained_volume.max(newest.map_err(io::Error::other)?);
    let corrected =
        block_in_place(|| contained::newest_correction(&copy.0, log, saved.applied_index()));
    saved.contained_correction =
        corrected.map_err(io::Error::other)?.or(saved.contained_correction);
    for path in list(&copy.0)? {
        let name = path.strip_prefix(&copy.0).unwrap_or(&path).to_string_lossy().into_owned();
        let mut file = File::open(&path)?;
        loop {
            let mut chunk = Vec::new();
            block_in_place(|| (&mut file).take(CHUNK_BYTES as u64).read_to_end(&mut chunk))?;
            if chunk.is_empty() {
                break;
            }
            request(Request::SnapshotChunk { vote: own, number, file: name.clone() }, chunk.into())
                .await?;
        }
    }
    let end = Request::EndSnapshot { vote: own, number, saved: Box::new(saved), purpose };
    let vote = request(end, Bytes::new()).await?;
    store.activity().report(Work::Snapshot, began, bytes, format_args!("sent to {}", peer.address));
    Ok(vote)
}

/// All files under a folder.
fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => files.extend(list(&entry.path())?),
            false => files.push(entry.path()),
        }
    }
    Ok(files)
}

/// A snapshot that is being received.
pub struct Incoming {
    /// Of the sender.
    pub vote: Vote,
    /// Identifies the transfer.
    pub number: u64,
    dir: PathBuf,
    file: Option<(String, File)>,
    /// Bytes written since the last sync.
    unsynced: usize,
    /// It is complete, and survives being dropped.
    is_complete: bool,
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if !self.is_complete {
            // IMPORTANT: first, so that a partly removed snapshot never counts as complete.
            let _ = fs::remove_file(self.dir.join(READY));
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

impl Incoming {
    /// Creates the staging folder, in place of that of an incomplete snapshot.
    pub fn begin(cluster: &Path, vote: Vote, number: u64) -> io::Result<Self> {
        let dir = cluster.join(INCOMING);
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        fs::create_dir_all(dir.join(RECORDING).join("journal"))?;
        Ok(Self { vote, number, dir, file: None, unsynced: 0, is_complete: false })
    }

    /// Appends to a file. Chunks come in order, file after file.
    pub fn append(&mut self, name: String, bytes: &[u8]) -> io::Result<()> {
        if self.file.as_ref().is_none_or(|(file, _)| *file != name) {
            self.sync_file()?;
            let path = Path::new(&name);
            let mut parts = path.components();
            let is_own = parts.clone().all(|part| matches!(part, Component::Normal(_)))
                && parts
                    .next()
                    .is_some_and(|first| PARTS.iter().any(|own| first.as_os_str() == *own));
            if !is_own {
                return Err(io::Error::other(format!("{name:?} is not a file of a recording")));
            }
            let path = self.dir.join(RECORDING).join(path);
            if let Some(parent) = path.parent() {
                fs::create_dir_all(parent)?;
            }
            self.file = Some((name, File::create_new(path)?));
        }
        let Some((_, file)) = &mut self.file else { return Ok(()) };
        file.write_all(bytes)?;
        self.unsynced += bytes.len();
        if self.unsynced >= SYNC_BYTES {
            // Syncing a large file at once would make the sender time out.
            file.sync_data()?;
            self.unsynced = 0;
        }
        Ok(())
    }

    fn sync_file(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |(_, file)| file.sync_all())
    }

    /// Marks the snapshot as complete. It is installed when the recorder next opens its recording.
    pub fn end(mut self, saved: AppliedState, purpose: Purpose) -> io::Result<()> {
        self.sync_file()?;
        let recording = self.dir.join(RECORDING);
        // The existing file describes the rows that are being replaced.
        if let Ok(mut file) = File::create_new(recording.join(ROLLUPS)) {
            file.write_all(b"[]").and_then(|()| file.sync_all())?;
        }
        for part in fs::read_dir(&recording)? {
            let part = part?.path();
            if part.is_dir() {
                sync_dir(&part)?;
            }
        }
        sync_dir(&recording)?;
        files::write(&self.dir.join(READY), &Ready { vote: self.vote, saved, purpose })?;
        sync_dir(self.dir.parent().unwrap_or(Path::new(".")))?;
        self.is_complete = true;
        Ok(())
    }
}

/// Installs a received snapshot, if there is one. After a crash in between, the next call resumes.
pub fn prepare(recording: &Path) -> Result<(), ClusterError> {
    let cluster = recording.join(DIR);
    if !cluster.exists() {
        return Ok(());
    }
    while_closed(recording, || {
        // Snapshots that were being sent when the recorder ended.
        for old in fs::read_dir(&cluster).into_iter().flatten().flatten() {
            if old.file_name().to_string_lossy().starts_with(COPY) {
                fs::remove_dir_all(old.path()).map_err(ClusterError::io(&cluster))?;
            }
        }
        let incoming = cluster.join(INCOMING);
        if incoming.join(READY).exists() {
            install(recording, &cluster, &incoming)?;
            tracing::info!("installed a snapshot from another recorder, replacing all local files");
        } else if incoming.exists() {
            // The snapshot is incomplete.
            fs::remove_dir_all(&incoming).map_err(ClusterError::io(&incoming))?;
        }
        Ok(())
    })?
}

fn install(recording: &Path, cluster: &Path, incoming: &Path) -> Result<(), ClusterError> {
    let Some(ready) = files::read::<Ready>(&incoming.join(READY))? else { return Ok(()) };
    if let Some(tier) = find_tier(recording) {
        // The tier is no part of a snapshot, and lacks the deletions in the entries that are skipped.
        let own = files::read::<AppliedState>(&cluster.join(AppliedState::FILE)).ok().flatten();
        let applied = own.map(|own| own.applied_index());
        let misses_deletion =
            ready.purpose == Purpose::CatchUp && applied < Some(ready.saved.rollups_changed);
        // The entries between the snapshot's and its newest volume are skipped too, and are not known yet.
        let may_miss_deletion =
            applied.max(Some(ready.saved.applied_index())) < ready.saved.contained_volume;
        // No correction is applied again, so the objects fit only files that have had the same ones.
        let [own_correction, their_correction] =
            [recording, &incoming.join(RECORDING)].map(|dir| last_position(dir).ok().flatten());
        if misses_deletion || may_miss_deletion || own_correction != their_correction {
            tier.mark_outdated().map_err(io::Error::other).map_err(ClusterError::io(recording))?;
        }
    }
    let before = cluster.join(BEFORE);
    // After a crash in between, `before` already exists if it is needed.
    let has_more = match has_more(recording, &incoming.join(RECORDING)) {
        Err(StoreError::Damaged { .. }) if ready.purpose == Purpose::Heal => false,
        has_more => has_more?,
    };
    if !before.exists() && has_more {
        fs::create_dir(&before).map_err(ClusterError::io(&before))?;
    }
    let replace = || {
        for part in PARTS {
            let (new, old) = (incoming.join(RECORDING).join(part), recording.join(part));
            if new.exists() {
                let aside = before.join(part);
                if before.exists() && old.exists() && !aside.exists() && part != "journal" {
                    fs::rename(&old, aside)?;
                }
                match old.is_dir() {
                    true => fs::remove_dir_all(&old)?,
                    false if old.exists() => fs::remove_file(&old)?,
                    false => {}
                }
                fs::rename(&new, &old)?;
            }
        }
        sync_dir(recording)?;
        if ready.purpose == Purpose::CatchUp {
            // The log continues after the snapshot.
            let log = cluster.join("log");
            if log.exists() {
                fs::remove_dir_all(&log)?;
            }
            fs::write(cluster.join("committed"), "")?;
            if let Some(applied) = ready.saved.applied {
                files::write(&cluster.join("purged.json"), &applied)?;
            }
        }
        files::write(&cluster.join(AppliedState::FILE), &ready.saved)?;
        let vote = cluster.join("vote.json");
        let known = files::read::<Vote>(&vote).ok().flatten();
        if ready.purpose == Purpose::CatchUp && known.is_none_or(|known| known < ready.vote) {
            files::write(&vote, &ready.vote)?;
        }
        fs::remove_file(incoming.join(READY))?;
        // Otherwise the marker could reappear after a power failure, and the new log be discarded.
        sync_dir(incoming)?;
        fs::remove_dir_all(incoming)
    };
    replace().map_err(ClusterError::io(recording))
}
