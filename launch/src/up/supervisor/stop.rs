//! Stops the nodes in an order that loses no samples.

use std::time::{Duration, Instant};

use super::{Node, State, Supervisor};
use crate::base::control::{SIGNALLED, ToNode};
use crate::kinds::kind::StopPhase;
use crate::up::plan::Program;
use crate::up::protocol::Request;

/// How long a built-in node may take to report a SIGTERM that it got together with the launcher.
const SIGNAL_REPORT_TIMEOUT: Duration = Duration::from_millis(500);

impl Node {
    fn is_local(&self) -> bool {
        self.alive && self.host == Some(0)
    }

    fn is_local_program(&self) -> bool {
        self.is_local() && matches!(self.plan.program, Program::External { .. })
    }
}

impl Supervisor {
    /// Stops all nodes, phase by phase, within a bounded time. A second interrupt kills what is left.
    pub fn stop(&mut self) {
        self.hosts.iter().for_each(|host| host.request(Request::Freeze));
        for node in self.nodes.iter().filter(|node| node.alive) {
            // An interpreter may have an older package, which would stop at an unknown message.
            if node.plan.kind.is_some_and(|kind| kind.hooks.exec.is_none()) {
                self.request(node, |name| Request::Forward(name, ToNode::Stopping));
            }
        }
        for node in &mut self.nodes {
            let rests = matches!(node.state, State::Backoff(_));
            let has_no_host = rests && node.host.is_some_and(|at| self.hosts[at].lost.is_some());
            node.broken = node.errors > u32::from(!rests) || has_no_host;
        }
        self.request_stop(StopPhase::Viewer);
        for phase in StopPhase::SEQUENCE {
            if phase == StopPhase::Bridge && self.living(phase).next().is_some() {
                // The last anomalies are still in flight to the other site.
                self.settle(Duration::from_millis(200));
            }
            if phase == StopPhase::Recorder {
                self.wait_until(Duration::from_secs(5), Self::received_all);
            }
            self.request_stop(phase);
            self.await_end(phase);
        }
        self.await_end(StopPhase::Viewer);
    }

    fn living(&self, phase: StopPhase) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.plan.phase == phase && node.alive)
    }

    fn settle(&mut self, time: Duration) {
        let deadline = Instant::now() + time;
        while let Ok(event) = self.events.recv_deadline(deadline) {
            self.take(event);
        }
    }

    /// Handles events until `done` holds, the timeout has passed or the user interrupts.
    fn wait_until(&mut self, timeout: Duration, done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + timeout;
        while !done(self) && Instant::now() < deadline {
            let nap = deadline.min(Instant::now() + Duration::from_millis(50));
            if let Ok(event) = self.events.recv_deadline(nap)
                && self.take(event)
            {
                return;
            }
        }
    }

    /// Whether the recorders have received what was written at their sites.
    fn received_all(&self) -> bool {
        self.living(StopPhase::Recorder).all(|recorder| {
            // After a restart the gap never closes: there is nothing to wait for.
            recorder.restarts > 0
                || recorder.topics().all(|topic| {
                    recorder.topic(topic).received >= self.written(&recorder.plan.site, topic)
                })
        })
    }

    /// Asks the nodes of a phase to stop.
    fn request_stop(&mut self, phase: StopPhase) {
        for node in self.nodes.iter_mut().filter(|n| n.plan.phase == phase) {
            match node.state {
                State::Starting | State::Ready => {
                    (node.state, node.stop_requested) = (State::Stopping, Instant::now())
                }
                State::Waiting | State::Backoff(_) => node.state = State::Done,
                _ => {}
            }
        }
        let programs = |this: &Self| {
            let programs = this.living(phase).filter(|node| node.is_local_program());
            programs.map(|node| node.plan.stop_timeout).min()
        };
        let others = self.living(phase).filter(|node| !node.is_local_program());
        others.for_each(|node| self.request(node, Request::Stop));
        if let Some(timeout) = programs(self)
            && self.all_got_sigterm()
        {
            // Many programs quit at once on a second SIGTERM, so ours is delayed. It is still sent, since `pkill tidewire` does not give
            // them a first one.
            self.wait_until(timeout / 2, |this| programs(this).is_none());
        }
        let programs = self.living(phase).filter(|node| node.is_local_program());
        programs.for_each(|node| self.request(node, Request::Stop));
    }

    /// Whether the SIGTERM seems to have gone to every process, as systemd sends it by default. Only built-in nodes can report that.
    fn all_got_sigterm(&mut self) -> bool {
        let reported = |this: &Self| {
            this.nodes.iter().any(|node| node.is_local() && node.report.details[SIGNALLED] == true)
        };
        if self.got_sigterm {
            self.wait_until(SIGNAL_REPORT_TIMEOUT, reported);
        }
        self.got_sigterm && reported(self)
    }

    /// Waits until the nodes of a phase have ended; kills what does not.
    fn await_end(&mut self, phase: StopPhase) {
        let kill =
            |this: &Self| this.living(phase).for_each(|node| this.request(node, Request::Kill));
        while let Some(deadline) =
            self.living(phase).map(|n| n.stop_requested + n.plan.stop_timeout).max()
        {
            let Ok(event) = self.events.recv_deadline(deadline) else {
                self.living(phase).for_each(|node| {
                    tracing::error!(node = node.plan.name, "did not stop in time; killed")
                });
                kill(self);
                return self.settle(Duration::from_millis(300));
            };
            // A second interrupt kills at once.
            if self.take(event) {
                kill(self);
            }
        }
    }
}
