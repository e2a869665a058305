//! The janitor: cleans up after killed processes, and tells its participant of changes.
//!
//! iceoryx2 frees a dead subscriber's slot only on request. Until then, a writer blocks on that
//! subscriber for nothing. Every participant runs a janitor that scans for released presence locks,
//! whenever its [`Alarm`] reports a change and as soon as one of its writers blocks.
//!
//! A participant locks its presence file for as long as its process lives. On each round, the
//! janitor also connects idle readers to new writers, and drops retired publishers.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use iceoryx2::config::Config;
use iceoryx2::prelude::{CallbackProgression, Node, NodeState, SemanticString};

use crate::alarm::{Alarm, JanitorWaker, Wakeup};
use crate::control::Control;
use crate::deaths::Deaths;
use crate::directory::DEV_SHM;
use crate::doorbell::Doorbell;
use crate::empty_segments;
use crate::error::ShmError;
use crate::linger::LingeringPublishers;
use crate::presence::Peers;
use crate::service::Ipc;
use crate::subscribers::Subscribers;

/// How often to check for empty segments, on which iceoryx2's cleanup would block for ever.
const REPAIR_PERIOD: Duration = Duration::from_millis(2);

/// A program creates hundreds of endpoints in a row. One round serves all changes of this time.
const MIN_ROUND_SPACING: Duration = Duration::from_millis(10);

/// Even a domain without changes gets a round this often, in case the kernel has not reported one.
const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// The thread, stopped and joined on drop.
pub(crate) struct Janitor {
    waker: JanitorWaker,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Janitor {
    /// Starts a thread that does `chores` on each change, and every `period` until all is settled.
    pub(crate) fn start(chores: JanitorChores, period: Duration) -> Result<Self, ShmError> {
        let failed = |error| ShmError::io("start the janitor thread of", "tidewire-shm", error);
        let waker = JanitorWaker::new().map_err(failed)?;
        let alarm = Alarm::new(waker.clone(), chores.control.dir());
        let is_stopped = Arc::new(AtomicBool::new(false));
        let thread = std::thread::Builder::new().name("tidewire-shm".into()).spawn({
            let is_stopped = is_stopped.clone();
            move || chores.run(period, &alarm, &is_stopped)
        });
        Ok(Self { waker, is_stopped, thread: Some(thread.map_err(failed)?) })
    }

    pub(crate) fn janitor_waker(&self) -> JanitorWaker {
        self.waker.clone()
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Release);
        self.waker.wake_janitor();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The parts of a participant that its janitor looks after.
pub(crate) struct JanitorChores {
    pub(crate) control: Arc<Control>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) lingering: LingeringPublishers,
    pub(crate) subscribers: Subscribers,
    pub(crate) deaths: Deaths,
    pub(crate) doorbell: Doorbell,
    pub(crate) config: Config,
    /// The generation that the participant's threads were last woken for.
    pub(crate) announced_generation: u64,
    pub(crate) last_round_found_dead: bool,
}

impl JanitorChores {
    fn run(mut self, period: Duration, alarm: &Alarm, is_stopped: &AtomicBool) {
        let mut last_round = Instant::now();
        let mut next_round = last_round + period;
        loop {
            let wakeup = alarm.wait_until(next_round);
            match wakeup {
                Wakeup::FileClosed if Instant::now() < next_round => {
                    next_round = next_round.min(Instant::now() + period / 2);
                    continue;
                }
                Wakeup::DomainChanged => alarm.rest_until(last_round + MIN_ROUND_SPACING),
                Wakeup::FileClosed | Wakeup::Requested | Wakeup::Deadline => {}
            }
            if is_stopped.load(Ordering::Acquire) {
                return;
            }

            let is_done = self.round();
            // The kernel may report a change before it is complete, so another round follows each.
            let is_settled = is_done && wakeup == Wakeup::Deadline && alarm.sees_changes();
            last_round = Instant::now();
            next_round = last_round + if is_settled { QUIET_PERIOD.max(period) } else { period };
        }
    }

    /// Returns whether nothing is left for a later round.
    fn round(&mut self) -> bool {
        let dead = self.peers.reap();
        // iceoryx2 may notice a death later than the lock's release, so the next round cleans up
        // once more.
        if dead.is_some() || self.last_round_found_dead {
            clean_nodes(&self.config);
        }
        self.last_round_found_dead = dead.is_some();
        self.deaths.report(dead.unwrap_or_default());

        let generation = self.control.generation();
        if generation != self.announced_generation {
            self.announced_generation = generation;
            self.doorbell.ring();
        }

        self.subscribers.connect_to_new_writers();
        let has_no_lingering = self.lingering.sweep();
        has_no_lingering && !self.last_round_found_dead
    }
}

/// Frees what dead iceoryx2 nodes hold. Several processes may do so at once.
///
/// The cleanup blocks on a segment that a killed process has left empty. So it runs on a thread of
/// its own, while this one repairs such segments.
pub(crate) fn clean_nodes(config: &Config) {
    let segment_dir = Path::new(DEV_SHM);
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("tidewire-clean".into());
        let Ok(cleaning) = thread.spawn_scoped(scope, || remove_dead_nodes(config)) else {
            // Without a second thread, one repair beforehand has to do.
            empty_segments::grow(segment_dir, config.global.prefix.as_bytes());
            remove_dead_nodes(config);
            return;
        };
        // The repair is repeated, because another process may be killed meanwhile.
        while !cleaning.is_finished() {
            empty_segments::grow(segment_dir, config.global.prefix.as_bytes());
            std::thread::sleep(REPAIR_PERIOD);
        }
    });
}

fn remove_dead_nodes(config: &Config) {
    let listed = Node::<Ipc>::list(config, |state| {
        if let NodeState::Dead(node) = state
            && let Err(error) = node.try_remove_stale_resources()
        {
            tracing::debug!(?error, "a killed process is not cleaned up yet");
        }
        CallbackProgression::Continue
    });
    if let Err(error) = listed {
        tracing::debug!(?error, "cannot list iceoryx2 nodes");
    }
}
