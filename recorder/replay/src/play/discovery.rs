//! How the player makes itself known, and waits to discover the others.
//!
//! A reader that started before the replay would miss the samples that are written until the two
//! have discovered each other. So new writers wait for their readers, up to the option `wait`.
//!
//! A *follower*, such as a recorder or a bridge, creates its reader only when it sees a writer. A
//! writer *is followed* once discovery has settled and all followers of its topic read it.

use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_ros::{Node, NodeEntry};

use super::Player;
use crate::error::ReplayError;
use crate::publisher::{Publisher, WriterKind};

const DISCOVERY_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Once every topic has matched a reader, further readers get this long to be discovered.
const DISCOVERY_SETTLE_TIME: Duration = Duration::from_millis(200);

/// The longest wait for discovery to find the bridges, however briefly the replay waits for
/// readers. It usually takes half a second.
const BRIDGE_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(2);

impl Player<'_> {
    /// Lists the writers of ROS 2 topics as one node, and the services as another, if there are
    /// some.
    pub(super) fn announce_ros_nodes(&self, participant: &Participant) -> Option<Node> {
        let mut nodes = Vec::new();
        nodes.extend(self.controller.service_node());
        nodes.extend(self.writer_node(participant));
        if nodes.is_empty() {
            return None;
        }

        match Node::start_all(participant, nodes) {
            Ok(announcement) => Some(announcement),
            Err(error) => {
                tracing::warn!(%error, "ROS 2 does not list the replay as a node");
                None
            }
        }
    }

    fn writer_node(&self, participant: &Participant) -> Option<NodeEntry> {
        let mut writers = Vec::new();
        for publisher in self.publishers.iter().filter(|publisher| publisher.track.is_ros()) {
            writers.extend(publisher.writers.iter().map(|writer| writer.guid()));
        }
        if let Some(clock) = &self.controller.clock {
            writers.push(clock.writer().guid());
        }
        if writers.is_empty() {
            return None;
        }

        // The name of a node may have only letters, digits and underscores.
        let name = participant.name().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        Some(NodeEntry { name: format!("tidewire_{name}"), writers, readers: Vec::new() })
    }

    /// Waits until discovery has settled, and reports the bridges.
    pub(super) fn find_bridges(&mut self) -> Result<(), ReplayError> {
        // Any writer can tell that. A plan has a track, and each track a writer.
        let writer = &self.publishers[0].writers[0];
        let deadline = Instant::now() + BRIDGE_DISCOVERY_TIMEOUT;
        while !writer.is_followed() && !self.controller.is_stopped() && Instant::now() < deadline {
            std::thread::sleep(DISCOVERY_POLL_INTERVAL);
        }
        self.bridges.check()
    }

    /// Waits until every topic has a reader, and all its followers read it.
    pub(super) fn await_first_readers(&mut self) {
        self.await_readers(|publishers| {
            // A writer's timeout for its followers starts when it is first asked. So all writers
            // are asked at once, without a short circuit, and their waits overlap.
            let writers = publishers.iter().flat_map(|publisher| &publisher.writers);
            let unfollowed = writers.filter(|writer| !writer.is_followed()).count();
            unfollowed == 0 && publishers.iter().all(|publisher| publisher.matched_readers() > 0)
        });
    }

    /// Opens another writer of a track in the middle of the replay, for another encoding or version,
    /// and returns its index. The recorded time stands still until its readers match.
    pub(super) fn open_writer(
        &mut self,
        track: usize,
        kind: WriterKind,
    ) -> Result<usize, ReplayError> {
        let started = Instant::now();
        let writer = self.publishers[track].open(kind)?;
        if self.publishers[track].expected_readers(writer) > 0 {
            self.await_readers(|publishers| {
                // The expected readers are counted each time, since one may leave meanwhile.
                let publisher = &publishers[track];
                publisher.writers[writer].matched_readers() >= publisher.expected_readers(writer)
            });
        }
        self.pace.postpone(started.elapsed());
        Ok(writer)
    }

    /// Waits until `are_matched` holds, and then briefly for readers that are not known yet.
    fn await_readers(&mut self, are_matched: impl Fn(&[Publisher<'_>]) -> bool) {
        let mut deadline = Instant::now() + self.reader_timeout;
        while !self.controller.is_stopped() && Instant::now() < deadline {
            let is_ready = are_matched(&self.publishers);
            let pause = if is_ready { DISCOVERY_SETTLE_TIME } else { DISCOVERY_POLL_INTERVAL };
            std::thread::sleep(pause.min(deadline.saturating_duration_since(Instant::now())));

            let has_new_writers = self.refusals.withdraw_refused_types(&mut self.publishers);
            if has_new_writers {
                // The new writers get their time even at the end of the wait.
                deadline = deadline.max(Instant::now() + DISCOVERY_SETTLE_TIME);
            } else if is_ready {
                return;
            }
        }
    }
}
