//! Runs a host supervisor for a launcher on another host, which is connected to standard input and
//! output.
//!
//! The host supervisor ends its nodes when its channel of requests closes. A read of standard input
//! can block for ever, so the requests pass through a watchdog thread, which closes the channel on
//! silence or a signal.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use parking_lot::Mutex;

use super::HostSupervisor;
use crate::base::{Stop, control};
use crate::up::link::write_with_heartbeats;
use crate::up::protocol::{Greeting, HostConfig, HostEvent, Request};

/// How often the watchdog checks for silence and signals.
const WATCHDOG_INTERVAL: Duration = Duration::from_millis(50);

/// Serves one launcher until it is gone.
pub fn run() -> anyhow::Result<()> {
    let config = handshake()?;
    let timeout = config.timeout.context("the launcher sent no timeout")?;
    let stop = Stop::on_signals()?;

    let (event_sender, events) = unbounded();
    let supervisor = HostSupervisor::new(config, move |event| {
        let _ = event_sender.send(event);
    })?;
    thread::Builder::new().name("news".into()).spawn(move || {
        write_with_heartbeats(&events, io::stdout(), timeout, || HostEvent::Heartbeat)
    })?;

    let (to_watchdog, from_reader) = unbounded();
    let last_activity = Arc::new(Mutex::new(Instant::now()));
    let input = ActivityReader { last_activity: last_activity.clone() };
    thread::Builder::new()
        .name("orders".into())
        .spawn(move || read_requests(input, &to_watchdog))?;

    // The launcher waits for the whole timeout before it starts the nodes elsewhere: they have to
    // be gone by then.
    let max_silence = timeout / 2;
    let must_end = move || stop.is_set() || Instant::now() > *last_activity.lock() + max_silence;
    let (to_supervisor, requests) = unbounded();
    thread::Builder::new()
        .name("watch".into())
        .spawn(move || forward_until(must_end, &from_reader, &to_supervisor))?;

    supervisor.run(&requests);
    Ok(())
}

fn handshake() -> anyhow::Result<HostConfig> {
    // This line ends whatever the shell's start-up has printed, so the greeting has one of its own.
    control::send(io::stdout(), &())?;
    control::send(io::stdout(), &Greeting::ours())?;

    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    serde_json::from_str(&line)
        .context("no launcher is connected: only `tidewire up` uses this mode")
}

/// Reads requests up to the end of the input, or to the first invalid line.
fn read_requests(input: ActivityReader, requests: &Sender<Request>) {
    for line in BufReader::new(input).lines().map_while(Result::ok) {
        let Ok(request) = serde_json::from_str(&line) else { return };
        if requests.send(request).is_err() {
            return;
        }
    }
}

fn forward_until(must_end: impl Fn() -> bool, from: &Receiver<Request>, to: &Sender<Request>) {
    while !must_end() {
        match from.recv_timeout(WATCHDOG_INTERVAL) {
            Ok(request) => {
                let _ = to.send(request);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// Reads standard input and records when bytes last arrived, so that a long message on a slow link
/// is not taken for silence.
struct ActivityReader {
    last_activity: Arc<Mutex<Instant>>,
}

impl Read for ActivityReader {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let count = io::stdin().read(bytes)?;
        *self.last_activity.lock() = Instant::now();
        Ok(count)
    }
}
