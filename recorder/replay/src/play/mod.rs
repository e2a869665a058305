//! Runs a replay from its plan to its summary.
//!
//! The [`Player`] creates a *publisher*, a set of writers, for each topic of the plan. It waits for
//! bridges and readers to be discovered (`discovery`), writes the samples when they are due
//! (`playback`), and at last waits for the readers' acknowledgements. All of that happens on the
//! caller's thread.

mod discovery;
mod playback;
mod timer_slack;

use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_bus::origin::RecordingMark;
use tidewire_capture::latency::Histogram;
use tidewire_store::volumes::TierAccess;
use timer_slack::TimerSlackGuard;

use crate::bridges::{BridgeWatch, Reach, WrittenTopic};
use crate::controller::Controller;
use crate::damage::Damage;
use crate::error::ReplayError;
use crate::lockstep::Lockstep;
use crate::options::{ReplayOptions, RunOptions};
use crate::pace::Pace;
use crate::plan::Plan;
use crate::publisher::Publisher;
use crate::recordings::Recordings;
use crate::refusals::RefusalWatch;
use crate::remote::status_topic;
use crate::report::{Progress, Summary};

/// The longest wait for readers: practically unlimited, but within the range of `Instant`.
const MAX_WAIT_SECONDS: f64 = 1e9;

/// How long readers may take to acknowledge at the end.
const ACK_TIMEOUT: Duration = Duration::from_secs(10);

/// How long writers with an origin wait at the end for the readers on this host.
const TAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// Plays what `options` select until the end or until `stop` is set. `progress` is called about ten
/// times a second, and after each command. Returns once the readers have acknowledged what was
/// written.
///
/// Every sample keeps its bytes, its instance and its position in the [order](ReplayOptions::order)
/// of time. Damaged parts are skipped, logged, and counted in the summary. No bridge forwards a
/// topic that was recorded from another site.
pub fn run(
    participant: &Participant,
    options: &ReplayOptions,
    stop: &AtomicBool,
    progress: &mut dyn FnMut(Progress),
) -> Result<Summary, ReplayError> {
    run_with_reach(participant, options, Reach::default(), stop, progress)
}

/// Programs that were written before [`RunOptions::tier`] rely on tiers being read.
fn default_tier() -> TierAccess {
    #[cfg(feature = "tiers")]
    return tidewire_tiers::TIERS;
    #[cfg(not(feature = "tiers"))]
    return TierAccess::default();
}

/// Like [`run`], with a choice of what bridges may forward.
pub fn run_with_reach(
    participant: &Participant,
    options: &ReplayOptions,
    reach: Reach,
    stop: &AtomicBool,
    progress: &mut dyn FnMut(Progress),
) -> Result<Summary, ReplayError> {
    let run_options = RunOptions { reach, ..RunOptions::default() };
    run_with_options(participant, options, &run_options, stop, progress)
}

/// Like [`run`], with further settings.
pub fn run_with_options(
    participant: &Participant,
    options: &ReplayOptions,
    run_options: &RunOptions,
    stop: &AtomicBool,
    progress: &mut dyn FnMut(Progress),
) -> Result<Summary, ReplayError> {
    let mut recordings = Recordings::open(options, run_options.tier.unwrap_or_else(default_tier))?;
    if let Some(robot) = &run_options.robot {
        recordings.select_robot(robot);
    }
    let plan = Plan::new(&recordings, options, run_options)?;

    let reach = match run_options.reach {
        Reach::Bridged if recordings.have_other_sites() => Reach::Local,
        reach => reach,
    };
    let mut player = Player::new(participant, &plan, options, reach, stop, progress)?;
    if run_options.offers_services {
        player.controller.offer_services(participant);
    }
    // ROS 2 lists the nodes until this is dropped.
    let _ros_nodes = player.announce_ros_nodes(participant);

    player.find_bridges()?;
    player.await_first_readers();
    // A bridge may have started during that wait.
    player.bridges.check()?;

    let started = Instant::now();
    let _precise_timers = TimerSlackGuard::new();
    player.play_rounds(&recordings, &plan, options.loop_)?;
    Ok(player.finish(started))
}

struct Player<'a> {
    /// The publisher of each track of the plan, by its index.
    publishers: Vec<Publisher<'a>>,
    bridges: BridgeWatch<'a>,
    refusals: RefusalWatch<'a>,
    pace: Pace,
    controller: Controller<'a>,
    /// How long new writers wait for their readers.
    reader_timeout: Duration,
    keep_timestamps: bool,
    /// Only a replay that waits for its readers after each sample has this.
    lockstep: Option<Lockstep>,
    damage: Damage,
    /// How long after their time samples were written.
    lateness: Histogram,
}

impl<'a> Player<'a> {
    fn new(
        participant: &'a Participant,
        plan: &'a Plan,
        options: &'a ReplayOptions,
        reach: Reach,
        stop: &'a AtomicBool,
        progress: &'a mut dyn FnMut(Progress),
    ) -> Result<Self, ReplayError> {
        let mark = RecordingMark::of_folder(&options.dir).ok();
        let publishers = plan
            .tracks
            .iter()
            .map(|track| Publisher::new(participant, track, &plan.qos, reach, mark.as_ref()))
            .collect::<Result<Vec<_>, _>>()?;
        let written = written_topics(&publishers, plan, options, reach);
        Ok(Self {
            publishers,
            bridges: BridgeWatch::new(participant, written),
            refusals: RefusalWatch::new(participant),
            pace: Pace::new(options.rate, plan.times.start, options.start_paused),
            controller: Controller::new(participant, plan, options, reach, stop, progress)?,
            reader_timeout: Duration::from_secs_f64(options.wait.min(MAX_WAIT_SECONDS)),
            keep_timestamps: options.keep_timestamps,
            lockstep: options.lockstep.then(Lockstep::default),
            damage: plan.damage.clone(),
            lateness: Histogram::default(),
        })
    }

    /// Waits for the readers to get everything, publishes the final status, and sums up.
    fn finish(mut self, started: Instant) -> Summary {
        let acknowledged = self.await_acknowledgments();
        self.await_local_readers();
        self.controller.finish(&self.pace);

        let progress = &self.controller.reporter.progress;
        let summary = Summary {
            samples: progress.samples,
            rounds: progress.round,
            elapsed_ns: started.elapsed().as_nanos() as u64,
            acknowledged,
            damaged: self.damage.count(),
            topics: self.publishers.into_iter().map(|publisher| publisher.summary).collect(),
            ..Summary::default()
        };
        summary.with_timing(&self.lateness)
    }

    /// Returns whether all RELIABLE readers have acknowledged in time. It also notes how many
    /// readers each topic has at its end.
    fn await_acknowledgments(&mut self) -> bool {
        let deadline = Instant::now() + ACK_TIMEOUT;
        let mut acknowledged = true;
        for publisher in &mut self.publishers {
            for writer in &publisher.writers {
                let timeout = deadline.saturating_duration_since(Instant::now());
                acknowledged &= writer.wait_for_acknowledgments(timeout);
            }
            publisher.summary.readers = publisher.matched_readers();
        }
        acknowledged
    }

    /// Keeps the writers that must stay at this site alive until their samples are taken.
    ///
    /// Such a writer is marked by an origin. A reader on this host looks that up when it takes the
    /// first sample, and finds it only while the writer exists.
    fn await_local_readers(&self) {
        let deadline = Instant::now() + TAKE_TIMEOUT;
        let local = self.publishers.iter().filter(|publisher| publisher.is_local);
        for writer in local.flat_map(|publisher| &publisher.writers) {
            writer.wait_until_taken(deadline.saturating_duration_since(Instant::now()));
        }
    }
}

/// The played topics, and those of the replay's own clock and status.
fn written_topics(
    publishers: &[Publisher<'_>],
    plan: &Plan,
    options: &ReplayOptions,
    reach: Reach,
) -> Vec<WrittenTopic> {
    let mut topics = Vec::new();
    for publisher in publishers {
        let name = publisher.track.topic.clone();
        topics.push(WrittenTopic { name, is_local: publisher.is_local });
    }

    let is_local = reach == Reach::Local;
    if plan.clock_hz.is_some() {
        topics.push(WrittenTopic { name: options.clock_topic.clone(), is_local });
    }
    if let Some(control) = &options.control {
        topics.push(WrittenTopic { name: status_topic(control), is_local });
    }
    topics
}
