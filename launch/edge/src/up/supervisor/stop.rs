//! Stops the nodes in an order that loses no samples: sources, then detectors, then bridges, then
//! recorders. Each of these phases waits for the one before. No node depends on viewers, so they
//! close meanwhile.

use std::time::{Duration, Instant};

use super::hosts::LOCAL_HOST;
use super::{NodeState, SupervisedNode, Supervisor};
use crate::base::control::{SIGNALLED, ToNode};
use crate::kinds::kind::StopPhase;
use crate::up::protocol::Request;

/// How long a built-in node may take to report a SIGTERM that it got together with the launcher.
const SIGNAL_REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// Bridges stay up this much longer, since the last anomalies are still in flight to other sites.
const BRIDGE_DRAIN_TIME: Duration = Duration::from_millis(200);

/// How long recorders may take to receive all that was written, before they are asked to stop.
const RECORDER_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the ends of killed nodes get to arrive.
const KILL_REPORT_TIME: Duration = Duration::from_millis(300);

/// A wait checks its condition at least this often.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl SupervisedNode {
    /// Whether it is an external program that runs on the launcher's host.
    fn is_local_program(&self) -> bool {
        self.runs_on(LOCAL_HOST) && !self.is_builtin()
    }
}

impl Supervisor {
    /// Stops all nodes, phase by phase, within a bounded time. A second interrupt kills what is
    /// left.
    pub fn stop(&mut self) {
        self.announce_shutdown();
        self.mark_broken_nodes();

        self.request_stop(StopPhase::Viewer);
        for phase in StopPhase::SEQUENCE {
            if phase == StopPhase::Bridge && self.running_in(phase).next().is_some() {
                self.handle_events_for(BRIDGE_DRAIN_TIME);
            }
            if phase == StopPhase::Recorder {
                self.wait_until(RECORDER_CATCH_UP_TIMEOUT, Self::received_all);
            }
            self.request_stop(phase);
            self.await_end(phase);
        }
        self.await_end(StopPhase::Viewer);
    }

    /// Has the hosts stop adapting resources. Also tells the built-in nodes, which then wait for
    /// their phase even if they got the same signal as the launcher.
    fn announce_shutdown(&self) {
        for host in &self.hosts {
            host.request(Request::Freeze);
        }
        for node in &self.nodes {
            // An interpreter may have an older package, which would stop at an unknown message.
            if node.plan.kind.is_some_and(|kind| kind.hooks.exec.is_none()) {
                self.request(node, |name| Request::Forward(name, ToNode::Stopping));
            }
        }
    }

    /// Marks the nodes that restarts have not brought back, before the shutdown changes their
    /// states.
    fn mark_broken_nodes(&mut self) {
        for node in &mut self.nodes {
            node.broken = if matches!(node.state, NodeState::Backoff(_)) {
                let has_lost_host = node.host.is_some_and(|host| self.hosts[host].lost.is_some());
                node.errors_in_a_row > 0 || has_lost_host
            } else {
                // A node that runs again after a single error has recovered.
                node.errors_in_a_row > 1
            };
        }
    }

    fn running_in(&self, phase: StopPhase) -> impl Iterator<Item = &SupervisedNode> {
        self.nodes.iter().filter(move |node| node.plan.phase == phase && node.has_process)
    }

    /// Unlike the other waits, this one ignores interrupts.
    fn handle_events_for(&mut self, time: Duration) {
        let deadline = Instant::now() + time;
        while let Ok(event) = self.events.recv_deadline(deadline) {
            self.handle_event(event);
        }
    }

    /// Handles events until `done` holds, the timeout has passed or the user interrupts.
    fn wait_until(&mut self, timeout: Duration, done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + timeout;
        while !done(self) && Instant::now() < deadline {
            let next_check = deadline.min(Instant::now() + POLL_INTERVAL);
            let Ok(event) = self.events.recv_deadline(next_check) else { continue };
            let is_interrupt = self.handle_event(event);
            if is_interrupt {
                return;
            }
        }
    }

    /// Whether the recorders have received what was written at their sites.
    fn received_all(&self) -> bool {
        self.running_in(StopPhase::Recorder).all(|recorder| {
            // After a restart the gap never closes: there is nothing to wait for.
            recorder.restarts > 0
                || recorder.topics().all(|topic| {
                    recorder.counts_on(topic).received >= self.written(&recorder.plan.site, topic)
                })
        })
    }

    /// Asks the nodes of a phase to stop.
    fn request_stop(&mut self, phase: StopPhase) {
        for node in self.nodes.iter_mut().filter(|node| node.plan.phase == phase) {
            match node.state {
                NodeState::Starting | NodeState::Ready => {
                    node.state = NodeState::Stopping;
                    node.stop_requested = Instant::now();
                }
                NodeState::Waiting | NodeState::Backoff(_) => node.state = NodeState::Done,
                NodeState::Stopping | NodeState::Done | NodeState::Failed => {}
            }
        }
        for node in self.running_in(phase).filter(|node| !node.is_local_program()) {
            self.request(node, Request::Stop);
        }

        // Many programs quit at once on a second SIGTERM, so ours is delayed if they seem to have
        // one. It is still sent, since `pkill tidewire` does not give them a first one.
        let shortest_timeout = self.local_programs(phase).map(|node| node.plan.stop_timeout).min();
        if let Some(timeout) = shortest_timeout
            && self.all_got_sigterm()
        {
            self.wait_until(timeout / 2, |this| this.local_programs(phase).next().is_none());
        }
        for node in self.local_programs(phase) {
            self.request(node, Request::Stop);
        }
    }

    fn local_programs(&self, phase: StopPhase) -> impl Iterator<Item = &SupervisedNode> {
        self.running_in(phase).filter(|node| node.is_local_program())
    }

    /// Whether the SIGTERM seems to have gone to every process, as systemd sends it by default.
    /// Only built-in nodes can report that, so this waits a moment for them.
    fn all_got_sigterm(&mut self) -> bool {
        if self.got_sigterm {
            self.wait_until(SIGNAL_REPORT_TIMEOUT, Self::local_node_reports_signal);
        }
        // Another signal may have changed the flag during the wait.
        self.got_sigterm && self.local_node_reports_signal()
    }

    fn local_node_reports_signal(&self) -> bool {
        self.nodes
            .iter()
            .any(|node| node.runs_on(LOCAL_HOST) && node.report.details[SIGNALLED] == true)
    }

    /// Waits until the nodes of a phase have ended, and kills those that take too long.
    fn await_end(&mut self, phase: StopPhase) {
        while let Some(deadline) = self.latest_stop_deadline(phase) {
            let Ok(event) = self.events.recv_deadline(deadline) else {
                for node in self.running_in(phase) {
                    tracing::error!(node = node.plan.name, "did not stop in time; killed");
                }
                self.kill(phase);
                self.handle_events_for(KILL_REPORT_TIME);
                return;
            };
            // A second interrupt kills at once.
            let is_interrupt = self.handle_event(event);
            if is_interrupt {
                self.kill(phase);
            }
        }
    }

    /// Returns `None` once no node of the phase runs.
    fn latest_stop_deadline(&self, phase: StopPhase) -> Option<Instant> {
        self.running_in(phase).map(|node| node.stop_requested + node.plan.stop_timeout).max()
    }

    fn kill(&self, phase: StopPhase) {
        for node in self.running_in(phase) {
            self.request(node, Request::Kill);
        }
    }
}
