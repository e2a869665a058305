//! The ROS 2 services of rosbag2's player, through which other nodes control the replay.
//!
//! The controller takes the calls from here, and answers most at once. `play_next` and `burst` ask
//! for *steps*: samples that are written during a pause. Their replies say how many were played,
//! and so wait here. All steps of a replay are numbered, and each such call owns a range of the
//! numbers.

use std::ops::Range;
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_ros::NodeEntry;
use tidewire_ros::rosbag2::{Call, Reply, Request, Services};

/// The controller asks for calls before every sample, but the services are polled only this often.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) struct PlayerServices {
    services: Services,
    polled_at: Instant,
    step_calls: Vec<StepCall>,
}

/// A call of `play_next` or `burst` that is not answered yet.
struct StepCall {
    call: Call,
    steps: Range<u64>,
}

impl PlayerServices {
    pub fn new(participant: &Participant) -> Self {
        Self {
            services: Services::of_player(participant),
            polled_at: Instant::now(),
            step_calls: Vec::new(),
        }
    }

    /// The node under which ROS 2 lists the services.
    pub fn node(&self) -> NodeEntry {
        self.services.node()
    }

    /// The calls that have arrived, if it is time to look.
    pub fn take(&mut self, now: Instant) -> Vec<Call> {
        if now < self.polled_at + POLL_INTERVAL {
            return Vec::new();
        }
        self.polled_at = now;
        self.services.take()
    }

    pub fn reply(&mut self, call: Call, reply: Reply) {
        self.services.reply(call, reply);
    }

    /// Defers the reply until these steps are taken.
    pub fn await_steps(&mut self, call: Call, steps: Range<u64>) {
        self.step_calls.push(StepCall { call, steps });
    }

    pub fn awaits_steps(&self) -> bool {
        !self.step_calls.is_empty()
    }

    /// Answers the calls whose steps have all been taken. If no steps are left, the rest were
    /// cancelled, so every call is answered with what it got.
    pub fn answer_steps(&mut self, steps_taken: u64, steps_left: u64) {
        let finished = self
            .step_calls
            .extract_if(.., |waiting| steps_left == 0 || steps_taken >= waiting.steps.end);
        for StepCall { call, steps } in finished {
            let played = steps_taken.clamp(steps.start, steps.end) - steps.start;
            let reply = match call.request {
                Request::PlayNext => Reply::Bool(played > 0),
                _ => Reply::Count(played),
            };
            self.services.reply(call, reply);
        }
    }
}
