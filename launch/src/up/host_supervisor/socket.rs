//! The control socket that nodes connect to.

use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{io, thread};

use anyhow::Context;
use crossbeam_channel::Sender;

use super::Event;
use crate::base::control::{self, FromNode};

/// The longest that one node may block the host supervisor.
const WRITE_TIMEOUT: Duration = Duration::from_millis(100);

/// It is removed when dropped.
pub(super) struct Socket {
    path: PathBuf,
    _dir: tempfile::TempDir,
}

impl Socket {
    pub fn open(events: Sender<Event>) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("tidewire-up-").tempdir_in(run_base());
        let dir = dir.context("cannot create a folder for the control socket")?;
        let path = dir.path().join("control.sock");
        let listener = UnixListener::bind(&path)
            .with_context(|| format!("cannot listen on {}", path.display()))?;
        thread::Builder::new().name("control".into()).spawn(move || accept(&listener, &events))?;
        Ok(Self { path, _dir: dir })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// A short path: a socket's name holds 107 bytes.
fn run_base() -> PathBuf {
    let given = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    given.filter(|dir| dir.is_dir() && writable(dir)).unwrap_or_else(std::env::temp_dir)
}

fn writable(dir: &Path) -> bool {
    rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).is_ok()
}

fn accept(listener: &UnixListener, events: &Sender<Event>) {
    for stream in listener.incoming().flatten() {
        let events = events.clone();
        let spawned =
            thread::Builder::new().name("control".into()).spawn(move || listen(stream, &events));
        if let Err(error) = spawned {
            tracing::error!(%error, "cannot listen to a node");
        }
    }
}

/// Reads a node's connection to its end.
fn listen(stream: UnixStream, events: &Sender<Event>) {
    // The receiver is gone once the host supervisor has ended.
    if let Some((node, pid)) = forward(stream, events) {
        let _ = events.send(Event::Closed { node, pid });
    }
}

/// Forwards a node's messages until it disconnects. An invalid line ends the connection.
fn forward(stream: UnixStream, events: &Sender<Event>) -> Option<(String, u32)> {
    let answer = stream.try_clone().ok()?;
    answer.set_write_timeout(Some(WRITE_TIMEOUT)).ok()?;
    let mut messages = control::messages::<FromNode>(stream);
    let Some(Ok(FromNode::Hello { node, pid })) = messages.next() else {
        tracing::warn!("a process on the control socket sent no handshake");
        return None;
    };
    events.send(Event::Connected { node: node.clone(), pid, stream: answer }).ok()?;
    for message in messages {
        match message {
            Ok(message) => events.send(Event::Message { node: node.clone(), pid, message }).ok()?,
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => break,
            Err(error) => {
                tracing::warn!(node, %error, "invalid message on the control socket");
                break;
            }
        }
    }
    Some((node, pid))
}
