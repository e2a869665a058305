//! Whether a run has succeeded: its exit code, and the last line of its summary.

use crate::base::output::{number, paint, plain};
use crate::up::run::Outcome;

/// The last line names this many failed nodes, and counts more.
const MAX_NAMED: usize = 3;

/// A node that its `respawn` policy has brought back does not fail the run.
pub fn is_success(outcome: &Outcome, allow_gaps: bool) -> bool {
    let counts_match = outcome.mismatched().all(|counts| {
        // A gap explains a shortfall at its site, nothing else.
        let has_gap = outcome.gaps.iter().any(|gap| gap.node.starts_with(counts.site.as_str()));
        allow_gaps && has_gap && counts.is_found()
    });
    let have_recovered = outcome.failures.iter().all(|it| it.restarted || it.forced);
    counts_match && have_recovered && outcome.problems.is_empty()
}

/// Names all that went wrong, also what does not fail the run.
pub fn last_line(outcome: &Outcome, is_success: bool) -> String {
    let mut wrong = Vec::new();
    for (restarted, what) in [(false, "failed"), (true, "failed and restarted")] {
        let failed = outcome.failures.iter().filter(|it| it.restarted == restarted);
        let names: Vec<_> = failed.map(|it| plain(&it.node)).collect();
        match names.len() {
            0 => {}
            1..=MAX_NAMED => wrong.push(format!("{} {what}", names.join(", "))),
            count => wrong.push(format!("{count} nodes {what}")),
        }
    }
    let off = outcome.mismatched().count() as u64;
    if off > 0 {
        wrong.push(format!("the sample counts of {} do not match", number(off, "topic")));
    }
    if !outcome.problems.is_empty() {
        wrong.push("a recording could not be queried".to_owned());
    }
    let topics = &outcome.summary.topics;
    match (wrong.join("; "), is_success) {
        (wrong, false) => paint("31", &format!("The run failed: {wrong}.")),
        (wrong, _) if !wrong.is_empty() => paint("33", &format!("Warning: {wrong}.")),
        _ if outcome.summary.is_empty() => "No samples were recorded.".to_owned(),
        _ => {
            let kept = match topics.iter().any(|counts| counts.snapshots) {
                true => "received, and those of the snapshots were recorded and found",
                false => "received, recorded and found",
            };
            paint("32", &format!("The sample counts match: every sample written was {kept}."))
        }
    }
}
