//! What the threads that block on sockets, pipes and child processes tell the host supervisor's own
//! thread.
//!
//! They all ignore a failed send, or end on it: the receiver is gone once the host supervisor has
//! ended.

use std::os::unix::net::UnixStream;
use std::process::ExitStatus;

use tidewire_resources::Decision;

use crate::base::control::FromNode;

pub(super) enum LocalEvent {
    /// The `pid` tells a node's current process from one that it has replaced.
    Process {
        node: String,
        pid: u32,
        event: ProcessEvent,
    },
    /// The resource controller has answered a reading of the host's load.
    Decided(Option<Decision>),
    ControllerEnded,
}

pub(super) enum ProcessEvent {
    /// The process has said `hello` on the control socket, and gets messages through this stream.
    Connected(UnixStream),
    Message(FromNode),
    /// The connection has closed, so no more messages follow.
    Disconnected,
    Exited(ExitStatus),
}
