//! Reads the top level of a rules file: `alerts:` and `send:`.
//!
//! Reading goes on after a mistake, so that a user sees all problems of a file at once.

use std::sync::Arc;

use tidewire_yaml::{Content, Fields, Key, Node, Problem, Problems, Source, read, suggest};

use super::{Rule, Rules, rule, send};

const TOP_LEVEL_KEYS: [&str; 2] = ["alerts", "send"];

/// Reads a whole file.
pub(super) fn file(source: &Arc<Source>) -> Result<Rules, Vec<Problem>> {
    let root = read(source, Content::Settings("write at least `alerts:` with one rule in it"))?;
    let mut problems = Problems::default();
    let rules = top_level(&root, &mut problems);
    if problems.is_empty() { Ok(rules) } else { Err(problems.into_vec()) }
}

/// Hides the values of all lines but those of rules, since the settings of receivers are secret. A
/// receiver may have slipped among the rules, so that no line with a URL is shown either.
pub(super) fn without_secrets(problems: Vec<Problem>, source: &Source) -> Vec<Problem> {
    if !source.text.contains("send") && !source.text.contains("://") {
        return problems;
    }
    let mut is_in_rules = false;
    let mut is_public = Vec::new();
    for line in source.text.lines() {
        if line.starts_with(|c: char| !c.is_whitespace() && c != '#') {
            is_in_rules = line.starts_with("alerts:");
        }
        is_in_rules &= !line.trim_start().starts_with("send:");
        is_public.push(is_in_rules && !line.contains("://"));
    }

    let shown = |problem: Problem| match is_public.get(problem.span.line - 1) {
        Some(false) => problem.without_values(&private_lines(source, &is_public)),
        _ => problem,
    };
    problems.into_iter().map(shown).collect()
}

fn private_lines(source: &Source, is_public: &[bool]) -> String {
    let lines = source.text.lines().zip(is_public).filter(|(_, is_public)| !**is_public);
    Vec::from_iter(lines.map(|(line, _)| line)).join("\n")
}

/// Reads a text that has one rule without its name.
pub(super) fn single(name: &str, source: &Arc<Source>) -> Result<Rule, Vec<Problem>> {
    let root = read(source, Content::Settings("write at least `query:`"))?;
    let mut problems = Problems::default();
    let key = Key { text: name.to_owned(), span: root.span.clone() };
    match rule::read(&key, &root, &mut problems) {
        Some(rule) if problems.is_empty() => Ok(rule),
        _ => Err(problems.into_vec()),
    }
}

/// Whether the top level of a file has rules or their receivers.
pub(super) fn has_rules(source: &Arc<Source>) -> bool {
    let Ok(root) = read(source, Content::Value) else { return false };
    let Some(fields) = as_map(&root) else { return false };
    let is_launch_file = fields.get("nodes").is_some();
    !is_launch_file && TOP_LEVEL_KEYS.iter().any(|key| fields.get(key).is_some())
}

/// Looks into a map without reporting any problem.
fn as_map(node: &Node) -> Option<Fields> {
    Problems::default().map(node, "")
}

fn top_level(root: &Node, problems: &mut Problems) -> Rules {
    let mut rules = Rules::none();
    let Some(mut fields) = problems.map(root, "a file of alert rules") else { return rules };

    // Keys that start with `x-` are ignored, so that they can hold anchors.
    fields.entries.retain(|(key, _)| !key.text.starts_with("x-"));
    for (key, _) in &fields.entries {
        if !TOP_LEVEL_KEYS.contains(&key.text.as_str()) {
            let what = format!("a file of alert rules has no key `{}`", key.text);
            problems.add(&key.span, what, suggest::remedy(&key.text, &TOP_LEVEL_KEYS));
        }
    }

    if let Some(node) = fields.get("send") {
        rules.send = send::read(node, problems);
    }

    // A file with only receivers is fine, because a server gets rules from the dashboard, too.
    let names_receivers = fields
        .get("send")
        .and_then(|node| as_map(node))
        .is_some_and(|send| !send.entries.is_empty());
    if let Some(node) = fields.get("alerts") {
        rules.rules = alerts(node, problems);
    } else if !names_receivers {
        problems.add(&fields.span, "the file has no rules", "add `alerts:` with a rule in it");
    }
    rules
}

fn alerts(node: &Node, problems: &mut Problems) -> Vec<Rule> {
    let Some(alerts) = problems.map(node, "`alerts`") else { return Vec::new() };
    if alerts.entries.is_empty() {
        problems.add(&node.span, "there are no rules", "write one: `name: {query: …}`");
    }
    alerts.entries.iter().filter_map(|(key, node)| rule::read(key, node, problems)).collect()
}
