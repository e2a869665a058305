//! Parses the YAML of a rules file.
//!
//! This file reads the keys that all rules share. The one key that says what a rule does, such as
//! `range`, goes to the parser of that *kind* of rule. Errors are collected in `problems` and
//! parsing goes on, so that the user sees them all at once; `None` means that a problem has been
//! recorded.

use std::rc::Rc;
use std::sync::Arc;

use tidewire_yaml::{Content, Fields, Node, Problem, Problems, Source, read, suggest};

use crate::bundle::FileResolver;
use crate::rule::yaml::parse_text;
use crate::rule::{
    NamePatterns, ON_FAILURE_NAMES, OnFailure, RULE_KINDS, Rule, RuleKind, RuleSource, RuleTarget,
};

const COMMON_KEYS: [&str; 5] = ["name", "table", "topic", "field", "else"];

/// The names that other tools use, for suggestions.
const SYNONYMS: [(&str, &str); 15] = [
    ("tables", "table"),
    ("measurement", "table"),
    ("topics", "topic"),
    ("fields", "field"),
    ("column", "field"),
    ("on_fail", "else"),
    ("action", "else"),
    ("unit", "convert"),
    ("units", "convert"),
    ("limits", "range"),
    ("calculate", "derive"),
    ("types", "schema"),
    ("enrich", "lookup"),
    ("code", "script"),
    ("rate_of_change", "rate"),
];

/// Parses a whole file. `files` finds the scripts and lookup tables that it refers to.
pub(crate) fn parse_file(
    source: &Arc<Source>,
    files: &FileResolver<'_>,
) -> Result<Vec<Rule>, Vec<Problem>> {
    let root = read(source, Content::Settings("write at least `rules:` with one rule in it"))?;
    let mut problems = Problems::default();
    let rules = parse_rules(&root, files, &mut problems);
    if problems.is_empty() { Ok(rules) } else { Err(problems.into_vec()) }
}

/// Whether the top level of a file has ingest rules.
pub(crate) fn has_rules(source: &Arc<Source>) -> bool {
    let Ok(root) = read(source, Content::Value) else { return false };
    let Some(keys) = Problems::default().map(&root, "a file") else { return false };
    // A file with `nodes` is a launch file.
    keys.get("rules").is_some() && keys.get("nodes").is_none()
}

fn parse_rules(root: &Node, files: &FileResolver<'_>, problems: &mut Problems) -> Vec<Rule> {
    let Some(mut keys) = problems.map(root, "a file of rules") else { return Vec::new() };
    // Keys that start with `x-` are ignored, and can hold YAML anchors.
    keys.entries.retain(|(key, _)| !key.text.starts_with("x-"));
    for (key, _) in keys.entries.iter().filter(|(key, _)| key.text != "rules") {
        let message = format!("a file of rules has no key `{}`", key.text);
        problems.add(&key.span, message, suggest::remedy(&key.text, &["rules"]));
    }

    let items = keys.get("rules").map(Node::list).unwrap_or_default();
    if items.is_empty() && problems.is_empty() {
        let remedy =
            "write `rules:`, and below it `- {table: pump, field: level, range: {min: 0}}`";
        problems.add(&keys.span, "the file has no rules", remedy);
    }

    let mut rules: Vec<Rule> = Vec::new();
    for item in &items {
        let Some(mut rule) = parse_rule(item, files, problems) else { continue };
        rule.name = unique_name(&rule.name, &rules);
        rules.push(rule);
    }
    rules
}

/// Numbers a name that is taken, since counters are reported by the names of their rules.
fn unique_name(wanted: &str, earlier: &[Rule]) -> String {
    let mut name = wanted.to_owned();
    let mut number = 1;
    while earlier.iter().any(|rule| rule.name == name) {
        number += 1;
        name = format!("{wanted} {number}");
    }
    name
}

fn parse_rule(node: &Rc<Node>, files: &FileResolver<'_>, problems: &mut Problems) -> Option<Rule> {
    let keys = problems.map(node, "a rule")?;
    check_keys(&keys, problems);
    let kind = find_kind(node, &keys, problems)?;

    let tables = parse_patterns(&keys, "table", problems);
    let topics = parse_patterns(&keys, "topic", problems);
    let field_patterns = parse_patterns(&keys, "field", problems);
    check_combination(&keys, kind, problems);
    let is_for_topics = keys.get("topic").is_some();

    let on_failure = match keys.get("else") {
        Some(node) => parse_on_failure(node, is_for_topics, problems),
        None if kind.key == "lookup" => Some(OnFailure::Keep),
        None => Some(OnFailure::Quarantine),
    };
    let name = match keys.get("name") {
        Some(node) => parse_text(node, "`name`", problems)?,
        None if field_patterns.is_empty() => kind.key.to_owned(),
        None => format!("{} of {}", kind.key, field_patterns.0.join(", ")),
    };

    let source = RuleSource { node: keys.get(kind.key)?, field_patterns, is_for_topics, files };
    let action = (kind.parse)(&source, problems)?;
    let target =
        if is_for_topics { RuleTarget::Topics(topics) } else { RuleTarget::Tables(tables) };
    Some(Rule { name, target, on_failure: on_failure?, action })
}

/// Finds the kind of a rule, of which it must have exactly one.
fn find_kind(rule: &Node, keys: &Fields, problems: &mut Problems) -> Option<&'static RuleKind> {
    let mut kinds = RULE_KINDS.iter();
    let Some(kind) = kinds.find(|kind| keys.get(kind.key).is_some()) else {
        // An unknown key may be a misspelling of the missing one, and has been reported already.
        if keys.entries.iter().all(|(key, _)| COMMON_KEYS.contains(&key.text.as_str())) {
            let remedy = format!("add one of {}", RULE_KINDS.map(|kind| kind.key).join(", "));
            problems.add(&rule.span, "the rule does nothing", remedy);
        }
        return None;
    };

    if let Some((second, _)) = kinds.find_map(|other| keys.entry(other.key)) {
        let message = format!("the rule has both `{}` and `{}`", kind.key, second.text);
        problems.add(&second.span, message, "split it into two rules: they run in file order");
    }
    Some(kind)
}

/// Parses an optional key with one name or pattern, or a list of them.
fn parse_patterns(keys: &Fields, key: &str, problems: &mut Problems) -> NamePatterns {
    let mut patterns = Vec::new();
    for item in keys.get(key).map(Node::list).unwrap_or_default() {
        patterns.extend(parse_text(&item, &format!("`{key}`"), problems));
    }
    NamePatterns(patterns)
}

/// Reports keys that do not go with each other, or with the kind of the rule.
fn check_combination(keys: &Fields, kind: &RuleKind, problems: &mut Problems) {
    let action = kind.key;
    if let Some((topic_key, _)) = keys.entry("topic") {
        if keys.get("table").is_some() {
            let message = "the rule has both `table` and `topic`";
            problems.add(&topic_key.span, message, "split it into two rules");
        }
        if !kind.supports_topics
            && let Some((action_key, _)) = keys.entry(action)
        {
            let supported = RULE_KINDS.iter().filter(|kind| kind.supports_topics);
            let supported = supported.map(|kind| kind.key).collect::<Vec<_>>().join(", ");
            let message =
                format!("`{action}` changes rows, and samples of topics are recorded as they are");
            let remedy = format!(
                "so their replay is exact: calculate in the query, as in SELECT level * 2 FROM \
                 pump; {supported} can be applied to topics"
            );
            problems.add(&action_key.span, message, remedy);
        }
    }

    if !kind.uses_field
        && let Some((field_key, _)) = keys.entry("field")
    {
        let message = format!("`{action}` does not apply to a single field");
        problems.add(&field_key.span, message, "leave out `field`");
    }
}

fn parse_on_failure(
    node: &Node,
    is_for_topics: bool,
    problems: &mut Problems,
) -> Option<OnFailure> {
    let text = parse_text(node, "`else`", problems)?;
    let on_failure =
        problems.choice(&text, &node.span, "way to treat what fails", &ON_FAILURE_NAMES)?;
    if is_for_topics && on_failure == OnFailure::Clear {
        let message = "a value cannot be removed from a sample";
        problems.add(&node.span, message, "write `quarantine`, `flag` or `drop`");
    }
    Some(on_failure)
}

/// Reports the unknown keys of a rule, each with a suggestion.
fn check_keys(keys: &Fields, problems: &mut Problems) {
    let known_keys: Vec<&str> = RULE_KINDS.iter().map(|kind| kind.key).chain(COMMON_KEYS).collect();
    for (key, _) in &keys.entries {
        let text = key.text.as_str();
        if known_keys.contains(&text) {
            continue;
        }
        let remedy = match SYNONYMS.iter().find(|(synonym, _)| *synonym == text) {
            Some((_, our_name)) => format!("it is called `{our_name}` here"),
            None => suggest::remedy(text, &known_keys),
        };
        problems.add(&key.span, format!("a rule has no key `{text}`"), remedy);
    }
}
