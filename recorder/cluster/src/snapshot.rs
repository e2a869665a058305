//! Whole recordings for those who missed too much of the log.
//!
//! The sender links its files into a folder and sends them. The receiver keeps them beside its own recording, and takes
//! them over before it opens that the next time: [`prepare`].

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidewire_log::files::sync_dir;
use tidewire_store::agree::while_closed;
use tidewire_store::volumes::has_more;
use tidewire_store::{Problem, Store, StoreError};
use tokio::task::{block_in_place, spawn_blocking};

use crate::ClusterError;
use crate::link::{Answer, Call, Peer};
use crate::raft::log::Log;
use crate::raft::saved::Saved;
use crate::raft::{Vote, files};

/// What a recorder remembers of its cluster, inside its recording.
pub const DIR: &str = "cluster";

/// Bytes that are sent at once.
const PIECE: usize = 1 << 20;

/// So many bytes that came wait for the disk together.
const LOOSE: usize = 32 << 20;

/// Folders of what is being sent.
const COPY: &str = "copy-";

/// What a recorder had before it got all files of another one, as long as it may be the only one that has some of it.
pub const BEFORE: &str = "before";

const INCOMING: &str = "incoming";
const RECORDING: &str = "recording";
const READY: &str = "ready.json";

/// What a recording consists of, as far as the cluster keeps it alike.
const PARTS: [&str; 7] =
    ["journal", "catalog.twl", "parts", "index", "volumes.json", ROLLUPS, "tidewire.json"];

/// Older releases refuse this file, and never ask to be healed.
const ROLLUPS: &str = "rollups.json";

/// A recording that has come whole.
#[derive(Serialize, Deserialize)]
struct Ready {
    vote: Vote,
    saved: Saved,
    #[serde(default)]
    purpose: Purpose,
}

/// Why a recording is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// The receiver has missed too much of the log. Its own log goes.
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

/// Removes a folder in the end.
struct Gone(PathBuf);

impl Drop for Gone {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Sends a recording that has everything up to some entry. Returns the highest vote of both.
pub async fn send(
    peer: &Peer,
    store: &Arc<Store>,
    log: &Log,
    vote: Vote,
    saved: Saved,
    purpose: Purpose,
) -> io::Result<Vote> {
    // Without it the other would build rollups again, also those whose rows have expired. It is read before the rows.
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
    (mut saved, rollups): (Saved, Option<Vec<u8>>),
    purpose: Purpose,
) -> io::Result<Vote> {
    let check = || match block_in_place(|| damage(store)) {
        Some(problem) => Err(io::Error::other(format!("its own files are damaged: {problem}"))),
        None => Ok(()),
    };
    check()?;
    let (own, number) = (vote, rand::random::<u64>() >> 11);
    let ask = async |call, body| match peer.call(call, body).await? {
        Answer::Taken { vote } => Ok(vote),
        Answer::Failed { what } => Err(io::Error::other(what)),
        other => Err(io::Error::other(format!("an answer that does not fit: {other:?}"))),
    };
    let bytes = block_in_place(|| store.stats().bytes_on_disk);
    let vote = ask(Call::Begin { vote, number, bytes }, Bytes::new()).await?;
    if vote > own {
        return Ok(vote);
    }
    let dir = store.dir().join(DIR).join(format!("{COPY}{:016x}", rand::random::<u64>()));
    let copy = Gone(dir.clone());
    let source = store.clone();
    let copied = spawn_blocking(move || source.copy_to(&dir).map(|()| source.scrub())).await?;
    copied.map_err(|error| io::Error::other(error.to_string()))?;
    check()?;
    rollups.map_or(Ok(()), |rollups| fs::write(copy.0.join(ROLLUPS), rollups))?;
    saved.ahead = log.last().map_or(0, |last| last.index);
    for path in list(&copy.0)? {
        let name = path.strip_prefix(&copy.0).unwrap_or(&path).to_string_lossy().into_owned();
        let mut file = File::open(&path)?;
        loop {
            let mut piece = Vec::new();
            block_in_place(|| (&mut file).take(PIECE as u64).read_to_end(&mut piece))?;
            if piece.is_empty() {
                break;
            }
            ask(Call::Piece { vote: own, number, file: name.clone() }, piece.into()).await?;
        }
    }
    ask(Call::End { vote: own, number, saved: Box::new(saved), purpose }, Bytes::new()).await
}

/// All files in a folder and those in it.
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

/// A recording that comes.
pub struct Incoming {
    /// Of the sender.
    pub vote: Vote,
    /// Tells it from others.
    pub number: u64,
    dir: PathBuf,
    file: Option<(String, File)>,
    /// Bytes that nobody has waited for yet.
    loose: usize,
    /// It is ready, and stays.
    whole: bool,
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if !self.whole {
            // IMPORTANT: first, so that a part never counts as a recording.
            let _ = fs::remove_file(self.dir.join(READY));
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

impl Incoming {
    /// Makes room for one in a cluster's folder. An earlier one that did not come whole goes.
    pub fn begin(cluster: &Path, vote: Vote, number: u64) -> io::Result<Self> {
        let dir = cluster.join(INCOMING);
        if dir.exists() {
            fs::remove_dir_all(&dir)?;
        }
        fs::create_dir_all(dir.join(RECORDING).join("journal"))?;
        Ok(Self { vote, number, dir, file: None, loose: 0, whole: false })
    }

    /// Takes bytes of a file. They come in order, file after file.
    pub fn take(&mut self, name: String, bytes: &[u8]) -> io::Result<()> {
        if self.file.as_ref().is_none_or(|(file, _)| *file != name) {
            self.settle()?;
            let path = Path::new(&name);
            let mut parts = path.components();
            let is_own = parts.clone().all(|part| matches!(part, Component::Normal(_)))
                && parts
                    .next()
                    .is_some_and(|first| PARTS.iter().any(|own| first.as_os_str() == *own));
            if !is_own {
                return Err(io::Error::other(format!("{name:?} is no file of a recording")));
            }
            let path = self.dir.join(RECORDING).join(path);
            if let Some(parent) = path.parent() {
                fs::create_dir_all(parent)?;
            }
            self.file = Some((name, File::create_new(path)?));
        }
        let Some((_, file)) = &mut self.file else { return Ok(()) };
        file.write_all(bytes)?;
        self.loose += bytes.len();
        if self.loose >= LOOSE {
            // All at once, a large file would make the sender give up.
            file.sync_data()?;
            self.loose = 0;
        }
        Ok(())
    }

    fn settle(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |(_, file)| file.sync_all())
    }

    /// All is there: it takes the place of the old one when the recorder opens its recording the next time.
    pub fn end(mut self, saved: Saved, purpose: Purpose) -> io::Result<()> {
        self.settle()?;
        let recording = self.dir.join(RECORDING);
        // The one that is here speaks of the files that are replaced.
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
        self.whole = true;
        Ok(())
    }
}

/// Takes over a recording that has come from another recorder, if there is one. A crash in between does not matter:
/// then this goes on.
pub fn prepare(recording: &Path) -> Result<(), ClusterError> {
    let cluster = recording.join(DIR);
    if !cluster.exists() {
        return Ok(());
    }
    while_closed(recording, || {
        // What was being sent when the recorder ended.
        for old in fs::read_dir(&cluster).into_iter().flatten().flatten() {
            if old.file_name().to_string_lossy().starts_with(COPY) {
                fs::remove_dir_all(old.path()).map_err(ClusterError::io(&cluster))?;
            }
        }
        let incoming = cluster.join(INCOMING);
        if incoming.join(READY).exists() {
            take_over(recording, &cluster, &incoming)?;
            tracing::info!("all files were replaced by those of another recorder");
        } else if incoming.exists() {
            // They did not come whole.
            fs::remove_dir_all(&incoming).map_err(ClusterError::io(&incoming))?;
        }
        Ok(())
    })?
}

fn take_over(recording: &Path, cluster: &Path, incoming: &Path) -> Result<(), ClusterError> {
    let Some(ready) = files::read::<Ready>(&incoming.join(READY))? else { return Ok(()) };
    let before = cluster.join(BEFORE);
    // After a crash in between, it is known by then.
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
            // The log goes on behind it.
            let log = cluster.join("log");
            if log.exists() {
                fs::remove_dir_all(&log)?;
            }
            fs::write(cluster.join("committed"), "")?;
            if let Some(applied) = ready.saved.applied {
                files::write(&cluster.join("purged.json"), &applied)?;
            }
        }
        files::write(&cluster.join("applied.json"), &ready.saved)?;
        let vote = cluster.join("vote.json");
        let known = files::read::<Vote>(&vote).ok().flatten();
        if ready.purpose == Purpose::CatchUp && known.is_none_or(|known| known < ready.vote) {
            files::write(&vote, &ready.vote)?;
        }
        fs::remove_file(incoming.join(READY))?;
        // Or it could come back with the machine's power, and the log go.
        sync_dir(incoming)?;
        fs::remove_dir_all(incoming)
    };
    replace().map_err(ClusterError::io(recording))
}
