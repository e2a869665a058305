//! Executes commands and publishes status while a replay runs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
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
    pub(crate) clock: Option<Clock>,
    /// A pending seek target.
    pub(crate) place: Option<i64>,
    /// Samples still to be written during the pause.
    steps: u64,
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
            clock: clock.transpose()?,
            place: None,
            steps: 0,
            name: participant.name(),
            first: plan.first,
            start: plan.start,
            end: plan.end,
        })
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
                self.steps += u64::from(samples);
            }
            Command::Seek(to) if to.is_finite() => self.seek(self.first, to, pace),
            Command::SeekBy(by) if by.is_finite() => self.seek(pace.place(), by, pace),
            Command::Rate(rate) if rate > 0.0 => pace.set_rate(rate),
            Command::RateBy(by) if by > 0.0 => pace.set_rate(pace.rate() * by),
            Command::Stop => self.ended = true,
            other => tracing::warn!("{other:?} is invalid, and is ignored"),
        }
    }

    fn seek(&mut self, from: i64, seconds: f64, pace: &mut Pace) {
        // The range between the offsets may be empty.
        let end = self.end.max(self.start);
        let place = from.saturating_add((seconds * 1e9) as i64).clamp(self.start, end);
        pace.seek(place);
        self.place = Some(place);
    }

    /// Whether a sample of `time` is written as a single step during the pause. If so, the position advances to it.
    pub(crate) fn step(&mut self, pace: &mut Pace, time: i64) -> bool {
        if self.steps == 0 {
            return false;
        }
        self.steps -= 1;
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
