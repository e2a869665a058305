//! Starts the threads of a durable bridge, and ends them in order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_idl::TypeRegistry;

use super::bus::intake::Intake;
use super::bus::outlet::Outlet;
use super::link::transport::Transport;
use super::shared::Shared;
use super::status::Watch;
use super::{Error, Options, Past, Recording, Status, record, spawn, trim};
use crate::BridgeOptions;
use crate::connect::Connecting;
use crate::run::{Bus, DRAIN_TIMEOUT};
use crate::signal::poll_until;

/// How often the logs are synced, and how often they are trimmed and the status is written.
const SYNC_INTERVAL: Duration = Duration::from_millis(100);
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);

/// How long live samples are held at the start, until the recording has all that was written before them.
const BACKFILL_OVERLAP: Duration = Duration::from_secs(2);

/// The optional collaborators of a bridge.
#[derive(Default)]
#[non_exhaustive]
pub struct Hooks<'a> {
    /// Records all samples that cross, in both directions.
    pub recording: Option<&'a mut dyn Recording>,
    /// Supplies the samples that were written here while the bridge was not running.
    pub past: Option<&'a mut dyn Past>,
    /// Called twice a second with the status, once both sides are open.
    #[doc(alias = "on_status")]
    pub told: Option<&'a (dyn Fn(&Status) + Sync)>,
}

/// Bridges until `stop` is set. `types` are those that travel with this site's topics.
///
/// # Errors
/// Invalid options, a folder that cannot be used, a domain that cannot be joined, or zenoh cannot start; later only a failing disk.
/// An unreachable site is no error, nor is a full disk.
pub fn run(
    bridge: &BridgeOptions,
    options: &Options,
    types: &TypeRegistry,
    stop: &AtomicBool,
    Hooks { recording, mut past, told: on_status }: Hooks<'_>,
) -> Result<(), Error> {
    bridge.check()?;
    options.check()?;
    if options.sites.contains(&bridge.site) {
        let what = format!("`sites` lists the other sites: remove `{}`", bridge.site);
        return Err(Error::Option(what));
    }
    let mut config = bridge.zenoh()?;
    // Only configured links exist, so that a chain stays a chain.
    config.insert_json5("scouting/gossip/enabled", "false")?;
    let shared = Arc::new(Shared::open(bridge, options)?);
    let mut intake = Intake::new(&shared)?;
    if let Some(past) = &mut past {
        intake.backfill(*past, stop)?;
        intake.holds = true;
    }
    let bus = Arc::new(Bus::join(bridge, types)?);
    intake.join(&bus)?;
    let _follower = bus.follow(bridge)?;
    let mut outlets = Outlets { shared: &shared, bus: &bus, known: 0, threads: Vec::new() };
    // IMPORTANT: before anything is received. Each outlet reads where its log ends.
    outlets.open()?;
    let connecting = Connecting::start(bridge, config)?;
    let connect = |shared: &Arc<Shared>| -> Result<Option<Transport>, Error> {
        connecting.poll(Duration::ZERO)?.map(|session| Transport::open(shared, session)).transpose()
    };
    let mut transport = connect(&shared)?;
    let (is_recording, is_closing) = (recording.is_some(), AtomicBool::new(false));
    let outcome = std::thread::scope(|scope| {
        let syncer = scope.spawn(|| every(SYNC_INTERVAL, &is_closing, || shared.sync()));
        let mut watch = Watch::default();
        let (shared, is_closing) = (&shared, &is_closing);
        scope.spawn(move || {
            every(REVIEW_INTERVAL, is_closing, || {
                review(shared, &mut watch, is_recording, on_status);
                Ok(())
            })
        });
        let recorder = recording.map(|recording| scope.spawn(|| record::run(shared, recording)));
        let mut work = || {
            let begun = Instant::now();
            while !stop.load(Ordering::Relaxed) && !syncer.is_finished() {
                if let Some(past) = past.take_if(|_| begun.elapsed() > BACKFILL_OVERLAP) {
                    intake.backfill(past, stop)?;
                    intake.holds = stop.load(Ordering::Relaxed);
                }
                if transport.is_none() {
                    transport = connect(shared)?;
                }
                intake.discover(&bus);
                let is_more = intake.drain(&bus);
                intake.review();
                shared.note("a topic of another site cannot be written here", outlets.open());
                if !is_more {
                    bus.participant.wait(Duration::from_millis(10));
                }
            }
            Ok(())
        };
        let outcome: Result<(), Error> = work();
        // Samples from before the stop still cross. The deadline is for writers that never cease.
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        while intake.drain(&bus) && Instant::now() < deadline {}
        intake.end();
        let mut watch = Watch::default();
        while !is_settled(&watch.look(shared)) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(20));
        }
        is_closing.store(true, Ordering::Release);
        let synced = syncer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        shared.has_ended.store(true, Ordering::Release);
        shared.store.events.raise();
        drop(recorder.map(|recorder| recorder.join()));
        outcome.and(synced)
    });
    let closed = transport.map_or(Ok(()), Transport::close);
    outlets.close();
    review(&shared, &mut Watch::default(), is_recording, on_status);
    outcome.and(closed).and_then(|()| shared.store.save_peers())
}

/// Runs `work` periodically, and once more at the end.
fn every(
    pause: Duration,
    is_closing: &AtomicBool,
    mut work: impl FnMut() -> Result<(), Error>,
) -> Result<(), Error> {
    loop {
        let (is_last, due) = (is_closing.load(Ordering::Acquire), Instant::now() + pause);
        work()?;
        if is_last {
            return Ok(());
        }
        while Instant::now() < due && !is_closing.load(Ordering::Acquire) {
            std::thread::sleep(due.saturating_duration_since(Instant::now()).min(SYNC_INTERVAL));
        }
    }
}

fn review(
    shared: &Shared,
    watch: &mut Watch,
    is_recording: bool,
    on_status: Option<&(dyn Fn(&Status) + Sync)>,
) {
    let store = &shared.store;
    // Trims first: saving the peers' state needs disk space.
    let trimmed = trim::trim(shared, is_recording);
    let maintained = trimmed.and_then(|()| store.forget()).and_then(|()| store.save_peers());
    shared.note("the log cannot be maintained", maintained);
    let status = watch.look(shared);
    // If the write fails, the previous status stays, with its time.
    let _ = status.write(&store.options.dir);
    on_status.inspect(|on_status| on_status(&status));
}

/// Whether all connected sites and all outlets have caught up.
fn is_settled(status: &Status) -> bool {
    status.sites.iter().all(|site| !site.joined || site.behind.samples == 0)
        && status.topics.iter().all(|flow| flow.waiting.samples == 0)
}

/// The threads that write other sites' feeds onto the bus.
struct Outlets<'a> {
    shared: &'a Arc<Shared>,
    bus: &'a Arc<Bus>,
    known: usize,
    threads: Vec<JoinHandle<()>>,
}

impl Outlets<'_> {
    fn open(&mut self) -> Result<(), Error> {
        for feed in self.shared.store.feeds_from(self.known) {
            if !feed.is_own && self.shared.filter.passes(&feed.meta.topic.name) {
                let outlet = Outlet::open(self.shared, self.bus, feed)?;
                self.threads.push(spawn("bridge-write", || outlet.run())?);
            }
            self.known += 1;
        }
        Ok(())
    }

    /// A thread that a reader blocks is abandoned. What it has not written stays in the log.
    fn close(self) {
        self.shared.store.feeds().iter().for_each(|feed| feed.events.raise());
        poll_until(DRAIN_TIMEOUT, || self.threads.iter().all(JoinHandle::is_finished));
    }
}
