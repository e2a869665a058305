//! One process of the soak test: a participant that writes, reads, or both, and reports its statistics on request.
//!
//! Requests arrive as words on standard input; responses are JSON lines on standard output.

mod pause_monitor;
mod read;
mod write;

use std::collections::BTreeSet;
use std::io::{BufRead, Write};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use anyhow::{Context, bail};
use serde::Serialize;
use tidewire_bus::{Participant, Transports};

use crate::stats::Message;
use crate::topics::topics;
use pause_monitor::PauseMonitor;

/// The configuration of a process, as on its command line: `name:shm:dds:writes:reads:queue`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    /// Its name.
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
    /// For the command line.
    pub fn text(&self) -> String {
        let Self { name, shm, dds, writes, reads, queue } = self;
        format!("{name}:{shm}:{dds}:{writes}:{reads}:{}", queue.unwrap_or_default())
    }

    /// Whether its samples reach `reader`.
    pub fn reaches(&self, reader: &Self) -> bool {
        self.writes && reader.reads && (self.shm && reader.shm || self.dds && reader.dds)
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
    Hold,
    /// Write one more sample of each topic and report the writers' statistics.
    Mark,
    /// Report the readers' statistics.
    Stats,
    /// Resume writing. Readers forget all writers but these.
    Go(BTreeSet<String>),
    /// Exit.
    Quit,
}

impl Request {
    /// The request as a line of standard input.
    pub fn text(&self) -> String {
        match self {
            Self::Hold => "hold".into(),
            Self::Mark => "mark".into(),
            Self::Stats => "stats".into(),
            Self::Go(writers) => {
                writers.iter().fold("go".into(), |text, writer| format!("{text} {writer}"))
            }
            Self::Quit => "quit".into(),
        }
    }

    fn parse(line: &str) -> Option<Self> {
        let mut words = line.split_whitespace();
        Some(match words.next()? {
            "hold" => Self::Hold,
            "mark" => Self::Mark,
            "stats" => Self::Stats,
            "go" => Self::Go(words.map(str::to_owned).collect()),
            "quit" => Self::Quit,
            _ => return None,
        })
    }
}

/// Sends a message to the runner.
fn emit(message: &impl Serialize) {
    let Ok(mut line) = serde_json::to_vec(message) else { return };
    line.push(b'\n');
    // Write whole lines, since two threads report. A write fails only if the runner is gone, and then this process exits.
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(&line).and_then(|()| out.flush());
}

fn emit_error(text: String) {
    emit(&Message::Error { text });
}

/// Runs a role until `Quit` arrives or the runner exits.
pub fn run(role: &str, domain: u16) -> anyhow::Result<()> {
    // A stopped process would outlive the runner, since it cannot notice the end of its input.
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    let filter = tracing_subscriber::EnvFilter::try_from_default_env()
        // RustDDS logs every retransmission of a large sample, thousands of times.
        .unwrap_or_else(|_| "warn,rustdds=error,rustdds::structure::sequence_number=off".into());
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    let role = Role::parse(role)?;
    let bus = Participant::builder()
        .domain(domain)
        .name(format!("soak/{}", role.name))
        .transports(Transports { dds: role.dds, shm: role.shm })
        .build()
        .context("cannot join")?;
    if bus.transports().shm != role.shm {
        bail!("shared memory does not start");
    }
    let pause_monitor = Arc::new(PauseMonitor::start()?);
    let mut workers = Vec::new();
    let mut requests: Vec<Sender<Request>> = Vec::new();
    let mut work = |name: &str, run: Box<dyn FnOnce(Receiver<Request>) + Send>| {
        let (send, receive) = channel();
        requests.push(send);
        // A decoded 1 MiB sample is on the stack.
        let thread = std::thread::Builder::new().name(name.into()).stack_size(16 << 20);
        workers.push(thread.spawn(move || run(receive))?);
        anyhow::Ok(())
    };
    let mut writers = Vec::new();
    if role.reads {
        let mut reading = read::Readers::open(&bus, &topics(), role.queue, pause_monitor.clone())?;
        work("soak-read", Box::new(move |requests| reading.run(&requests)))?;
    }
    if role.writes {
        let mut writing = write::Writers::open(&bus, &role.name, &topics(), pause_monitor)?;
        writers = writing.guids();
        work("soak-write", Box::new(move |requests| writing.run(&requests)))?;
    }
    emit(&Message::Up { writers });
    for line in std::io::stdin().lock().lines() {
        let line = line?;
        let Some(request) = Request::parse(&line) else { bail!("invalid request: `{line}`") };
        if let Err(error) = bus.check() {
            emit_error(error.to_string());
        }
        for worker in &requests {
            let _ = worker.send(request.clone());
        }
        if matches!(request, Request::Quit) {
            break;
        }
    }
    drop(requests);
    for worker in workers {
        if worker.join().is_err() {
            bail!("a thread of `{}` has panicked", role.name);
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
        let go = Request::Go(["x".to_owned(), "y".to_owned()].into());
        let Some(Request::Go(writers)) = Request::parse(&go.text()) else { panic!("not parsed") };
        assert_eq!(writers.len(), 2);
        for request in [Request::Hold, Request::Mark, Request::Stats, Request::Quit] {
            assert_eq!(Request::parse(&request.text()).unwrap().text(), request.text());
        }
    }
}
