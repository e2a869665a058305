//! Chooses how much a run prints, and prints the lines of its start: which node runs on which host,
//! and where the dashboards and viewers are.

use tidewire_resources::host::Means;

use super::dashboard::Dashboard;
use super::demand::asks_for_priority;
use super::plan::Plan;
use super::protocol::Management;
use super::supervisor::{SupervisedHost, SupervisedNode, Supervisor};
use crate::base::output::{self, plain};
use crate::kinds::kind::StopPhase;

/// What a run prints while it lasts.
#[derive(Clone, Copy, Debug)]
pub struct RunDisplay {
    /// Print only warnings and addresses, on standard error.
    pub quiet: bool,
    /// Nothing comes before the links to the dashboards.
    pub links_first: bool,
    /// The board that those links open, where a dashboard has it.
    pub board: Option<&'static str>,
    /// Say how many changes the resource manager has made, and what a host does not allow it.
    pub resources: bool,
    /// Print each of those changes.
    pub steps: bool,
}

impl RunDisplay {
    fn print(self, line: &str) {
        if self.quiet { output::note(line) } else { output::say(line) }
    }

    pub(super) fn show_connecting(self, plan: &Plan) {
        if !self.quiet && !plan.hosts.is_empty() {
            let names: Vec<&str> = plan.hosts.iter().map(|host| &*host.name).collect();
            self.print(&format!("connecting to {}", names.join(", ")));
        }
    }

    /// Prints the nodes of each host, and the resources that they do not get there.
    pub(super) fn show_hosts(self, supervisor: &Supervisor, management: Management) {
        for (index, host) in supervisor.hosts.iter().enumerate() {
            let nodes: Vec<&SupervisedNode> =
                supervisor.nodes.iter().filter(|node| node.host == Some(index)).collect();
            if supervisor.hosts.len() > 1 && !nodes.is_empty() {
                let names: Vec<&str> = nodes.iter().map(|node| &*node.plan.name).collect();
                self.print(&format!("on {}: {}", host.name, names.join(", ")));
            }

            let needs_priorities = management != Management::Off
                && nodes.iter().any(|node| asks_for_priority(&node.plan.declared_demand));
            if !self.quiet && self.resources && needs_priorities {
                self.show_missing_means(host);
            }

            for node in nodes {
                for lack in host.abilities.lacks(&node.plan.declared_demand) {
                    let remedy = lack.remedy.unwrap_or_default();
                    output::note(&format!("warning: {}: {}; {remedy}", node.plan.name, lack.found));
                }
            }
        }
    }

    /// Names the means of setting priorities that a host does not allow.
    fn show_missing_means(self, host: &SupervisedHost) {
        let missing: Vec<&str> = [Means::Realtime, Means::Nice, Means::Shares]
            .into_iter()
            .filter(|means| host.abilities.finding(*means).remedy.is_some())
            .map(Means::name)
            .collect();
        if !missing.is_empty() {
            self.print(&format!(
                "the host `{}` does not allow {}: see `tidewire doctor` there",
                host.name,
                missing.join(", ")
            ));
        }
    }

    pub(super) fn show_dashboards(self, supervisor: &Supervisor) {
        let count = supervisor.nodes.iter().filter_map(SupervisedNode::dashboard_url).count();
        for node in &supervisor.nodes {
            let Some(url) = node.dashboard_url() else { continue };
            let link = match Dashboard::of(node) {
                Some(local) => local.link(self.board),
                None => format!("{url}/"),
            };
            let owner =
                if count > 1 { format!("  ({})", plain(&node.plan.name)) } else { String::new() };
            self.print(&format!("dashboard: {link}{owner}"));
        }
    }

    pub(super) fn show_viewers(self, supervisor: &Supervisor) {
        for node in supervisor.nodes.iter().filter(|node| node.plan.phase == StopPhase::Viewer) {
            // A viewer's status line says where the user finds it.
            if !node.report.note.is_empty() {
                let note = plain(&node.report.note);
                let location = note.strip_prefix("live view: ").unwrap_or(&note);
                self.print(&format!("in Rerun:   {location}"));
            }
        }
    }
}
