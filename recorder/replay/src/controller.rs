//! Executes commands and publishes the status while a replay runs.
//!
//! The controller has no thread: the player polls it before each sample and while it waits.
//! Commands come from the caller's [`Controls`] and flags, from a control topic, and from the
//! services of rosbag2's player. Most of them change the [`Pace`], which maps recorded time to the
//! wall clock.
//!
//! A *step* writes one sample during a pause, and a *burst* is a service call for several steps.
//! Recorded times are ns since the Unix epoch.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_ros::NodeEntry;
use tidewire_ros::rosbag2::{Call, Reply, Request};
use tidewire_types::replay::{State, Status};

use crate::bridges::Reach;
use crate::clock::ClockPublisher;
use crate::controls::{Command, Controls};
use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::pace::Pace;
use crate::plan::{Plan, TimeRange};
use crate::remote::RemoteControl;
use crate::report::{Progress, ProgressReporter};
use crate::services::PlayerServices;

/// The longest sleep between two polls for commands.
const MAX_SLEEP: Duration = Duration::from_millis(20);

/// The status message names the replay's participant in a string with this bound.
const MAX_POINT_BYTES: usize = 63;

/// The caller's pause flag. Only its changes count, so that it does not undo other commands.
struct PauseFlag<'a> {
    flag: &'a AtomicBool,
    last_value: bool,
}

impl PauseFlag<'_> {
    /// The flag's value, if that has changed since the last call.
    fn take_change(&mut self) -> Option<bool> {
        let value = self.flag.load(Ordering::Relaxed);
        if value == self.last_value {
            return None;
        }
        self.last_value = value;
        Some(value)
    }
}

pub(crate) struct Controller<'a> {
    pub(crate) reporter: ProgressReporter<'a>,
    stop_flag: &'a AtomicBool,
    has_stop_command: bool,
    controls: &'a Controls,
    pause_flag: Option<PauseFlag<'a>>,
    remote: Option<RemoteControl>,
    services: Option<PlayerServices>,
    pub(crate) clock: Option<ClockPublisher>,
    /// The recorded time of a seek that the player has yet to follow.
    pub(crate) seek_target: Option<i64>,
    /// Samples still to be written during the pause.
    steps_left: u64,
    /// Samples that were written as steps so far. This numbers the steps.
    steps_taken: u64,
    participant_name: &'a str,
    times: TimeRange,
}

impl<'a> Controller<'a> {
    pub(crate) fn new(
        participant: &'a Participant,
        plan: &Plan,
        options: &'a ReplayOptions,
        reach: Reach,
        stop: &'a AtomicBool,
        progress: &'a mut dyn FnMut(Progress),
    ) -> Result<Self, ReplayError> {
        let remote =
            options.control.as_deref().map(|topic| RemoteControl::new(participant, topic, reach));
        let clock = plan.clock_hz.map(|hz| ClockPublisher::new(participant, options, hz, reach));
        Ok(Self {
            reporter: ProgressReporter::new(progress, plan.times.duration_ns()),
            stop_flag: stop,
            has_stop_command: false,
            controls: &options.controls,
            pause_flag: options.paused.as_deref().map(|flag| PauseFlag { flag, last_value: false }),
            remote: remote.transpose()?,
            services: None,
            clock: clock.transpose()?,
            seek_target: None,
            steps_left: 0,
            steps_taken: 0,
            participant_name: participant.name(),
            times: plan.times,
        })
    }

    pub(crate) fn offer_services(&mut self, participant: &Participant) {
        self.services = Some(PlayerServices::new(participant));
    }

    pub(crate) fn service_node(&self) -> Option<NodeEntry> {
        self.services.as_ref().map(PlayerServices::node)
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.has_stop_command || self.stop_flag.load(Ordering::Relaxed)
    }

    /// Publishes what is due, and executes commands. Returns true for a stop or a
    /// [seek](Self::seek_target).
    pub(crate) fn poll(&mut self, pace: &mut Pace) -> bool {
        self.poll_io(pace);
        if let Some(is_paused) = self.pause_flag.as_mut().and_then(PauseFlag::take_change) {
            pace.set_paused(is_paused);
        }

        let mut has_executed = false;
        while let Some(command) = self.controls.next() {
            self.execute(command, pace);
            has_executed = true;
        }
        has_executed |= self.answer_calls(pace);
        if has_executed {
            self.publish_status(pace);
        }

        self.is_stopped() || self.seek_target.is_some()
    }

    fn execute(&mut self, command: Command, pace: &mut Pace) {
        // Pausing or resuming cancels the steps that are left.
        if matches!(command, Command::Pause | Command::Resume | Command::Toggle) {
            self.steps_left = 0;
        }

        match command {
            Command::Pause => pace.set_paused(true),
            Command::Resume => pace.set_paused(false),
            Command::Toggle => pace.set_paused(!pace.is_paused()),
            Command::Step(samples) => {
                pace.set_paused(true);
                self.steps_left = self.steps_left.saturating_add(samples.into());
            }
            Command::Seek(seconds) if seconds.is_finite() => {
                self.seek_by(self.times.recording_start, seconds, pace)
            }
            Command::SeekBy(seconds) if seconds.is_finite() => {
                self.seek_by(pace.position(), seconds, pace)
            }
            Command::Rate(rate) if rate > 0.0 => pace.set_rate(rate),
            Command::RateBy(factor) if factor > 0.0 => pace.set_rate(pace.rate() * factor),
            Command::Stop => self.has_stop_command = true,
            other => tracing::warn!("{other:?} is invalid, and is ignored"),
        }
    }

    /// Executes the calls of services. Returns whether there were any.
    fn answer_calls(&mut self, pace: &mut Pace) -> bool {
        // The services leave `self` for the moment, since a call needs all of the controller.
        let Some(mut services) = self.services.take() else { return false };
        services.answer_steps(self.steps_taken, self.steps_left);
        let calls = services.take(Instant::now());
        let has_calls = !calls.is_empty();
        for call in calls {
            self.answer(call, &mut services, pace);
            // The call may have cancelled the steps of earlier ones, or got none itself.
            services.answer_steps(self.steps_taken, self.steps_left);
        }
        self.services = Some(services);
        has_calls
    }

    /// Replies to a call at once, unless it asks for steps: then the reply waits until they are
    /// taken.
    fn answer(&mut self, call: Call, services: &mut PlayerServices, pace: &mut Pace) {
        let wanted_steps = match call.request {
            Request::PlayNext => 1,
            // A burst without a count goes on to the end of the recording.
            Request::Burst(0) => u64::MAX,
            Request::Burst(samples) => samples,
            other => {
                let reply = self.execute_request(other, pace);
                services.reply(call, reply);
                return;
            }
        };

        // As in rosbag2, steps are refused outside a pause.
        let granted = if pace.is_paused() { wanted_steps } else { 0 };
        let first_step = self.steps_taken.saturating_add(self.steps_left);
        self.steps_left = self.steps_left.saturating_add(granted);
        services.await_steps(call, first_step..first_step.saturating_add(granted));
    }

    fn execute_request(&mut self, request: Request, pace: &mut Pace) -> Reply {
        match request {
            Request::Pause => self.execute(Command::Pause, pace),
            Request::Resume => self.execute(Command::Resume, pace),
            Request::TogglePaused => self.execute(Command::Toggle, pace),
            Request::Stop => self.execute(Command::Stop, pace),
            Request::IsPaused => return Reply::Bool(pace.is_paused()),
            Request::GetRate => return Reply::Rate(pace.rate()),
            Request::SetRate(rate) => {
                self.execute(Command::Rate(rate), pace);
                return Reply::Bool(rate > 0.0);
            }
            Request::Seek(time) => {
                self.seek_to(time, pace);
                return Reply::Bool(true);
            }
            // The others are steps, or the recorder's.
            _ => {}
        }
        Reply::Empty
    }

    /// Answers the calls that still wait for steps at the end of the recording. A burst does not go
    /// on in the next round of a loop.
    pub(crate) fn end_bursts(&mut self) {
        if let Some(services) = &mut self.services
            && services.awaits_steps()
        {
            self.steps_left = 0;
            services.answer_steps(self.steps_taken, 0);
        }
    }

    fn seek_by(&mut self, from: i64, seconds: f64, pace: &mut Pace) {
        self.seek_to(from.saturating_add((seconds * 1e9) as i64), pace);
    }

    fn seek_to(&mut self, time: i64, pace: &mut Pace) {
        // The range between the offsets may be empty.
        let end = self.times.end.max(self.times.start);
        let position = time.clamp(self.times.start, end);
        pace.seek(position);
        self.seek_target = Some(position);
    }

    /// Whether a sample of `time` is written as a single step during the pause. If so, the position
    /// advances to it.
    pub(crate) fn take_step(&mut self, pace: &mut Pace, time: i64) -> bool {
        if self.steps_left == 0 {
            return false;
        }
        self.steps_left -= 1;
        self.steps_taken += 1;
        pace.seek(time);

        // In lockstep the player publishes the tick itself, and waits for its readers.
        if let Some(clock) = &mut self.clock
            && !clock.is_lockstep()
        {
            clock.publish(time, Instant::now());
        }
        true
    }

    /// Sleeps, but no longer than until the next poll is due.
    pub(crate) fn sleep(&self, timeout: Duration) {
        let tick = self.clock.as_ref().and_then(ClockPublisher::next_tick);
        let until_tick =
            tick.map_or(MAX_SLEEP, |due| due.saturating_duration_since(Instant::now()));
        std::thread::sleep(timeout.min(MAX_SLEEP).min(until_tick));
    }

    /// Receives remote commands, and publishes clock and status when due.
    fn poll_io(&mut self, pace: &Pace) {
        let now = Instant::now();
        if let Some(remote) = &mut self.remote {
            remote.listen(now, self.controls);
        }
        if let Some(clock) = &mut self.clock
            && clock.next_tick().is_some_and(|due| now >= due)
        {
            clock.publish(pace.position(), now);
        }
        if self.reporter.is_due(now) {
            self.publish_status(pace);
        }
    }

    fn publish_status(&mut self, pace: &Pace) {
        let position = pace.position();
        let progress = &mut self.reporter.progress;
        progress.position_ns = position.saturating_sub(self.times.start).max(0);
        progress.time_ns = position;
        progress.rate = pace.rate();
        progress.paused = pace.is_paused();
        self.reporter.send();

        let status = self.status();
        if let Some(remote) = &mut self.remote {
            remote.publish_status(status);
        }
    }

    /// Publishes the final status.
    pub(crate) fn finish(&mut self, pace: &Pace) {
        self.publish_status(pace);
        let status = self.status();
        if let Some(remote) = &mut self.remote {
            remote.finish(status);
        }
    }

    fn status(&self) -> Status {
        let progress = &self.reporter.progress;
        let name = self.participant_name;
        let seconds = |time: i64| time.saturating_sub(self.times.recording_start) as f64 / 1e9;
        Status {
            point: name[..name.floor_char_boundary(MAX_POINT_BYTES)].to_owned(),
            state: if progress.paused { State::Paused } else { State::Playing },
            rate: progress.rate,
            time_ns: progress.time_ns,
            seconds: seconds(progress.time_ns),
            end_seconds: seconds(self.times.end),
            samples: progress.samples,
        }
    }
}
