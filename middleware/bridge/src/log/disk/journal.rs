//! Makes the appends of many feeds durable with one sync.
//!
//! Each feed has files of its own, and syncing one costs the device a page and a commit of the file
//! system, however little is new in it. So a round of syncs copies the few new frames of all quiet
//! feeds to the *journal*, and syncs only that. Their own files are synced when the journal is
//! full, which then begins anew. After a power cut, [`replay`] writes the copies into them again.
//!
//! A copy names its place, and the bytes at a place never change. So a copy of an earlier pass that
//! is still readable does no harm.

use std::collections::{BTreeSet, HashMap};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tidewire_log::files::{OsFiles, if_exists, sync_parent};
use tidewire_log::{Layout, PREFIX_BYTES};

use super::folder::LogFolder;
use super::segments::segment_files;
use crate::Error;

const JOURNAL_FILE: &str = "journal";

const LAYOUT: Layout = Layout { lengths: 1..=1 << 20, uncounted: 0 };

/// Frames that are in a segment of a feed, and may not be on disk there.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FrameCopy {
    /// The first index of the segment.
    pub segment: u64,
    pub offset: u64,
    /// The index after the last entry.
    pub until: u64,
    pub frames: Vec<u8>,
}

impl FrameCopy {
    /// Appends the record of the journal that holds this copy.
    pub fn encode(&self, feed_key: &str, out: &mut Vec<u8>) {
        LAYOUT.put(out, |body| {
            for word in [self.segment, self.offset, self.until, feed_key.len() as u64] {
                body.extend_from_slice(&word.to_le_bytes());
            }
            body.extend_from_slice(feed_key.as_bytes());
            body.extend_from_slice(&self.frames);
        });
    }

    /// The feed's key and the copy in the body of a record.
    fn decode(mut body: &[u8]) -> Option<(&str, Self)> {
        let segment = take_word(&mut body)?;
        let offset = take_word(&mut body)?;
        let until = take_word(&mut body)?;
        let key_bytes = take_word(&mut body)?.try_into().ok()?;
        let (key, frames) = body.split_at_checked(key_bytes)?;
        Some((str::from_utf8(key).ok()?, Self { segment, offset, until, frames: frames.to_vec() }))
    }
}

fn take_word(bytes: &mut &[u8]) -> Option<u64> {
    let (word, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u64::from_le_bytes(*word))
}

pub struct SharedJournal {
    path: PathBuf,
    max_bytes: u64,
    /// The file is created for the first copy.
    file: Option<File>,
    /// Where the next record goes.
    len: u64,
}

impl SharedJournal {
    pub fn new(dir: &Path, max_bytes: u64) -> Self {
        Self { path: dir.join(JOURNAL_FILE), max_bytes, file: None, len: 0 }
    }

    /// Makes records durable. If that fails or they do not fit, the caller has to sync all feeds and
    /// [`rewind`](Self::rewind).
    pub fn commit(&mut self, records: &[u8]) -> io::Result<()> {
        let end = self.len + records.len() as u64;
        if end > self.max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(create(&self.path)?),
        };
        tidewire_log::write_over_zeros(file, self.len, records)?;
        file.sync_data()?;
        self.len = end;
        Ok(())
    }

    /// Begins anew. All feeds must have been synced.
    pub fn rewind(&mut self) {
        self.len = 0;
    }

    /// Removes the file. All feeds must have been synced.
    pub fn remove(&mut self) -> Result<(), Error> {
        self.file = None;
        self.rewind();
        if_exists(fs::remove_file(&self.path)).map(drop).map_err(Error::io("remove", &self.path))
    }
}

fn create(path: &Path) -> io::Result<File> {
    let file = File::create(path)?;
    sync_parent(&OsFiles, path)?;
    Ok(file)
}

/// Writes the copies that the last run has left into their segments, and removes the journal.
/// `saved_until` gives the index up to which the checkpoint in a feed's folder reaches.
pub fn replay(
    folder: &LogFolder,
    saved_until: impl Fn(&Path) -> Result<u64, Error>,
) -> Result<(), Error> {
    let path = folder.dir.join(JOURNAL_FILE);
    let Some(bytes) = if_exists(fs::read(&path)).map_err(Error::io("read", &path))? else {
        return Ok(());
    };

    let mut checkpoints = HashMap::new();
    let mut restored = BTreeSet::new();
    let mut rest = &bytes[..];
    while let Some(body) = LAYOUT.body(rest)
        && let Some((key, copy)) = FrameCopy::decode(body)
    {
        rest = &rest[PREFIX_BYTES + body.len()..];
        let dir = folder.feed_dir(key);
        if !checkpoints.contains_key(key) {
            checkpoints.insert(key, saved_until(&dir)?);
        }
        // IMPORTANT: entries before the checkpoint are on disk, and their segment may have been
        // compacted into another one of the same name.
        if copy.until > checkpoints[key] {
            let segment = segment_files(&dir).path(copy.segment);
            if_exists(restore(&segment, &copy)).map_err(Error::io("write", &segment))?;
            restored.insert(segment);
        }
    }

    for segment in &restored {
        let synced = File::open(segment).and_then(|file| file.sync_data());
        if_exists(synced).map_err(Error::io("write", segment))?;
    }
    fs::remove_file(&path)
        .and_then(|()| sync_parent(&OsFiles, &path))
        .map_err(Error::io("remove", &path))
}

fn restore(segment: &Path, copy: &FrameCopy) -> io::Result<()> {
    File::options().write(true).open(segment)?.write_all_at(&copy.frames, copy.offset)
}
