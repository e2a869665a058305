//! Starts a node over when its participant misses a network that has come up later.
//!
//! DDS chooses its interfaces once, so such a network takes a new participant. This suits the nodes
//! that run for ever and repeat no output after a restart. A recorder and a bridge have ways of
//! their own, which lose less.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_bus::Participant;

use super::{Counts, Stop};

/// One run of a node, until it is stopped or has to start over.
#[derive(Default)]
pub struct Attempt {
    /// The node obeys this flag, in place of its own.
    pub stop: Stop,
    /// The participant that takes the place of the last attempt's.
    successor: Option<Participant>,
    participant: OnceLock<Participant>,
    missed_interface: OnceLock<String>,
}

/// Runs `node` until it fails or ends, or `stop` is set.
pub fn run(
    stop: &Stop,
    counts: &Counts,
    mut node: impl FnMut(&Attempt) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut attempt = Attempt::default();
    loop {
        attempt.run(stop, &mut node)?;
        let Some((interface, participant)) =
            attempt.missed_interface.get().zip(attempt.participant.get())
        else {
            return Ok(());
        };
        if stop.is_set() {
            return Ok(());
        }

        tracing::warn!(
            "the network interface {interface} came up later, so this node starts over to use it"
        );
        counts.carry_over();
        attempt = Attempt { successor: Some(participant.rejoin()?), ..Attempt::default() };
    }
}

impl Attempt {
    /// The node's participant. Only the first attempt makes it with `join`.
    pub fn participant(
        &self,
        join: impl FnOnce() -> anyhow::Result<Participant>,
    ) -> anyhow::Result<Participant> {
        let participant = self.successor.clone().map_or_else(join, Ok)?;
        self.participant.get_or_init(|| participant.clone());
        // From the first look on, the participant no longer asks the user for a restart.
        self.look_for_missed_interface();
        Ok(participant)
    }

    fn run(
        &self,
        stop: &Stop,
        node: impl FnOnce(&Self) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let has_ended = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                stop.rest_or(|| {
                    self.stop.nudge();
                    has_ended.load(Ordering::Acquire) || self.look_for_missed_interface()
                });
                self.stop.set();
            });
            let _ending = EndOnDrop { has_ended: &has_ended, stop };
            node(self)
        })
    }

    fn look_for_missed_interface(&self) -> bool {
        if let Some(name) = self.participant.get().and_then(Participant::take_missed_interface) {
            self.missed_interface.get_or_init(|| name);
        }
        self.missed_interface.get().is_some()
    }
}

/// Ends the thread that watches an attempt, even if the node panics.
struct EndOnDrop<'a> {
    has_ended: &'a AtomicBool,
    stop: &'a Stop,
}

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.has_ended.store(true, Ordering::Release);
        self.stop.nudge();
    }
}
