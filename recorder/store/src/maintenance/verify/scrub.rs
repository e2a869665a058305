//! The background scrub: reads every file of an open store again and again, to find damage before a query or a replica does.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{VerifyReport, files, metadata, set_aside};
use crate::base::{Problem, Work};
use crate::catalog::Catalog;
use crate::engine::Shared;
use crate::index::Entry;

/// The scrub rests this many times as long as it works: it takes 1 % of a CPU.
const REST_FACTOR: u32 = 99;

const PASS_INTERVAL: Duration = Duration::from_secs(5);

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
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Scrub {
    pub(crate) fn spawn(shared: &Arc<Shared>) -> io::Result<Self> {
        let (shared, (stop, stopped)) = (Arc::downgrade(shared), channel());
        let thread = std::thread::Builder::new().name("store-scrub".into());
        let thread = thread.spawn(move || run(&shared, &stopped))?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Scrub {
    fn drop(&mut self) {
        drop(self.stop.take());
        self.thread.take().map(JoinHandle::join);
    }
}

fn run(shared: &Weak<Shared>, stopped: &Receiver<()>) {
    let rest = |pause| stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout);
    while rest(PASS_INTERVAL)
        && let Some(shared) = shared.upgrade()
    {
        let mut begun = Instant::now();
        shared.scrub(&mut || {
            let proceed = rest(begun.elapsed() * REST_FACTOR);
            begun = Instant::now();
            proceed
        });
    }
}

impl Shared {
    pub fn is_listed(&self, path: &PathBuf) -> bool {
        self.index.lock().listing.parts.iter().any(|entry| entry.path(&self.dir) == *path)
    }

    /// One pass. It calls `proceed` before each file, and stops if that returns `false`.
    pub fn scrub(&self, proceed: &mut dyn FnMut() -> bool) {
        let began = Instant::now();
        let entries: Vec<Entry> = self.listed_files();
        let bytes = entries.iter().map(|entry| entry.bytes).sum();
        // After the listing, so that it has the series of all these files.
        let catalog = Catalog::read(&self.dir).ok();
        let mut report = VerifyReport::default();
        set_aside(&self.dir, &mut report);
        metadata::verify(&self.dir, &mut report.problems);
        self.note_damage(&report.problems);
        let mut all = report.problems;
        for entry in entries {
            if !proceed() {
                return;
            }
            let (mut report, path) = (VerifyReport::default(), entry.path(&self.dir));
            if !files::verify(&self.dir, entry, catalog.as_ref(), &mut report)
                && self.is_listed(&path)
            {
                let remedy = "restore the file from a copy";
                report.problems = vec![Problem::new(&path, 0, "the file is missing", remedy)];
            }
            self.note_damage(&report.problems);
            all.extend(report.problems.into_iter().take(1));
        }
        self.damage.lock().retain(|path, _| all.iter().any(|problem| problem.file == *path));
        self.activity.report(Work::Scrub, began, bytes, format_args!("{} problems", all.len()));
    }

    fn note_damage(&self, problems: &[Problem]) {
        let mut known = self.damage.lock();
        for problem in problems {
            known.entry(problem.file.clone()).or_insert_with(|| {
                tracing::error!("{problem}");
                problem.clone()
            });
        }
    }
}
