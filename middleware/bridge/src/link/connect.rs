//! Opens a zenoh session in the background. Zenoh blocks a client until a router answers, and tries
//! only its first endpoint.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crossbeam_channel::Receiver;
use tidewire_text::duration::Backoff;
use zenoh::{Config, Session, Wait};

use crate::{BridgeError, BridgeOptions, Mode, spawn};

/// How long a client tries each endpoint. It doubles with each round, for links with slow
/// handshakes.
const CONNECT_TIMEOUT: Backoff =
    Backoff { initial: Duration::from_secs(1), max: Duration::from_secs(8) };

/// A session that is being opened. Dropping it ends the attempts.
pub(crate) struct Connecting {
    opened: Receiver<zenoh::Result<Session>>,
    /// The connecting thread has a weak reference to this, and gives up once it is gone.
    _wanted: Arc<()>,
}

impl Connecting {
    /// Begins to open a session. Only a client needs a thread for that: a peer's session is open
    /// when this returns.
    pub fn start(options: &BridgeOptions, config: Config) -> Result<Self, BridgeError> {
        let (sender, opened) = crossbeam_channel::bounded(1);
        let wanted = Arc::new(());
        if options.mode == Mode::Client && !options.connect.is_empty() {
            let routers = options.connect.clone();
            let wanted = Arc::downgrade(&wanted);
            spawn("bridge-connect", move || {
                let outcome = connect(config, routers, &wanted);
                // The bridge may have stopped meanwhile.
                let _ = sender.send(outcome);
            })?;
        } else {
            let session = zenoh::open(config).wait()?;
            let _ = sender.send(Ok(session));
        }
        Ok(Self { opened, _wanted: wanted })
    }

    /// The session, if it opens within `timeout`.
    pub fn poll(&self, timeout: Duration) -> zenoh::Result<Option<Session>> {
        match self.opened.recv_timeout(timeout) {
            Ok(outcome) => outcome.map(Some),
            Err(_) => Ok(None),
        }
    }
}

/// Tries the routers in turn. The session keeps all of them: after a lost connection zenoh tries
/// each itself.
fn connect(
    mut config: Config,
    mut routers: Vec<String>,
    wanted: &Weak<()>,
) -> zenoh::Result<Session> {
    let mut attempts = 0;
    loop {
        let round = attempts / routers.len();
        let timeout = CONNECT_TIMEOUT.delay(round as u32).as_millis();
        config.insert_json5("connect/timeout_ms", &timeout.to_string())?;
        config.insert_json5("connect/endpoints", &serde_json::to_string(&routers)?)?;
        match zenoh::open(config.clone()).wait() {
            Err(error) if is_unreachable(&error) && wanted.strong_count() > 0 => {}
            outcome => return outcome,
        }

        attempts += 1;
        if attempts == routers.len() {
            tracing::warn!("no router is reachable; the bridge keeps retrying");
        }
        routers.rotate_left(1);
    }
}

/// Zenoh's errors have no kinds, so only the text tells that no router has answered.
fn is_unreachable(error: &zenoh::Error) -> bool {
    error.to_string().contains("Unable to connect to any of")
}
