//! A single evaluation of all rules: what would fire.

use std::path::Path;

use crate::alert::Alert;
use crate::alert_state::{ActiveAlerts, Origin, Timing};
use crate::find::find;
use crate::recording::Recording;
use crate::rules::{RuleSource, Rules};

/// The result of evaluating one rule.
#[derive(Clone, Debug)]
pub struct RuleResult {
    pub rule: String,
    /// Its alerts, as if their condition had held for long enough; or why it cannot be evaluated.
    pub alerts: Result<Vec<Alert>, String>,
}

/// Evaluates each rule once on the recording in `dir`. Rules on anomalies are skipped.
pub fn once(rules: &Rules, dir: Option<&Path>) -> Vec<RuleResult> {
    let now = tidewire_bus::now_ns();
    let mut recording = Recording::new(dir);
    let queries = rules.rules.iter().filter_map(|rule| match &rule.rule_source {
        RuleSource::Query { language, text } => Some((rule, *language, text)),
        RuleSource::Anomalies(_) => None,
    });
    queries
        .map(|(rule, language, text)| {
            let found = recording.execute(language, text).and_then(|result| find(rule, &result));
            let alerts = found.map(|found| {
                let (mut alert_state, mut alerts) = (ActiveAlerts::default(), Vec::new());
                let origin = Origin::of(&rule.name);
                alert_state.step(&origin, Timing::default(), found, now, &mut alerts);
                alerts.into_iter().map(|it| it.alert).collect()
            });
            RuleResult { rule: rule.name.clone(), alerts }
        })
        .collect()
}
