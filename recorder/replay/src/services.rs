//! The services of rosbag2's player, and the calls that wait for their samples to be written.

use std::ops::Range;
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_ros::NodeEntry;
use tidewire_ros::rosbag2::{Call, Reply, Request, Services};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) struct PlayerServices {
    services: Services,
    polled: Instant,
    /// Calls of `play_next` and `burst`, each with the numbers of its steps.
    stepping: Vec<(Call, Range<u64>)>,
}

impl PlayerServices {
    pub fn new(participant: &Participant) -> Self {
        Self {
            services: Services::of_player(participant),
            polled: Instant::now(),
            stepping: Vec::new(),
        }
    }

    pub fn node(&self) -> NodeEntry {
        self.services.node()
    }

    /// The calls that have arrived, if it is time to look.
    pub fn take(&mut self, now: Instant) -> Vec<Call> {
        if now < self.polled + POLL_INTERVAL {
            return Vec::new();
        }
        self.polled = now;
        self.services.take()
    }

    pub fn reply(&mut self, call: Call, reply: Reply) {
        self.services.reply(call, reply);
    }

    /// Defers the reply until these steps are taken.
    pub fn await_steps(&mut self, call: Call, steps: Range<u64>) {
        self.stepping.push((call, steps));
    }

    pub fn awaits_steps(&self) -> bool {
        !self.stepping.is_empty()
    }

    /// Answers the calls whose steps are over, when `taken` steps are behind and `left` are still to come.
    pub fn answer_steps(&mut self, taken: u64, left: u64) {
        let over = self.stepping.extract_if(.., |(_, steps)| left == 0 || taken >= steps.end);
        for (call, steps) in over {
            let played = taken.clamp(steps.start, steps.end) - steps.start;
            let reply = match call.request {
                Request::PlayNext => Reply::Bool(played > 0),
                _ => Reply::Count(played),
            };
            self.services.reply(call, reply);
        }
    }
}
