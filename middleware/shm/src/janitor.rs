//! The janitor: cleans up after killed processes.
//!
//! iceoryx2 frees a dead subscriber's slot only on request. Until then, a writer blocks on that
//! subscriber for nothing. Every participant runs a janitor that scans for released presence locks,
//! periodically and as soon as one of its writers blocks.

use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use iceoryx2::config::Config;
use iceoryx2::prelude::{CallbackProgression, Node, NodeState, SemanticString};

use crate::deaths::Deaths;
use crate::empty_segments;
use crate::error::ShmError;
use crate::linger::Lingering;
use crate::presence::Peers;
use crate::service::Ipc;
use crate::subscribers::Subscribers;

/// How often to check for empty segments, on which iceoryx2's cleanup would block for ever.
const REPAIR_PERIOD: Duration = Duration::from_millis(2);

enum Command {
    Scan,
    Stop,
}

/// The thread, stopped and joined on drop.
pub(crate) struct Janitor {
    commands: Sender<Command>,
    thread: Option<JoinHandle<()>>,
}

/// Triggers an immediate scan.
#[derive(Clone)]
pub(crate) struct JanitorWaker(Sender<Command>);

impl JanitorWaker {
    /// One without a janitor.
    #[cfg(test)]
    pub(crate) fn detached() -> Self {
        Self(crossbeam_channel::bounded(1).0)
    }

    pub(crate) fn wake_janitor(&self) {
        // A full channel means that a scan is already pending.
        let _ = self.0.try_send(Command::Scan);
    }
}

impl Janitor {
    pub(crate) fn start(
        peers: Arc<Peers>,
        lingering: Lingering,
        subscribers: Subscribers,
        deaths: Deaths,
        config: Config,
        period: Duration,
    ) -> Result<Self, ShmError> {
        let (commands, inbox) = crossbeam_channel::bounded(1);
        let thread = std::thread::Builder::new()
            .name("tidewire-shm".into())
            .spawn(move || run(&peers, &lingering, &subscribers, &deaths, &config, period, &inbox))
            .map_err(|e| ShmError::io("start the janitor thread of", "tidewire-shm", e))?;
        Ok(Self { commands, thread: Some(thread) })
    }

    pub(crate) fn janitor_waker(&self) -> JanitorWaker {
        JanitorWaker(self.commands.clone())
    }
}

impl Drop for Janitor {
    fn drop(&mut self) {
        // Blocks for at most one scan, if one was just requested.
        let _ = self.commands.send(Command::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(
    peers: &Peers,
    lingering: &Lingering,
    subscribers: &Subscribers,
    deaths: &Deaths,
    config: &Config,
    period: Duration,
    inbox: &Receiver<Command>,
) {
    // iceoryx2 may notice a death later than the lock's release, so scan once more after each.
    let mut again = false;
    loop {
        match inbox.recv_timeout(period) {
            Ok(Command::Stop) | Err(RecvTimeoutError::Disconnected) => return,
            Ok(Command::Scan) | Err(RecvTimeoutError::Timeout) => {
                let died = peers.reap();
                if died.is_some() || again {
                    clean_nodes(config);
                }
                again = died.is_some();
                deaths.report(died.unwrap_or_default());
                subscribers.connect();
                lingering.sweep();
            }
        }
    }
}

/// Frees what dead iceoryx2 nodes hold. Several processes may do so at once.
pub(crate) fn clean_nodes(config: &Config) {
    let place = Path::new("/dev/shm");
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("tidewire-clean".into());
        let Ok(cleaning) = thread.spawn_scoped(scope, || clean_dead(config)) else {
            empty_segments::grow(place, config.global.prefix.as_bytes());
            clean_dead(config);
            return;
        };
        // Repeatedly, because another process may be killed meanwhile.
        while !cleaning.is_finished() {
            empty_segments::grow(place, config.global.prefix.as_bytes());
            std::thread::sleep(REPAIR_PERIOD);
        }
    });
}

fn clean_dead(config: &Config) {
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
