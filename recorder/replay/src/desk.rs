//! Where wishes come in, and news go out, while a replay runs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_types::replay::{State, Status};

use crate::clock::Clock;
use crate::controls::{Command, Controls};
use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::pace::Pace;
use crate::plan::Plan;
use crate::remote::Remote;
use crate::report::{Progress, Report};

/// Longest sleep before looking at wishes again.
const NAP: Duration = Duration::from_millis(20);

/// As many as a status has room for.
const POINT_BYTES: usize = 63;

pub(crate) struct Desk<'a> {
    pub(crate) report: Report<'a>,
    stop: &'a AtomicBool,
    /// Asked to stop as others are to pause.
    ended: bool,
    controls: &'a Controls,
    /// The caller's switch, and how it was.
    paused: Option<(&'a AtomicBool, bool)>,
    remote: Option<Remote>,
    pub(crate) clock: Option<Clock>,
    /// Where to go on.
    pub(crate) place: Option<i64>,
    /// Samples that are written though it pauses.
    steps: u64,
    name: &'a str,
    /// Recorded times: of the first sample there is, and those between which is played.
    first: i64,
    start: i64,
    end: i64,
}

impl<'a> Desk<'a> {
    pub(crate) fn new(
        participant: &'a Participant,
        plan: &Plan,
        options: &'a ReplayOptions,
        stop: &'a AtomicBool,
        progress: &'a mut dyn FnMut(Progress),
    ) -> Result<Self, ReplayError> {
        let remote = options.control.as_deref().map(|topic| Remote::new(participant, topic));
        let clock = options
            .clock
            .filter(|_| !plan.plays_clock)
            .map(|hz| Clock::new(participant, options, hz));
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

    /// Tells what is due, and does what was asked for. Says whether what is being done is to end: the replay stops, or goes
    /// to another [place](Self::place).
    pub(crate) fn attend(&mut self, pace: &mut Pace) -> bool {
        self.look(pace);
        if let Some((paused, before)) = &mut self.paused {
            let paused = paused.load(Ordering::Relaxed);
            if std::mem::replace(before, paused) != paused {
                pace.stand(paused);
            }
        }
        let mut any = false;
        while let Some(command) = self.controls.next() {
            self.obey(command, pace);
            any = true;
        }
        if any {
            self.tell(pace);
        }
        self.stopped() || self.place.is_some()
    }

    fn obey(&mut self, command: Command, pace: &mut Pace) {
        if matches!(command, Command::Pause | Command::Resume | Command::Toggle) {
            self.steps = 0;
        }
        match command {
            Command::Pause => pace.stand(true),
            Command::Resume => pace.stand(false),
            Command::Toggle => pace.stand(!pace.stands()),
            Command::Step(samples) => {
                pace.stand(true);
                self.steps += u64::from(samples);
            }
            Command::Seek(to) if to.is_finite() => self.go_to(self.first, to, pace),
            Command::SeekBy(by) if by.is_finite() => self.go_to(pace.place(), by, pace),
            Command::Rate(rate) if rate > 0.0 => pace.set_rate(rate),
            Command::RateBy(by) if by > 0.0 => pace.set_rate(pace.rate() * by),
            Command::Stop => self.ended = true,
            other => tracing::warn!("{other:?} makes no sense, and is not done"),
        }
    }

    fn go_to(&mut self, from: i64, seconds: f64, pace: &mut Pace) {
        // Nothing may be left between the offsets.
        let end = self.end.max(self.start);
        let place = from.saturating_add((seconds * 1e9) as i64).clamp(self.start, end);
        pace.go_to(place);
        self.place = Some(place);
    }

    /// Whether a sample of `time` is to be written in the pause. Then it is that time.
    pub(crate) fn step(&mut self, pace: &mut Pace, time: i64) -> bool {
        if self.steps == 0 {
            return false;
        }
        self.steps -= 1;
        pace.go_to(time);
        // In lockstep it comes before the sample, and its readers are waited for.
        if let Some(clock) = self.clock.as_mut().filter(|clock| clock.due().is_some()) {
            clock.tell(time, Instant::now());
        }
        true
    }

    /// Sleeps, but not longer than until somebody wants something.
    pub(crate) fn rest(&self, most: Duration) {
        let tick = self.clock.as_ref().and_then(Clock::due);
        let tick = tick.map_or(NAP, |due| due.saturating_duration_since(Instant::now()));
        std::thread::sleep(most.min(NAP).min(tick));
    }

    /// Tells and hears what is due.
    fn look(&mut self, pace: &Pace) {
        let now = Instant::now();
        if let Some(remote) = &mut self.remote {
            remote.listen(now, self.controls);
        }
        if let Some(clock) =
            self.clock.as_mut().filter(|clock| clock.due().is_some_and(|due| now >= due))
        {
            clock.tell(pace.place(), now);
        }
        if self.report.is_due(now) {
            self.tell(pace);
        }
    }

    fn tell(&mut self, pace: &Pace) {
        let place = pace.place();
        let now = &mut self.report.now;
        now.position_ns = place.saturating_sub(self.start).max(0);
        now.time_ns = place;
        (now.rate, now.paused) = (pace.rate(), pace.stands());
        self.report.send();
        let status = self.status();
        if let Some(remote) = &mut self.remote {
            remote.tell(status);
        }
    }

    /// Tells that it is over.
    pub(crate) fn end(&mut self, pace: &Pace) {
        self.tell(pace);
        let status = self.status();
        if let Some(remote) = &mut self.remote {
            remote.end(status);
        }
    }

    fn status(&self) -> Status {
        let now = &self.report.now;
        let seconds = |time: i64| time.saturating_sub(self.first) as f64 / 1e9;
        Status {
            point: self.name[..self.name.floor_char_boundary(POINT_BYTES)].to_owned(),
            state: if now.paused { State::Paused } else { State::Playing },
            rate: now.rate,
            time_ns: now.time_ns,
            seconds: seconds(now.time_ns),
            end_seconds: seconds(self.end),
            samples: now.samples,
        }
    }
}
