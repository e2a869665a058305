//! The hosts of a run, as the launcher sees them: connecting to them, and what happens when one
//! refuses a node or is lost.
//!
//! Each host has a host supervisor, which takes requests and sends a "reading" of its load every
//! second. Hosts and nodes are named by their indices in the [`Supervisor`].

use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::Instant;

use crossbeam_channel::Sender;
use tidewire_graph::LOCAL;
use tidewire_resources::host::Abilities;
use tidewire_resources::{NodeReading, Reading};

use super::{NodeState, SupervisedNode, Supervisor, SupervisorEvent};
use crate::up::audit::{Audit, QueryFailure};
use crate::up::plan::Plan;
use crate::up::protocol::{End, HostConfig, Management, Request};
use crate::up::{link, logs};

/// The index of the launcher's own host.
pub(super) const LOCAL_HOST: usize = 0;

#[derive(Default)]
pub struct SupervisedHost {
    /// The host's name in the launch file.
    pub name: String,
    /// The means of managing resources that the host allows.
    pub abilities: Abilities,
    /// The last reading, or `None` while the host is unreachable.
    pub reading: Option<Reading>,
    /// Why the host is unreachable, if it is.
    pub lost: Option<String>,
    requests: Option<Sender<Request>>,
    /// The answer to a request for an audit, until [`Supervisor::audit`] takes it.
    pub(super) audited: Option<Result<Audit, QueryFailure>>,
}

impl SupervisedHost {
    pub(super) fn open(&mut self, requests: Sender<Request>) {
        if self.lost.take().is_some() {
            tracing::warn!(host = self.name, "reconnected");
        }
        self.requests = Some(requests);
    }

    pub(super) fn request(&self, request: Request) {
        if let Some(requests) = &self.requests {
            // If the host is lost, an event reports that.
            let _ = requests.send(request);
        }
    }

    /// The last reading of one of its nodes.
    pub fn reading_of(&self, node: &str) -> Option<&NodeReading> {
        self.reading.as_ref()?.nodes.iter().find(|reading| reading.name == node)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    #[error("{} on the host `{host}`: {why}", dir.display())]
    HostLost { dir: PathBuf, host: String, why: String },
    #[error("{}: interrupted", dir.display())]
    Interrupted { dir: PathBuf },
    /// The host has answered with this error.
    #[error(transparent)]
    Failed(QueryFailure),
}

/// Starts the local host supervisor, and begins to connect to those of the other hosts. Returns the
/// hosts and the local supervisor's thread.
pub(super) fn connect(
    plan: &Plan,
    management: Management,
    events: &Sender<SupervisorEvent>,
) -> anyhow::Result<(Vec<SupervisedHost>, JoinHandle<()>)> {
    let emitter_for = |host: usize| {
        let events = events.clone();
        move |event| events.send(SupervisorEvent::Link { host, event }).is_ok()
    };

    let log_dir = plan.folders.logs();
    let named_backend = crate::base::process::named_backend();
    let local_config = HostConfig {
        host: LOCAL.to_owned(),
        management,
        logs: log_dir.clone(),
        backend: named_backend.unwrap_or_default().name().to_owned(),
        is_backend_default: named_backend.is_none(),
        timeout: None,
    };
    let local_supervisor = link::local(local_config.clone(), emitter_for(LOCAL_HOST))?;
    let mut hosts = vec![SupervisedHost { name: LOCAL.to_owned(), ..Default::default() }];

    for host in &plan.hosts {
        let config = HostConfig {
            host: host.name.clone(),
            // Each host logs into a folder of its own, since hosts may share a disk.
            logs: plan.folders.remote(&log_dir).join(&host.name),
            timeout: Some(host.timeout),
            ..local_config.clone()
        };
        let ssh_log = logs::path(&log_dir, &format!("@ssh-{}", host.name));
        link::remote(host.clone(), config, ssh_log, emitter_for(hosts.len()))?;
        hosts.push(SupervisedHost { name: host.name.clone(), ..Default::default() });
    }
    Ok((hosts, local_supervisor))
}

impl Supervisor {
    /// Waits until each host has answered, or failed to. Returns `true` when the user asked to
    /// stop.
    pub fn await_hosts(&mut self) -> anyhow::Result<bool> {
        while !self.hosts.iter().all(|host| self.knows_enough_about(host)) {
            let is_interrupt = self.handle_event(self.events.recv()?);
            if is_interrupt {
                return Ok(true);
            }
        }

        self.check_hosts()?;
        for host in &self.hosts {
            if let Some(why) = &host.lost {
                tracing::warn!(
                    host = host.name,
                    "cannot be reached, and gets no nodes until it can: {why}"
                );
            }
        }
        Ok(false)
    }

    fn knows_enough_about(&self, host: &SupervisedHost) -> bool {
        // With a single host, placement needs no reading of its capacity.
        let is_only_host = self.hosts.len() == 1;
        let has_said_hello = !host.abilities.cpus.is_empty();
        host.reading.is_some() || host.lost.is_some() || (is_only_host && has_said_hello)
    }

    /// A host cannot start a node. Another one may.
    pub(super) fn handle_refusal(&mut self, index: usize, host: usize, why: &str) {
        self.nodes[index].has_process = false;
        self.nodes[index].refused_by.push(host);

        // The reason goes to the node's log, which the error of a failed start quotes.
        let node = &self.nodes[index];
        let log = self.log(&node.plan.name);
        let line = if node.plan.hosts == [LOCAL] {
            format!("{why}\n")
        } else {
            format!("on the host `{}`: {why}\n", self.hosts[host].name)
        };
        super::append_or_warn(&log, line.as_bytes());

        let has_other_host =
            node.plan.colocated_with.is_none() && !self.reachable_hosts(node).is_empty();
        let node = &mut self.nodes[index];
        if node.state == NodeState::Stopping {
            node.state = NodeState::Done;
        } else if has_other_host {
            // The next attempt is due at once.
            node.state = NodeState::Backoff(Instant::now());
        } else if node.restarts == 0 {
            tracing::error!(node = node.plan.name, why, "cannot start");
            node.state = NodeState::Failed;
        } else {
            // A refused restart counts as a crash, so the node's respawn policy decides.
            node.handle_end(&End { code: Some(1), how: why.to_owned(), is_forced: false }, &log);
        }
    }

    /// Marks a host as lost. Its nodes have ended, since an agent stops them when heartbeats are
    /// missing.
    pub(super) fn handle_lost_host(&mut self, host_index: usize, why: String) {
        let host = &mut self.hosts[host_index];
        host.requests = None;
        // Each failed attempt to reconnect comes here too, and is not logged again.
        let was_reachable = host.reading.take().is_some();
        if was_reachable {
            tracing::warn!(host = host.name, "is lost: {why}");
        }
        host.lost = Some(why);

        let end =
            End { code: None, how: format!("its host `{}` was lost", host.name), is_forced: true };
        for index in 0..self.nodes.len() {
            if self.nodes[index].runs_on(host_index) {
                self.end_node(index, &end);
            }
        }
    }

    /// The name of the host where a node runs or ran last, unless that is the launcher's.
    pub fn remote_host(&self, node: &SupervisedNode) -> Option<&str> {
        match node.host {
            None | Some(LOCAL_HOST) => None,
            Some(index) => Some(&self.hosts[index].name),
        }
    }

    /// Translates a path of the plan into the one on the node's host.
    pub fn path_on_host(&self, node: &SupervisedNode, path: &Path) -> PathBuf {
        if self.remote_host(node).is_some() { self.folders.remote(path) } else { path.to_owned() }
    }

    /// Has the host of a recorder query the recording, and waits for the answer. `dir` is the path
    /// on that host.
    pub fn audit(
        &mut self,
        index: usize,
        dir: PathBuf,
        tables: Vec<String>,
    ) -> Result<Audit, AuditError> {
        let host_index = self.nodes[index].host.unwrap_or(LOCAL_HOST);
        self.hosts[host_index].request(Request::Audit(dir.clone(), tables));
        loop {
            let host = &mut self.hosts[host_index];
            if let Some(why) = host.lost.clone() {
                return Err(AuditError::HostLost { dir, host: host.name.clone(), why });
            }
            if let Some(answer) = host.audited.take() {
                return answer.map_err(AuditError::Failed);
            }

            let is_interrupt = match self.events.recv() {
                Ok(event) => self.handle_event(event),
                Err(_) => true,
            };
            if is_interrupt {
                return Err(AuditError::Interrupted { dir });
            }
        }
    }
}
