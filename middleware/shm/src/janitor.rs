//! The janitor: cleans up after killed processes.
//!
//! iceoryx2 frees a dead subscriber's slot only on request. Until then, a writer blocks on that
//! subscriber for nothing. Every participant runs a janitor that scans for released presence locks,
//! periodically and as soon as one of its writers blocks.
//!
//! A participant locks its presence file for as long as its process lives. On each round, the
//! janitor also connects idle readers to new writers, and drops retired publishers.

use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use iceoryx2::config::Config;
use iceoryx2::prelude::{CallbackProgression, Node, NodeState, SemanticString};

use crate::deaths::Deaths;
use crate::directory::DEV_SHM;
use crate::empty_segments;
use crate::error::ShmError;
use crate::linger::LingeringPublishers;
use crate::presence::Peers;
use crate::service::Ipc;
use crate::subscribers::Subscribers;

/// How often to check for empty segments, on which iceoryx2's cleanup would block for ever.
const REPAIR_PERIOD: Duration = Duration::from_millis(2);

enum JanitorCommand {
    Scan,
    Stop,
}

/// The thread, stopped and joined on drop.
pub(crate) struct Janitor {
    commands: Sender<JanitorCommand>,
    thread: Option<JoinHandle<()>>,
}

/// Triggers an immediate scan.
#[derive(Clone)]
pub(crate) struct JanitorWaker(Sender<JanitorCommand>);

impl JanitorWaker {
    /// A waker that no janitor listens to.
    #[cfg(test)]
    pub(crate) fn detached() -> Self {
        Self(crossbeam_channel::bounded(1).0)
    }

    pub(crate) fn wake_janitor(&self) {
        // A full channel means that a scan is already pending.
        let _ = self.0.try_send(JanitorCommand::Scan);
    }
}

impl Janitor {
    /// Starts a thread that does `chores` every `period`, and whenever it is woken.
    pub(crate) fn start(chores: JanitorChores, period: Duration) -> Result<Self, ShmError> {
        let (commands, inbox) = crossbeam_channel::bounded(1);
        let thread = std::thread::Builder::new()
            .name("tidewire-shm".into())
            .spawn(move || chores.run(period, &inbox))
            .map_err(|error| ShmError::io("start the janitor thread of", "tidewire-shm", error))?;
        Ok(Self { commands, thread: Some(thread) })
    }

    pub(crate) fn janitor_waker(&self) -> JanitorWaker {
        JanitorWaker(self.commands.clone())
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        // Blocks for at most one scan, if one was just requested.
        let _ = self.commands.send(JanitorCommand::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The parts of a participant that its janitor looks after.
pub(crate) struct JanitorChores {
    pub(crate) peers: Arc<Peers>,
    pub(crate) lingering: LingeringPublishers,
    pub(crate) subscribers: Subscribers,
    pub(crate) deaths: Deaths,
    pub(crate) config: Config,
}

impl JanitorChores {
    fn run(&self, period: Duration, inbox: &Receiver<JanitorCommand>) {
        let mut last_round_found_dead = false;
        loop {
            match inbox.recv_timeout(period) {
                Ok(JanitorCommand::Stop) | Err(RecvTimeoutError::Disconnected) => return,
                Ok(JanitorCommand::Scan) | Err(RecvTimeoutError::Timeout) => {}
            }

            let dead = self.peers.reap();
            // iceoryx2 may notice a death later than the lock's release, so the next round cleans
            // up once more.
            if dead.is_some() || last_round_found_dead {
                clean_nodes(&self.config);
            }
            last_round_found_dead = dead.is_some();
            self.deaths.report(dead.unwrap_or_default());

            self.subscribers.connect_to_new_writers();
            self.lingering.sweep();
        }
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
