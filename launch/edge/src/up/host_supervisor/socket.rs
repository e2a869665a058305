//! The Unix socket on which the nodes of a host speak the [`control`] protocol. Each connection
//! gets a thread, which turns its messages into events for the host supervisor.

use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{io, thread};

use anyhow::Context;
use crossbeam_channel::Sender;

use super::event::{LocalEvent, ProcessEvent};
use crate::base::control::{self, FromNode};

/// The longest that one node may block the host supervisor.
const WRITE_TIMEOUT: Duration = Duration::from_millis(100);

/// The socket's file is removed when this is dropped.
pub(super) struct ControlSocket {
    path: PathBuf,
    _dir: tempfile::TempDir,
}

impl ControlSocket {
    pub fn open(events: Sender<LocalEvent>) -> anyhow::Result<Self> {
        let dir = tempfile::Builder::new().prefix("tidewire-up-").tempdir_in(runtime_dir());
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

/// A folder with a short path, since a socket's path holds only 107 bytes.
fn runtime_dir() -> PathBuf {
    let given = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    given.filter(|dir| dir.is_dir() && is_writable(dir)).unwrap_or_else(tempfile::env::temp_dir)
}

fn is_writable(dir: &Path) -> bool {
    rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).is_ok()
}

fn accept(listener: &UnixListener, events: &Sender<LocalEvent>) {
    for stream in listener.incoming().flatten() {
        let events = events.clone();
        let spawned =
            thread::Builder::new().name("control".into()).spawn(move || forward(stream, &events));
        if let Err(error) = spawned {
            tracing::error!(%error, "cannot listen to a node");
        }
    }
}

/// Forwards a node's messages until it disconnects. An invalid line ends the connection.
///
/// Returns `None` early if the handshake fails, or if the host supervisor has ended.
fn forward(stream: UnixStream, events: &Sender<LocalEvent>) -> Option<()> {
    let to_node = stream.try_clone().ok()?;
    to_node.set_write_timeout(Some(WRITE_TIMEOUT)).ok()?;
    let mut messages = control::messages::<FromNode>(stream);
    let Some(Ok(FromNode::Hello { node, pid })) = messages.next() else {
        tracing::warn!("a process on the control socket sent no handshake");
        return None;
    };

    let send = |event| events.send(LocalEvent::Process { node: node.clone(), pid, event }).ok();
    send(ProcessEvent::Connected(to_node))?;
    for message in messages {
        match message {
            Ok(message) => send(ProcessEvent::Message(message))?,
            // A node that exits with unread messages resets the connection.
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => break,
            Err(error) => {
                tracing::warn!(node, %error, "invalid message on the control socket");
                break;
            }
        }
    }
    send(ProcessEvent::Disconnected)
}
