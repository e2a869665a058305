//! Stops the nodes so that the books balance.

use std::time::{Duration, Instant};

use super::{Node, State, Supervisor};
use crate::up::control::ToNode;
use crate::up::orders::Order;
use crate::up::plan::{Phase, Program};

impl Supervisor {
    /// Stops all nodes, phase by phase, within a bounded time. A second interrupt kills what is left.
    pub fn stop(&mut self) {
        self.hosts.iter().for_each(|host| host.order(Order::Rest));
        for node in self.nodes.iter().filter(|node| node.alive) {
            if matches!(&node.plan.program, Program::Builtin(spec) if spec.kind != "python") {
                self.order(node, |name| Order::Tell(name, ToNode::Stopping));
            }
        }
        for node in &mut self.nodes {
            let rests = matches!(node.state, State::Resting(_));
            let is_homeless = rests && node.host.is_some_and(|at| self.hosts[at].lost.is_some());
            node.broken = node.errors > u32::from(!rests) || is_homeless;
        }
        self.tell(Phase::Viewer);
        for phase in Phase::STEPS {
            if phase == Phase::Bridge && self.living(phase).next().is_some() {
                // What detectors said last is still on its way to the other site.
                self.settle(Duration::from_millis(200));
            }
            if phase == Phase::Recorder {
                self.await_balance(Duration::from_secs(5));
            }
            self.tell(phase);
            self.await_end(phase);
        }
        self.await_end(Phase::Viewer);
    }

    fn living(&self, phase: Phase) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |node| node.plan.phase == phase && node.alive)
    }

    fn settle(&mut self, time: Duration) {
        let deadline = Instant::now() + time;
        while let Ok(event) = self.events.recv_deadline(deadline) {
            self.take(event);
        }
    }

    /// Waits until the recorders have received what was written at their sites.
    fn await_balance(&mut self, patience: Duration) {
        let deadline = Instant::now() + patience;
        while !self.received_all() {
            let nap = deadline.min(Instant::now() + Duration::from_millis(50));
            if Instant::now() >= deadline {
                return;
            }
            if let Ok(event) = self.events.recv_deadline(nap)
                && self.take(event)
            {
                return;
            }
        }
    }

    fn received_all(&self) -> bool {
        self.living(Phase::Recorder).all(|recorder| {
            // After a restart the gap never closes: there is nothing to wait for.
            recorder.restarts > 0
                || recorder.topics().all(|topic| {
                    recorder.topic(topic).received >= self.written(&recorder.plan.site, topic)
                })
        })
    }

    /// Tells the nodes of a phase to stop.
    fn tell(&mut self, phase: Phase) {
        self.living(phase).for_each(|node| self.order(node, Order::Stop));
        for node in self.nodes.iter_mut().filter(|n| n.plan.phase == phase) {
            match node.state {
                State::Starting | State::Ready => {
                    (node.state, node.told) = (State::Stopping, Instant::now())
                }
                State::Waiting | State::Resting(_) => node.state = State::Done,
                _ => {}
            }
        }
    }

    /// Waits until the nodes of a phase have ended; kills what does not.
    fn await_end(&mut self, phase: Phase) {
        let kill = |this: &Self| this.living(phase).for_each(|node| this.order(node, Order::Kill));
        while let Some(deadline) = self.living(phase).map(|n| n.told + n.plan.patience).max() {
            let Ok(event) = self.events.recv_deadline(deadline) else {
                self.living(phase).for_each(|node| {
                    tracing::error!(node = node.plan.name, "does not stop; killed")
                });
                kill(self);
                return self.settle(Duration::from_millis(300));
            };
            // Asked again: no more patience.
            if self.take(event) {
                kill(self);
            }
        }
    }
}
