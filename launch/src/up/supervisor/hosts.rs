//! The hosts of a run: their state, the placement of nodes, and failover when a host is lost.

use std::path::{Path, PathBuf};
use std::thread::JoinHandle;
use std::time::Instant;

use anyhow::bail;
use crossbeam_channel::Sender;
use tidewire_graph::LOCAL;
use tidewire_resources::host::Abilities;
use tidewire_resources::place::{self, Capacity};
use tidewire_resources::{NodeReading, Reading};

use super::{Event, Node, State, Supervisor};
use crate::up::audit::Audit;
use crate::up::plan::Plan;
use crate::up::protocol::{End, HostConfig, Management, Request};
use crate::up::{host_supervisor, link};

/// The index of the launcher's own host.
pub(super) const OWN: usize = 0;

#[derive(Default)]
pub struct Host {
    /// As the launch file calls it.
    pub name: String,
    pub abilities: Abilities,
    /// Its last reading; `None` while it is unreachable.
    pub reading: Option<Reading>,
    /// Why it is unreachable.
    pub lost: Option<String>,
    requests: Option<Sender<Request>>,
    pub(super) audited: Option<Result<Audit, String>>,
}

impl Host {
    pub(super) fn open(&mut self, requests: Sender<Request>) {
        if self.lost.take().is_some() {
            tracing::warn!(host = self.name, "reconnected");
        }
        self.requests = Some(requests);
    }

    pub(super) fn request(&self, request: Request) {
        // An event reports a lost host.
        let _ = self.requests.as_ref().map(|requests| requests.send(request));
    }

    /// The last reading of one of its nodes.
    pub fn reading_of(&self, node: &str) -> Option<&NodeReading> {
        self.reading.as_ref()?.nodes.iter().find(|it| it.name == node)
    }
}

/// Starts the local host supervisor, and connects to those of the other hosts.
pub(super) fn call(
    plan: &Plan,
    management: Management,
    events: &Sender<Event>,
) -> anyhow::Result<(Vec<Host>, JoinHandle<()>)> {
    let (logs, named) = (plan.folders.output.join("logs"), crate::base::process::named_backend());
    let own = HostConfig {
        host: LOCAL.to_owned(),
        management,
        logs: logs.clone(),
        backend: named.unwrap_or_default().name().to_owned(),
        is_backend_default: named.is_none(),
        timeout: None,
    };
    let emit = |at| {
        let events = events.clone();
        move |word| events.send(Event::Of(at, word)).is_ok()
    };
    let local_supervisor = link::local(own.clone(), emit(OWN))?;
    for (at, host) in plan.hosts.iter().enumerate() {
        // Logs have a folder of their own: hosts may share a disk.
        let (name, timeout) = (host.name.clone(), Some(host.timeout));
        let config = HostConfig {
            host: name,
            logs: plan.folders.remote(&logs).join(&host.name),
            timeout,
            ..own.clone()
        };
        link::remote(
            host.clone(),
            config,
            host_supervisor::log(&logs, &format!("@ssh-{}", host.name)),
            emit(at + 1),
        )?;
    }
    let names = [LOCAL].into_iter().chain(plan.hosts.iter().map(|host| host.name.as_str()));
    Ok((
        names.map(|name| Host { name: name.to_owned(), ..Host::default() }).collect(),
        local_supervisor,
    ))
}

impl Supervisor {
    /// Waits until each host has answered, or failed to. Returns `true` when the user asked to stop.
    pub fn await_hosts(&mut self) -> anyhow::Result<bool> {
        // With a single host, placement needs no reading of its capacity.
        let is_alone = self.hosts.len() == 1;
        let is_known = |host: &Host| {
            host.reading.is_some()
                || host.lost.is_some()
                || is_alone && !host.abilities.cpus.is_empty()
        };
        while !self.hosts.iter().all(is_known) {
            if self.take(self.events.recv()?) {
                return Ok(true);
            }
        }
        self.check_hosts()?;
        for host in &self.hosts {
            host.lost.as_ref().inspect(|why| {
                tracing::warn!(
                    host = host.name,
                    "cannot be reached, and gets no nodes until it can: {why}"
                )
            });
        }
        Ok(false)
    }

    /// Fails if a node that is yet to start has no host to go to.
    pub fn check_hosts(&self) -> anyhow::Result<()> {
        let waiting = self
            .nodes
            .iter()
            .filter(|node| matches!(node.state, State::Waiting | State::Backoff(_)));
        for node in waiting {
            let lost = |at: usize| {
                Some(format!(
                    "the host `{}` cannot be reached: {}",
                    self.hosts[at].name,
                    self.hosts[at].lost.as_ref()?
                ))
            };
            if let Some(reasons) = self.candidates(node).map(lost).collect::<Option<Vec<_>>>() {
                bail!("node `{}` has nowhere to run: {}", node.plan.name, reasons.join("; "));
            }
        }
        Ok(())
    }

    fn candidates<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = usize> + 'a {
        (0..self.hosts.len()).filter(|at| {
            node.plan.hosts.contains(&self.hosts[*at].name) && !node.refused_by.contains(at)
        })
    }

    /// The candidates that are reachable.
    fn open_to(&self, node: &Node) -> Vec<usize> {
        self.candidates(node).filter(|at| *at == OWN || self.hosts[*at].reading.is_some()).collect()
    }

    /// The host that a node starts on now, if there is one.
    pub(super) fn place(&self, index: usize) -> Option<usize> {
        let node = &self.nodes[index];
        let open = self.open_to(node);
        // A recorder and those that read its folder go where the first of them is.
        let together = node.plan.beside.as_ref().unwrap_or(&node.plan.name);
        let recorder =
            self.nodes.iter().find(|it| it.plan.name == *together).and_then(|it| it.host);
        let reader = || {
            self.nodes
                .iter()
                .filter(|it| it.plan.beside.as_ref() == Some(together))
                .find_map(|it| it.host)
        };
        match (&node.plan.beside, recorder, reader()) {
            (Some(_), Some(at), _) => return open.contains(&at).then_some(at),
            (_, None, Some(at)) if open.contains(&at) => return Some(at),
            _ => {}
        }
        // Its files are on the host where it ran before.
        if let Some(last) = node.host.filter(|at| open.contains(at)) {
            return Some(last);
        }
        let capacity = |at: &usize| {
            let host = &self.hosts[*at];
            let mut capacity = host.reading.as_ref().map(Capacity::of).unwrap_or_default();
            for other in self.nodes.iter().filter(|it| it.alive && it.host == Some(*at)) {
                capacity.take(&other.plan.demand.resources, host.reading_of(&other.plan.name));
            }
            capacity
        };
        place::choose(&open.iter().map(capacity).collect::<Vec<_>>(), &node.plan.demand.resources)
            .map(|at| open[at])
    }

    /// A host cannot start a node: another one may.
    pub(super) fn refused(&mut self, index: usize, host: usize, why: &str) {
        let (node, name) = (&mut self.nodes[index], &self.hosts[host].name);
        let line = if node.plan.hosts == [LOCAL] {
            format!("{why}\n")
        } else {
            format!("on the host `{name}`: {why}\n")
        };
        node.alive = false;
        node.refused_by.push(host);
        let (node, log) = (&self.nodes[index], self.log(&self.nodes[index].plan.name));
        super::append(&log, line.as_bytes());
        if node.state == State::Stopping {
            self.nodes[index].state = State::Done;
        } else if node.plan.beside.is_none() && !self.open_to(node).is_empty() {
            self.nodes[index].state = State::Backoff(Instant::now());
        } else if node.restarts == 0 {
            tracing::error!(node = node.plan.name, why, "cannot start");
            self.nodes[index].state = State::Failed;
        } else {
            self.nodes[index]
                .ended(&End { code: Some(1), how: why.to_owned(), is_forced: false }, &log);
        }
    }

    /// Marks a host as lost. Its nodes have ended, since an agent stops them when heartbeats are missing.
    pub(super) fn lose(&mut self, at: usize, why: String) {
        let host = &mut self.hosts[at];
        host.requests = None;
        if host.reading.take().is_some() {
            tracing::warn!(host = host.name, "is lost: {why}");
        }
        let end =
            End { code: None, how: format!("its host `{}` was lost", host.name), is_forced: true };
        host.lost = Some(why);
        for index in 0..self.nodes.len() {
            if self.nodes[index].alive && self.nodes[index].host == Some(at) {
                let log = self.log(&self.nodes[index].plan.name);
                self.nodes[index].ended(&end, &log);
            }
        }
    }

    /// Where a folder of a node is: the name of its host unless that is ours, and the path there.
    pub fn location(&self, node: &Node, dir: &Path) -> (Option<&str>, PathBuf) {
        match node.host.filter(|at| *at != OWN) {
            Some(at) => (Some(&self.hosts[at].name), self.folders.remote(dir)),
            None => (None, dir.to_owned()),
        }
    }

    /// Has the host of a recorder audit its recording.
    pub fn audit(
        &mut self,
        index: usize,
        dir: &Path,
        tables: Vec<String>,
    ) -> Result<Audit, String> {
        let (at, dir) =
            (self.nodes[index].host.unwrap_or(OWN), self.location(&self.nodes[index], dir).1);
        self.hosts[at].request(Request::Audit(dir.clone(), tables));
        loop {
            let host = &mut self.hosts[at];
            if let Some(why) = &host.lost {
                return Err(format!("{} on the host `{}`: {why}", dir.display(), host.name));
            }
            if let Some(audits) = host.audited.take() {
                return audits;
            }
            if self.events.recv().map_or(true, |event| self.take(event)) {
                return Err(format!("{}: interrupted", dir.display()));
            }
        }
    }
}
