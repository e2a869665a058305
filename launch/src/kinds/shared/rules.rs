//! The rules of `--rules`, which validate and correct rows before they are stored. They are not the
//! rules of alerts.
//!
//! This file loads them, passes them between processes, and reports what they have done.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tidewire_edge::kinds::kind::ParamMap;
use tidewire_graph::Problem;
use tidewire_rules::{Count, RuleEngine, Rules, RulesError};
use tidewire_server::Metric;
use tidewire_server::trouble::{Monitored, Trouble, TroubleKind};
use tidewire_store::{Store, TableName};

use super::metrics::label;

/// The active rules, if there are any.
#[derive(Clone, Default)]
pub struct RowRules(Option<Arc<RuleEngine>>);

/// Packs a file of rules with the files that it names, for another process: a JSON object from file
/// name to Base64. It is null without a file.
pub fn export(file: Option<&PathBuf>) -> anyhow::Result<Value> {
    let Some(file) = file else { return Ok(Value::Null) };
    let bundle = Rules::bundle(file)?;
    Ok(bundle.into_iter().map(|(name, bytes)| (name, BASE64_STANDARD.encode(bytes))).collect())
}

impl RowRules {
    /// Unpacks the result of [`export`] into `folder`, and loads the rules from there.
    pub fn import(value: &Value, folder: &Path) -> anyhow::Result<Self> {
        let Some(files) = value.as_object() else { return Ok(Self::default()) };
        let decoded = files.iter().map(|(name, text)| {
            let bytes = BASE64_STANDARD.decode(text.as_str().unwrap_or_default())?;
            Ok((name.clone(), bytes))
        });
        let bundle = decoded.collect::<anyhow::Result<_>>()?;
        Ok(Self::new(&Rules::unbundle(&bundle, folder)?))
    }

    pub fn load(file: Option<&PathBuf>) -> anyhow::Result<Self> {
        let Some(file) = file else { return Ok(Self::default()) };
        Ok(Self::new(&Rules::load(file.as_path())?))
    }

    fn new(rules: &Rules) -> Self {
        Self(Some(Arc::new(RuleEngine::new(rules))))
    }

    /// Applies the rules to all later writes of a store.
    pub fn guard(&self, store: &Store) {
        if let Some(engine) = &self.0 {
            store.set_write_hook(engine.clone());
        }
    }

    /// The unit to which a rule converts a field.
    pub fn unit(&self, table: &TableName, field: &str) -> Option<String> {
        self.0.as_ref()?.unit(table, field)
    }

    fn counts(&self) -> Vec<Count> {
        self.0.as_ref().map(|engine| engine.counts()).unwrap_or_default()
    }

    /// How many errors the rules have found so far.
    pub fn failures(&self) -> u64 {
        self.counts().iter().map(|count| count.failed).sum()
    }

    /// The counts of each rule for a node's report, or null without rules.
    pub fn details(&self) -> Value {
        match &self.0 {
            Some(engine) => engine.counts().iter().map(object).collect(),
            None => Value::Null,
        }
    }
}

impl Monitored for RowRules {
    fn metrics(&self) -> Vec<Metric> {
        let mut metrics = Vec::new();
        for count in self.counts() {
            let metric = |name, help, value: u64| Metric {
                name,
                help,
                labels: vec![label("rule", &count.rule)],
                value: value as f64,
            };
            metrics.extend([
                metric("rule_changed_total", "Rows that a rule has changed", count.changed),
                metric("rule_failed_total", "Rows that failed a rule", count.failed),
            ]);
        }
        metrics
    }

    fn troubles(&self) -> Vec<Trouble> {
        let troubles = self.counts().into_iter().filter_map(|Count { rule, failed, .. }| {
            Trouble::counted(TroubleKind::RefusedPoints, &rule, failed, || {
                format!("rows that have failed the rule {rule} since the start: {failed}")
            })
        });
        troubles.collect()
    }
}

/// The counts of one rule as JSON.
pub fn object(count: &Count) -> Value {
    json!({ "rule": count.rule, "changed": count.changed, "failed": count.failed })
}

/// The errors in the file that a node's `rules` names. An unreadable file may exist on the node's
/// host.
pub fn check_file(params: &ParamMap) -> Vec<Problem> {
    match params.get("rules").and_then(Value::as_str).map(Path::new).map(Rules::load) {
        Some(Err(RulesError::Invalid { problems })) => problems,
        _ => Vec::new(),
    }
}
