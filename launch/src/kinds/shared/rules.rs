//! Rules for the rows of a recording.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tidewire_graph::Problem;
use tidewire_rules::{Count, RuleEngine, Rules, RulesError};
use tidewire_server::Metric;
use tidewire_store::{Store, TableName};

use crate::kinds::kind::ParamMap;

/// The active rules, if there are any.
#[derive(Clone, Default)]
pub struct RowRules(Option<Arc<RuleEngine>>);

/// A file of rules with the files that it names, for the other members of a cluster; null without one.
pub fn export(file: Option<&PathBuf>) -> anyhow::Result<Value> {
    let Some(file) = file else { return Ok(Value::Null) };
    Ok(Rules::bundle(file)?
        .into_iter()
        .map(|(name, bytes)| (name, BASE64_STANDARD.encode(bytes)))
        .collect())
}

impl RowRules {
    /// The rules of an [`export`]. Their files are written into a folder.
    pub fn import(value: &Value, folder: &Path) -> anyhow::Result<Self> {
        let Some(files) = value.as_object() else { return Ok(Self::default()) };
        let file = |(name, text): (&String, &Value)| {
            Ok((name.clone(), BASE64_STANDARD.decode(text.as_str().unwrap_or_default())?))
        };
        let rules =
            Rules::unbundle(&files.iter().map(file).collect::<anyhow::Result<_>>()?, folder)?;
        Ok(Self(Some(Arc::new(RuleEngine::new(&rules)))))
    }

    pub fn load(file: Option<&PathBuf>) -> anyhow::Result<Self> {
        let rules = file.map(Path::new).map(Rules::load).transpose()?;
        Ok(Self(rules.map(|rules| Arc::new(RuleEngine::new(&rules)))))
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

    /// Their counts as metrics for `/metrics`.
    pub fn figures(&self) -> Vec<Metric> {
        let figure = |count: Count| {
            let of = |name, help, value: u64| {
                let labels = vec![("rule".to_owned(), count.rule.clone())];
                Metric { name, help, labels, value: value as f64 }
            };
            [
                of("rule_changed_total", "Rows that a rule has changed", count.changed),
                of("rule_failed_total", "Rows that failed a rule", count.failed),
            ]
        };
        self.counts().into_iter().flat_map(figure).collect()
    }

    /// Their counts for a node's report; null without rules.
    pub fn details(&self) -> Value {
        self.0.as_ref().map_or(Value::Null, |_| self.counts().iter().map(object).collect())
    }
}

pub fn object(count: &Count) -> Value {
    json!({ "rule": count.rule, "changed": count.changed, "failed": count.failed })
}

/// The errors in the file that a node's `rules` names. An unreadable file may exist on the node's host.
pub fn check_file(params: &ParamMap) -> Vec<Problem> {
    match params.get("rules").and_then(Value::as_str).map(Path::new).map(Rules::load) {
        Some(Err(RulesError::Invalid { problems })) => problems,
        _ => Vec::new(),
    }
}
