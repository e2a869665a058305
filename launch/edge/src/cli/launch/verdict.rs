//! Decides whether a run of a launch file has succeeded, and words the last line of its summary.
//!
//! The *sample counts* of a topic match if all that was written was also received, recorded and
//! found by a query. A *gap* is a time in which a recorder was down.

use crate::base::output::{GREEN, RED, YELLOW, number, paint, plain};
use crate::up::run::Outcome;

/// The last line names up to this many failed nodes. If there are more, it only counts them.
const MAX_NAMED_NODES: usize = 3;

/// Whether the command exits with 0. A node does not fail the run if its `respawn` policy has
/// brought it back, or if the launcher itself has ended it (`forced`).
pub fn is_success(outcome: &Outcome, allow_gaps: bool) -> bool {
    let counts_match = outcome.mismatched().all(|counts| {
        // A gap explains a shortfall at its site, nothing else.
        let has_gap = outcome.gaps.iter().any(|gap| gap.site == counts.site);
        allow_gaps && has_gap && counts.is_found()
    });
    let have_recovered = outcome.failures.iter().all(|failure| failure.restarted || failure.forced);
    counts_match && have_recovered && outcome.problems.is_empty()
}

/// Names all that went wrong, also what does not fail the run.
pub fn last_line(outcome: &Outcome, is_success: bool) -> String {
    let problems = list_problems(outcome).join("; ");
    if !is_success {
        return paint(RED, &format!("The run failed: {problems}."));
    }
    if !problems.is_empty() {
        return paint(YELLOW, &format!("Warning: {problems}."));
    }
    if outcome.summary.is_empty() {
        return "No samples were recorded.".to_owned();
    }

    let has_snapshots = outcome.summary.topics.iter().any(|counts| counts.snapshots);
    let fate = if has_snapshots {
        "received, and those of the snapshots were recorded and found"
    } else {
        "received, recorded and found"
    };
    paint(GREEN, &format!("The sample counts match: every sample written was {fate}."))
}

fn list_problems(outcome: &Outcome) -> Vec<String> {
    let mut problems = Vec::new();
    for (restarted, verb) in [(false, "failed"), (true, "failed and restarted")] {
        let failed = outcome.failures.iter().filter(|failure| failure.restarted == restarted);
        let names: Vec<_> = failed.map(|failure| plain(&failure.node)).collect();
        match names.len() {
            0 => {}
            1..=MAX_NAMED_NODES => problems.push(format!("{} {verb}", names.join(", "))),
            count => problems.push(format!("{count} nodes {verb}")),
        }
    }

    let mismatched = outcome.mismatched().count() as u64;
    if mismatched > 0 {
        problems.push(format!("the sample counts of {} do not match", number(mismatched, "topic")));
    }
    if !outcome.problems.is_empty() {
        problems.push("a recording could not be queried".to_owned());
    }
    problems
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tidewire_resources::report::Report;

    use super::*;
    use crate::up::outcome::Gap;
    use crate::up::summary::{Score, Summary, TopicCounts};

    /// A run in which the recorder of `plant2` was down, and a sample of `site` is missing.
    fn run_with_loss_at(site: &str) -> Outcome {
        let counts = TopicCounts { site: site.into(), written: 1, ..TopicCounts::default() };
        let gap = Gap {
            node: "plant2/recorder".into(),
            site: "plant2".into(),
            down: Duration::ZERO,
            missing: 0,
            again: 0,
        };
        Outcome {
            summary: Summary {
                topics: vec![counts],
                anomalies: Score::default(),
                bytes_per_sample: 0.0,
                samples_per_s: 0.0,
            },
            gaps: vec![gap],
            failures: Vec::new(),
            problems: Vec::new(),
            recordings: Vec::new(),
            served: Vec::new(),
            warnings: Vec::new(),
            why_empty: Vec::new(),
            nodes: Vec::new(),
            changes: 0,
            latencies: Report::default(),
            dashboards: Vec::new(),
        }
    }

    #[test]
    fn a_gap_excuses_a_loss_only_at_its_own_site() {
        assert!(is_success(&run_with_loss_at("plant2"), true));
        assert!(!is_success(&run_with_loss_at("plant"), true));
        assert!(!is_success(&run_with_loss_at(""), true));
    }
}
