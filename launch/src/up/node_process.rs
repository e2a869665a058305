//! The process of a node under `tidewire up`.

use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::process::{Signal, set_parent_process_death_signal};
use tidewire_bus::latency;

use crate::base::control::{self, FromNode, NODE_ENV, OBEY_ROS_ENV, SIGNALLED, SOCKET_ENV, ToNode};
use crate::base::{Counts, NodeSpec, Stop, memory, ros};
use crate::kinds;

const REPORT_INTERVAL: Duration = Duration::from_millis(200);

const LATENCY_INTERVAL: Duration = Duration::from_millis(500);

/// Signals to the launcher and to a node within this time count as one.
const SAME_SIGNAL_WINDOW: Duration = Duration::from_secs(1);

/// Runs the node of a JSON spec.
pub fn run(spec: &str) -> anyhow::Result<()> {
    let spec: NodeSpec =
        serde_json::from_str(spec).context("the node's specification is invalid")?;
    if let Some(exec) = kinds::find(&spec.kind).and_then(|kind| kind.hooks.exec) {
        exec(&spec)?;
    }
    if std::env::var_os(OBEY_ROS_ENV).is_some() {
        ros::obey();
    }
    if kinds::only_listens(&spec.kind) {
        ros::only_listen();
    }
    await_priority()?;
    if spec.resources.deadline.is_some() {
        memory::lock_pages();
    }
    let signalled = Stop::on_signals()?;
    let counts = Counts::default();
    let launcher = match std::env::var_os(SOCKET_ENV) {
        Some(path) => Some(
            UnixStream::connect(&path)
                .with_context(|| format!("no launcher at {}", path.display()))?,
        ),
        None => None,
    };
    let Some(launcher) = launcher else {
        return kinds::run(&spec, &signalled, &counts);
    };
    let name = std::env::var(NODE_ENV).unwrap_or_else(|_| spec.name.clone());
    control::send(&launcher, &FromNode::Hello { node: name, pid: std::process::id() })?;
    latency::watch();
    let (stop, stopping) = (Stop::default(), Arc::new(OnceLock::new()));
    listen(launcher.try_clone()?, stop.clone(), stopping.clone(), counts.clone())?;
    stop_on_own_signal(signalled, stopping, stop.clone())?;
    let done = Stop::default();
    let reporter = {
        let (launcher, counts, done) = (launcher.try_clone()?, counts.clone(), done.clone());
        // A flag of its own, which is never reset.
        let signalled = Stop::on_signals()?;
        std::thread::Builder::new()
            .name("report".into())
            .spawn(move || report(&launcher, &counts, &signalled, &done))?
    };
    let outcome = kinds::run(&spec, &stop, &counts);
    done.set();
    // The reporter ends on `done`; its panic would not change what the node did.
    let _ = reporter.join();
    // A launcher that is gone needs no report.
    let _ = send_times(&launcher);
    let _ = control::send(&launcher, &FromNode::Final(counts.get()));
    outcome
}

/// Replaces this process with a program that ends with the launcher.
pub fn exec(program: &[String]) -> anyhow::Result<()> {
    await_priority()?;
    let (program, args) = program.split_first().context("no program given")?;
    let error = Command::new(program).args(args).stdin(Stdio::null()).exec();
    Err(error).with_context(|| format!("cannot run {program}"))
}

/// Waits until the launcher has given this process its priority, which all threads and children inherit.
fn await_priority() -> anyhow::Result<()> {
    // Should the launcher be killed, this process drains and ends like on Ctrl-C.
    set_parent_process_death_signal(Some(Signal::TERM))
        .context("cannot tie this process to the launcher")?;
    if std::env::var_os(SOCKET_ENV).is_some() {
        std::io::stdin().read_line(&mut String::new())?;
    }
    Ok(())
}

/// Handles the launcher's messages. Stops the node on `stop`, or when the launcher is gone.
fn listen(
    launcher: UnixStream,
    stop: Stop,
    stopping: Arc<OnceLock<Instant>>,
    counts: Counts,
) -> std::io::Result<()> {
    std::thread::Builder::new()
        .name("control".into())
        .spawn(move || {
            for message in control::messages(launcher) {
                match message {
                    Ok(ToNode::Nodes(nodes)) => counts.meet(nodes),
                    Ok(ToNode::Tune(tuning)) => counts.tune(tuning),
                    Ok(ToNode::Tidy) => memory::release_unused(),
                    Ok(ToNode::Stopping) => _ = stopping.set(Instant::now()),
                    // An unknown message ends it, too.
                    Ok(ToNode::Stop(_)) | Err(_) => break,
                }
            }
            stop.set();
        })
        .map(drop)
}

/// Stops the node on a signal, unless the launcher began `stopping` at about the same time. Then a service manager has signalled
/// every process, and the launcher keeps the order in which recorders stop last.
fn stop_on_own_signal(
    signalled: Stop,
    stopping: Arc<OnceLock<Instant>>,
    stop: Stop,
) -> std::io::Result<()> {
    let watch = move || {
        while !stop.is_set() {
            std::thread::sleep(REPORT_INTERVAL);
            if signalled.flag().swap(false, Ordering::AcqRel) {
                let at = Instant::now();
                stop.wait_or(|| stopping.get().is_some() || at.elapsed() >= SAME_SIGNAL_WINDOW);
                if stopping.get().is_none_or(|since| at.duration_since(*since) > SAME_SIGNAL_WINDOW)
                {
                    stop.set();
                }
            }
        }
    };
    std::thread::Builder::new().name("signals".into()).spawn(watch).map(drop)
}

fn send_times(launcher: &UnixStream) -> std::io::Result<()> {
    let measured = latency::take();
    if measured.is_empty() { Ok(()) } else { control::send(launcher, &FromNode::Latency(measured)) }
}

fn report(launcher: &UnixStream, counts: &Counts, signalled: &Stop, done: &Stop) {
    let (mut ready, mut timed) = (false, Instant::now());
    loop {
        if timed.elapsed() >= LATENCY_INTERVAL {
            timed = Instant::now();
            // The next send detects a launcher that is gone.
            let _ = send_times(launcher);
        }
        let mut report = counts.get();
        let (is_ready, was_signalled) = (report.ready, signalled.is_set());
        if was_signalled && (report.details.is_null() || report.details.is_object()) {
            report.details[SIGNALLED] = true.into();
        }
        // The report precedes `ready`, so the launcher already has the node's address.
        if control::send(launcher, &FromNode::Stats(report)).is_err() {
            return;
        }
        let is_new = is_ready && !std::mem::replace(&mut ready, true);
        if is_new && control::send(launcher, &FromNode::Ready(true)).is_err() {
            return;
        }
        let begun = Instant::now();
        // Poll faster until ready, since other nodes wait for it.
        let pause = if ready { REPORT_INTERVAL } else { REPORT_INTERVAL / 10 };
        done.wait_or(|| begun.elapsed() >= pause || signalled.is_set() != was_signalled);
        if done.is_set() {
            return;
        }
    }
}
