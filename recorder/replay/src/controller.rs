//! Executes commands and publishes status while a replay runs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_ros::NodeEntry;
use tidewire_ros::rosbag2::{Call, Reply, Request};
use tidewire_types::replay::{State, Status};

use crate::bridges::Reach;
use crate::clock::Clock;
use crate::controls::{Command, Controls};
use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::pace::Pace;
use crate::plan::Plan;
use crate::remote::Remote;
use crate::report::{Progress, Report};
use crate::services::PlayerServices;

/// The longest sleep between two polls for commands.
const MAX_SLEEP: Duration = Duration::from_millis(20);

/// The bound of the string in a status message.
const MAX_POINT_BYTES: usize = 63;

pub(crate) struct Controller<'a> {
    pub(crate) report: Report<'a>,
    stop: &'a AtomicBool,
    /// A stop command has arrived.
    ended: bool,
    controls: &'a Controls,
    /// The caller's pause flag, and its last value.
    paused: Option<(&'a AtomicBool, bool)>,
    remote: Option<Remote>,
    services: Option<PlayerServices>,
    pub(crate) clock: Option<Clock>,
    /// A pending seek target.
    pub(crate) place: Option<i64>,
    /// Samples still to be written during the pause.
    steps: u64,
    /// Samples that were written as steps so far.
    steps_taken: u64,
    name: &'a str,
    /// Recorded times: the recording's first sample, and the range that is played.
    first: i64,
    start: i64,
    end: i64,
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
        let remote = options.control.as_deref().map(|topic| Remote::new(participant, topic, reach));
        let clock = options
            .clock
            .filter(|_| !plan.plays_clock)
            .map(|hz| Clock::new(participant, options, hz, reach));
        Ok(Self {
            report: Report::new(progress, plan.end.saturating_sub(plan.start).max(0)),
            stop,
            ended: false,
            controls: &options.controls,
            paused: options.paused.as_deref().map(|paused| (paused, false)),
            remote: remote.transpose()?,
            services: None,
            clock: clock.transpose()?,
            place: None,
            steps: 0,
            steps_taken: 0,
            name: participant.name(),
            first: plan.first,
            start: plan.start,
            end: plan.end,
        })
    }

    pub(crate) fn offer_services(&mut self, participant: &Participant) {
        self.services = Some(PlayerServices::new(participant));
    }

    pub(crate) fn service_node(&self) -> Option<NodeEntry> {
        self.services.as_ref().map(PlayerServices::node)
    }

    pub(crate) fn stopped(&self) -> bool {
        self.ended || self.stop.load(Ordering::Relaxed)
    }

    /// Publishes what is due, and executes commands. Returns true for a stop or a [seek](Self::place).
    pub(crate) fn poll(&mut self, pace: &mut Pace) -> bool {
        self.poll_io(pace);
        if let Some((paused, before)) = &mut self.paused {
            let paused = paused.load(Ordering::Relaxed);
            if std::mem::replace(before, paused) != paused {
                pace.set_paused(paused);
            }
        }
        let mut any = false;
        while let Some(command) = self.controls.next() {
            self.execute(command, pace);
            any = true;
        }
        any |= self.answer_calls(pace);
        if any {
            self.publish_status(pace);
        }
        self.stopped() || self.place.is_some()
    }

    fn execute(&mut self, command: Command, pace: &mut Pace) {
        if matches!(command, Command::Pause | Command::Resume | Command::Toggle) {
            self.steps = 0;
        }
        match command {
            Command::Pause => pace.set_paused(true),
            Command::Resume => pace.set_paused(false),
            Command::Toggle => pace.set_paused(!pace.is_paused()),
            Command::Step(samples) => {
                pace.set_paused(true);
                self.steps = self.steps.saturating_add(samples.into());
            }
            Command::Seek(to) if to.is_finite() => self.seek(self.first, to, pace),
            Command::SeekBy(by) if by.is_finite() => self.seek(pace.place(), by, pace),
            Command::Rate(rate) if rate > 0.0 => pace.set_rate(rate),
            Command::RateBy(by) if by > 0.0 => pace.set_rate(pace.rate() * by),
            Command::Stop => self.ended = true,
            other => tracing::warn!("{other:?} is invalid, and is ignored"),
        }
    }

    /// Executes the calls of services. Returns whether there were any.
    fn answer_calls(&mut self, pace: &mut Pace) -> bool {
        let Some(mut services) = self.services.take() else { return false };
        services.answer_steps(self.steps_taken, self.steps);
        let calls = services.take(Instant::now());
        let has_calls = !calls.is_empty();
        for call in calls {
            self.answer(call, &mut services, pace);
            // The call may have cancelled the steps of earlier ones, or got none itself.
            services.answer_steps(self.steps_taken, self.steps);
        }
        self.services = Some(services);
        has_calls
    }

    fn answer(&mut self, call: Call, services: &mut PlayerServices, pace: &mut Pace) {
        let wanted_steps = match call.request {
            Request::PlayNext => 1,
            Request::Burst(0) => u64::MAX,
            Request::Burst(samples) => samples,
            other => return services.reply(call, self.execute_request(other, pace)),
        };
        // As in rosbag2, steps are refused outside a pause.
        let granted = if pace.is_paused() { wanted_steps } else { 0 };
        let first = self.steps_taken.saturating_add(self.steps);
        self.steps = self.steps.saturating_add(granted);
        services.await_steps(call, first..first.saturating_add(granted));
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

    /// Answers the calls that still wait for steps at the end of the recording. A burst does not go on in the next round of a loop.
    pub(crate) fn end_bursts(&mut self) {
        if let Some(services) = self.services.as_mut().filter(|services| services.awaits_steps()) {
            self.steps = 0;
            services.answer_steps(self.steps_taken, 0);
        }
    }

    fn seek(&mut self, from: i64, seconds: f64, pace: &mut Pace) {
        self.seek_to(from.saturating_add((seconds * 1e9) as i64), pace);
    }

    fn seek_to(&mut self, time: i64, pace: &mut Pace) {
        // The range between the offsets may be empty.
        let end = self.end.max(self.start);
        let place = time.clamp(self.start, end);
        pace.seek(place);
        self.place = Some(place);
    }

    /// Whether a sample of `time` is written as a single step during the pause. If so, the position advances to it.
    pub(crate) fn step(&mut self, pace: &mut Pace, time: i64) -> bool {
        if self.steps == 0 {
            return false;
        }
        self.steps -= 1;
        self.steps_taken += 1;
        pace.seek(time);
        // In lockstep the tick precedes the sample, and its readers are waited for.
        if let Some(clock) = self.clock.as_mut().filter(|clock| clock.due().is_some()) {
            clock.publish(time, Instant::now());
        }
        true
    }

    /// Sleeps, but no longer than until the next poll is due.
    pub(crate) fn sleep(&self, timeout: Duration) {
        let tick = self.clock.as_ref().and_then(Clock::due);
        let tick = tick.map_or(MAX_SLEEP, |due| due.saturating_duration_since(Instant::now()));
        std::thread::sleep(timeout.min(MAX_SLEEP).min(tick));
    }

    /// Receives remote commands, and publishes clock and status when due.
    fn poll_io(&mut self, pace: &Pace) {
        let now = Instant::now();
        if let Some(remote) = &mut self.remote {
            remote.listen(now, self.controls);
        }
        if let Some(clock) =
            self.clock.as_mut().filter(|clock| clock.due().is_some_and(|due| now >= due))
        {
            clock.publish(pace.place(), now);
        }
        if self.report.is_due(now) {
            self.publish_status(pace);
        }
    }

    fn publish_status(&mut self, pace: &Pace) {
        let place = pace.place();
        let now = &mut self.report.now;
        now.position_ns = place.saturating_sub(self.start).max(0);
        now.time_ns = place;
        (now.rate, now.paused) = (pace.rate(), pace.is_paused());
        self.report.send();
        let status = self.status();
        if let Some(remote) = &mut self.remote {
            remote.publish_status(status);
        }
    }

    pub(crate) fn end(&mut self, pace: &Pace) {
        self.publish_status(pace);
        let status = self.status();
        if let Some(remote) = &mut self.remote {
            remote.end(status);
        }
    }

    fn status(&self) -> Status {
        let now = &self.report.now;
        let seconds = |time: i64| time.saturating_sub(self.first) as f64 / 1e9;
        Status {
            point: self.name[..self.name.floor_char_boundary(MAX_POINT_BYTES)].to_owned(),
            state: if now.paused { State::Paused } else { State::Playing },
            rate: now.rate,
            time_ns: now.time_ns,
            seconds: seconds(now.time_ns),
            end_seconds: seconds(self.end),
            samples: now.samples,
        }
    }
}
