//! Writing recordings back onto the bus.

use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, WriteError, now_ns};
use tidewire_capture::latency::Histogram;
use tidewire_idl::{InstanceState, KeyHash, Sample};
use tidewire_qos::policy::DataRepresentation;
use tidewire_ros::Node;
use tidewire_store::Order;

use crate::ahead::{self, AHEAD, Portion};
use crate::damage::Damage;
use crate::desk::Desk;
use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::pace::Pace;
use crate::plan::{Plan, Track};
use crate::recordings::Recordings;
use crate::report::{Progress, Summary};
use crate::step::Step;
use crate::voice::{Voice, representation};

/// Between two attempts to write to a reader that has no room, or to have a sample that is not read yet.
const PAUSE: Duration = Duration::from_millis(1);

/// After every topic has found a reader: time for further readers to be found.
const SETTLE: Duration = Duration::from_millis(200);

/// Longest wait for readers, in seconds: more than anyone has, and less than a clock can hold.
const FOREVER: f64 = 1e9;

/// Longest wait at the end for readers to acknowledge.
const ACKNOWLEDGE: Duration = Duration::from_secs(10);

/// Plays what `options` say until the end or until `stop` is set; `progress` is called about ten
/// times a second, and when something was asked of the replay. Returns once the readers have acknowledged what was
/// written.
///
/// Every sample keeps its bytes, its instance and its place in the [order](ReplayOptions::order) of time. What is damaged is
/// left out: a warning names it, and the summary counts it.
pub fn run(
    participant: &Participant,
    options: &ReplayOptions,
    stop: &AtomicBool,
    progress: &mut dyn FnMut(Progress),
) -> Result<Summary, ReplayError> {
    let recordings = Recordings::open(options)?;
    let plan = Plan::new(&recordings, options)?;
    let mut player = Player::new(participant, &plan, options, stop, progress)?;
    let _node = player.ros_node(participant);
    player.await_readers(|voices| {
        // All of them are asked at once: each gives its followers time of their own.
        let unfollowed =
            voices.iter().flat_map(|v| &v.writers).filter(|w| !w.is_followed()).count();
        unfollowed == 0 && voices.iter().all(|voice| voice.readers() > 0)
    });
    let begun = Instant::now();
    let _precise = Precise::new();
    player.pace.go_to(plan.start);
    let mut start = plan.start;
    player.desk.report.now.round = 1;
    while !player.desk.stopped() {
        start = match player.leg(&recordings, &plan, start)? {
            Turn::Elsewhere(place) => place,
            _ if options.loop_ && !player.desk.stopped() => {
                player.desk.report.now.round += 1;
                player.pace.go_to(plan.start);
                plan.start
            }
            _ => break,
        }
    }
    Ok(player.finish(begun))
}

/// So long before a sample is due the thread sleeps no more: in a virtual machine one sleep in fifty ends a millisecond late.
const WAKING: Duration = Duration::from_micros(150);

/// While it lives, this thread's sleeps end as soon as the kernel can end them, not 50 µs later.
struct Precise(Option<u64>);

impl Precise {
    fn new() -> Self {
        let before = rustix::thread::current_timer_slack().ok();
        let _ = rustix::thread::set_current_timer_slack(std::num::NonZeroU64::new(1));
        Self(before)
    }
}

impl Drop for Precise {
    fn drop(&mut self) {
        let before = self.0.and_then(std::num::NonZeroU64::new);
        let _ = rustix::thread::set_current_timer_slack(before);
    }
}

/// What comes next.
enum Turn {
    /// The sample that was waited for.
    Sample,
    /// What was recorded at another time.
    Elsewhere(i64),
    /// Nothing.
    End,
}

struct Player<'a> {
    voices: Vec<Voice<'a>>,
    pace: Pace,
    desk: Desk<'a>,
    /// How long readers are waited for.
    patience: Duration,
    keep_timestamps: bool,
    lockstep: Option<Step>,
    damage: Damage,
    /// How long after their time samples were written.
    late: Histogram,
}

impl<'a> Player<'a> {
    fn new(
        participant: &'a Participant,
        plan: &'a Plan,
        options: &'a ReplayOptions,
        stop: &'a AtomicBool,
        progress: &'a mut dyn FnMut(Progress),
    ) -> Result<Self, ReplayError> {
        let voice = |track: &'a Track| Voice::new(participant, track, &plan.offers);
        Ok(Self {
            voices: plan.tracks.iter().map(voice).collect::<Result<_, ReplayError>>()?,
            pace: Pace::new(options.rate, plan.start, options.start_paused),
            desk: Desk::new(participant, plan, options, stop, progress)?,
            patience: Duration::from_secs_f64(options.wait.min(FOREVER)),
            keep_timestamps: options.keep_timestamps,
            lockstep: options.lockstep.then(Step::default),
            damage: plan.damage.clone(),
            late: Histogram::default(),
        })
    }

    /// Lists the writers of ROS 2 topics as one node, if there are some.
    fn ros_node(&self, participant: &Participant) -> Option<Node> {
        let writers = self.voices.iter().filter(|it| it.track.is_ros()).flat_map(|it| &it.writers);
        let clock = self.desk.clock.iter().map(|clock| clock.writer().guid());
        let writers: Vec<_> = writers.map(|writer| writer.guid()).chain(clock).collect();
        let name = participant.name().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let node = (!writers.is_empty())
            .then(|| Node::start(participant, &format!("tidewire_{name}"), writers))?;
        node.inspect_err(|error| tracing::warn!(%error, "ROS 2 does not list the replay as a node"))
            .ok()
    }

    /// A reader that was there first must not miss the first samples for want of discovery: waits
    /// until those are `found` that are known, and then for others.
    fn await_readers(&mut self, found: impl Fn(&[Voice<'_>]) -> bool) {
        let deadline = Instant::now() + self.patience;
        while !self.desk.stopped() && Instant::now() < deadline {
            if found(&self.voices) {
                std::thread::sleep(SETTLE.min(deadline.saturating_duration_since(Instant::now())));
                return;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Another writer of a track, for samples encoded otherwise than those so far. While its readers
    /// are waited for the recording's time stands.
    fn open(
        &mut self,
        (track, offer): (usize, usize),
        representation: DataRepresentation,
    ) -> Result<usize, ReplayError> {
        let begun = Instant::now();
        let writer = self.voices[track].open(offer, representation)?;
        if self.voices[track].awaited(writer) > 0 {
            self.await_readers(|voices| {
                // Those there now: one may leave meanwhile.
                let voice = &voices[track];
                voice.writers[writer].matched_readers() >= voice.awaited(writer)
            });
        }
        self.pace.shift(begun.elapsed());
        Ok(writer)
    }

    /// Plays from `start` on, to the end or until it is to go on elsewhere.
    fn leg(
        &mut self,
        recordings: &Recordings,
        plan: &Plan,
        start: i64,
    ) -> Result<Turn, ReplayError> {
        std::thread::scope(|scope| {
            let (sender, portions) = sync_channel(AHEAD);
            scope.spawn(move || ahead::read(recordings, plan, start, &sender));
            self.play(&portions, start, recordings.order())
            // Dropping `portions` ends the reading thread if it is not done.
        })
    }

    fn play(
        &mut self,
        portions: &Receiver<Portion>,
        start: i64,
        order: Order,
    ) -> Result<Turn, ReplayError> {
        let mut has_begun = false;
        loop {
            let portion = match portions.recv_timeout(PAUSE) {
                Ok(portion) => portion?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Ok(self.interrupted().unwrap_or(Turn::End));
                }
                Err(RecvTimeoutError::Timeout) => match self.interrupted() {
                    Some(turn) => return Ok(turn),
                    None => continue,
                },
            };
            for item in portion {
                let (track, sample) = match item {
                    Ok(played) => played,
                    Err(error) => {
                        self.damage.tell(&error);
                        continue;
                    }
                };
                // What was held at the start belongs to it, also in a pause.
                let time = order.time(&sample.info);
                if time >= start {
                    // To find what was held took time that was not recorded.
                    if !std::mem::replace(&mut has_begun, true) {
                        self.pace.go_to(start);
                    }
                    match self.turn_of(time) {
                        Turn::Sample => self.clock_before(time),
                        other => return Ok(other),
                    }
                }
                self.write(track, &sample)?;
            }
        }
    }

    /// Does what was asked for; says so if it ends this leg.
    fn interrupted(&mut self) -> Option<Turn> {
        self.desk.attend(&mut self.pace);
        match self.desk.stopped() {
            true => Some(Turn::End),
            false => self.desk.place.take().map(Turn::Elsewhere),
        }
    }

    /// In lockstep readers have the time before what is of it.
    fn clock_before(&mut self, time: i64) {
        if let Some(step) = &mut self.lockstep
            && let Some(clock) = self.desk.clock.as_mut().filter(|clock| clock.wants(time))
        {
            clock.tell(time, Instant::now());
            let clock = clock.writer();
            step.wait(&clock, || self.desk.attend(&mut self.pace));
        }
    }

    /// Waits until it is the turn of a sample of `time`.
    fn turn_of(&mut self, time: i64) -> Turn {
        self.pace.expect(time);
        loop {
            if let Some(turn) = self.interrupted() {
                return turn;
            }
            if self.pace.stands() {
                if self.desk.step(&mut self.pace, time) {
                    return Turn::Sample;
                }
                self.desk.rest(Duration::MAX);
                continue;
            }
            let (due, now) = (self.pace.due(time), Instant::now());
            if due <= now {
                if self.pace.rate().is_finite() {
                    let late = now.duration_since(due).as_nanos();
                    self.late.record(i64::try_from(late).unwrap_or(i64::MAX));
                }
                return Turn::Sample;
            }
            match (due - now).checked_sub(WAKING) {
                Some(rest) => self.desk.rest(rest),
                None => std::hint::spin_loop(),
            }
        }
    }

    fn write(&mut self, track: usize, sample: &Sample) -> Result<(), ReplayError> {
        let info = &sample.info;
        let is_row = self.voices[track].track.is_table();
        if sample.payload.len() < 4 && (is_row || info.state != InstanceState::Alive) {
            // The writer had sent the key's hash alone: no one can say which instance it was. Or it is a row
            // that fits no sample.
            self.voices[track].done.skipped += 1;
            return Ok(());
        }
        let representation = representation(&sample.payload);
        let offer = self.voices[track].track.offer_of(&info.writer);
        let writer = match self.voices[track].find(offer, representation) {
            Some(writer) => writer,
            None => self.open((track, offer), representation)?,
        };
        let Voice { writers, done, .. } = &mut self.voices[track];
        let writer = &writers[writer];
        let key = (info.key != KeyHash::default()).then_some(info.key);
        loop {
            let time = if self.keep_timestamps { info.source_time } else { now_ns() };
            let written = match info.state {
                InstanceState::Alive => writer.write(&sample.payload, time, key),
                InstanceState::Disposed => writer.dispose(&sample.payload, key, time),
                InstanceState::Unregistered => writer.unregister(&sample.payload, key, time),
            };
            match written {
                Ok(()) => break,
                // A slow RELIABLE reader makes us wait; that is what it asked for.
                Err(WriteError::Timeout { .. }) => {
                    writer.take_back();
                    if self.desk.stopped() {
                        return Ok(());
                    }
                    self.desk.attend(&mut self.pace);
                    std::thread::sleep(PAUSE);
                }
                Err(source) => {
                    return Err(ReplayError::Write { topic: done.topic.clone(), source });
                }
            }
        }
        done.samples += 1;
        done.bytes += sample.payload.len() as u64;
        self.desk.report.now.samples += 1;
        if let Some(step) = &mut self.lockstep {
            step.wait(writer, || self.desk.attend(&mut self.pace));
        }
        Ok(())
    }

    fn finish(mut self, begun: Instant) -> Summary {
        let deadline = Instant::now() + ACKNOWLEDGE;
        let mut acknowledged = true;
        for voice in &mut self.voices {
            for writer in &voice.writers {
                let left = deadline.saturating_duration_since(Instant::now());
                acknowledged &= writer.wait_for_acknowledgments(left);
            }
            voice.done.readers = voice.readers();
        }
        self.desk.end(&self.pace);
        let now = &self.desk.report.now;
        let summary = Summary {
            samples: now.samples,
            rounds: now.round,
            elapsed_ns: begun.elapsed().as_nanos() as u64,
            acknowledged,
            damaged: self.damage.count(),
            topics: self.voices.into_iter().map(|voice| voice.done).collect(),
            ..Summary::default()
        };
        summary.timed(&self.late)
    }
}
