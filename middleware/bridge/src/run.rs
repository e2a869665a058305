//! Starts the threads of a bridge, and ends them in order.
//!
//! The calling thread runs the [`MainLoop`], whose *intake* reads the bus into the logs. It also
//! starts the *outlets*, which publish other sites' samples, and the *transport* to those sites.
//! One more thread syncs the logs, one trims them and reports the status, and the recording, the
//! outbox and the inbox have one each.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::origin::RecordingMark;
use tidewire_bus::{DiscoveryTimer, Waker};
use tidewire_idl::TypeRegistry;

use crate::access::Access;
use crate::bus::Bus;
use crate::bus::intake::Intake;
use crate::bus::outlets::Outlets;
use crate::context::{BridgeContext, LocalConsumers};
use crate::link::connect::Connecting;
use crate::link::transport::Transport;
use crate::signal::Signal;
use crate::status::collect::StatusCollector;
use crate::status::file::StatusFile;
use crate::{
    BridgeOptions, Error, Inbox, Options, Outbox, Past, Recording, Status, record, trim, upload,
};

/// How often the logs are trimmed and the status is taken.
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);

/// How long live samples are held after the last topic was found, until the recording has all that
/// was written before them.
const BACKFILL_OVERLAP: Duration = Duration::from_secs(2);

/// Topics that are found later than this after the start no longer put the backfill off.
const BACKFILL_DISCOVERY_TIME: Duration = Duration::from_secs(8);

/// How long shutdown waits for samples in flight, in both directions.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

const DRAIN_POLL: Duration = Duration::from_millis(20);

/// How often a flag is polled whose owner does not wake the bridge, and a session that is opening.
const FLAG_POLL: Duration = Duration::from_millis(100);

/// The longest sleep of the main loop, after which it notices a failed disk.
const IDLE_SLEEP: Duration = Duration::from_secs(2);

/// How often the credentials are read again. A revoked one is out after this time.
const ACCESS_POLL: Duration = Duration::from_millis(500);

/// The optional collaborators of a bridge.
#[derive(Default)]
#[non_exhaustive]
pub struct Hooks<'a> {
    /// Records all samples that cross, in both directions.
    pub recording: Option<&'a mut dyn Recording>,
    /// Says that `recording` only hands samples over to the recorder of this folder. It then gets
    /// those of other sites alone, and they are acknowledged when it has synced them. It needs a log
    /// on disk.
    #[doc(hidden)]
    pub handed_to: Option<RecordingMark>,
    /// Supplies the samples that were written here while the bridge was not running. It needs a log
    /// on disk.
    pub past: Option<&'a mut dyn Past>,
    /// Called twice a second with the status, once both sides are open.
    #[doc(alias = "on_status")]
    pub told: Option<&'a (dyn Fn(&Status) + Sync)>,
    /// Supplies what is uploaded in the background. It needs a log on disk.
    pub outbox: Option<&'a mut dyn Outbox>,
    /// Takes what other sites upload. It needs a log on disk.
    pub inbox: Option<&'a mut dyn Inbox>,
    /// Takes a waker, and uses it when the flag `stop` is set. The bridge then does not poll that.
    #[doc(hidden)]
    pub wake_on_stop: Option<&'a (dyn Fn(Waker) + Sync)>,
}

/// Bridges until `stop` is set. `types` are those that travel with this site's topics.
///
/// # Errors
/// Invalid options, a folder that cannot be used, a domain that cannot be joined, or zenoh cannot
/// start; later only a failing disk. An unreachable site is no error, nor is a full disk.
pub fn run_with(
    bridge: &BridgeOptions,
    options: &Options,
    types: &TypeRegistry,
    stop: &AtomicBool,
    hooks: Hooks<'_>,
) -> Result<(), Error> {
    let on_status = hooks.told;
    let observe = |_: &BridgeContext, status: &Status| {
        if let Some(on_status) = on_status {
            on_status(status);
        }
    };
    run_observed(bridge, options, types, stop, hooks, &observe, || {})
}

/// Gets each new status.
type Observer<'a> = &'a (dyn Fn(&BridgeContext, &Status) + Sync);

/// Like [`run_with`], with an observer that can look into the bridge. `ready` is called once both
/// sides are open.
pub fn run_observed(
    bridge: &BridgeOptions,
    options: &Options,
    types: &TypeRegistry,
    stop: &AtomicBool,
    mut hooks: Hooks<'_>,
    observe: Observer<'_>,
    ready: impl FnOnce(),
) -> Result<(), Error> {
    check(bridge, options, &hooks)?;
    let mut ready = Some(ready);
    loop {
        let ready_once = || ready.take().map_or((), |ready| ready());
        match run_once(bridge, options, types, stop, &mut hooks, observe, ready_once)? {
            Ending::Stopped => return Ok(()),
            Ending::MissedInterface(interface) => {
                tracing::warn!(
                    "the network interface {interface} came up later, so the bridge starts over to use it"
                );
            }
        }
    }
}

/// Why the main loop has ended without an error.
enum Ending {
    Stopped,
    /// The bridge needs a new participant, and with it new readers and proxies.
    MissedInterface(String),
}

fn run_once(
    bridge: &BridgeOptions,
    options: &Options,
    types: &TypeRegistry,
    stop: &AtomicBool,
    hooks: &mut Hooks<'_>,
    observe: Observer<'_>,
    ready: impl FnOnce(),
) -> Result<Ending, Error> {
    let Hooks { recording, handed_to, past, outbox, inbox, wake_on_stop, .. } = hooks;
    let mut past = past.as_deref_mut().map(|past| past as &mut dyn Past);
    let consumers = LocalConsumers {
        has_recording: recording.is_some(),
        handed_to: handed_to.clone(),
        has_inbox: inbox.is_some(),
    };
    let context = Arc::new(BridgeContext::open(bridge, options, consumers)?);
    let mut main = MainLoop::start(&context, bridge, types, &mut past, stop)?;
    if let Some(wake_on_stop) = wake_on_stop {
        wake_on_stop(main.bus.participant.waker());
        main.longest_sleep = IDLE_SLEEP;
    }
    ready();

    let closing = Signal::default();
    let outcome = std::thread::scope(|scope| {
        let context = &context;
        let syncer = scope.spawn(|| sync_until_closed(context));
        scope.spawn(|| Reviewer::default().run(context, &closing, observe));
        if let Some(recording) = recording.as_mut() {
            scope.spawn(move || record::run(context, &mut **recording));
        }
        if let Some(outbox) = outbox {
            scope.spawn(move || upload::send(context, &mut **outbox));
        }
        if let Some(inbox) = inbox {
            scope.spawn(move || upload::receive(context, &mut **inbox));
        }

        // The syncer finishes early only if the disk has failed.
        let outcome = main.run(past, stop, || syncer.is_finished());
        main.drain();

        // The last sync comes before the end, so that the receivers can acknowledge all that is in
        // the logs, and the recording gets it.
        closing.raise();
        context.store.sync_timer.close();
        let synced = syncer.join();
        context.end();
        let synced = synced.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        outcome.and_then(|ending| synced.map(|()| ending))
    });

    let closed = main.close();
    // A sample that has arrived since the last sync may be on the bus by now, where a recorder
    // counts it as handed over.
    if let Some(recording) = recording
        && outcome.is_ok()
        && context.sync().is_ok()
    {
        record::run(&context, &mut **recording);
    }
    trim::count_lost_at_stop(&context);
    Reviewer::default().review(&context, observe);

    let ending = outcome?;
    closed?;
    context.store.close()?;
    Ok(ending)
}

fn check(bridge: &BridgeOptions, options: &Options, hooks: &Hooks<'_>) -> Result<(), Error> {
    bridge.check()?;
    options.check()?;
    if options.sites.contains(&bridge.site) {
        let what = format!("`sites` lists the other sites: remove `{}`", bridge.site);
        return Err(Error::Option(what));
    }

    let needs_disk = hooks.past.is_some()
        || hooks.handed_to.is_some()
        || hooks.outbox.is_some()
        || hooks.inbox.is_some();
    if needs_disk && options.log_dir().is_none() {
        return Err(Error::Option("backfills and uploads need a log on disk".to_owned()));
    }
    Ok(())
}

/// What the thread that reads the bus owns.
struct MainLoop {
    context: Arc<BridgeContext>,
    bus: Arc<Bus>,
    intake: Intake,
    outlets: Outlets,
    connecting: Connecting,
    bridge: BridgeOptions,
    access: Access,
    access_read_at: Instant,
    /// The office's session for whose silence this bridge has last connected anew.
    retried_peer: Option<String>,
    /// `None` until a client has reached its router.
    transport: Option<Transport>,
    longest_sleep: Duration,
}

impl MainLoop {
    fn start(
        context: &Arc<BridgeContext>,
        bridge: &BridgeOptions,
        types: &TypeRegistry,
        past: &mut Option<&mut dyn Past>,
        stop: &AtomicBool,
    ) -> Result<Self, Error> {
        let access = Access::current(&context.store)?;
        access.warn_if_open(&context.store.options);
        let config = access.zenoh(bridge)?;
        let mut intake = Intake::new(context)?;
        if let Some(past) = past {
            // This first pass fills most of the gap. `run` makes a second one for the rest.
            intake.backfill(*past, stop)?;
            intake.is_backfilling = true;
        }
        let bus = Arc::new(Bus::join(
            bridge,
            types,
            &context.routes,
            context.consumers.handed_to.clone(),
        )?);
        intake.remember_participants(&bus)?;
        context.store.wake_on_new_feed(bus.participant.waker());

        // IMPORTANT: the outlets start before anything is received. Each one limits its saved
        // position to where its log ends.
        let mut outlets = Outlets::new(context, &bus);
        outlets.start_new()?;

        let connecting = Connecting::start(bridge, config)?;
        let mut main = Self {
            context: context.clone(),
            bus,
            intake,
            outlets,
            connecting,
            bridge: bridge.clone(),
            access,
            access_read_at: Instant::now(),
            retried_peer: None,
            transport: None,
            longest_sleep: FLAG_POLL,
        };
        if let Err(error) = main.connect() {
            // The outlets are running already.
            context.end();
            return Err(error);
        }
        Ok(main)
    }

    /// Opens the transport as soon as there is a zenoh session.
    fn connect(&mut self) -> Result<(), Error> {
        if self.transport.is_none()
            && let Some(session) = self.connecting.poll(Duration::ZERO)?
        {
            self.context.binds_names.store(self.access.binds_names(), Ordering::Relaxed);
            let uses_credentials = self.access != Access::Open;
            let transport =
                Transport::open(&self.context, session, self.bridge.mode, uses_credentials)?;
            self.transport = Some(transport);
        }
        Ok(())
    }

    /// Replaces the zenoh session if a credential was issued, revoked or installed, since a session
    /// cannot change its rules. The links then resume as after a short outage.
    fn follow_access(&mut self) -> Result<(), Error> {
        if self.access_read_at.elapsed() < ACCESS_POLL {
            return Ok(());
        }
        self.access_read_at = Instant::now();
        let change = Access::current(&self.context.store).and_then(|access| {
            if access == self.access {
                return Ok(None);
            }
            // A credential that was deleted must not leave the link unprotected unnoticed.
            if access == Access::Open {
                return Err(Error::Option(
                    "they are gone: restart the bridge to do without".into(),
                ));
            }
            Ok(Some((access.zenoh(&self.bridge)?, access)))
        });
        let activity = "changed credentials are not in use";
        let Some(change) = self.context.report(activity, change) else { return Ok(()) };
        let Some((config, access)) = change else { return self.retry_deaf_office() };

        tracing::info!("the credentials have changed, so the links are opened anew");
        self.access = access;
        self.reopen(config)
    }

    /// A connection that is made just as the office replaces its session can stay open and carry
    /// nothing. That looks like a refusal, so a member tries each session of the office twice.
    fn retry_deaf_office(&mut self) -> Result<(), Error> {
        let deaf_peer = self.transport.as_ref().and_then(Transport::deaf_peer);
        let is_member = matches!(self.access, Access::Member { .. });
        if !is_member || deaf_peer.is_none() || deaf_peer == self.retried_peer {
            return Ok(());
        }
        self.retried_peer = deaf_peer;
        tracing::info!("the office does not answer, so the link is opened anew");
        self.reopen(self.access.zenoh(&self.bridge)?)
    }

    fn reopen(&mut self, config: zenoh::Config) -> Result<(), Error> {
        self.transport.take().map_or(Ok(()), Transport::close)?;
        self.connecting = Connecting::start(&self.bridge, config)?;
        Ok(())
    }

    /// Reads the bus until the bridge is stopped or has failed.
    fn run(
        &mut self,
        mut past: Option<&mut dyn Past>,
        stop: &AtomicBool,
        has_failed: impl Fn() -> bool,
    ) -> Result<Ending, Error> {
        let begun = Instant::now();
        let mut overlap_begun = begun;
        let mut discovery = DiscoveryTimer::default();
        loop {
            // The epoch is read first, so that whatever happens during the turn prevents the sleep.
            let epoch = self.bus.participant.epoch();
            if stop.load(Ordering::Acquire) || has_failed() {
                return Ok(Ending::Stopped);
            }
            if let Some(interface) = self.bus.participant.take_missed_interface() {
                return Ok(Ending::MissedInterface(interface));
            }
            let is_backfill_due = past.is_some() && overlap_begun.elapsed() > BACKFILL_OVERLAP;
            if is_backfill_due && let Some(past) = past.take() {
                self.intake.backfill(past, stop)?;
                // After an interrupted backfill the held samples must not get ahead of the gap.
                self.intake.is_backfilling = stop.load(Ordering::Relaxed);
            }

            self.follow_access()?;
            self.connect()?;
            if discovery.poll(&self.bus.participant) {
                let topics = self.bus.participant.topics();
                let known_topics = self.intake.topic_count();
                self.intake.discover(&self.bus, &topics);
                let has_found_topics = self.intake.topic_count() > known_topics;
                if has_found_topics && begun.elapsed() < BACKFILL_DISCOVERY_TIME {
                    overlap_begun = Instant::now();
                }
                self.outlets.note_readers(&topics);
            }

            let may_have_more = self.intake.drain(&self.bus);
            self.intake.save_progress(&self.bus);
            let has_new_feeds = self.start_new_outlets();
            if has_new_feeds || self.intake.awaits_discovery() {
                discovery.hurry();
            }
            if !may_have_more {
                let timeout = self.time_to_sleep().min(discovery.time_left());
                self.bus.participant.wait_since(epoch, timeout);
            }
        }
    }

    fn time_to_sleep(&self) -> Duration {
        let idle = if self.transport.is_some() { self.longest_sleep } else { FLAG_POLL };
        let may_revoke = self.context.store.options.authority.is_some();
        let idle = if may_revoke { idle.min(ACCESS_POLL) } else { idle };
        self.intake.poll_interval().unwrap_or(idle)
    }

    /// Returns whether there are new feeds, or some that still lack their outlet.
    fn start_new_outlets(&mut self) -> bool {
        let outcome = self.outlets.start_new();
        let activity = "a topic of another site cannot be written here";
        self.context.report(activity, outcome).unwrap_or(true)
    }

    /// Lets the samples from before the stop still cross. The deadline is for writers that never
    /// cease.
    fn drain(&mut self) {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        self.intake.discover(&self.bus, &self.bus.participant.topics());
        while Instant::now() < deadline {
            let may_have_more = self.intake.drain(&self.bus);
            if may_have_more {
                continue;
            }
            if !self.intake.is_blocked() {
                break;
            }
            std::thread::sleep(self.intake.poll_interval().unwrap_or(DRAIN_POLL));
        }
        self.intake.finish(&self.bus);

        let mut collector = StatusCollector::default();
        while !is_settled(&collector.collect(&self.context)) && Instant::now() < deadline {
            self.start_new_outlets();
            std::thread::sleep(DRAIN_POLL);
        }
    }

    fn close(self) -> Result<(), Error> {
        let closed = self.transport.map_or(Ok(()), Transport::close);
        self.outlets.close(DRAIN_TIMEOUT);
        closed
    }
}

/// Syncs the logs whenever that is due, and once more when their timer is closed.
fn sync_until_closed(context: &BridgeContext) -> Result<(), Error> {
    while context.store.sync_timer.wait() {
        context.sync()?;
    }
    context.sync()
}

/// Maintains the logs, and reports the status.
#[derive(Default)]
struct Reviewer {
    collector: StatusCollector,
    file: StatusFile,
}

impl Reviewer {
    /// Reviews periodically until `closing` is raised.
    fn run(&mut self, context: &BridgeContext, closing: &Signal, observe: Observer<'_>) {
        while closing.count() == 0 {
            let due = Instant::now() + REVIEW_INTERVAL;
            self.review(context, observe);
            closing.wait(0, due.saturating_duration_since(Instant::now()));
        }
    }

    fn review(&mut self, context: &BridgeContext, observe: Observer<'_>) {
        if context.store.check_folder().is_err() {
            // The sync meets the same error, and ends the bridge.
            context.store.sync_timer.hurry();
        }
        context.report("the log cannot be maintained", maintain(context));

        let status = self.collector.collect(context);
        if let Some(dir) = context.store.dir() {
            self.file.update(dir, &status);
        }
        observe(context, &status);
    }
}

fn maintain(context: &BridgeContext) -> Result<(), Error> {
    // Trimming comes first, since saving the peers' state needs disk space.
    trim::trim(context)?;
    context.store.forget_marked_sites()?;
    context.store.save_peers_if_due()
}

/// Whether all connected sites and all outlets have caught up.
fn is_settled(status: &Status) -> bool {
    status.sites.iter().all(|site| !site.joined || site.behind.samples == 0)
        && status.topics.iter().all(|flow| flow.waiting.samples == 0)
}
