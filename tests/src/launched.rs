//! Stands in for `tidewire up`: starts one node, and exchanges JSON lines with it over its control
//! socket.

use std::io::{BufRead, BufReader, Lines, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::time::Instant;

use serde_json::Value;

use crate::{Child, TIMEOUT, tidewire, wait_for};

/// A built-in node with the test as its launcher, which receives its reports and sends it control
/// messages.
pub struct Launched {
    /// The node's process.
    pub child: Child,
    socket: UnixStream,
    lines: Lines<BufReader<UnixStream>>,
}

impl Launched {
    /// Starts the node of a specification.
    ///
    /// # Panics
    /// It does not connect to its launcher.
    pub fn start(spec: &Value) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("control");
        let listener = UnixListener::bind(&path).unwrap();
        listener.set_nonblocking(true).unwrap();

        let mut command = tidewire(&["node", "run", &spec.to_string()]);
        let child = Child::spawn(command.env("TIDEWIRE_CONTROL", &path));
        // The node waits for this line, which confirms that its priority is set.
        child.send_line("");

        let (socket, _) = wait_for("the node connects to its launcher", || listener.accept().ok());
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self { child, lines: BufReader::new(socket.try_clone().unwrap()).lines(), socket }
    }

    /// Sends it a message.
    ///
    /// # Panics
    /// It has ended.
    pub fn send(&self, message: &Value) {
        writeln!(&self.socket, "{message}").unwrap();
    }

    /// The body of the next message of a kind that `accept` matches.
    ///
    /// # Panics
    /// None arrives.
    pub fn receive(&mut self, kind: &str, mut accept: impl FnMut(&Value) -> bool) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let line = self.lines.next().expect("the node reports").unwrap();
            let body = serde_json::from_str::<Value>(&line).unwrap()[kind].take();
            if !body.is_null() && accept(&body) {
                return body;
            }
            assert!(Instant::now() < deadline, "no such `{kind}` comes, but {line}");
        }
    }
}
