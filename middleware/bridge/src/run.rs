//! Starts the threads of a bridge, and ends them in order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_idl::TypeRegistry;

use crate::bus::intake::Intake;
use crate::bus::outlets::Outlets;
use crate::bus::{Bus, DiscoveryTimer};
use crate::context::{Context, LocalConsumers};
use crate::link::connect::Connecting;
use crate::link::transport::Transport;
use crate::status::Watch;
use crate::{
    BridgeOptions, Error, Inbox, Mode, Options, Outbox, Past, Recording, Status, record, trim,
    upload,
};

/// How often the logs are synced, and how often they are trimmed and the status is written.
const SYNC_INTERVAL: Duration = Duration::from_millis(100);
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);

/// How long live samples are held at the start, until the recording has all that was written before them.
const BACKFILL_OVERLAP: Duration = Duration::from_secs(2);

/// How long shutdown waits for samples in flight, in both directions.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// The optional collaborators of a bridge.
#[derive(Default)]
#[non_exhaustive]
pub struct Hooks<'a> {
    /// Records all samples that cross, in both directions.
    pub recording: Option<&'a mut dyn Recording>,
    /// Supplies the samples that were written here while the bridge was not running. It needs a log on disk.
    pub past: Option<&'a mut dyn Past>,
    /// Called twice a second with the status, once both sides are open.
    #[doc(alias = "on_status")]
    pub told: Option<&'a (dyn Fn(&Status) + Sync)>,
    /// Supplies what is uploaded in the background. It needs a log on disk.
    pub outbox: Option<&'a mut dyn Outbox>,
    /// Takes what other sites upload. It needs a log on disk.
    pub inbox: Option<&'a mut dyn Inbox>,
}

/// Bridges until `stop` is set. `types` are those that travel with this site's topics.
///
/// # Errors
/// Invalid options, a folder that cannot be used, a domain that cannot be joined, or zenoh cannot start; later only a failing disk.
/// An unreachable site is no error, nor is a full disk.
pub fn run_with(
    bridge: &BridgeOptions,
    options: &Options,
    types: &TypeRegistry,
    stop: &AtomicBool,
    hooks: Hooks<'_>,
) -> Result<(), Error> {
    let told = hooks.told;
    let observe = |_: &Context, status: &Status| told.map_or((), |told| told(status));
    run_observed(bridge, options, types, stop, hooks, &observe, || {})
}

type Observer<'a> = &'a (dyn Fn(&Context, &Status) + Sync);

pub fn run_observed(
    bridge: &BridgeOptions,
    options: &Options,
    types: &TypeRegistry,
    stop: &AtomicBool,
    hooks: Hooks<'_>,
    observe: Observer<'_>,
    ready: impl FnOnce(),
) -> Result<(), Error> {
    check(bridge, options, &hooks)?;
    let Hooks { recording, mut past, outbox, inbox, .. } = hooks;
    let consumers =
        LocalConsumers { has_recording: recording.is_some(), has_inbox: inbox.is_some() };
    let context = Arc::new(Context::open(bridge, options, consumers)?);
    let mut main = MainLoop::start(&context, bridge, types, &mut past, stop)?;
    ready();

    let is_closing = AtomicBool::new(false);
    let outcome = std::thread::scope(|scope| {
        let context = &context;
        let syncer = scope.spawn(|| every(SYNC_INTERVAL, &is_closing, || context.sync()));
        scope.spawn(|| {
            let mut watch = Watch::default();
            every(REVIEW_INTERVAL, &is_closing, || {
                review(context, &mut watch, observe);
                Ok(())
            })
        });
        if let Some(recording) = recording {
            scope.spawn(move || record::run(context, recording));
        }
        if let Some(outbox) = outbox {
            scope.spawn(move || upload::send(context, outbox));
        }
        if let Some(inbox) = inbox {
            scope.spawn(move || upload::receive(context, inbox));
        }
        let outcome = main.run(past, stop, || syncer.is_finished());
        main.drain();
        is_closing.store(true, Ordering::Release);
        let synced = syncer.join();
        context.end();
        outcome.and(synced.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    });
    let closed = main.close();
    trim::count_remainder(&context);
    review(&context, &mut Watch::default(), observe);
    outcome.and(closed).and_then(|()| context.store.save_peers())
}

fn check(bridge: &BridgeOptions, options: &Options, hooks: &Hooks<'_>) -> Result<(), Error> {
    bridge.check()?;
    options.check()?;
    if options.sites.contains(&bridge.site) {
        let what = format!("`sites` lists the other sites: remove `{}`", bridge.site);
        return Err(Error::Option(what));
    }
    let resumes = hooks.past.is_some() || hooks.outbox.is_some() || hooks.inbox.is_some();
    if resumes && options.log_dir().is_none() {
        return Err(Error::Option("backfills and uploads need a log on disk".to_owned()));
    }
    Ok(())
}

/// What the thread that reads the bus owns.
struct MainLoop {
    context: Arc<Context>,
    bus: Arc<Bus>,
    intake: Intake,
    outlets: Outlets,
    connecting: Connecting,
    mode: Mode,
    /// `None` until a client has reached its router.
    transport: Option<Transport>,
}

impl MainLoop {
    fn start(
        context: &Arc<Context>,
        bridge: &BridgeOptions,
        types: &TypeRegistry,
        past: &mut Option<&mut dyn Past>,
        stop: &AtomicBool,
    ) -> Result<Self, Error> {
        let config = bridge.zenoh()?;
        let mut intake = Intake::new(context)?;
        if let Some(past) = past {
            intake.backfill(*past, stop)?;
            intake.is_backfilling = true;
        }
        let bus = Arc::new(Bus::join(bridge, types, &context.routes)?);
        intake.remember_participants(&bus)?;
        // IMPORTANT: before anything is received. Each outlet reads where its log ends.
        let mut outlets = Outlets::new(context, &bus);
        outlets.open()?;
        let connecting = Connecting::start(bridge, config)?;
        let mut main = Self {
            context: context.clone(),
            bus,
            intake,
            outlets,
            connecting,
            mode: bridge.mode,
            transport: None,
        };
        main.connect().inspect_err(|_| context.end())?;
        Ok(main)
    }

    fn connect(&mut self) -> Result<(), Error> {
        if self.transport.is_none()
            && let Some(session) = self.connecting.poll(Duration::ZERO)?
        {
            self.transport = Some(Transport::open(&self.context, session, self.mode)?);
        }
        Ok(())
    }

    fn run(
        &mut self,
        mut past: Option<&mut dyn Past>,
        stop: &AtomicBool,
        has_failed: impl Fn() -> bool,
    ) -> Result<(), Error> {
        let begun = Instant::now();
        let mut discovery = DiscoveryTimer::default();
        while !stop.load(Ordering::Relaxed) && !has_failed() {
            if let Some(past) = past.take_if(|_| begun.elapsed() > BACKFILL_OVERLAP) {
                self.intake.backfill(past, stop)?;
                // After an interrupted backfill the held samples must not get ahead of the gap.
                self.intake.is_backfilling = stop.load(Ordering::Relaxed);
            }
            self.connect()?;
            if discovery.is_due(&self.bus, self.intake.is_waiting()) {
                let topics = self.bus.participant.topics();
                self.intake.discover(&self.bus, &topics);
                self.outlets.note_readers(&topics);
            }
            let is_more = self.intake.drain(&self.bus);
            self.intake.save_progress(&self.bus);
            self.context
                .note("a topic of another site cannot be written here", self.outlets.open());
            if !is_more {
                self.bus.participant.wait(self.intake.poll_interval());
            }
        }
        Ok(())
    }

    /// Samples from before the stop still cross. The deadline is for writers that never cease.
    fn drain(&mut self) {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        self.intake.discover(&self.bus, &self.bus.participant.topics());
        while Instant::now() < deadline {
            if !self.intake.drain(&self.bus) {
                if !self.intake.is_blocked() {
                    break;
                }
                std::thread::sleep(self.intake.poll_interval());
            }
        }
        self.intake.end(&self.bus);
        let mut watch = Watch::default();
        while !is_settled(&watch.look(&self.context)) && Instant::now() < deadline {
            self.context
                .note("a topic of another site cannot be written here", self.outlets.open());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn close(self) -> Result<(), Error> {
        let closed = self.transport.map_or(Ok(()), Transport::close);
        self.outlets.close(DRAIN_TIMEOUT);
        closed
    }
}

/// Runs `work` periodically, and once more at the end.
fn every(
    pause: Duration,
    is_closing: &AtomicBool,
    mut work: impl FnMut() -> Result<(), Error>,
) -> Result<(), Error> {
    loop {
        let is_last = is_closing.load(Ordering::Acquire);
        let due = Instant::now() + pause;
        work()?;
        if is_last {
            return Ok(());
        }
        while Instant::now() < due && !is_closing.load(Ordering::Acquire) {
            std::thread::sleep(due.saturating_duration_since(Instant::now()).min(SYNC_INTERVAL));
        }
    }
}

fn review(context: &Context, watch: &mut Watch, observe: Observer<'_>) {
    let store = &context.store;
    // It trims first: saving the peers' state needs disk space.
    let maintained =
        trim::trim(context).and_then(|()| store.forget()).and_then(|()| store.save_peers());
    context.note("the log cannot be maintained", maintained);
    let status = watch.look(context);
    if let Some(dir) = store.dir() {
        // If the write fails, the previous status stays, with its time.
        let _ = status.write(dir);
    }
    observe(context, &status);
}

/// Whether all connected sites and all outlets have caught up.
fn is_settled(status: &Status) -> bool {
    status.sites.iter().all(|site| !site.joined || site.behind.samples == 0)
        && status.topics.iter().all(|flow| flow.waiting.samples == 0)
}
