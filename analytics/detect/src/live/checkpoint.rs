//! Saves and restores the state of a live detector. Files are written by other threads.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::subscription::{Positions, Subscription};
use crate::engine::Engine;
use crate::event::Detection;
use crate::incident::{Incident, Incidents, Review};
use crate::state::LEARNED;
use crate::{DetectStats, StateDir, StateError};

/// The file begins with this, whose last byte is the version, and the CRC-32 of the rest.
const MAGIC: &[u8; 8] = b"TWSTATE1";

/// Bounds of the time between two checkpoints. Within them it follows from their size.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
const MAX_INTERVAL: Duration = Duration::from_secs(3600);
const BYTES_PER_SECOND: u64 = 100_000;

/// What one input has learned, and how far it has read.
#[derive(Serialize, Deserialize)]
struct Header {
    topic: String,
    fingerprint: String,
    positions: Positions,
}

pub(super) struct Checkpoints {
    dir: Arc<StateDir>,
    stats: Arc<DetectStats>,
    /// Saved inputs whose topics have not appeared yet.
    unclaimed: Vec<(Header, Vec<u8>)>,
    next: Instant,
    reviews_size: u64,
    has_new_incidents: bool,
    learned_writer: Option<JoinHandle<()>>,
    incidents_writer: Option<JoinHandle<()>>,
}

impl Checkpoints {
    /// A file that cannot be used costs a warning and a new warm-up.
    pub fn open(dir: StateDir, stats: Arc<DetectStats>) -> Self {
        let saved = dir.read(LEARNED).map_err(|error| describe(&error)).and_then(|it| decode(&it));
        let unclaimed = saved.unwrap_or_else(|error| {
            tracing::warn!(file = %dir.path(LEARNED).display(), error, "the detector warms up again");
            Vec::new()
        });
        Self {
            dir: dir.into(),
            stats,
            unclaimed,
            next: Instant::now() + MIN_INTERVAL,
            reviews_size: 0,
            has_new_incidents: true,
            learned_writer: None,
            incidents_writer: None,
        }
    }

    /// Restores an input of the engine, and returns how far it had read.
    pub fn restore(&mut self, engine: &mut Engine, input: usize, topic: &str) -> Option<Positions> {
        let fingerprint = engine.fingerprint(input);
        let mut own = self.unclaimed.iter().enumerate().filter(|(_, (it, _))| it.topic == topic);
        let is_saved = own.clone().next().is_some();
        let Some((at, _)) = own.find(|(_, (it, _))| it.fingerprint == fingerprint) else {
            if is_saved {
                tracing::warn!(
                    topic,
                    "its state was saved with other fields, settings, models or by another version: it warms up again"
                );
            }
            return None;
        };
        let (header, learned) = self.unclaimed.swap_remove(at);
        let restored = engine.restore(input, &learned);
        let restored = restored.inspect_err(|error| {
            tracing::warn!(topic, %error, "its saved state cannot be read: it warms up again");
        });
        restored.ok().map(|()| header.positions)
    }

    pub fn is_due(&self) -> bool {
        Instant::now() >= self.next && is_idle(&self.learned_writer)
    }

    /// Saves what the inputs have learned. Rows that it scores first may add to `out`.
    pub fn save(
        &mut self,
        engine: &mut Engine,
        inputs: &[Subscription<'_>],
        out: &mut Vec<Detection>,
    ) {
        self.unclaimed.retain(|(saved, _)| inputs.iter().all(|it| it.topic() != saved.topic));
        let mut encode = || {
            let mut bytes = [&MAGIC[..], &[0; 4]].concat();
            for (input, subscription) in inputs.iter().enumerate() {
                let (topic, positions) =
                    (subscription.topic().to_owned(), subscription.positions());
                let header = Header { topic, fingerprint: engine.fingerprint(input), positions };
                append(&mut bytes, &header, &engine.save(input, out)?)?;
            }
            self.unclaimed.iter().try_for_each(|(header, it)| append(&mut bytes, header, it))?;
            postcard::Result::Ok(bytes)
        };
        let encoded = encode();
        let size = encoded.as_ref().map_or(0, Vec::len) as u64;
        let interval = Duration::from_secs(size / BYTES_PER_SECOND);
        self.next = Instant::now() + interval.clamp(MIN_INTERVAL, MAX_INTERVAL);
        self.learned_writer = self.write(move |dir| {
            let mut bytes = encoded.map_err(|error| error.to_string())?;
            let (head, body) = bytes.split_at_mut(MAGIC.len() + 4);
            head[MAGIC.len()..].copy_from_slice(&crc32fast::hash(body).to_le_bytes());
            dir.replace(LEARNED, &bytes).map_err(|error| describe(&error))
        });
    }

    pub fn incidents_changed(&mut self) {
        self.has_new_incidents = true;
    }

    /// Saves the incidents, if they have changed and the last write is over.
    pub fn save_incidents(&mut self, incidents: &Incidents) {
        if is_idle(&self.incidents_writer) && std::mem::take(&mut self.has_new_incidents) {
            let history: Vec<Incident> = incidents.history().cloned().collect();
            self.incidents_writer = self
                .write(move |dir| dir.save_incidents(&history).map_err(|error| describe(&error)));
        }
    }

    /// Returns whether the review is on disk.
    pub fn add_review(&self, review: &Review) -> bool {
        let added = self.dir.add_review(review);
        added.inspect_err(|error| unsaved(&self.stats, &describe(error))).is_ok()
    }

    /// All reviews, if their file has changed.
    pub fn new_reviews(&mut self) -> Vec<Review> {
        let size = self.dir.reviews_size();
        if std::mem::replace(&mut self.reviews_size, size) == size {
            return Vec::new();
        }
        self.dir.reviews().unwrap_or_else(|error| {
            tracing::warn!(error = describe(&error), "new reviews are not applied");
            Vec::new()
        })
    }

    /// Waits until the files are written.
    pub fn wait(&mut self) {
        for writer in
            [self.learned_writer.take(), self.incidents_writer.take()].into_iter().flatten()
        {
            if writer.join().is_err() {
                unsaved(&self.stats, "its writer has panicked");
            }
        }
    }

    fn write(
        &self,
        write: impl FnOnce(&StateDir) -> Result<(), String> + Send + 'static,
    ) -> Option<JoinHandle<()>> {
        let (dir, stats) = (self.dir.clone(), self.stats.clone());
        let work = move || write(&dir).unwrap_or_else(|error| unsaved(&stats, &error));
        let writer = std::thread::Builder::new().name("checkpoint".into()).spawn(work);
        writer.inspect_err(|error| unsaved(&self.stats, &error.to_string())).ok()
    }
}

fn is_idle(writer: &Option<JoinHandle<()>>) -> bool {
    writer.as_ref().is_none_or(JoinHandle::is_finished)
}

fn unsaved(stats: &DetectStats, error: &str) {
    stats.unsaved.fetch_add(1, Relaxed);
    tracing::warn!(error, "the detector's state is not saved");
}

fn describe(error: &StateError) -> String {
    let cause = std::error::Error::source(error).map(|cause| format!(": {cause}"));
    format!("{error}{}", cause.unwrap_or_default())
}

fn append(bytes: &mut Vec<u8>, header: &Header, learned: &[u8]) -> postcard::Result<()> {
    bytes.extend(postcard::to_allocvec(&(header, learned.len()))?);
    bytes.extend_from_slice(learned);
    Ok(())
}

fn decode(bytes: &[u8]) -> Result<Vec<(Header, Vec<u8>)>, String> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let framed = bytes.strip_prefix(MAGIC).and_then(<[u8]>::split_first_chunk);
    let (checksum, mut body) = framed.ok_or("not the state of this version's detector")?;
    if u32::from_le_bytes(*checksum) != crc32fast::hash(body) {
        return Err("damaged: the checksum is wrong".into());
    }
    let mut inputs = Vec::new();
    while !body.is_empty() {
        let taken = postcard::take_from_bytes::<(Header, &[u8])>(body);
        let ((header, learned), rest) = taken.map_err(|error| format!("damaged: {error}"))?;
        inputs.push((header, learned.to_vec()));
        body = rest;
    }
    Ok(inputs)
}
