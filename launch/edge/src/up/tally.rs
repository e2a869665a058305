//! Counts the samples of each topic at one site after a run.
//!
//! The nodes' reports say how many samples were written, received and recorded. An [`Audit`] of
//! each recording says how many a query finds. A site may have several recorders, and not each has
//! to keep every topic.

use std::collections::BTreeSet;

use super::audit::{Audit, total};
use super::summary::TopicCounts;
use super::supervisor::{SupervisedNode, Supervisor};
use crate::kinds::kind::StopPhase;

/// A site that has recorded, with the audits of its recordings.
pub struct AuditedSite {
    pub name: String,
    pub audits: Vec<Audit>,
}

/// The topics on which the nodes of a site have reported, with repeats. What a viewer reads does
/// not count.
pub fn reported_topics<'a>(
    supervisor: &'a Supervisor,
    site: &str,
) -> impl Iterator<Item = &'a String> {
    let nodes = supervisor.nodes_at(site).filter(|node| node.plan.phase != StopPhase::Viewer);
    nodes.flat_map(SupervisedNode::topics)
}

impl AuditedSite {
    /// The topics that a node has reported or a recording holds.
    pub fn topics(&self, supervisor: &Supervisor) -> BTreeSet<String> {
        let recorded = self.audits.iter().flat_map(|audit| audit.recorded.keys());
        reported_topics(supervisor, &self.name).chain(recorded).cloned().collect()
    }

    /// How many recorders have the topic's samples on disk, and at least 1.
    pub fn copies(&self, supervisor: &Supervisor, topic: &str) -> u64 {
        let recorders = self.recorders(supervisor);
        let keeping = recorders.iter().filter(|node| node.counts_on(topic).recorded > 0);
        keeping.count().max(1) as u64
    }

    /// Counts one topic. The failed queries that matter are added to `problems`.
    pub fn count(
        &self,
        supervisor: &Supervisor,
        topic: &str,
        problems: &mut Vec<String>,
    ) -> TopicCounts {
        let recorders = self.recorders(supervisor);
        let mut reports: Vec<_> = recorders.iter().map(|node| node.counts_on(topic)).collect();
        reports.retain(|report| report.received > 0);
        // This is `None` if no recording has such a topic. Its samples may then be rows of a table.
        let indexed = total(self.audits.iter().filter_map(|audit| {
            let samples = audit.recorded.get(topic)?;
            Some((audit.group, *samples))
        }));

        let mut counts = TopicCounts {
            site: self.name.clone(),
            topic: topic.to_owned(),
            written: supervisor.written(&self.name, topic),
            // Each recorder that keeps the topic has to have all of it, so the lowest counts stand.
            received: reports.iter().map(|report| report.received).min().unwrap_or(0),
            recorded: reports.iter().map(|report| report.recorded).min().unwrap_or(0),
            queried: 0,
            table: !self.audits.is_empty() && indexed.is_none(),
            ruled: recorders.iter().any(|node| !node.report.details["rules"].is_null()),
            snapshots: snapshots_explain_shortfall(&recorders, topic),
            continued: self.audits.iter().any(|audit| audit.is_continued),
            has_uploads: self.audits.iter().any(|audit| audit.uploaded.contains(topic)),
            unpublished: supervisor
                .nodes_at(&self.name)
                .filter_map(|node| node.report.details["unpublished"][topic].as_u64())
                .sum(),
        };

        // What a killed recorder acknowledged after its last report is known to the recording only.
        // A continued recording cannot tell, since it also has the samples of earlier runs.
        let has_restarted = recorders.iter().any(|node| node.restarts > 0);
        if has_restarted
            && !counts.continued
            && let Some(indexed) = indexed
        {
            counts.recorded = indexed;
            counts.received = counts.received.max(indexed);
        }

        counts.queried = self.queried_rows(topic, counts.recorded, problems);
        counts
    }

    fn queried_rows(&self, topic: &str, recorded: u64, problems: &mut Vec<String>) -> u64 {
        let site = &self.name;
        let mut rows = Vec::new();
        let mut excused_error = None;
        for audit in &self.audits {
            match audit.rows.get(topic) {
                Some(Ok(count)) => rows.push((audit.group, *count)),
                Some(Err(error)) if audit.recorded.contains_key(topic) => {
                    problems.push(format!("{site} {topic}: {error}"));
                }
                // Not every recorder has to keep the topic.
                Some(Err(error)) => excused_error = Some(error),
                None => {}
            }
        }

        // But if samples were recorded, some recording has to answer.
        if rows.is_empty()
            && recorded > 0
            && let Some(error) = excused_error
        {
            problems.push(format!("{site} {topic}: {error}"));
        }
        total(rows).unwrap_or(0)
    }

    fn recorders<'a>(&self, supervisor: &'a Supervisor) -> Vec<&'a SupervisedNode> {
        let nodes = supervisor.nodes_at(&self.name);
        nodes.filter(|node| node.plan.phase == StopPhase::Recorder).collect()
    }
}

/// Whether some recorder is in snapshot mode, and all others have recorded all that they received.
fn snapshots_explain_shortfall(recorders: &[&SupervisedNode], topic: &str) -> bool {
    let mut has_snapshots = false;
    for recorder in recorders {
        let counts = recorder.counts_on(topic);
        if !recorder.report.details["snapshot"].is_null() {
            has_snapshots = true;
        } else if counts.recorded != counts.received {
            return false;
        }
    }
    has_snapshots
}
