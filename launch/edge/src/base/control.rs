//! The control protocol between the launcher and its nodes: one JSON object per line over a Unix
//! socket.
//!
//! A node finds the socket's path in the environment variable `TIDEWIRE_CONTROL` and its name in
//! `TIDEWIRE_NODE`. Any program may use the protocol: it sends `hello`, then `ready`, then its
//! counts periodically, and receives `stop`. A program that does not use it counts as ready once it
//! runs, and is stopped with SIGTERM.
//!
//! ```text
//! node → launcher   {"hello":{"node":"plant/pump1","pid":4711}}
//! node → launcher   {"ready":true}
//! node → launcher   {"stats":{"topics":{"vibration":{"written":1000}}}}      periodically
//! node → launcher   {"latency":[{"stage":"bus","topic":"vibration","times":{"counts":[[40000,990],[90000,10]],"max_ns":91000}}]}
//! launcher → node   {"stop":"drain"}
//! node → launcher   {"final":{"topics":{"vibration":{"written":60000}}}}
//! ```

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use serde::{Deserialize, Serialize};
use tidewire_bus::latency::Measured;
use tidewire_resources::Tuning;

use super::neighbour::Neighbourhood;

/// Environment variable with the path of the launcher's socket.
pub const SOCKET_ENV: &str = "TIDEWIRE_CONTROL";

/// Environment variable with the node's full name, which the node repeats in its `hello`.
pub const NODE_ENV: &str = "TIDEWIRE_NODE";

/// Environment variable that is set for a built-in node that must obey the settings of ROS 2.
pub const OBEY_ROS_ENV: &str = "TIDEWIRE_OBEY_ROS";

/// Key in the details of a [`Report`]: the node has received a termination signal.
pub const SIGNALLED: &str = "signalled";

/// A message from a node to the launcher.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FromNode {
    /// Identifies the node on this connection.
    Hello {
        /// Full name, as the launcher gave it.
        node: String,
        pid: u32,
    },
    /// The node's readers and writers exist, so the nodes that need it may start.
    Ready(bool),
    /// The node's counts since its process started.
    Stats(Report),
    /// Latencies measured since the last such message.
    Latency(Vec<Measured>),
    /// The node's final counts. No message follows.
    Final(Report),
}

/// A message from the launcher to a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToNode {
    Stop(StopMode),
    /// An overview of all nodes, once a second. Sent only to recorders with a dashboard.
    Nodes(Neighbourhood),
    /// New settings from the resource manager. Sent only to built-in nodes.
    Tune(Tuning),
    /// Release unused memory. Sent only to built-in nodes.
    Tidy,
    /// The shutdown has begun, and `Stop` will follow. Sent only to built-in nodes.
    Stopping,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StopMode {
    /// Finish what has arrived, report, exit.
    Drain,
}

/// The counts and status of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Whether the nodes that need this one may start.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ready: bool,
    /// The counts, by the topic's name on the bus.
    pub topics: BTreeMap<String, TopicReport>,
    /// How far the node is behind its input.
    #[serde(skip_serializing_if = "is_zero")]
    pub lag_ms: f64,
    /// The size of the node's recording, if it keeps one.
    #[serde(skip_serializing_if = "is_zero")]
    pub bytes_on_disk: u64,
    /// A status line for the user.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note: String,
    /// Further metrics, which depend on the node's kind.
    #[serde(skip_serializing_if = "serde_json::Value::is_null")]
    pub details: serde_json::Value,
}

/// A node's counts on one topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicReport {
    /// Samples handed to the bus.
    #[serde(skip_serializing_if = "is_zero")]
    pub written: u64,
    /// Samples that the bus or the recording refused.
    #[serde(skip_serializing_if = "is_zero")]
    pub refused: u64,
    /// Samples written while no reader matched.
    #[serde(skip_serializing_if = "is_zero")]
    pub unread: u64,
    /// Samples taken from the bus.
    #[serde(skip_serializing_if = "is_zero")]
    pub received: u64,
    /// Samples that the bus reports as lost.
    #[serde(skip_serializing_if = "is_zero")]
    pub lost: u64,
    /// Samples that a filter rejected.
    #[serde(skip_serializing_if = "is_zero")]
    pub filtered: u64,
    /// Samples on disk, acknowledged.
    #[serde(skip_serializing_if = "is_zero")]
    pub recorded: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub bytes: u64,
    /// Time from writing to reception: median and 99th percentile, µs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency_us: Option<[f64; 2]>,
}

/// Zeros are left out of the messages.
pub(crate) fn is_zero<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl TopicReport {
    /// Adds the counts of an earlier run of the same node.
    pub fn add(&mut self, earlier: &Self) {
        self.written += earlier.written;
        self.refused += earlier.refused;
        self.unread += earlier.unread;
        self.received += earlier.received;
        self.lost += earlier.lost;
        self.filtered += earlier.filtered;
        self.recorded += earlier.recorded;
        self.bytes += earlier.bytes;
    }
}

/// Writes one message as one line.
pub fn send<M: Serialize>(mut stream: impl Write, message: &M) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line)?;
    stream.flush()
}

/// Messages of a connection, until the other side closes it.
pub fn messages<M: for<'a> Deserialize<'a>>(
    stream: UnixStream,
) -> impl Iterator<Item = io::Result<M>> {
    BufReader::new(stream).lines().map(|line| Ok(serde_json::from_str(&line?)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_the_documented_lines() {
        let line = |m: &FromNode| serde_json::to_string(m).unwrap();
        assert_eq!(
            line(&FromNode::Hello { node: "plant/pump1".into(), pid: 7 }),
            r#"{"hello":{"node":"plant/pump1","pid":7}}"#
        );
        assert_eq!(line(&FromNode::Ready(true)), r#"{"ready":true}"#);
        let mut report = Report::default();
        report
            .topics
            .insert("vibration".into(), TopicReport { written: 1000, ..Default::default() });
        assert_eq!(
            line(&FromNode::Stats(report)),
            r#"{"stats":{"topics":{"vibration":{"written":1000}}}}"#
        );
        assert_eq!(
            serde_json::to_string(&ToNode::Stop(StopMode::Drain)).unwrap(),
            r#"{"stop":"drain"}"#
        );
    }

    #[test]
    fn both_ways_over_a_socket() {
        let (a, b) = UnixStream::pair().unwrap();
        send(&a, &FromNode::Ready(true)).unwrap();
        send(&a, &FromNode::Final(Report::default())).unwrap();
        drop(a);
        let heard: Vec<FromNode> = messages(b).map(Result::unwrap).collect();
        assert_eq!(heard, [FromNode::Ready(true), FromNode::Final(Report::default())]);
    }

    #[test]
    fn nonsense_is_an_error_not_a_panic() {
        let (mut a, b) = UnixStream::pair().unwrap();
        a.write_all(b"what?\n").unwrap();
        drop(a);
        assert!(messages::<FromNode>(b).next().unwrap().is_err());
    }
}
