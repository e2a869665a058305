//! The side of `serve` and `record`: imports the files that `tidewire import` hands over on a Unix
//! socket, since only one process can write a recording.
//!
//! One thread accepts connections, and each import runs in a thread of its own. A file is read
//! where it lies if this process can open it. Otherwise the client sends a copy.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::fd::AsRawFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::Value;
use tidewire_edge::base::{Stop, control};
use tidewire_files::rows::Rejects;
use tidewire_files::{Access, Job, TempSpace};
use tidewire_store::Store;

use super::job::causes_of;
use super::protocol::{self, FileIdentity, Reply, Request, STOPPED};
use crate::kinds::shared::rules::{self, RowRules};

/// A client that is suspended must not hold up the imports of others for longer.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// `accept` fails at once while the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Takes imports until it is dropped, which also cancels those that are running.
pub struct ImportService {
    listener: UnixListener,
    stop: Stop,
    acceptor: Option<JoinHandle<()>>,
    /// While the folder is open, no other one gets its inode, which is in the socket's name.
    _folder: File,
}

impl ImportService {
    /// A failure is only logged, because the recording works without the service.
    pub fn start(
        store: &Arc<Store>,
        rules: &RowRules,
        rules_file: Option<&PathBuf>,
    ) -> Option<Self> {
        let importer = Importer {
            store: Arc::downgrade(store),
            rules: rules.clone(),
            exported_rules: rules::export(rules_file).unwrap_or_default(),
            stop: Stop::default(),
        };
        match Self::listen(store.dir(), importer) {
            Ok(service) => Some(service),
            Err(error) => {
                tracing::warn!(%error, "`tidewire import` cannot reach this process");
                None
            }
        }
    }

    fn listen(dir: &Path, importer: Importer) -> io::Result<Self> {
        let folder = File::open(dir)?;
        let listener = UnixListener::bind_addr(&protocol::address(&folder.metadata()?)?)?;
        let stop = importer.stop.clone();
        let accepting = listener.try_clone()?;
        let acceptor = thread::Builder::new()
            .name("imports".into())
            .spawn(move || importer.accept_all(&accepting))?;
        Ok(Self { listener, stop, acceptor: Some(acceptor), _folder: folder })
    }
}

impl Drop for ImportService {
    fn drop(&mut self) {
        self.stop.set();
        // This wakes the thread in `accept`. It has to end before a restart can take the socket's
        // name.
        let is_woken = rustix::net::shutdown(&self.listener, rustix::net::Shutdown::Both).is_ok();
        if is_woken && let Some(acceptor) = self.acceptor.take() {
            let _ = acceptor.join();
        }
    }
}

#[derive(Clone)]
struct Importer {
    /// The reference is weak, so that a client that only holds a connection does not keep the store
    /// open.
    store: Weak<Store>,
    rules: RowRules,
    /// The rules in the form in which a client sends its own.
    exported_rules: Value,
    stop: Stop,
}

impl Importer {
    fn accept_all(&self, listener: &UnixListener) {
        for stream in listener.incoming() {
            if self.stop.is_set() {
                return;
            }
            if let Err(error) = stream.and_then(|stream| self.admit(stream)) {
                tracing::debug!(%error, "cannot take an import");
                thread::sleep(ACCEPT_RETRY_DELAY);
            }
        }
    }

    /// Checks the client's user, and starts a thread for its import.
    fn admit(&self, stream: UnixStream) -> io::Result<()> {
        stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
        // A client makes this process read files, so it must have this process's rights already.
        if !protocol::is_root_or_own(protocol::peer_user(&stream)?) {
            let refusal = "another user's process is writing the recording: run the import as that user, or with sudo";
            return control::send(&stream, &Reply::Failed { causes: vec![refusal.to_owned()] });
        }

        let importer = self.clone();
        let answer = move || {
            if let Err(error) = importer.answer(&stream) {
                let _ = control::send(&stream, &Reply::Failed { causes: causes_of(&error) });
            }
        };
        thread::Builder::new().name("import".into()).spawn(answer).map(drop)
    }

    /// Leads the exchange with one client, from `Ready` to the rejected rows.
    fn answer(&self, mut stream: &UnixStream) -> anyhow::Result<()> {
        control::send(stream, &Reply::Ready)?;
        let request: Request = protocol::receive(&mut BufReader::new(stream)).context(
            "the running recorder is of another release: restart it, or stop it for the import",
        )?;
        // A store has one set of rules for all its writes.
        ensure!(
            request.rules.is_null() || request.rules == self.exported_rules,
            "the running recorder has not been started with these rules, and applies only its own: leave out --rules, or stop it for the import"
        );

        let copy = if can_open(&request) { None } else { Some(receive_copy(&request, stream)?) };
        let path = copy.as_ref().map_or_else(|| PathBuf::from(&request.path), path_of);
        // Rejected rows are collected in a file, and sent after the outcome.
        let rejected = if request.wants_rejects { Some(temporary_file()?) } else { None };
        let rejects = match &rejected {
            Some(file) => Some(Rejects::create(&path_of(file))?),
            None => None,
        };

        let done = self.import(&request, &path, rejects, stream)?;
        control::send(stream, &done)?;
        if let Some(mut rejected) = rejected {
            io::copy(&mut rejected, &mut stream)?;
        }
        Ok(())
    }

    fn import(
        &self,
        request: &Request,
        path: &Path,
        mut rejects: Option<Rejects>,
        stream: &UnixStream,
    ) -> anyhow::Result<Reply> {
        let store = self.store.upgrade().context(STOPPED)?;
        let client_gone = Stop::default();
        let cancellations = [self.stop.clone(), client_gone.clone()];
        let job = Job {
            store: &store,
            rows: &request.options.for_rows(),
            messages: &request
                .options
                .for_messages()
                .context("the running recorder cannot read --types")?,
            access: &Access::default().until(move || cancellations.iter().any(Stop::is_set)),
            space: &TempSpace::new(tidewire_query::spill_directory()),
        };
        let mut progress = |unit: &str, count| {
            if control::send(stream, &Reply::Progress { unit: unit.to_owned(), count }).is_err() {
                client_gone.set();
            }
        };

        let name = Path::new(&request.name);
        tracing::info!(file = %name.display(), "importing");
        let failures_before = self.rules.failures();
        let report =
            tidewire_files::import_in_turn(path, name, &job, rejects.as_mut(), &mut progress);
        ensure!(!self.stop.is_set(), STOPPED);
        // `Done` promises that the data is on disk.
        store.sync()?;
        Ok(Reply::Done {
            outcome: report.into(),
            rule_failures: self.rules.failures() - failures_before,
        })
    }
}

/// Whether the request's path leads this process to the file that the client means.
fn can_open(request: &Request) -> bool {
    let path = Path::new(&request.path);
    let is_same =
        path.metadata().is_ok_and(|metadata| FileIdentity::of(&metadata) == request.identity);
    is_same && File::open(path).is_ok()
}

fn receive_copy(request: &Request, stream: &UnixStream) -> anyhow::Result<File> {
    let bytes = request.bytes.context("the running recorder cannot read this folder: name the files in it, or a ZIP archive of it")?;
    let mut copy = temporary_file()?;
    control::send(stream, &Reply::SendContent)?;
    let received = io::copy(&mut stream.take(bytes), &mut copy)
        .context("the running recorder cannot keep a copy of the file in its TMPDIR")?;
    ensure!(received == bytes, "the file became shorter while it was read: import it again");
    Ok(copy)
}

fn temporary_file() -> anyhow::Result<File> {
    let folder = tidewire_query::spill_directory();
    tempfile::tempfile_in(&folder).with_context(|| {
        format!("cannot write in {}: start the recorder with another TMPDIR", folder.display())
    })
}

/// A path that opens a file which has no name.
fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}
