//! Saves and restores the state of a live detector: what each input has learned, the incidents, and
//! the operators' reviews of them.
//!
//! The first two are written by background threads, at most one for each file, so that the disk
//! does not hold up detection. No failure here stops the detector. It is logged instead.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::learned_file::{self, InputHeader, LearnedFileBuilder, LearnedFileError, SavedInput};
use super::subscription::{Positions, Subscription};
use crate::engine::Engine;
use crate::error::EncodeError;
use crate::event::Detection;
use crate::incident::{Incident, Incidents, Review};
use crate::state::LEARNED;
use crate::{DetectStats, StateDir, StateError};

/// Bounds of the time between two checkpoints. Within them it follows from their size.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
const MAX_INTERVAL: Duration = Duration::from_secs(3600);
/// The mean rate at which checkpoints are written, within those bounds.
const BYTES_PER_SECOND: u64 = 100_000;

#[derive(Debug, thiserror::Error)]
enum CheckpointError {
    #[error("{}", with_cause(.0))]
    State(#[from] StateError),
    #[error(transparent)]
    Decode(#[from] LearnedFileError),
    #[error("{0}")]
    Encode(EncodeError),
    #[error(transparent)]
    Spawn(std::io::Error),
    #[error("its writer has panicked")]
    WriterPanicked,
}

pub(super) struct Checkpoints {
    dir: Arc<StateDir>,
    stats: Arc<DetectStats>,
    /// Saved inputs whose topics have not appeared yet.
    unclaimed: Vec<SavedInput>,
    next_save: Instant,
    /// The size of the file of reviews when it was last read.
    reviews_size: u64,
    has_new_incidents: bool,
    learned_writer: Option<JoinHandle<()>>,
    incidents_writer: Option<JoinHandle<()>>,
}

impl Checkpoints {
    /// Reads what was learned. A file that cannot be used costs a warning and a new warm-up.
    pub fn open(dir: StateDir, stats: Arc<DetectStats>) -> Self {
        let unclaimed = read_learned(&dir).unwrap_or_else(|error| {
            let error = error.to_string();
            tracing::warn!(file = %dir.path(LEARNED).display(), error, "the detector warms up again");
            Vec::new()
        });
        Self {
            dir: dir.into(),
            stats,
            unclaimed,
            next_save: Instant::now() + MIN_INTERVAL,
            reviews_size: 0,
            has_new_incidents: true,
            learned_writer: None,
            incidents_writer: None,
        }
    }

    /// Restores an input of the engine, and returns how far it had read.
    pub fn restore(&mut self, engine: &mut Engine, input: usize, topic: &str) -> Option<Positions> {
        let fingerprint = engine.fingerprint(input);
        let fits = |saved: &SavedInput| {
            saved.header.topic == topic && saved.header.fingerprint == fingerprint
        };
        let Some(index) = self.unclaimed.iter().position(fits) else {
            if self.unclaimed.iter().any(|saved| saved.header.topic == topic) {
                tracing::warn!(
                    topic,
                    "its state was saved with other fields, settings, models or by another version: it warms up again"
                );
            }
            return None;
        };

        let saved = self.unclaimed.swap_remove(index);
        if let Err(error) = engine.restore(input, &saved.learned) {
            tracing::warn!(topic, %error, "its saved state cannot be read: it warms up again");
            return None;
        }
        Some(saved.header.positions)
    }

    pub fn is_due(&self) -> bool {
        Instant::now() >= self.next_save && is_idle(&self.learned_writer)
    }

    /// Saves what the inputs have learned. Rows that it scores first may add to `out`.
    pub fn save(
        &mut self,
        engine: &mut Engine,
        inputs: &[Subscription<'_>],
        out: &mut Vec<Detection>,
    ) {
        // If a topic has appeared and has not claimed its saved state, that state does not fit it.
        self.unclaimed
            .retain(|saved| inputs.iter().all(|input| input.topic() != saved.header.topic));
        let file = self.encode(engine, inputs, out);

        let size = file.as_ref().map_or(0, LearnedFileBuilder::size) as u64;
        let interval = Duration::from_secs(size / BYTES_PER_SECOND);
        self.next_save = Instant::now() + interval.clamp(MIN_INTERVAL, MAX_INTERVAL);

        self.learned_writer = self.spawn_writer(move |dir| {
            let bytes = file.map_err(CheckpointError::Encode)?.finish();
            Ok(dir.replace(LEARNED, &bytes)?)
        });
    }

    fn encode(
        &self,
        engine: &mut Engine,
        inputs: &[Subscription<'_>],
        out: &mut Vec<Detection>,
    ) -> Result<LearnedFileBuilder, EncodeError> {
        let mut file = LearnedFileBuilder::new();
        for (input, subscription) in inputs.iter().enumerate() {
            let header = InputHeader {
                topic: subscription.topic().to_owned(),
                fingerprint: engine.fingerprint(input),
                positions: subscription.positions(),
            };
            file.append(&SavedInput { header, learned: engine.save(input, out)? })?;
        }
        // The other topics may still appear, in this run or the next.
        for saved in &self.unclaimed {
            file.append(saved)?;
        }
        Ok(file)
    }

    pub fn incidents_changed(&mut self) {
        self.has_new_incidents = true;
    }

    /// Saves the incidents, if they have changed and the last write is over.
    pub fn save_incidents(&mut self, incidents: &Incidents) {
        if is_idle(&self.incidents_writer) && self.has_new_incidents {
            self.has_new_incidents = false;
            let history: Vec<Incident> = incidents.history().cloned().collect();
            self.incidents_writer = self.spawn_writer(move |dir| Ok(dir.save_incidents(&history)?));
        }
    }

    /// Writes a review on this thread, and returns whether it is on disk.
    pub fn add_review(&self, review: &Review) -> bool {
        if let Err(error) = self.dir.add_review(review) {
            report_unsaved(&self.stats, error.into());
            return false;
        }
        true
    }

    /// All reviews, if their file has changed.
    pub fn new_reviews(&mut self) -> Vec<Review> {
        let size = self.dir.reviews_size();
        if size == self.reviews_size {
            return Vec::new();
        }
        self.reviews_size = size;

        self.dir.reviews().unwrap_or_else(|error| {
            tracing::warn!(error = with_cause(&error), "new reviews are not applied");
            Vec::new()
        })
    }

    /// Waits until the files are written.
    pub fn wait(&mut self) {
        let writers = [self.learned_writer.take(), self.incidents_writer.take()];
        for writer in writers.into_iter().flatten() {
            if writer.join().is_err() {
                report_unsaved(&self.stats, CheckpointError::WriterPanicked);
            }
        }
    }

    /// Runs `write` on a new thread, which reports its own failure.
    fn spawn_writer(
        &self,
        write: impl FnOnce(&StateDir) -> Result<(), CheckpointError> + Send + 'static,
    ) -> Option<JoinHandle<()>> {
        let dir = self.dir.clone();
        let stats = self.stats.clone();
        let spawned = std::thread::Builder::new().name("checkpoint".into()).spawn(move || {
            if let Err(error) = write(&dir) {
                report_unsaved(&stats, error);
            }
        });
        match spawned {
            Ok(writer) => Some(writer),
            Err(error) => {
                report_unsaved(&self.stats, CheckpointError::Spawn(error));
                None
            }
        }
    }
}

fn is_idle(writer: &Option<JoinHandle<()>>) -> bool {
    writer.as_ref().is_none_or(JoinHandle::is_finished)
}

fn read_learned(dir: &StateDir) -> Result<Vec<SavedInput>, CheckpointError> {
    Ok(learned_file::decode(&dir.read(LEARNED)?)?)
}

fn report_unsaved(stats: &DetectStats, error: CheckpointError) {
    stats.unsaved.fetch_add(1, Relaxed);
    tracing::warn!(error = error.to_string(), "the detector's state is not saved");
}

/// The text of an error, followed by that of the I/O error behind it.
fn with_cause(error: &StateError) -> String {
    match std::error::Error::source(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}
