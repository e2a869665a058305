//! The thread with which a recorder or a server imports the snapshots that other sites upload, and
//! the live samples that a bridge hands over.
//!
//! A bridge leaves their chunks as files in the recording's folder, since only the recorder may
//! write to the store. An import waits for the disk, so it does not run on the thread that reads
//! the bus.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_store::Store;

use super::error::UploadError;
use super::hand_over::{self, HandOverImporter};
use super::import::import_files;
use super::inbox;

/// How often the folder is searched for chunks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The handle of the thread. Dropping it waits for the current chunk, and releases the store.
#[doc(hidden)]
pub struct UploadImporter {
    /// Nothing is ever sent. The thread ends when the channel closes.
    stop: Option<Sender<()>>,
    errors: Receiver<UploadError>,
    thread: Option<JoinHandle<()>>,
}

impl UploadImporter {
    pub fn start(store: Arc<Store>) -> io::Result<Self> {
        let (stop, stopped) = channel();
        let (error_sender, errors) = channel();
        let thread = std::thread::Builder::new()
            .name("tidewire-upload".into())
            .spawn(move || run(&store, &stopped, &error_sender))?;
        Ok(Self { stop: Some(stop), errors, thread: Some(thread) })
    }

    /// Why an import has failed, if one has since the last call.
    pub fn take_error(&self) -> Option<UploadError> {
        self.errors.try_recv().ok()
    }
}

impl Drop for UploadImporter {
    fn drop(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("the import of uploaded snapshots has panicked");
        }
    }
}

/// Each chunk waits for one interval after it is listed. Samples that crossed the bridge live before
/// it must be in the store to be recognised as duplicates.
struct ListedChunks {
    files: Result<Vec<PathBuf>, UploadError>,
    listed_at: Instant,
}

impl ListedChunks {
    fn list(store: &Store) -> Self {
        Self { files: inbox::delivered(store.dir()), listed_at: Instant::now() }
    }
}

fn run(store: &Store, stopped: &Receiver<()>, error_sender: &Sender<UploadError>) {
    let mut is_failing = false;
    let mut hand_over = HandOverImporter::default();
    let mut chunks = ListedChunks::list(store);
    loop {
        let pause = if hand_over.is_active() { hand_over::POLL_INTERVAL } else { POLL_INTERVAL };
        if stopped.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            return;
        }
        let mut imported = hand_over.import(store);
        if chunks.listed_at.elapsed() >= POLL_INTERVAL {
            // Live samples wait meanwhile, so the rest of many chunks is left for the next turn.
            let deadline = hand_over.is_active().then(|| Instant::now() + POLL_INTERVAL);
            let should_stop = || {
                stopped.try_recv() == Err(TryRecvError::Disconnected)
                    || deadline.is_some_and(|deadline| Instant::now() > deadline)
            };
            let stored = chunks.files.and_then(|files| import_files(store, &files, &should_stop));
            imported = imported.and(stored.map(drop));
            chunks = ListedChunks::list(store);
        } else if imported.is_ok() {
            continue;
        }

        match imported {
            Ok(()) => is_failing = false,
            // Only the first of a series of failures is reported.
            Err(_) if is_failing => {}
            Err(error) => {
                is_failing = true;
                let _ = error_sender.send(error);
            }
        }
    }
}
