//! The thread with which a running recorder imports uploads.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_store::Store;

use super::import::import_files;
use super::inbox;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Dropping it waits for the current chunk, and releases the store.
pub(crate) struct Importer {
    /// The thread ends when this is dropped.
    stop: Option<Sender<()>>,
    problems: Receiver<String>,
    thread: Option<JoinHandle<()>>,
}

impl Importer {
    pub fn start(store: Arc<Store>) -> io::Result<Self> {
        let (stop, stopped) = channel();
        let (report, problems) = channel();
        let thread = std::thread::Builder::new()
            .name("tidewire-upload".into())
            .spawn(move || run(&store, &stopped, &report))?;
        Ok(Self { stop: Some(stop), problems, thread: Some(thread) })
    }

    /// Why an import has failed, if one has since the last call.
    pub fn take_problem(&self) -> Option<String> {
        self.problems.try_recv().ok()
    }
}

impl Drop for Importer {
    fn drop(&mut self) {
        self.stop = None;
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the import of uploaded snapshots has panicked");
        }
    }
}

fn run(store: &Store, stopped: &Receiver<()>, report: &Sender<String>) {
    let should_stop = || stopped.try_recv() == Err(TryRecvError::Disconnected);
    let mut is_failing = false;
    loop {
        // A chunk waits for one interval: samples that crossed live before it must be in the store to be recognised.
        let files = inbox::delivered(store.dir());
        if stopped.recv_timeout(POLL_INTERVAL) != Err(RecvTimeoutError::Timeout) {
            return;
        }
        let imported = files.and_then(|files| import_files(store, &files, &should_stop));
        if let Err(error) = &imported
            && !is_failing
        {
            let _ = report.send(format!("cannot import uploaded snapshots: {error}"));
        }
        is_failing = imported.is_err();
    }
}
