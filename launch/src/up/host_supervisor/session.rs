//! A keeper for a launcher on another host, over standard input and output.

use std::io::{self, BufRead};
use std::time::{Duration, Instant};

use anyhow::Context;
use crossbeam_channel::{RecvTimeoutError, unbounded};

use super::Keeper;
use crate::base::node::Stop;
use crate::base::control;
use crate::up::link::{Heard, pump};
use crate::up::protocol::{Charter, Greeting, News, Order};

/// Serves one launcher until it is gone.
pub fn run() -> anyhow::Result<()> {
    // Whatever the shell's start has printed ends here.
    control::send(io::stdout(), &())?;
    control::send(io::stdout(), &Greeting::ours())?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let charter: Charter = serde_json::from_str(&line)
        .context("no launcher speaks here: this is for `tidewire up` alone")?;
    let timeout = charter.timeout.context("the launcher has named no timeout")?;
    let stop = Stop::on_signals()?;
    let (tell, news) = unbounded();
    let keeper = Keeper::new(charter, move |news| drop(tell.send(news)))?;
    std::thread::Builder::new()
        .name("news".into())
        .spawn(move || pump(&news, io::stdout(), timeout, || News::Beat))?;
    let (hear, heard) = unbounded();
    let input = Heard::new(io::stdin());
    let last = input.last();
    std::thread::Builder::new().name("orders".into()).spawn(move || {
        let lines = io::BufReader::new(input).lines().map_while(Result::ok);
        lines
            .map_while(|line| serde_json::from_str::<Order>(&line).ok())
            .try_for_each(|order| hear.send(order).ok())
    })?;
    let (pass, orders) = unbounded();
    // The launcher waits for the whole timeout before it starts the nodes elsewhere: they have to be gone by then.
    let is_silent = move || Instant::now() > *last.lock() + timeout / 2;
    std::thread::Builder::new().name("watch".into()).spawn(move || {
        while !stop.is_set() && !is_silent() {
            match heard.recv_timeout(Duration::from_millis(50)) {
                Ok(order) => drop(pass.send(order)),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    })?;
    keeper.run(&orders);
    Ok(())
}
