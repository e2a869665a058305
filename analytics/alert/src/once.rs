//! Evaluates all rules a single time, to show what would fire. Nothing is sent or saved.

use std::path::Path;
use std::sync::Arc;

use crate::alert::Alert;
use crate::alert_state::{ActiveAlerts, AlertOrigin, AlertTiming};
use crate::evaluator::Evaluator;
use crate::find::Finding;
use crate::recording::Recording;
use crate::rules::Rules;

/// The result of evaluating one rule.
#[derive(Clone, Debug)]
pub struct RuleResult {
    pub rule: String,
    /// The rule's alerts, as if their condition had held for long enough; or why it cannot be
    /// evaluated.
    pub alerts: Result<Vec<Alert>, String>,
}

/// Evaluates each rule once on the recording in `dir`. Rules on anomalies are skipped.
pub fn once(rules: &Rules, dir: Option<&Path>) -> Vec<RuleResult> {
    let now = tidewire_bus::now_ns();
    let mut evaluator = Evaluator::new(Arc::new(rules.clone()), Recording::new(dir));
    let mut results = Vec::new();
    for (index, rule) in rules.rules.iter().enumerate().filter(|(_, rule)| rule.topic().is_none()) {
        let alerts = match evaluator.findings(index, now) {
            Ok(findings) => Ok(fire_at_once(&rule.name, findings, now)),
            Err(error) => Err(error.to_string()),
        };
        results.push(RuleResult { rule: rule.name.clone(), alerts });
    }
    results
}

fn fire_at_once(rule: &str, findings: Vec<Finding>, now: i64) -> Vec<Alert> {
    // The default timing has no pending period.
    let mut fired = Vec::new();
    ActiveAlerts::default().step(
        &AlertOrigin::of(rule),
        AlertTiming::default(),
        findings,
        now,
        &mut fired,
    );
    fired.into_iter().map(|notification| notification.alert).collect()
}
