//! The thread with which a recorder or a server imports the snapshots that other sites upload.
//!
//! A bridge leaves their chunks as files in the recording's folder, since only the recorder may
//! write to the store. An import waits for the disk, so it does not run on the thread that reads
//! the bus.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_store::Store;

use super::error::UploadError;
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

fn run(store: &Store, stopped: &Receiver<()>, error_sender: &Sender<UploadError>) {
    let should_stop = || stopped.try_recv() == Err(TryRecvError::Disconnected);
    let mut is_failing = false;
    loop {
        // The files are listed before the sleep, so each chunk waits for one interval. Samples that
        // crossed the bridge live before it must be in the store to be recognised as duplicates.
        let files = inbox::delivered(store.dir());
        if stopped.recv_timeout(POLL_INTERVAL) != Err(RecvTimeoutError::Timeout) {
            return;
        }
        let imported = files.and_then(|files| import_files(store, &files, &should_stop));

        match imported {
            Ok(_) => is_failing = false,
            // Only the first of a series of failures is reported.
            Err(_) if is_failing => {}
            Err(error) => {
                is_failing = true;
                let _ = error_sender.send(error);
            }
        }
    }
}
