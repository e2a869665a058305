//! Applies rules to the samples of a topic, before the store records them.
//!
//! These rules only decide whether a sample is recorded. They never change it, so that a replay
//! stays exact. Failures are reported in the quarantine table, like those of rows.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tidewire_idl::{Codec, Columns, InstanceState, Sample, Value};
use tidewire_qos::fnmatch::fnmatch;
use tidewire_store::{Inspect, TableName, TopicMeta};
use tidewire_table::{Batch, Value as Cell};
use tidewire_yaml::suggest;

use crate::counters::Counters;
use crate::decoded::DecodedSample;
use crate::engine::Trial;
use crate::quarantine::QuarantineWriter;
use crate::rule::{OnFailure, Rejection, Rule, RuleAction, RuleRef, SampleCheck};

/// The rules for one topic.
#[derive(Debug)]
pub(crate) struct TopicChecker {
    /// The topic, named as a table of the default database.
    topic: TableName,
    codec: Codec,
    checks: Vec<(RuleRef, Box<dyn SampleCheck>)>,
    counters: Arc<Counters>,
    quarantine: Arc<QuarantineWriter>,
}

/// The result of all rules for a sample.
struct SampleVerdict {
    value: Value,
    is_recorded: bool,
    /// The rules that the sample has failed, each with the reason.
    failures: Vec<(RuleRef, String)>,
}

impl TopicChecker {
    /// Returns `None` if no rule names the topic, or its type is unknown.
    pub fn new(
        rules: &[Rule],
        counters: &Arc<Counters>,
        quarantine: &Arc<QuarantineWriter>,
        topic: &TopicMeta,
    ) -> Option<Self> {
        let TopicMeta { name, type_name, descriptor, .. } = topic;
        let mut checks = Vec::new();
        for (index, rule) in rules.iter().enumerate() {
            if rule.target.matches_topic(name)
                && let RuleAction::Samples(check) = &rule.action
            {
                checks.push((RuleRef { index, on_failure: rule.on_failure }, check.fresh_copy()));
            }
        }
        if checks.is_empty() {
            return None;
        }

        if let Some(descriptor) = descriptor
            && let Ok(codec) = Codec::new(descriptor)
        {
            let checker = Self {
                topic: TableName::new(name),
                codec,
                checks,
                counters: counters.clone(),
                quarantine: quarantine.clone(),
            };
            checker.warn_of_unknown_members(&Columns::new(descriptor));
            return Some(checker);
        }
        tracing::warn!(
            "no rule is applied to the samples of topic \"{name}\", since the type {type_name} is \
             not known: give its file with `--types`"
        );
        None
    }

    fn warn_of_unknown_members(&self, columns: &Columns) {
        let topic = &self.topic.name;
        let members: Vec<&str> =
            columns.columns().iter().map(|column| column.name.as_str()).collect();
        let exists = |name: &str| members.iter().any(|member| refers_to(name, member));
        for (rule, check) in &self.checks {
            let rule = self.counters.rule_name(rule.index);
            for unknown in check.member_names().into_iter().filter(|name| !exists(name)) {
                let remedy = suggest::remedy(unknown, &members);
                tracing::warn!(
                    "the rule `{rule}` refers to `{unknown}`, which topic \"{topic}\" does not \
                     have: {remedy}"
                );
            }
        }
    }

    /// Runs the rules until one rejects the sample. Returns `None` if it has no values to check.
    fn evaluate(&mut self, sample: &Sample) -> Option<SampleVerdict> {
        let Sample { info, payload } = sample;
        // Disposes and unregisters have no values.
        if info.state != InstanceState::Alive {
            return None;
        }
        // A payload that cannot be decoded is reported by its readers.
        let value = self.codec.decode(payload).ok()?;
        let decoded = DecodedSample { topic: &self.topic.name, info, value: &value };

        let mut is_recorded = true;
        let mut failures = Vec::new();
        for (rule, check) in &mut self.checks {
            match check.check(&decoded) {
                Ok(()) => {}
                Err(Rejection::Drop) => {
                    self.counters.count_changes(rule.index, 1);
                    is_recorded = false;
                }
                Err(Rejection::Invalid(_)) if rule.on_failure == OnFailure::Keep => {}
                Err(Rejection::Invalid(reason)) => {
                    self.counters.count_failure(rule.index);
                    is_recorded = rule.on_failure == OnFailure::Flag;
                    failures.push((*rule, reason));
                }
            }
            if !is_recorded {
                break;
            }
        }

        if is_recorded {
            for (_, check) in &mut self.checks {
                check.on_recorded(&decoded);
            }
        }
        Some(SampleVerdict { value, is_recorded, failures })
    }

    /// Dry-runs the rules on a sample.
    pub fn trial(&mut self, sample: &Sample) -> Option<Trial> {
        let SampleVerdict { value, is_recorded, failures } = self.evaluate(sample)?;
        let before = format!("{} {}", self.topic.name, value.to_json());
        let after = is_recorded.then(|| before.clone());
        let failures = failures
            .into_iter()
            .map(|(rule, reason)| (self.counters.rule_name(rule.index).to_owned(), reason))
            .collect();
        Some(Trial { before, after, failures })
    }
}

impl Inspect for TopicChecker {
    fn passes(&mut self, sample: &Sample, batch: &mut Batch) -> bool {
        let Some(verdict) = self.evaluate(sample) else { return true };
        for (rule, reason) in &verdict.failures {
            if rule.on_failure == OnFailure::Drop {
                continue;
            }

            let json = verdict.value.to_json().to_string();
            let payload = STANDARD.encode(&sample.payload);
            let all_fields = [
                ("reason", Cell::Text(reason)),
                ("row", Cell::Text(&json)),
                ("kept", Cell::Boolean(verdict.is_recorded)),
                ("point", Cell::Text(&sample.info.point)),
                ("sent", Cell::Integer(sample.info.source_time)),
                ("payload", Cell::Text(&payload)),
            ];
            // A sample that is recorded anyway needs no copy of its bytes.
            let [without_payload @ .., _] = &all_fields;
            let fields: &[_] = if verdict.is_recorded { without_payload } else { &all_fields };
            self.quarantine.add(batch, &self.topic, self.counters.rule_name(rule.index), fields);
        }
        verdict.is_recorded
    }
}

/// Whether a name in a rule is a member's path, lies above or below it, or matches it as a pattern.
fn refers_to(name: &str, member: &str) -> bool {
    is_within(member, name) || is_within(name, member) || fnmatch(name, member)
}

/// Whether `path` is `parent` or lies below it, as `accel.x` does below `accel`.
fn is_within(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}
