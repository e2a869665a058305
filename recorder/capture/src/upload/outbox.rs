//! The sending side of an upload: cuts the finished snapshots of a recording into chunks.
//!
//! A *chunk* has samples of one topic, and an empty chunk ends a snapshot. The bridge takes a
//! chunk, queues it durably and then *confirms* it. Only then does the *cursor* move on, which a
//! file keeps across restarts. So a crash can repeat a chunk, but cannot skip one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use tidewire_log::files::{OsFiles, if_exists, make_root, replace_via};
use tidewire_store::volumes::TierAccess;
use tidewire_store::{StoreReader, json};

use super::chunk::{Chunk, ChunkHeader};
use super::error::UploadError;
use super::topic_stream::{StreamPosition, TopicStream};
use crate::snapshots::{Snapshot, list};

/// How far the upload has come. Snapshots are uploaded in the order of their list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Cursor {
    /// The id of the snapshot that is being uploaded, or that was uploaded last.
    snapshot: String,
    /// Whether that snapshot has no more chunks.
    is_done: bool,
    /// The index of the next chunk.
    chunk: u64,
    /// The number of the snapshot's topics that are done, with the smallest topic first.
    topic: usize,
    /// Where the current topic continues, or `None` at its start.
    position: Option<StreamPosition>,
}

/// A chunk that was handed out, and the cursor after it.
struct UnconfirmedChunk {
    bytes: Vec<u8>,
    cursor: Cursor,
}

/// Tells whether a file has changed, without reading it.
#[derive(PartialEq, Eq)]
struct FileVersion {
    len: u64,
    modified: SystemTime,
}

impl FileVersion {
    fn read(path: &Path) -> io::Result<Self> {
        let metadata = fs::metadata(path)?;
        Ok(Self { len: metadata.len(), modified: metadata.modified()? })
    }
}

/// The snapshots of a recording that are not uploaded yet. Another process may write the recording,
/// or create it later.
pub struct Outbox {
    recording: PathBuf,
    tier: TierAccess,
    cursor_file: PathBuf,
    wanted: Box<dyn Fn(&str) -> bool + Send>,
    /// The finished snapshots that were taken at this site.
    snapshots: Vec<Snapshot>,
    /// The version of the list from which `snapshots` were read.
    list_version: Option<FileVersion>,
    /// The cursor after the last confirmed chunk. It is `None` until its file has been read.
    cursor: Option<Cursor>,
    /// A view of the recording that has all of the cursor's snapshot.
    reader: Option<StoreReader>,
    /// The remaining samples of the cursor's topic.
    stream: Option<TopicStream>,
    unconfirmed: Option<UnconfirmedChunk>,
}

impl Outbox {
    /// `wanted` selects topics by their names on the bus. Nothing is read yet.
    pub fn new(
        recording: PathBuf,
        cursor_file: PathBuf,
        wanted: Box<dyn Fn(&str) -> bool + Send>,
    ) -> Self {
        Self {
            recording,
            tier: TierAccess::default(),
            cursor_file,
            wanted,
            snapshots: Vec::new(),
            list_version: None,
            cursor: None,
            reader: None,
            stream: None,
            unconfirmed: None,
        }
    }

    /// Also uploads the samples that the recording has moved to a tier.
    pub fn with_tier(self, tier: TierAccess) -> Self {
        Self { tier, ..self }
    }

    /// The next chunk, of about 1 MiB or one sample, and the same one until [`Self::confirm`]. If
    /// there is none, the call costs one `stat`.
    ///
    /// # Errors
    /// The recording or the cursor cannot be read now.
    pub fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, UploadError> {
        if self.unconfirmed.is_none() {
            match self.prepare() {
                Ok(chunk) => self.unconfirmed = chunk,
                Err(error) => {
                    // The stream may be ahead of the cursor, so the next call opens it anew.
                    self.close_recording();
                    return Err(error);
                }
            }
        }
        Ok(self.unconfirmed.as_ref().map(|chunk| chunk.bytes.clone()))
    }

    /// Moves past the chunk that [`Self::next_chunk`] has returned, also for later processes.
    ///
    /// # Errors
    /// The cursor cannot be saved. The chunk stays the next one.
    pub fn confirm(&mut self) -> Result<(), UploadError> {
        let Some(chunk) = &self.unconfirmed else { return Ok(()) };
        save_cursor(&self.cursor_file, &chunk.cursor)?;
        if chunk.cursor.is_done {
            let Cursor { snapshot, chunk: chunks, .. } = &chunk.cursor;
            tracing::info!(id = snapshot, chunks, "a snapshot is queued for its upload");
        }
        self.cursor = self.unconfirmed.take().map(|chunk| chunk.cursor);
        Ok(())
    }

    /// Cuts the chunk after the cursor. It advances a copy of the cursor, which takes effect when
    /// the chunk is confirmed.
    fn prepare(&mut self) -> Result<Option<UnconfirmedChunk>, UploadError> {
        self.refresh_list()?;
        let mut cursor = match self.cursor.clone() {
            Some(cursor) => cursor,
            None => load_cursor(&self.cursor_file)?,
        };

        while let Some(snapshot) = self.select_snapshot(&mut cursor) {
            if let Some(chunk) = self.cut_chunk(&snapshot, &mut cursor)? {
                cursor.chunk += 1;
                return Ok(Some(UnconfirmedChunk { bytes: chunk.encode(), cursor }));
            }
        }
        self.cursor = Some(cursor);
        Ok(None)
    }

    /// Reads the recording's list of snapshots again if it has changed.
    fn refresh_list(&mut self) -> Result<(), UploadError> {
        let path = list::path(&self.recording);
        let version =
            if_exists(FileVersion::read(&path)).map_err(UploadError::io(&path, "read"))?;
        if version != self.list_version {
            self.snapshots = list::finished(&self.recording)?;
            self.snapshots.retain(|snapshot| snapshot.upload.is_none());
            self.list_version = version;
        }
        Ok(())
    }

    /// The snapshot to continue with. Moves the cursor to its start if it is another one.
    fn select_snapshot(&mut self, cursor: &mut Cursor) -> Option<Snapshot> {
        let current = self.snapshots.iter().rposition(|snapshot| snapshot.id == cursor.snapshot);
        let next = match current {
            Some(current) if !cursor.is_done => return Some(self.snapshots[current].clone()),
            Some(current) => current + 1,
            // The cursor is new, or the recording was replaced.
            None => 0,
        };

        // A reader that was opened for the previous snapshot may not see the next one's samples.
        self.close_recording();
        let snapshot = self.snapshots.get(next)?;
        *cursor = Cursor { snapshot: snapshot.id.clone(), ..Cursor::default() };
        Some(snapshot.clone())
    }

    /// The snapshot's next chunk. `None` if it has nothing that is wanted: then the far site does
    /// not hear of it.
    fn cut_chunk(
        &mut self,
        snapshot: &Snapshot,
        cursor: &mut Cursor,
    ) -> Result<Option<Chunk>, UploadError> {
        // Small topics go first, so that they do not wait for a camera on a slow link.
        let mut topics: Vec<_> = snapshot.topics.iter().collect();
        topics.sort_by_key(|(_, extent)| extent.bytes);

        while let Some(&(topic, extent)) = topics.get(cursor.topic) {
            if self.stream.is_none() && (self.wanted)(topic) {
                let reader = self.open_recording()?;
                self.stream = TopicStream::open(reader, snapshot, topic, extent, cursor.position)?;
            }
            if let Some(stream) = &mut self.stream
                && let Some((meta, samples)) = stream.take_chunk()?
            {
                cursor.position = Some(stream.position());
                let header = ChunkHeader::new(snapshot, cursor.chunk, Some(meta));
                return Ok(Some(Chunk { header, samples }));
            }

            // The topic is exhausted, or not wanted.
            self.stream = None;
            cursor.topic += 1;
            cursor.position = None;
        }

        cursor.is_done = true;
        if cursor.chunk == 0 {
            return Ok(None);
        }
        let header = ChunkHeader::new(snapshot, cursor.chunk, None);
        Ok(Some(Chunk { header, samples: Vec::new() }))
    }

    fn open_recording(&mut self) -> Result<&StoreReader, UploadError> {
        let reader = match self.reader.take() {
            Some(reader) => reader,
            None => StoreReader::open_tiered(&self.recording, self.tier)?,
        };
        Ok(self.reader.insert(reader))
    }

    fn close_recording(&mut self) {
        self.stream = None;
        self.reader = None;
    }
}

fn load_cursor(path: &Path) -> Result<Cursor, UploadError> {
    let Some(bytes) = if_exists(fs::read(path)).map_err(UploadError::io(path, "read"))? else {
        return Ok(Cursor::default());
    };
    Ok(json::decode(&bytes).unwrap_or_else(|why| {
        tracing::warn!("{} is damaged, so all snapshots are uploaded again: {why}", path.display());
        Cursor::default()
    }))
}

fn save_cursor(path: &Path, cursor: &Cursor) -> Result<(), UploadError> {
    if let Some(folder) = path.parent()
        && !folder.as_os_str().is_empty()
        && !folder.exists()
    {
        make_root(&OsFiles, folder).map_err(UploadError::io(folder, "create"))?;
    }

    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    replace_via(&OsFiles, path, Path::new(&temporary), &json::encode(cursor))
        .map_err(UploadError::io(path, "write"))
}
