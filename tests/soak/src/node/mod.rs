//! One process of the soak test: a participant that writes, reads, or both, and reports its
//! statistics on request.
//!
//! Requests arrive as words on standard input; responses are JSON lines on standard output.

mod pause_monitor;
mod read;
mod write;

use std::collections::BTreeSet;
use std::io::{BufRead, Write};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use anyhow::{Context, bail};
use serde::Serialize;
use tidewire_bus::{Participant, Transports};

use crate::stats::Message;
use crate::topics::topics;
use pause_monitor::PauseMonitor;

/// The configuration of a process, as on its command line: `name:shm:dds:writes:reads:queue`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    pub name: String,
    /// Whether it is on shared memory.
    pub shm: bool,
    /// Whether it is on DDS.
    pub dds: bool,
    /// Whether it writes.
    pub writes: bool,
    /// Whether it reads.
    pub reads: bool,
    /// Capacity of its readers' queues, if smaller than the default.
    pub queue: Option<u32>,
}

impl Role {
    /// The role as a command-line argument. A queue of 0 stands for the default.
    pub fn text(&self) -> String {
        let Self { name, shm, dds, writes, reads, queue } = self;
        format!("{name}:{shm}:{dds}:{writes}:{reads}:{}", queue.unwrap_or_default())
    }

    /// Whether its samples reach `reader`.
    pub fn reaches(&self, reader: &Self) -> bool {
        self.writes && reader.reads && ((self.shm && reader.shm) || (self.dds && reader.dds))
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let parts: Vec<&str> = text.split(':').collect();
        let [name, shm, dds, writes, reads, queue] = parts[..] else {
            bail!("invalid role: `{text}`")
        };
        let queue: u32 = queue.parse()?;
        Ok(Self {
            name: name.to_owned(),
            shm: shm.parse()?,
            dds: dds.parse()?,
            writes: writes.parse()?,
            reads: reads.parse()?,
            queue: (queue > 0).then_some(queue),
        })
    }
}

/// A request from the runner.
#[derive(Clone, Debug)]
pub enum Request {
    /// Pause writing and report the writers' statistics.
    PauseWriters,
    /// Write one more sample of each topic and report the writers' statistics.
    WriteMarkers,
    /// Report the readers' statistics.
    ReportReaders,
    /// Resume writing. Readers forget all writers but these.
    Resume(BTreeSet<String>),
    /// Exit.
    Quit,
}

impl Request {
    /// The request as a line of standard input.
    pub fn text(&self) -> String {
        match self {
            Self::PauseWriters => "hold".into(),
            Self::WriteMarkers => "mark".into(),
            Self::ReportReaders => "stats".into(),
            Self::Resume(writers) => {
                writers.iter().fold("go".into(), |text, writer| format!("{text} {writer}"))
            }
            Self::Quit => "quit".into(),
        }
    }

    fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace();
        Some(match words.next()? {
            "hold" => Self::PauseWriters,
            "mark" => Self::WriteMarkers,
            "stats" => Self::ReportReaders,
            "go" => Self::Resume(words.map(str::to_owned).collect()),
            "quit" => Self::Quit,
            _ => return None,
        })
    }
}

/// Sends a message to the runner.
fn emit(message: &impl Serialize) {
    let Ok(mut line) = serde_json::to_vec(message) else { return };
    line.push(b'\n');
    // Write whole lines, since two threads report. A write fails only if the runner is gone, and
    // then this process exits.
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(&line).and_then(|()| out.flush());
}

fn emit_error(text: String) {
    emit(&Message::Error { text });
}

/// The reading and the writing thread. Each gets every request, and ignores those of the other.
#[derive(Default)]
struct Workers {
    requests: Vec<Sender<Request>>,
    threads: Vec<JoinHandle<()>>,
}

impl Workers {
    /// A decoded 1 MiB sample is on the stack.
    const STACK_BYTES: usize = 16 << 20;

    fn spawn(
        &mut self,
        name: &str,
        work: impl FnOnce(Receiver<Request>) + Send + 'static,
    ) -> std::io::Result<()> {
        let (sender, receiver) = channel();
        self.requests.push(sender);
        let thread = std::thread::Builder::new().name(name.into()).stack_size(Self::STACK_BYTES);
        self.threads.push(thread.spawn(move || work(receiver))?);
        Ok(())
    }

    fn broadcast(&self, request: &Request) {
        for worker in &self.requests {
            // `join` reports a thread that has panicked.
            let _ = worker.send(request.clone());
        }
    }

    /// Ends the threads by closing their channels.
    fn join(self) -> std::thread::Result<()> {
        drop(self.requests);
        self.threads.into_iter().try_for_each(JoinHandle::join)
    }
}

/// Runs a role until `Quit` arrives or the runner exits.
pub fn run(role: &str, domain: u16) -> anyhow::Result<()> {
    // A stopped process would outlive the runner, since it cannot notice the end of its input.
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    init_logging();
    let role = Role::parse(role)?;
    let bus = join_bus(&role, domain)?;

    let pause_monitor = Arc::new(PauseMonitor::start()?);
    let mut workers = Workers::default();
    let mut writer_guids = Vec::new();
    if role.reads {
        let mut readers = read::Readers::open(&bus, &topics(), role.queue, pause_monitor.clone())?;
        workers.spawn("soak-read", move |requests| readers.run(&requests))?;
    }
    if role.writes {
        let mut writers = write::Writers::open(&bus, &role.name, &topics(), pause_monitor)?;
        writer_guids = writers.guids();
        workers.spawn("soak-write", move |requests| writers.run(&requests))?;
    }
    emit(&Message::Up { writers: writer_guids });

    forward_requests(&bus, &workers)?;
    if workers.join().is_err() {
        bail!("a thread of `{}` has panicked", role.name);
    }
    Ok(())
}

fn init_logging() {
    // RustDDS logs every retransmission of a large sample, thousands of times.
    let default = "warn,rustdds=error,rustdds::structure::sequence_number=off";
    let filter =
        tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| default.into());
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
}

fn join_bus(role: &Role, domain: u16) -> anyhow::Result<Participant> {
    let bus = Participant::builder()
        .domain(domain)
        .name(format!("soak/{}", role.name))
        .transports(Transports { dds: role.dds, shm: role.shm })
        .build()
        .context("cannot join")?;
    if bus.transports().shm != role.shm {
        bail!("shared memory does not start");
    }
    Ok(bus)
}

/// Passes the requests on standard input to the workers, and checks the bus's health at each.
fn forward_requests(bus: &Participant, workers: &Workers) -> anyhow::Result<()> {
    for line in std::io::stdin().lock().lines() {
        let line = line?;
        let Some(request) = Request::parse(&line) else { bail!("invalid request: `{line}`") };
        if let Err(error) = bus.check() {
            emit_error(error.to_string());
        }
        workers.broadcast(&request);
        if matches!(request, Request::Quit) {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_and_requests_round_trip() {
        let role = Role {
            name: "a".into(),
            shm: true,
            dds: false,
            writes: false,
            reads: true,
            queue: Some(64),
        };
        assert_eq!(Role::parse(&role.text()).unwrap(), role);
        let role = Role { queue: None, ..role };
        assert_eq!(Role::parse(&role.text()).unwrap(), role);
        assert!(Role::parse("a:b").is_err());
        let resume = Request::Resume(["x".to_owned(), "y".to_owned()].into());
        let Some(Request::Resume(writers)) = Request::parse(&resume.text()) else {
            panic!("not parsed")
        };
        assert_eq!(writers.len(), 2);
        for request in
            [Request::PauseWriters, Request::WriteMarkers, Request::ReportReaders, Request::Quit]
        {
            assert_eq!(Request::parse(&request.text()).unwrap().text(), request.text());
        }
    }
}
