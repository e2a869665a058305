//! The player: writes samples onto the bus when they are due.

use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, WriteBatch, WriteError, now_ns};
use tidewire_capture::latency::Histogram;
use tidewire_idl::{InstanceState, Sample};
use tidewire_ros::{Node, NodeEntry};
use tidewire_store::Order;

use crate::bridges::{BridgeWatch, Reach, WrittenTopic};
use crate::controller::Controller;
use crate::damage::Damage;
use crate::error::ReplayError;
use crate::lockstep::Lockstep;
use crate::options::{ReplayOptions, RunOptions};
use crate::pace::Pace;
use crate::plan::{Plan, Track};
use crate::prefetch::{self, Chunk, PREFETCH_CHUNKS};
use crate::publisher::{Publisher, WriterKind};
use crate::recordings::Recordings;
use crate::refusals::RefusalWatch;
use crate::remote::status_topic;
use crate::report::{Progress, Summary};

/// Between two attempts to write to a reader with a full queue, or to get a sample that is not prefetched yet.
const RETRY_DELAY: Duration = Duration::from_millis(1);

const DISCOVERY_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// After every topic has matched a reader: time for further readers to be discovered.
const DISCOVERY_SETTLE_TIME: Duration = Duration::from_millis(200);

/// The longest wait for discovery to find the bridges, however briefly the replay waits for readers. It usually takes half a second.
const BRIDGE_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest wait for readers: practically unlimited, but within the range of `Instant`.
const MAX_WAIT_SECONDS: f64 = 1e9;

/// How long readers may take to acknowledge at the end.
const ACK_TIMEOUT: Duration = Duration::from_secs(10);

/// How long writers with an origin wait at the end for the readers on this host.
const TAKE_TIMEOUT: Duration = Duration::from_secs(2);

/// Plays what `options` select until the end or until `stop` is set. `progress` is called about ten times a second, and
/// after each command. Returns once the readers have acknowledged what was written.
///
/// Every sample keeps its bytes, its instance and its position in the [order](ReplayOptions::order) of time. Damaged
/// parts are skipped, logged, and counted in the summary. No bridge forwards a topic that was recorded from another site.
pub fn run(
    participant: &Participant,
    options: &ReplayOptions,
    stop: &AtomicBool,
    progress: &mut dyn FnMut(Progress),
) -> Result<Summary, ReplayError> {
    run_with_reach(participant, options, Reach::default(), stop, progress)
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
    let recordings = Recordings::open(options)?;
    let plan = Plan::new(&recordings, options, run_options)?;
    let mut player = Player::new(participant, &plan, options, run_options.reach, stop, progress)?;
    if run_options.offers_services {
        player.controller.offer_services(participant);
    }
    let _nodes = player.ros_nodes(participant);
    player.find_bridges()?;
    player.await_readers(|publishers| {
        // All topics are announced at once, since each announcement waits for the topic's followers.
        let unfollowed =
            publishers.iter().flat_map(|v| &v.writers).filter(|w| !w.is_followed()).count();
        unfollowed == 0 && publishers.iter().all(|publisher| publisher.readers() > 0)
    });
    player.bridges.check()?;
    let begun = Instant::now();
    let _precise = TimerSlackGuard::new();
    player.pace.seek(plan.start);
    let mut start = plan.start;
    player.controller.report.now.round = 1;
    while !player.controller.stopped() {
        let next = player.play_from(&recordings, &plan, start)?;
        if matches!(next, Next::End) {
            player.controller.end_bursts();
        }
        start = match next {
            Next::Seek(place) => place,
            _ if options.loop_ && !player.controller.stopped() => {
                player.controller.report.now.round += 1;
                player.pace.seek(plan.start);
                plan.start
            }
            _ => break,
        }
    }
    Ok(player.finish(begun))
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
    if options.clock.is_some() && !plan.plays_clock {
        topics.push(WrittenTopic { name: options.clock_topic.clone(), is_local });
    }
    if let Some(control) = &options.control {
        topics.push(WrittenTopic { name: status_topic(control), is_local });
    }
    topics
}

/// Sleeping ends this long before a sample is due: in a virtual machine one sleep in fifty ends a millisecond late.
const SPIN_MARGIN: Duration = Duration::from_micros(150);

/// Minimises this thread's timer slack, 50 µs by default, until it is dropped.
struct TimerSlackGuard(Option<u64>);

impl TimerSlackGuard {
    fn new() -> Self {
        let before = rustix::thread::current_timer_slack().ok();
        let _ = rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1));
        Self(before)
    }
}

impl Drop for TimerSlackGuard {
    fn drop(&mut self) {
        let before = self.0.and_then(std::num::NonZeroU64::new);
        let _ = rustix::thread::set_current_timer_slack(before);
    }
}

enum Next {
    /// The sample that was waited for.
    Sample,
    /// A seek to this recorded time.
    Seek(i64),
    End,
}

struct Player<'a> {
    publishers: Vec<Publisher<'a>>,
    bridges: BridgeWatch<'a>,
    refusals: RefusalWatch<'a>,
    pace: Pace,
    controller: Controller<'a>,
    reader_timeout: Duration,
    keep_timestamps: bool,
    lockstep: Option<Lockstep>,
    damage: Damage,
    /// How long after their time samples were written.
    late: Histogram,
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
        let publisher = |track: &'a Track| Publisher::new(participant, track, &plan.offers, reach);
        let publishers: Vec<_> = plan.tracks.iter().map(publisher).collect::<Result<_, _>>()?;
        let written = written_topics(&publishers, plan, options, reach);
        Ok(Self {
            publishers,
            bridges: BridgeWatch::new(participant, written),
            refusals: RefusalWatch::new(participant),
            pace: Pace::new(options.rate, plan.start, options.start_paused),
            controller: Controller::new(participant, plan, options, reach, stop, progress)?,
            reader_timeout: Duration::from_secs_f64(options.wait.min(MAX_WAIT_SECONDS)),
            keep_timestamps: options.keep_timestamps,
            lockstep: options.lockstep.then(Lockstep::default),
            damage: plan.damage.clone(),
            late: Histogram::default(),
        })
    }

    /// Lists the writers of ROS 2 topics as one node, and the services as another, if there are some.
    fn ros_nodes(&self, participant: &Participant) -> Option<Node> {
        let writers =
            self.publishers.iter().filter(|it| it.track.is_ros()).flat_map(|it| &it.writers);
        let clock = self.controller.clock.iter().map(|clock| clock.writer().guid());
        let writers: Vec<_> = writers.map(|writer| writer.guid()).chain(clock).collect();
        let name = participant.name().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let mut nodes = Vec::from_iter(self.controller.service_node());
        if !writers.is_empty() {
            nodes.push(NodeEntry {
                name: format!("tidewire_{name}"),
                writers,
                readers: Vec::new(),
            });
        }
        if nodes.is_empty() {
            return None;
        }
        let node = Node::start_all(participant, nodes);
        node.inspect_err(|error| tracing::warn!(%error, "ROS 2 does not list the replay as a node"))
            .ok()
    }

    /// Waits until discovery has settled, and reports the bridges.
    fn find_bridges(&mut self) -> Result<(), ReplayError> {
        // A plan has a track, and each track a writer.
        let writer = &self.publishers[0].writers[0];
        let deadline = Instant::now() + BRIDGE_DISCOVERY_TIMEOUT;
        while !writer.is_followed() && !self.controller.stopped() && Instant::now() < deadline {
            std::thread::sleep(DISCOVERY_POLL_INTERVAL);
        }
        self.bridges.check()
    }

    /// Waits until the known readers are `found`, and then briefly for others, so that a reader that started first does
    /// not miss samples during discovery.
    fn await_readers(&mut self, found: impl Fn(&[Publisher<'_>]) -> bool) {
        let mut deadline = Instant::now() + self.reader_timeout;
        while !self.controller.stopped() && Instant::now() < deadline {
            let is_found = found(&self.publishers);
            let pause = if is_found { DISCOVERY_SETTLE_TIME } else { DISCOVERY_POLL_INTERVAL };
            std::thread::sleep(pause.min(deadline.saturating_duration_since(Instant::now())));
            if self.refusals.adapt(&mut self.publishers) {
                // The new writers get their time even at the end of the wait.
                deadline = deadline.max(Instant::now() + DISCOVERY_SETTLE_TIME);
            } else if is_found {
                return;
            }
        }
    }

    /// Opens another writer of a track, for another encoding. The recorded time is frozen until its readers match.
    fn open(&mut self, track: usize, kind: WriterKind) -> Result<usize, ReplayError> {
        let begun = Instant::now();
        let writer = self.publishers[track].open(kind)?;
        if self.publishers[track].awaited(writer) > 0 {
            self.await_readers(|publishers| {
                // The current readers: one may leave meanwhile.
                let publisher = &publishers[track];
                publisher.writers[writer].matched_readers() >= publisher.awaited(writer)
            });
        }
        self.pace.shift(begun.elapsed());
        Ok(writer)
    }

    /// Plays from `start` until the end, a stop or a seek.
    fn play_from(
        &mut self,
        recordings: &Recordings,
        plan: &Plan,
        start: i64,
    ) -> Result<Next, ReplayError> {
        std::thread::scope(|scope| {
            let (sender, chunks) = sync_channel(PREFETCH_CHUNKS);
            scope.spawn(move || prefetch::read(recordings, plan, start, &sender));
            self.play(&chunks, start, recordings.order())
            // Dropping `chunks` ends the reading thread if it is not done.
        })
    }

    fn play(
        &mut self,
        chunks: &Receiver<Chunk>,
        start: i64,
        order: Order,
    ) -> Result<Next, ReplayError> {
        let mut has_begun = false;
        // Samples that are due together share datagrams. It is flushed before every wait.
        let batch = &WriteBatch::begin();
        loop {
            let received = chunks.try_recv().or_else(|_| {
                batch.flush();
                chunks.recv_timeout(RETRY_DELAY)
            });
            let chunk = match received {
                Ok(chunk) => chunk?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Ok(self.interrupted().unwrap_or(Next::End));
                }
                Err(RecvTimeoutError::Timeout) => match self.interrupted() {
                    Some(turn) => return Ok(turn),
                    None => continue,
                },
            };
            for item in chunk {
                let (track, sample) = match item {
                    Ok(played) => played,
                    Err(error) => {
                        self.damage.report(&error);
                        continue;
                    }
                };
                // Latched samples belong to the start, also while paused.
                let time = order.time(&sample.info);
                if time >= start {
                    // The search for latched samples took time that is not part of the recording.
                    if !std::mem::replace(&mut has_begun, true) {
                        self.pace.seek(start);
                    }
                    match self.wait_until_due(time, batch) {
                        Next::Sample => self.clock_before(time, batch),
                        other => return Ok(other),
                    }
                }
                self.write(track, &sample, batch)?;
            }
        }
    }

    /// Executes commands; returns what comes next if they interrupt playing.
    fn interrupted(&mut self) -> Option<Next> {
        self.controller.poll(&mut self.pace);
        match self.controller.stopped() {
            true => Some(Next::End),
            false => self.controller.place.take().map(Next::Seek),
        }
    }

    /// In lockstep, readers get the clock tick before the samples of that time.
    fn clock_before(&mut self, time: i64, batch: &WriteBatch) {
        if let Some(step) = &mut self.lockstep
            && let Some(clock) = self.controller.clock.as_mut().filter(|clock| clock.wants(time))
        {
            clock.publish(time, Instant::now());
            let clock = clock.writer();
            batch.flush();
            step.wait(&clock, || self.controller.poll(&mut self.pace));
        }
    }

    /// Waits until a sample of `time` is due.
    fn wait_until_due(&mut self, time: i64, batch: &WriteBatch) -> Next {
        self.pace.expect(time);
        loop {
            if let Some(turn) = self.interrupted() {
                return turn;
            }
            if self.pace.is_paused() {
                if self.controller.step(&mut self.pace, time) {
                    return Next::Sample;
                }
                batch.flush();
                self.controller.sleep(Duration::MAX);
                continue;
            }
            let (due, now) = (self.pace.due(time), Instant::now());
            if due <= now {
                if self.pace.rate().is_finite() {
                    let late = now.duration_since(due).as_nanos();
                    self.late.record(i64::try_from(late).unwrap_or(i64::MAX));
                }
                return Next::Sample;
            }
            batch.flush();
            match due.saturating_duration_since(Instant::now()).checked_sub(SPIN_MARGIN) {
                Some(rest) => self.controller.sleep(rest),
                None => std::hint::spin_loop(),
            }
        }
    }

    fn write(
        &mut self,
        track: usize,
        sample: &Sample,
        batch: &WriteBatch,
    ) -> Result<(), ReplayError> {
        let info = &sample.info;
        let is_row = self.publishers[track].track.is_table();
        if sample.payload.len() < 4 && (is_row || info.state != InstanceState::Alive) {
            // Either the writer sent only the key hash, so the instance is unknown, or the row cannot be encoded.
            self.publishers[track].done.skipped += 1;
            return Ok(());
        }
        let kind = self.publishers[track].kind_of(sample);
        let writer = match self.publishers[track].find(kind) {
            Some(writer) => writer,
            None => {
                batch.flush();
                self.open(track, kind)?
            }
        };
        self.bridges.check()?;
        self.refusals.check(&self.publishers);
        let Publisher { writers, done, .. } = &mut self.publishers[track];
        let writer = &writers[writer];
        loop {
            let time = if self.keep_timestamps { info.source_time } else { now_ns() };
            match writer.forward(sample, time) {
                Ok(()) => break,
                // A slow RELIABLE reader applies backpressure.
                Err(WriteError::Timeout { .. }) => {
                    writer.take_back();
                    if self.controller.stopped() {
                        return Ok(());
                    }
                    self.controller.poll(&mut self.pace);
                    batch.flush();
                    std::thread::sleep(RETRY_DELAY);
                }
                Err(source) => {
                    return Err(ReplayError::Write { topic: done.topic.clone(), source });
                }
            }
        }
        done.samples += 1;
        done.bytes += sample.payload.len() as u64;
        self.controller.report.now.samples += 1;
        if let Some(step) = &mut self.lockstep {
            batch.flush();
            step.wait(writer, || self.controller.poll(&mut self.pace));
        }
        Ok(())
    }

    /// A reader on this host looks up a writer's origin when it takes the first sample, and finds it only while the writer exists.
    fn await_local_readers(&self) {
        let deadline = Instant::now() + TAKE_TIMEOUT;
        let local = self.publishers.iter().filter(|publisher| publisher.is_local);
        for writer in local.flat_map(|publisher| &publisher.writers) {
            writer.wait_until_taken(deadline.saturating_duration_since(Instant::now()));
        }
    }

    fn finish(mut self, begun: Instant) -> Summary {
        let deadline = Instant::now() + ACK_TIMEOUT;
        let mut acknowledged = true;
        for publisher in &mut self.publishers {
            for writer in &publisher.writers {
                let left = deadline.saturating_duration_since(Instant::now());
                acknowledged &= writer.wait_for_acknowledgments(left);
            }
            publisher.done.readers = publisher.readers();
        }
        self.await_local_readers();
        self.controller.end(&self.pace);
        let now = &self.controller.report.now;
        let summary = Summary {
            samples: now.samples,
            rounds: now.round,
            elapsed_ns: begun.elapsed().as_nanos() as u64,
            acknowledged,
            damaged: self.damage.count(),
            topics: self.publishers.into_iter().map(|publisher| publisher.done).collect(),
            ..Summary::default()
        };
        summary.timed(&self.late)
    }
}
