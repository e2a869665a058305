//! The background scrub: reads every file of an open store again and again, to find damage before a
//! query or a replica does.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{VerifyReport, files, metadata, report_files_set_aside};
use crate::base::{Problem, Work};
use crate::catalog::Catalog;
use crate::engine::Shared;
use crate::index::Entry;

/// The scrub rests this many times as long as it works: it takes 1 % of a CPU.
const REST_FACTOR: u32 = 99;

/// Between passes it rests for a tenth of the time since its start, within these bounds. A small
/// recording would otherwise be read all day long.
const MIN_PASS_INTERVAL: Duration = Duration::from_secs(5);
const MAX_PASS_INTERVAL: Duration = Duration::from_secs(3600);
const UPTIME_PER_PASS_INTERVAL: u32 = 10;

/// Scrubs a store until it is dropped. [`Store::damage`](crate::Store::damage) has the findings.
///
/// ```
/// use tidewire_store::{Scrub, Store, StoreOptions};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// let _scrub = Scrub::start(&store)?;
/// assert!(store.damage().is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Scrub {
    /// Nothing is ever sent. Dropping the sender ends the thread's rest, and so the thread.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Scrub {
    pub(crate) fn spawn(shared: &Arc<Shared>) -> io::Result<Self> {
        let shared = Arc::downgrade(shared);
        let (stop, stopped) = channel();
        let thread = std::thread::Builder::new().name("store-scrub".into());
        let thread = thread.spawn(move || run(&shared, &stopped))?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Scrub {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(shared: &Weak<Shared>, stopped: &Receiver<()>) {
    let started = Instant::now();
    while rest(stopped, pass_interval(started.elapsed()))
        && let Some(shared) = shared.upgrade()
    {
        let mut working_since = Instant::now();
        shared.scrub(&mut || {
            let proceeds = rest(stopped, working_since.elapsed() * REST_FACTOR);
            working_since = Instant::now();
            proceeds
        });
    }
}

fn pass_interval(uptime: Duration) -> Duration {
    (uptime / UPTIME_PER_PASS_INTERVAL).clamp(MIN_PASS_INTERVAL, MAX_PASS_INTERVAL)
}

/// Sleeps for `pause`. Returns `false` as soon as the [`Scrub`] is dropped.
fn rest(stopped: &Receiver<()>, pause: Duration) -> bool {
    stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout)
}

impl Shared {
    /// Whether the index lists the data file at this path.
    pub fn is_listed(&self, path: &PathBuf) -> bool {
        self.index.lock().listing.parts.iter().any(|entry| entry.path(&self.dir) == *path)
    }

    /// Verifies all files once. It calls `proceed` before each file, and stops if that returns
    /// `false`.
    pub fn scrub(&self, proceed: &mut dyn FnMut() -> bool) {
        let began = Instant::now();
        let entries: Vec<Entry> = self.listed_files();
        let bytes = entries.iter().map(|entry| entry.bytes).sum();
        // The catalog is read after the listing, so that it has the series of all these files.
        let catalog = Catalog::read(&self.dir).ok();

        let mut report = VerifyReport::default();
        report_files_set_aside(&self.dir, &mut report);
        metadata::verify(&self.dir, &mut report.problems);
        self.note_damage(&report.problems);

        let mut current = report.problems;
        for entry in entries {
            if !proceed() {
                return;
            }
            let mut report = VerifyReport::default();
            let path = entry.path(&self.dir);
            let exists = files::verify_file(&self.dir, entry, catalog.as_ref(), &mut report);
            if !exists && self.is_listed(&path) {
                report.problems = vec![files::missing_file(&path)];
            }
            self.note_damage(&report.problems);
            current.extend(report.problems.into_iter().take(1));
        }

        // Damage that a complete pass has not found again is over.
        self.damage.lock().retain(|path, _| current.iter().any(|problem| problem.file == *path));
        self.activity.report(Work::Scrub, began, bytes, format_args!("{} problems", current.len()));
    }

    /// Remembers and logs the first problem of each file.
    fn note_damage(&self, problems: &[Problem]) {
        let mut known = self.damage.lock();
        for problem in problems {
            if !known.contains_key(&problem.file) {
                tracing::error!("{problem}");
                known.insert(problem.file.clone(), problem.clone());
            }
        }
    }
}
