//! A host supervisor for a launcher on another host, over standard input and output.

use std::io::{self, BufRead};
use std::time::{Duration, Instant};

use anyhow::Context;
use crossbeam_channel::{RecvTimeoutError, unbounded};

use super::HostSupervisor;
use crate::base::{Stop, control};
use crate::up::link::{ActivityReader, pump};
use crate::up::protocol::{Greeting, HostConfig, HostEvent, Request};

/// Serves one launcher until it is gone.
pub fn run() -> anyhow::Result<()> {
    // This line ends whatever the shell's start-up has printed.
    control::send(io::stdout(), &())?;
    control::send(io::stdout(), &Greeting::ours())?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let config: HostConfig = serde_json::from_str(&line)
        .context("no launcher is connected: only `tidewire up` uses this mode")?;
    let timeout = config.timeout.context("the launcher sent no timeout")?;
    let stop = Stop::on_signals()?;
    let (emit, event) = unbounded();
    let local_supervisor = HostSupervisor::new(config, move |event| drop(emit.send(event)))?;
    std::thread::Builder::new()
        .name("news".into())
        .spawn(move || pump(&event, io::stdout(), timeout, || HostEvent::Heartbeat))?;
    let (hear, heard) = unbounded();
    let input = ActivityReader::new(io::stdin());
    let last = input.last();
    std::thread::Builder::new().name("orders".into()).spawn(move || {
        let lines = io::BufReader::new(input).lines().map_while(Result::ok);
        lines
            .map_while(|line| serde_json::from_str::<Request>(&line).ok())
            .try_for_each(|request| hear.send(request).ok())
    })?;
    let (pass, requests) = unbounded();
    // The launcher waits for the whole timeout before it starts the nodes elsewhere: they have to be gone by then.
    let is_silent = move || Instant::now() > *last.lock() + timeout / 2;
    std::thread::Builder::new().name("watch".into()).spawn(move || {
        while !stop.is_set() && !is_silent() {
            match heard.recv_timeout(Duration::from_millis(50)) {
                Ok(request) => drop(pass.send(request)),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    })?;
    local_supervisor.run(&requests);
    Ok(())
}
