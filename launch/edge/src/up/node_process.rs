//! The inside of a node's process under `tidewire up`: `tidewire node run` for a built-in node, and
//! `tidewire node exec` for an external program.
//!
//! A built-in node works on the main thread. Three more threads connect it with the launcher:
//! `control` obeys the launcher's messages, `signals` decides whether a signal stops the node, and
//! `report` sends the counts.

use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::process::{Signal, set_parent_process_death_signal};
use tidewire_bus::latency;

use crate::base::control::{self, FromNode, NODE_ENV, OBEY_ROS_ENV, SIGNALLED, SOCKET_ENV, ToNode};
use crate::base::health::Answering;
use crate::base::report_pace::ReportPace;
use crate::base::{Counts, NodeSpec, STOP_SIGNALS, Stop, memory, ros};
use crate::kinds;

/// How often a node's report is looked at while it changes, and at least.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A node reports faster until it is ready, since other nodes wait for that.
const STARTING_REPORT_INTERVAL: Duration = Duration::from_millis(20);

const LATENCY_INTERVAL: Duration = Duration::from_millis(500);

/// Signals to the launcher and to a node within this time count as one.
const SAME_SIGNAL_WINDOW: Duration = Duration::from_secs(1);

/// Runs the node of a JSON spec.
pub fn run(spec: &str) -> anyhow::Result<()> {
    let mut spec: NodeSpec =
        serde_json::from_str(spec).context("the node's specification is invalid")?;
    // A node that needs an interpreter starts over in it, and then passes this point.
    if let Some(exec) = kinds::find(&spec.kind).and_then(|kind| kind.hooks.exec) {
        exec(&spec)?;
    }
    if std::env::var_os(OBEY_ROS_ENV).is_some() {
        ros::obey();
        if spec.types.is_empty() {
            spec.types = ros::undescribed_packages();
        }
    }
    if kinds::only_listens(&spec.kind) {
        ros::only_listen();
    }

    await_priority()?;
    // A page fault could make the node miss its deadline.
    if spec.resources.deadline.is_some() {
        memory::lock_pages();
    }
    if spec.resources.memory.is_some() {
        memory::leave_trimming_to_launcher();
    }

    let signalled = Stop::on_signals()?;
    let counts = Counts::default();
    // The launcher cannot tell a node that hangs from one that has nothing to report.
    let _health = Answering::for_node(&counts);
    let Some(path) = std::env::var_os(SOCKET_ENV) else {
        return kinds::run(&spec, &signalled, &counts);
    };
    let launcher =
        UnixStream::connect(&path).with_context(|| format!("no launcher at {}", path.display()))?;
    run_connected(&spec, &launcher, signalled, &counts)
}

fn run_connected(
    spec: &NodeSpec,
    launcher: &UnixStream,
    signalled: Stop,
    counts: &Counts,
) -> anyhow::Result<()> {
    let name = std::env::var(NODE_ENV).unwrap_or_else(|_| spec.name.clone());
    control::send(launcher, &FromNode::Hello { node: name, pid: std::process::id() })?;
    latency::watch();

    let shutdown = NodeShutdown::default();
    thread::Builder::new().name("control".into()).spawn({
        let launcher = launcher.try_clone()?;
        let shutdown = shutdown.clone();
        let counts = counts.clone();
        move || obey_launcher(launcher, &shutdown, &counts)
    })?;
    thread::Builder::new().name("signals".into()).spawn({
        let shutdown = shutdown.clone();
        move || stop_on_own_signal(&signalled, &shutdown)
    })?;
    let done = shutdown.reports_done.clone();
    let reporter = thread::Builder::new().name("report".into()).spawn({
        let launcher = launcher.try_clone()?;
        let counts = counts.clone();
        let done = done.clone();
        // The thread `signals` resets its flag, so the reporter needs one of its own.
        let ever_signalled = Stop::on_signals()?;
        for signal in STOP_SIGNALS {
            done.nudge_on(signal)?;
        }
        move || send_reports(&launcher, &counts, &ever_signalled, &done)
    })?;

    let outcome = kinds::run(spec, &shutdown.stop, counts);

    done.set();
    // The reporter ends on `done`; its panic would not change what the node did.
    let _ = reporter.join();
    // A launcher that is gone needs no report.
    let _ = send_latencies(launcher);
    let _ = control::send(launcher, &FromNode::Final(counts.get()));
    outcome
}

/// Replaces this process with a program that ends with the launcher.
pub fn exec(program: &[String]) -> anyhow::Result<()> {
    await_priority()?;
    let (program, args) = program.split_first().context("no program given")?;
    let error = Command::new(program).args(args).stdin(Stdio::null()).exec();
    Err(error).with_context(|| format!("cannot run {program}"))
}

/// Waits until the launcher has given this process its priority, which all threads and children
/// inherit.
fn await_priority() -> anyhow::Result<()> {
    // Should the launcher be killed, this process drains and ends like on Ctrl-C.
    set_parent_process_death_signal(Some(Signal::TERM))
        .context("cannot tie this process to the launcher")?;
    if std::env::var_os(SOCKET_ENV).is_some() {
        // The launcher closes standard input when it is done.
        std::io::stdin().read_line(&mut String::new())?;
    }
    Ok(())
}

#[derive(Clone, Default)]
struct NodeShutdown {
    /// The flag that stops this node.
    stop: Stop,
    /// The flag that ends the reports. A nudge has one sent at once.
    reports_done: Stop,
    /// When the launcher announced that it is stopping the whole run.
    announced_at: Arc<OnceLock<Instant>>,
}

/// Handles the launcher's messages. Stops the node when it is told to, or when the launcher is
/// gone.
fn obey_launcher(launcher: UnixStream, shutdown: &NodeShutdown, counts: &Counts) {
    for message in control::messages(launcher) {
        match message {
            Ok(ToNode::Nodes(nodes)) => counts.meet(nodes),
            Ok(ToNode::Tune(tuning)) => {
                counts.tune(tuning);
                shutdown.stop.nudge();
                shutdown.reports_done.nudge();
            }
            Ok(ToNode::Tidy) => memory::release_unused(),
            Ok(ToNode::Stopping) => {
                shutdown.announced_at.get_or_init(Instant::now);
                // The launcher now waits for the counts of recorders.
                shutdown.reports_done.nudge();
            }
            // An unknown message stops the node, too.
            Ok(ToNode::Stop(_)) | Err(_) => break,
        }
    }
    shutdown.stop.set();
}

/// Stops the node on a signal, unless the launcher announces its shutdown at about the same time.
/// Then a service manager has signalled every process, and the launcher keeps the order in which
/// recorders stop last.
fn stop_on_own_signal(signalled: &Stop, shutdown: &NodeShutdown) {
    let NodeShutdown { stop, announced_at, .. } = shutdown;
    while !stop.is_set() {
        let nudges = signalled.nudges();
        // The flag is reset, so that a later signal is judged by itself.
        let has_signal = signalled.flag().swap(false, Ordering::AcqRel);
        if !has_signal {
            signalled.sleep(nudges, Duration::MAX);
            continue;
        }

        // The announcement may still be on its way.
        let signalled_at = Instant::now();
        stop.wait_or(|| {
            announced_at.get().is_some() || signalled_at.elapsed() >= SAME_SIGNAL_WINDOW
        });
        let is_same_signal = announced_at
            .get()
            .is_some_and(|announced| signalled_at.duration_since(*announced) <= SAME_SIGNAL_WINDOW);
        if !is_same_signal {
            stop.set();
        }
    }
}

fn send_latencies(launcher: &UnixStream) -> std::io::Result<()> {
    let measured = latency::take();
    if measured.is_empty() { Ok(()) } else { control::send(launcher, &FromNode::Latency(measured)) }
}

/// Reports until `done` is set. An error means that the launcher is gone.
fn send_reports(
    launcher: &UnixStream,
    counts: &Counts,
    signalled: &Stop,
    done: &Stop,
) -> std::io::Result<()> {
    let mut has_sent_ready = false;
    let mut latencies_sent_at = Instant::now();
    let mut pace = ReportPace::new();
    let mut sent_at = None;
    loop {
        let nudges = done.nudges();
        if done.is_set() {
            return Ok(());
        }
        if latencies_sent_at.elapsed() >= LATENCY_INTERVAL {
            latencies_sent_at = Instant::now();
            // The next send detects a launcher that is gone.
            let _ = send_latencies(launcher);
        }

        let mut report = counts.get();
        let is_ready = report.ready;
        // Assigning a key to any other kind of JSON value would panic.
        if signalled.is_set() && (report.details.is_null() || report.details.is_object()) {
            report.details[SIGNALLED] = true.into();
        }

        // The report precedes `ready`, so the launcher already has the node's address.
        pace.observe(&report);
        if sent_at.is_none_or(|sent_at| Instant::now() >= pace.repeat_due(sent_at)) {
            sent_at = Some(Instant::now());
            control::send(launcher, &FromNode::Stats(report))?;
        }
        if is_ready && !has_sent_ready {
            has_sent_ready = true;
            control::send(launcher, &FromNode::Ready(true))?;
        }

        let pause = if has_sent_ready {
            pace.pause(REPORT_INTERVAL, IDLE_REPORT_INTERVAL)
        } else {
            STARTING_REPORT_INTERVAL
        };
        if done.sleep(nudges, pause) {
            pace.restart();
        }
    }
}
