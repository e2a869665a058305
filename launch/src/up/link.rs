//! The way to the keeper of a host: a thread for our own, `ssh` or an agent for another. A way that breaks is tried again.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use parking_lot::Mutex;
use serde::Serialize;
use tidewire_agent::Key;
use tidewire_graph::{Host, Reach};

use crate::base::control;
use super::host_supervisor::Keeper;
use super::protocol::{Charter, Greeting, News, Order};
use crate::base::output::shell_word;

/// Between two tries to reach a host.
const RETRY: Duration = Duration::from_secs(2);

/// The least time that a host has to answer at first.
const GREETING: Duration = Duration::from_secs(10);

/// What a link tells the supervisor.
pub enum Word {
    /// The keeper takes orders, until this is dropped.
    Open(Sender<Order>),
    News(News),
    /// The keeper cannot be reached, and why.
    Lost(String),
}

/// Starts the keeper of this host.
pub fn local(
    charter: Charter,
    tell: impl Fn(Word) -> bool + Clone + Send + 'static,
) -> anyhow::Result<JoinHandle<()>> {
    let (send, orders) = unbounded();
    tell(Word::Open(send));
    let pass = tell.clone();
    let keeper = Keeper::new(charter, move |news| _ = pass(Word::News(news)))?;
    let work = move || {
        // Nobody may wait for the answer of one that has panicked.
        if catch_unwind(AssertUnwindSafe(|| keeper.run(&orders))).is_err() {
            tell(Word::Lost("its keeper has failed".to_owned()));
        }
    };
    Ok(thread::Builder::new().name("keeper".into()).spawn(work)?)
}

/// Keeps in touch with another host as long as `tell` finds a listener. What `ssh` says goes to `log`.
pub fn remote(
    host: Host,
    charter: Charter,
    log: PathBuf,
    tell: impl Fn(Word) -> bool + Send + 'static,
) -> io::Result<()> {
    let work = move || {
        loop {
            let mut ssh = None;
            let mut why = match open(&host, &log, &mut ssh)
                .and_then(|stream| talk(&host, &charter, &stream, &tell))
            {
                Ok(()) => "it has ended the connection".to_owned(),
                Err(error) => format!("{error:#}"),
            };
            if let Some(mut ssh) = ssh {
                let _ = (ssh.kill(), ssh.wait());
                let said = super::supervisor::last_lines(&log, 3).join("; ");
                why = if said.is_empty() { why } else { format!("{why}; ssh says: {said}") };
            }
            if !tell(Word::Lost(why)) {
                return;
            }
            thread::sleep(RETRY);
        }
    };
    thread::Builder::new().name("link".into()).spawn(work).map(drop)
}

fn open(host: &Host, log: &Path, ssh: &mut Option<Child>) -> anyhow::Result<UnixStream> {
    let patience = host.timeout.max(GREETING);
    let (destination, options, program, dir) = match &host.reach {
        Reach::Agent { address, key } => {
            return Ok(tidewire_agent::connect(address, &Key::read(key)?, patience)?);
        }
        Reach::Ssh { destination, options, program, dir } => (destination, options, program, dir),
    };
    // The shell there knows the home folder.
    let word = |path: &str| {
        path.strip_prefix("~/")
            .map_or_else(|| shell_word(path), |rest| format!("~/{}", shell_word(rest)))
    };
    let dir = dir.as_deref().map(|dir| format!(" --dir {}", word(dir))).unwrap_or_default();
    let (ours, theirs) = UnixStream::pair()?;
    let mut command = Command::new("ssh");
    // Of two values of an option ssh takes the first.
    command.args(options).args([
        "-T",
        "-o",
        "BatchMode=yes",
        "-o",
        &format!("ConnectTimeout={}", patience.as_secs() - 1),
    ]);
    command.args(["--", destination, &format!("exec {} agent --stdio{dir}", word(program))]);
    command
        .stdin(OwnedFd::from(theirs.try_clone()?))
        .stdout(OwnedFd::from(theirs))
        .stderr(File::create(log)?);
    *ssh = Some(
        command
            .process_group(0)
            .spawn()
            .context("cannot run `ssh`: install it, or name an `agent`")?,
    );
    Ok(ours)
}

fn talk(
    host: &Host,
    charter: &Charter,
    stream: &UnixStream,
    tell: &impl Fn(Word) -> bool,
) -> anyhow::Result<()> {
    let silence = |error: io::Error, time: Duration| match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => anyhow!("it has not answered for {time:?}"),
        _ => anyhow!("the connection is broken: {error}"),
    };
    let patience = host.timeout.max(GREETING);
    stream.set_read_timeout(Some(patience))?;
    let mut lines = BufReader::new(stream).split(b'\n');
    let greeting: Greeting = loop {
        let line = lines
            .next()
            .context("no agent has started there")?
            .map_err(|error| silence(error, patience))?;
        if let Ok(greeting) = serde_json::from_slice(&line) {
            break greeting;
        }
    };
    let (theirs, ours) = (greeting.tidewire, Greeting::ours().tidewire);
    ensure!(
        theirs == ours,
        "it has Tidewire {theirs}, and this is {ours}: install the same release on both"
    );
    control::send(stream, charter)?;
    stream.set_read_timeout(Some(host.timeout))?;
    let ((send, orders), out, timeout) = (unbounded(), stream.try_clone()?, host.timeout);
    thread::Builder::new().name("orders".into()).spawn(move || {
        let _ = (pump(&orders, &out, timeout, || Order::Beat), out.shutdown(Shutdown::Write));
    })?;
    tell(Word::Open(send));
    let heard = lines.try_for_each(|line| {
        let line = line.map_err(|error| silence(error, timeout))?;
        tell(Word::News(serde_json::from_slice(&line).context("its agent is not understood")?));
        Ok(())
    });
    let _ = stream.shutdown(Shutdown::Both);
    heard
}

/// Writes messages until there are no more, and a `beat` often enough that the other side's `timeout` never passes.
pub fn pump<M: Serialize>(
    messages: &Receiver<M>,
    mut out: impl Write,
    timeout: Duration,
    beat: impl Fn() -> M,
) -> io::Result<()> {
    loop {
        match messages.recv_timeout(timeout / 10) {
            Ok(message) => control::send(&mut out, &message)?,
            Err(RecvTimeoutError::Timeout) => control::send(&mut out, &beat())?,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

/// A reader that notes when bytes came last: a long message on a slow link is no silence.
pub struct Heard<R>(R, Arc<Mutex<Instant>>);

impl<R> Heard<R> {
    pub fn new(reader: R) -> Self {
        Self(reader, Arc::new(Mutex::new(Instant::now())))
    }

    pub fn last(&self) -> Arc<Mutex<Instant>> {
        self.1.clone()
    }
}

impl<R: Read> Read for Heard<R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes).inspect(|_| *self.1.lock() = Instant::now())
    }
}
