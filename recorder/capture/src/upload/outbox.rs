//! The sending side of an upload: cuts the finished snapshots of a recording into chunks, and
//! before them the ranges that another site has requested.
//!
//! A *chunk* has samples of one topic, and an empty chunk ends a snapshot. The bridge takes a
//! chunk, queues it durably and then *confirms* it. Only then does the *cursor* move on, which a
//! file keeps across restarts. So a crash can repeat a chunk, but cannot skip one.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_log::files::{OsFiles, if_exists, make_root, replace_via};
use tidewire_store::volumes::TierAccess;
use tidewire_store::{StoreReader, json};

use super::allowance::{Allowance, UploadLimits};
use super::chunk::{Chunk, ChunkHeader};
use super::error::UploadError;
use super::requests::{MAX_OPEN_PER_SITE, Request};
use super::topic_stream::{StreamPosition, TopicStream};
use crate::snapshots::{
    ListedSnapshot, Outline, Snapshot, SnapshotState, TimeSpan, TopicExtent, Trigger, list, range,
};

/// A request that ends within this time from now waits until the recording has its end on disk. A
/// later end is more likely that of a wrong clock.
const MAX_WAIT_NS: i64 = 600_000_000_000;
const SYNC_MARGIN_NS: i64 = 2_000_000_000;

/// All that the outbox saves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    /// The snapshots of the list are uploaded in its order.
    #[serde(flatten)]
    listed: Cursor,
    #[serde(default)]
    allowance: Allowance,
    /// The reception times of what was last uploaded of each topic. A ring has the same map in each
    /// snapshot, which need not cross again.
    #[serde(default)]
    sent: BTreeMap<String, TimeSpan>,
    #[serde(default)]
    answer: Option<Answer>,
    /// The ids of the last requests that were answered, which stay open until that has arrived.
    #[serde(default)]
    answered: Vec<String>,
}

/// The request that is being answered, with what the recording had for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Answer {
    snapshot: ListedSnapshot,
    cursor: Cursor,
}

/// How far the upload of a snapshot has come.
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
    #[serde(default)]
    outline: Option<Outline>,
}

impl Cursor {
    fn at_start(snapshot: &Snapshot, outline: Outline) -> Self {
        Self { snapshot: snapshot.id.clone(), outline: Some(outline), ..Self::default() }
    }
}

/// A chunk that was handed out, and the progress after it.
struct UnconfirmedChunk {
    bytes: Vec<u8>,
    progress: Progress,
    /// The request that it answers.
    request: Option<String>,
    is_of_ring: bool,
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
    snapshots: Vec<ListedSnapshot>,
    /// The version of the list from which `snapshots` were read.
    list_version: Option<FileVersion>,
    limits: UploadLimits,
    requests: Vec<Request>,
    /// The progress after the last confirmed chunk. It is `None` until its file has been read.
    progress: Option<Progress>,
    /// The snapshot that `reader` and `stream` were opened for.
    opened_for: String,
    /// A view of the recording that has all of that snapshot.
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
            limits: UploadLimits::default(),
            requests: Vec::new(),
            progress: None,
            opened_for: String::new(),
            reader: None,
            stream: None,
            unconfirmed: None,
        }
    }

    /// Also uploads the samples that the recording has moved to a tier.
    pub fn with_tier(self, tier: TierAccess) -> Self {
        Self { tier, ..self }
    }

    pub fn with_limits(self, limits: UploadLimits) -> Self {
        Self { limits, ..self }
    }

    /// Replaces the open requests, the oldest first. The answer to one that is left out pauses.
    pub fn set_requests(&mut self, requests: Vec<Request>) {
        self.requests = requests;
        let answered = self.unconfirmed.as_ref().and_then(|chunk| chunk.request.as_ref());
        if answered.is_some_and(|id| !self.requests.iter().any(|request| request.id == *id)) {
            self.unconfirmed = None;
            self.close_recording();
        }
    }

    /// Whether the chunk that [`Self::next_chunk`] has returned is of a ring's snapshot.
    pub fn is_of_ring(&self) -> bool {
        self.unconfirmed.as_ref().is_some_and(|chunk| chunk.is_of_ring)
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
        save_progress(&self.cursor_file, &chunk.progress)?;
        self.progress = self.unconfirmed.take().map(|chunk| chunk.progress);
        Ok(())
    }

    /// Cuts the next chunk. It advances a copy of the progress, which takes effect when the chunk is
    /// confirmed.
    fn prepare(&mut self) -> Result<Option<UnconfirmedChunk>, UploadError> {
        let mut progress = match self.progress.clone() {
            Some(progress) => progress,
            None => load_progress(&self.cursor_file)?,
        };
        if let Some(chunk) = self.continue_answer(&mut progress)? {
            let request = Some(chunk.header.id.clone());
            return Ok(Some(UnconfirmedChunk {
                bytes: chunk.encode(),
                progress,
                request,
                is_of_ring: false,
            }));
        }

        self.refresh_list()?;
        while let Some(snapshot) = self.select_snapshot(&mut progress) {
            if let Some(chunk) = self.continue_snapshot(&snapshot, &mut progress)? {
                let is_of_ring = snapshot.is_range;
                return Ok(Some(UnconfirmedChunk {
                    bytes: chunk.encode(),
                    progress,
                    request: None,
                    is_of_ring,
                }));
            }
        }
        self.close_recording();
        self.progress = Some(progress);
        Ok(None)
    }

    /// The next chunk for a request, if one is due.
    fn continue_answer(&mut self, progress: &mut Progress) -> Result<Option<Chunk>, UploadError> {
        let is_open = |answer: &mut Answer| {
            self.requests.iter().any(|request| request.id == answer.snapshot.id)
        };
        let mut answer = match progress.answer.take_if(is_open) {
            Some(answer) => answer,
            None => {
                let is_due = |request: &&Request| {
                    let wait_ns = request.end_ns.saturating_sub(now_ns() - SYNC_MARGIN_NS);
                    !progress.answered.contains(&request.id) && !(1..MAX_WAIT_NS).contains(&wait_ns)
                };
                let Some(request) = self.requests.iter().find(is_due).cloned() else {
                    return Ok(None);
                };
                self.begin_answer(&request)?
            }
        };

        let chunk = self.cut_chunk(&answer.snapshot, &mut answer.cursor, &|_| true)?;
        progress.answer = None;
        if answer.cursor.is_done {
            progress.answered.push(answer.snapshot.id.clone());
            progress
                .answered
                .drain(..progress.answered.len().saturating_sub(2 * MAX_OPEN_PER_SITE));
        } else {
            progress.answer = Some(answer);
        }
        Ok(Some(chunk))
    }

    /// Finds what the recording has for a request.
    fn begin_answer(&mut self, request: &Request) -> Result<Answer, UploadError> {
        let trigger = Trigger { topic: None, time_ns: request.start_ns };
        let mut snapshot = ListedSnapshot::from(Snapshot {
            id: request.id.clone(),
            end_ns: request.end_ns.saturating_sub(1),
            state: SnapshotState::Finished,
            ..Snapshot::new(request.start_ns, trigger)
        });

        let reader = StoreReader::open_tiered(&self.recording, self.tier)?;
        let is_selected = |topic: &str| match &request.topics[..] {
            [] => (self.wanted)(topic),
            patterns => patterns.iter().any(|pattern| request.pattern_selects(pattern, topic)),
        };
        let gaps = range::measure(&reader, &mut snapshot, &is_selected)?;

        let mut absent = request.topics.clone();
        absent.retain(|pattern| {
            !snapshot.topics.keys().any(|topic| request.pattern_selects(pattern, topic))
        });
        // Retention keeps the state of a latched topic, however old it is.
        let unlatched = reader.topics().into_iter().filter(|topic| !topic.meta.is_latched());
        let outline = Outline {
            samples: snapshot.samples(),
            bytes: snapshot.bytes(),
            left_out: None,
            kept_since_ns: unlatched.filter_map(|topic| topic.first).min(),
            answered_ns: Some(now_ns()),
            absent,
            gaps,
        };
        tracing::info!(id = request.id, outline.samples, outline.bytes, "a request is answered");

        // This view keeps the samples, even if the ring moves on meanwhile.
        self.close_recording();
        self.opened_for.clone_from(&snapshot.id);
        self.reader = Some(reader);
        Ok(Answer { cursor: Cursor::at_start(&snapshot, outline), snapshot })
    }

    /// Reads the recording's list of snapshots again if it has changed.
    fn refresh_list(&mut self) -> Result<(), UploadError> {
        let path = list::path(&self.recording);
        let version =
            if_exists(FileVersion::read(&path)).map_err(UploadError::io(&path, "read"))?;
        if version != self.list_version {
            // The snapshots of a ring may end out of order, and the cursor must not pass one.
            let own =
                list::all(&self.recording)?.into_iter().filter(|listed| listed.upload.is_none());
            self.snapshots = own.take_while(|listed| listed.state != SnapshotState::Open).collect();
            self.list_version = version;
        }
        Ok(())
    }

    /// The snapshot to continue with. Moves the cursor to its start if it is another one.
    fn select_snapshot(&mut self, progress: &mut Progress) -> Option<ListedSnapshot> {
        let cursor = &progress.listed;
        let current = self.snapshots.iter().rposition(|snapshot| snapshot.id == cursor.snapshot);
        let next = match current {
            Some(current) if !cursor.is_done => return Some(self.snapshots[current].clone()),
            Some(current) => current + 1,
            // The cursor is new, or the recording was replaced.
            None => 0,
        };

        let snapshot = self.snapshots.get(next)?;
        let mut outline = Outline::default();
        for (topic, extent) in &snapshot.topics {
            if (self.wanted)(topic) && !was_sent(&progress.sent, topic, extent) {
                outline.samples += extent.samples;
                outline.bytes += extent.bytes;
            }
        }
        if outline.samples > 0 {
            let booked = progress.allowance.book(self.limits, snapshot, outline.bytes, now_ns());
            outline.left_out = booked.err();
        }
        progress.listed = Cursor::at_start(snapshot, outline);
        Some(snapshot.clone())
    }

    /// The next chunk of a listed snapshot. `None` if it has nothing that is wanted: then the far
    /// site does not hear of it.
    fn continue_snapshot(
        &mut self,
        snapshot: &ListedSnapshot,
        progress: &mut Progress,
    ) -> Result<Option<Chunk>, UploadError> {
        let Progress { listed: cursor, sent, .. } = progress;
        let left_out = cursor.outline.as_ref().and_then(|outline| outline.left_out);
        let mut topics = snapshot.topics.clone();
        topics.retain(|topic, extent| {
            left_out.is_none() && (self.wanted)(topic) && !was_sent(sent, topic, extent)
        });

        let chunk = self.cut_chunk(snapshot, cursor, &|topic| topics.contains_key(topic))?;
        if !cursor.is_done {
            return Ok(Some(chunk));
        }
        if let Some(why) = left_out {
            tracing::info!(id = snapshot.id, "a snapshot is left out because of the {why}");
            return Ok(Some(chunk));
        }
        if chunk.header.index == 0 {
            return Ok(None);
        }
        if snapshot.is_range {
            sent.extend(topics.into_iter().map(|(topic, extent)| (topic, extent.reception)));
        }
        tracing::info!(
            id = snapshot.id,
            chunks = cursor.chunk,
            "a snapshot is queued for its upload"
        );
        Ok(Some(chunk))
    }

    /// The next chunk of the topics that `includes` selects, or the empty one that ends the snapshot.
    fn cut_chunk(
        &mut self,
        snapshot: &ListedSnapshot,
        cursor: &mut Cursor,
        includes: &dyn Fn(&str) -> bool,
    ) -> Result<Chunk, UploadError> {
        // A reader that was opened for another snapshot may not see this one's samples.
        if self.opened_for != snapshot.id {
            self.close_recording();
            self.opened_for.clone_from(&snapshot.id);
        }
        let header = ChunkHeader::new(snapshot, cursor.chunk, None);
        let header = ChunkHeader { outline: cursor.outline.clone(), ..header };
        cursor.chunk += 1;

        // Small topics go first, so that they do not wait for a camera on a slow link.
        let mut topics: Vec<_> = snapshot.topics.iter().collect();
        topics.sort_by_key(|(_, extent)| extent.bytes);

        while let Some(&(topic, extent)) = topics.get(cursor.topic) {
            if self.stream.is_none() && includes(topic) {
                let reader = self.open_recording()?;
                self.stream = TopicStream::open(reader, snapshot, topic, extent, cursor.position)?;
            }
            if let Some(stream) = &mut self.stream
                && let Some((meta, samples)) = stream.take_chunk()?
            {
                cursor.position = Some(stream.position());
                return Ok(Chunk { header: ChunkHeader { topic: Some(meta), ..header }, samples });
            }

            // The topic is exhausted, or not wanted.
            self.stream = None;
            cursor.topic += 1;
            cursor.position = None;
        }

        cursor.is_done = true;
        Ok(Chunk { header, samples: Vec::new() })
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

fn was_sent(sent: &BTreeMap<String, TimeSpan>, topic: &str, extent: &TopicExtent) -> bool {
    let TimeSpan { first, last } = extent.reception;
    sent.get(topic).is_some_and(|span| span.contains(first) && span.contains(last))
}

fn load_progress(path: &Path) -> Result<Progress, UploadError> {
    let Some(bytes) = if_exists(fs::read(path)).map_err(UploadError::io(path, "read"))? else {
        return Ok(Progress::default());
    };
    Ok(json::decode(&bytes).unwrap_or_else(|why| {
        tracing::warn!("{} is damaged, so all snapshots are uploaded again: {why}", path.display());
        Progress::default()
    }))
}

fn save_progress(path: &Path, progress: &Progress) -> Result<(), UploadError> {
    if let Some(folder) = path.parent()
        && !folder.as_os_str().is_empty()
        && !folder.exists()
    {
        make_root(&OsFiles, folder).map_err(UploadError::io(folder, "create"))?;
    }

    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    replace_via(&OsFiles, path, Path::new(&temporary), &json::encode(progress))
        .map_err(UploadError::io(path, "write"))
}
