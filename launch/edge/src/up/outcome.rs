//! Collects what a finished run has to report, from the last reports of its nodes and from an audit
//! of each recording: queries for what is really on disk. The command line prints it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use tidewire_graph::Class;
use tidewire_resources::report::Report as Latencies;

use super::dashboard::Dashboard;
use super::empty_run;
use super::failure::{self, Failure};
use super::summary::{self, Anomaly, Fault, Summary, TopicCounts};
use super::supervisor::{SupervisedNode, Supervisor};
use super::tally::{self, AuditedSite};
use crate::kinds::kind::{NodeRole, StopPhase};

/// A run counts as at least this long, so that its rate is finite.
const MIN_RUN_SECONDS: f64 = 1e-3;

pub struct Outcome {
    /// The sample counts and the detectors' score.
    pub summary: Summary,
    pub gaps: Vec<Gap>,
    pub failures: Vec<Failure>,
    /// The queries of the recordings that have failed, a line each.
    pub problems: Vec<String>,
    /// Site and folder of every recording on this host.
    pub recordings: Vec<(String, PathBuf)>,
    /// What the database servers hold, and where other hosts have their recordings.
    pub served: Vec<String>,
    /// Samples that Python functions have missed, and the recorders' last problems: a line each.
    pub warnings: Vec<String>,
    /// If the run recorded nothing, the lines that say why.
    pub why_empty: Vec<String>,
    pub nodes: Vec<NodeLocation>,
    /// How often the resource manager has changed a setting after its first value.
    pub changes: u64,
    pub latencies: Latencies,
    /// The dashboards that nodes have served on this host.
    pub dashboards: Vec<Dashboard>,
}

/// Where a node ran last, and as what.
#[derive(serde::Serialize)]
pub struct NodeLocation {
    node: String,
    host: Option<String>,
    class: Option<Class>,
    restarts: u32,
}

/// What the restarts of a recorder have cost.
pub struct Gap {
    pub node: String,
    pub site: String,
    /// The recorder's total downtime.
    pub down: Duration,
    /// Samples written at its site that it did not record.
    pub missing: u64,
    /// Samples recorded twice, since TRANSIENT_LOCAL writers resend their history to the restarted
    /// recorder.
    pub again: u64,
}

impl Outcome {
    /// Call this once all nodes have stopped. `ended_early` names those that had ended by
    /// themselves.
    pub(super) fn collect(
        supervisor: &mut Supervisor,
        lasted: Duration,
        ended_early: &BTreeSet<String>,
    ) -> Self {
        let mut recordings = AuditedRecordings::default();
        for index in 0..supervisor.nodes.len() {
            recordings.add(supervisor, index);
        }
        let summary = recordings.summarise(supervisor, lasted);

        // A recording that cannot be queried only seems empty.
        let is_empty = summary.is_empty() && recordings.problems.is_empty();
        Self {
            why_empty: if is_empty {
                empty_run::explain(supervisor, ended_early)
            } else {
                Vec::new()
            },
            gaps: gaps(supervisor, &summary),
            failures: failure::list(supervisor),
            dashboards: supervisor.nodes.iter().filter_map(Dashboard::of).collect(),
            served: [last_notes(supervisor, NodeRole::StoresRows), recordings.remote].concat(),
            warnings: [
                last_notes(supervisor, NodeRole::RecordsTopics),
                last_notes(supervisor, NodeRole::RunsUserCode),
            ]
            .concat(),
            nodes: supervisor.nodes.iter().map(|node| location(supervisor, node)).collect(),
            changes: supervisor.changes,
            latencies: std::mem::take(&mut supervisor.latencies),
            summary,
            problems: recordings.problems,
            recordings: recordings.local,
        }
    }

    /// The topics whose counts do not match.
    pub fn mismatched(&self) -> impl Iterator<Item = &TopicCounts> {
        self.summary.topics.iter().filter(|counts| !counts.counts_match())
    }
}

/// What the audits of all recordings have found.
#[derive(Default)]
struct AuditedRecordings {
    /// The sites are in the order of their first recorders.
    sites: Vec<AuditedSite>,
    /// The site and folder of each recording on this host.
    local: Vec<(String, PathBuf)>,
    /// A line on each recording on another host.
    remote: Vec<String>,
    faults: Vec<Fault>,
    anomalies: Vec<Anomaly>,
    disk_bytes: u64,
    problems: Vec<String>,
}

impl AuditedRecordings {
    /// Audits the recording of the node with this index, if it has one.
    fn add(&mut self, supervisor: &mut Supervisor, index: usize) {
        let node = &supervisor.nodes[index];
        let Some(dir) = node.plan.recording.clone() else { return };
        // A run that is stopped at once has no recording.
        if !node.was_ever_ready {
            return;
        }

        let site = node.plan.site.clone();
        let dir = supervisor.path_on_host(node, &dir);
        match supervisor.remote_host(node) {
            Some(host) => self.remote.push(format!(
                "{} has recorded into {} on the host `{host}`",
                node.plan.name,
                dir.display()
            )),
            None => self.local.push((site.clone(), dir.clone())),
        }

        // The site's counts are listed even if its audit fails.
        let site_index = self.site_index(&site);
        let topics = tally::reported_topics(supervisor, &site).cloned().collect();
        match supervisor.audit(index, dir, topics) {
            Ok(mut audit) => {
                self.disk_bytes += audit.disk;
                self.faults.append(&mut audit.faults);
                self.anomalies.append(&mut audit.anomalies);
                for problem in &audit.problems {
                    self.problems.push(format!("{site} {problem}"));
                }
                self.sites[site_index].audits.push(audit);
            }
            Err(error) => self.problems.push(error.to_string()),
        }
    }

    /// The position of a site, which is added if it is new.
    fn site_index(&mut self, name: &str) -> usize {
        if let Some(index) = self.sites.iter().position(|site| site.name == name) {
            return index;
        }
        self.sites.push(AuditedSite { name: name.to_owned(), audits: Vec::new() });
        self.sites.len() - 1
    }

    /// Counts the samples of every topic, which may add to the problems.
    fn summarise(&mut self, supervisor: &Supervisor, lasted: Duration) -> Summary {
        let mut topics = Vec::new();
        let mut samples_on_disk = 0;
        for site in &self.sites {
            for topic in site.topics(supervisor) {
                let counts = site.count(supervisor, &topic, &mut self.problems);
                samples_on_disk += counts.recorded * site.copies(supervisor, &topic);
                if !is_unused(&counts) {
                    topics.push(counts);
                }
            }
        }

        let recorded: u64 = topics.iter().map(|counts| counts.recorded).sum();
        Summary {
            anomalies: summary::score(&self.faults, &self.anomalies),
            bytes_per_sample: if samples_on_disk > 0 {
                self.disk_bytes as f64 / samples_on_disk as f64
            } else {
                0.0
            },
            samples_per_s: recorded as f64 / lasted.as_secs_f64().max(MIN_RUN_SECONDS),
            topics,
        }
    }
}

/// Whether a node has only offered the topic, such as the output of a detector that saw nothing.
fn is_unused(counts: &TopicCounts) -> bool {
    let has_no_samples =
        [counts.written, counts.received, counts.recorded, counts.queried] == [0; 4];
    has_no_samples && !counts.table && !counts.ruled && !counts.has_uploads
}

fn gaps(supervisor: &Supervisor, summary: &Summary) -> Vec<Gap> {
    let mut gaps = Vec::new();
    for node in &supervisor.nodes {
        if node.plan.phase != StopPhase::Recorder || node.restarts == 0 {
            continue;
        }
        let mut gap = Gap {
            node: node.plan.name.clone(),
            site: node.plan.site.clone(),
            down: node.downtime,
            missing: 0,
            again: 0,
        };
        for counts in summary.topics.iter().filter(|counts| counts.site == node.plan.site) {
            gap.missing += counts.written.saturating_sub(counts.recorded);
            gap.again += counts.recorded.saturating_sub(counts.written);
        }
        gaps.push(gap);
    }
    gaps
}

/// The last status lines of the nodes with this role.
fn last_notes(supervisor: &Supervisor, role: NodeRole) -> Vec<String> {
    let nodes =
        supervisor.nodes.iter().filter(|node| node.has_role(role) && !node.report.note.is_empty());
    nodes.map(|node| format!("{}: {}", node.plan.name, node.report.note)).collect()
}

fn location(supervisor: &Supervisor, node: &SupervisedNode) -> NodeLocation {
    NodeLocation {
        node: node.plan.name.clone(),
        host: node.host.map(|index| supervisor.hosts[index].name.clone()),
        class: node.plan.demand.resources.class,
        restarts: node.restarts,
    }
}
