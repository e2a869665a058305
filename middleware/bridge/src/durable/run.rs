//! Starts the threads of a durable bridge, and ends them in order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_idl::TypeRegistry;

use super::bus::intake::Intake;
use super::bus::outlet::Outlet;
use super::here::Here;
use super::link::post::Post;
use super::status::Watch;
use super::{Error, Options, Past, Recording, Status, record, spawn, trim};
use crate::connect::Connecting;
use crate::run::Bus;
use crate::{BridgeError, BridgeOptions};

/// How often the logs are put on disk, and how often everything else is looked after.
const SYNC: Duration = Duration::from_millis(100);
const REVIEW: Duration = Duration::from_millis(500);

/// How long live samples are held at the start, until the recording has all that was written before them.
const OVERLAP: Duration = Duration::from_secs(2);

/// How long the end waits for samples that are on their way, there and here.
const LAST_SAMPLES: Duration = Duration::from_secs(2);

/// What a bridge works with beside the bus and its log.
#[derive(Default)]
#[non_exhaustive]
pub struct Beside<'a> {
    /// Gets all that crosses, both ways.
    pub recording: Option<&'a mut dyn Recording>,
    /// Has what is written here while the bridge does not run.
    pub past: Option<&'a mut dyn Past>,
    /// Hears twice a second how the bridge does, from when both sides are open.
    pub told: Option<&'a (dyn Fn(&Status) + Sync)>,
}

/// Bridges until `stop` is set. `types` are those that travel with this site's topics.
///
/// # Errors
/// Options that make no sense, a folder that cannot be used, a domain that cannot be joined, or zenoh cannot start; later only a disk
/// that fails. A site that cannot be reached is no error, nor is a disk that is full.
pub fn run(
    bridge: &BridgeOptions,
    options: &Options,
    types: &TypeRegistry,
    stop: &AtomicBool,
    Beside { recording, mut past, told }: Beside<'_>,
) -> Result<(), Error> {
    bridge.check()?;
    options.check()?;
    if options.sites.contains(&bridge.site) {
        return Err(Error::Option(format!(
            "`sites` names the others: leave out `{}`",
            bridge.site
        )));
    }
    let mut config = bridge.zenoh()?;
    // Who talks to whom is what people have said: a chain stays a chain.
    config.insert_json5("scouting/gossip/enabled", "false")?;
    let here = Arc::new(Here::open(bridge, options)?);
    let mut intake = Intake::new(&here)?;
    if let Some(past) = &mut past {
        intake.make_up(*past, stop)?;
        intake.holds = true;
    }
    let bus = Arc::new(Bus::join(bridge, types)?);
    intake.join(&bus)?;
    let follower = bus.participant.relay_topics(&bridge.allow, &bridge.deny);
    let _follower =
        follower.map_err(|source| BridgeError::Join { domain: bridge.domain, source })?;
    let mut outlets = Outlets { here: &here, bus: &bus, known: 0, threads: Vec::new() };
    // IMPORTANT: before anything comes. Each looks at where its log ends.
    outlets.open()?;
    let connecting = Connecting::start(bridge, config)?;
    let link = |here: &Arc<Here>| -> Result<Option<Post>, Error> {
        connecting.poll(Duration::ZERO)?.map(|session| Post::open(here, session)).transpose()
    };
    let mut post = link(&here)?;
    let (is_recording, is_closing) = (recording.is_some(), AtomicBool::new(false));
    let outcome = std::thread::scope(|scope| {
        let syncer = scope.spawn(|| every(SYNC, &is_closing, || here.sync()));
        let mut watch = Watch::default();
        let (here, is_closing) = (&here, &is_closing);
        scope.spawn(move || {
            every(REVIEW, is_closing, || {
                review(here, &mut watch, is_recording, told);
                Ok(())
            })
        });
        let recorder = recording.map(|recording| scope.spawn(|| record::run(here, recording)));
        let mut work = || {
            let begun = Instant::now();
            while !stop.load(Ordering::Relaxed) && !syncer.is_finished() {
                if let Some(past) = past.take_if(|_| begun.elapsed() > OVERLAP) {
                    intake.make_up(past, stop)?;
                    intake.holds = stop.load(Ordering::Relaxed);
                }
                if post.is_none() {
                    post = link(here)?;
                }
                intake.discover(&bus);
                let is_more = intake.drain(&bus);
                intake.review();
                here.note("a topic of another site cannot be written here", outlets.open());
                if !is_more {
                    bus.participant.wait(Duration::from_millis(10));
                }
            }
            Ok(())
        };
        let outcome: Result<(), Error> = work();
        // What came before the end still crosses. What comes now may never cease.
        let deadline = Instant::now() + LAST_SAMPLES;
        while intake.drain(&bus) && Instant::now() < deadline {}
        intake.end();
        let mut watch = Watch::default();
        while !is_settled(&watch.look(here)) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(20));
        }
        is_closing.store(true, Ordering::Release);
        let synced = syncer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        here.has_ended.store(true, Ordering::Release);
        here.depot.news.raise();
        drop(recorder.map(|recorder| recorder.join()));
        outcome.and(synced)
    });
    let closed = post.map_or(Ok(()), Post::close);
    outlets.close();
    review(&here, &mut Watch::default(), is_recording, told);
    outcome.and(closed).and_then(|()| here.depot.save_books())
}

/// Does something again and again, and once more at the end.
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
            std::thread::sleep(due.saturating_duration_since(Instant::now()).min(SYNC));
        }
    }
}

fn review(
    here: &Here,
    watch: &mut Watch,
    is_recording: bool,
    told: Option<&(dyn Fn(&Status) + Sync)>,
) {
    let depot = &here.depot;
    // Room first: the books need some.
    let trimmed = trim::trim(here, is_recording);
    here.note(
        "the log cannot be looked after",
        trimmed.and_then(|()| depot.forget()).and_then(|()| depot.save_books()),
    );
    let status = watch.look(here);
    // If the disk refuses, the last one stays, and says when it was.
    let _ = status.write(&depot.options.dir);
    told.inspect(|told| told(&status));
}

/// Whether all that can be reached have everything.
fn is_settled(status: &Status) -> bool {
    status.sites.iter().all(|site| !site.joined || site.behind.samples == 0)
        && status.topics.iter().all(|flow| flow.waiting.samples == 0)
}

/// The threads that write other sites' feeds onto the bus.
struct Outlets<'a> {
    here: &'a Arc<Here>,
    bus: &'a Arc<Bus>,
    known: usize,
    threads: Vec<JoinHandle<()>>,
}

impl Outlets<'_> {
    fn open(&mut self) -> Result<(), Error> {
        for feed in self.here.depot.feeds_from(self.known) {
            if !feed.is_own && self.here.filter.passes(&feed.about.topic.name) {
                let outlet = Outlet::open(self.here, self.bus, feed)?;
                self.threads.push(spawn("bridge-write", || outlet.run())?);
            }
            self.known += 1;
        }
        Ok(())
    }

    /// One that a reader holds up stays behind. What it has not written is in the log.
    fn close(self) {
        self.here.depot.feeds().iter().for_each(|feed| feed.news.raise());
        let deadline = Instant::now() + LAST_SAMPLES;
        while !self.threads.iter().all(JoinHandle::is_finished) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}
