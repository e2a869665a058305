//! Parses a rules file, collecting every error.

use std::rc::Rc;
use std::sync::Arc;

use tidewire_yaml::{Content, Fields, Node, Problem, Problems, Source, read, suggest};

use crate::bundle::Folder;
use crate::rule::{
    KINDS, Names, ON_FAILURE_NAMES, OnFailure, READ_ONLY_KINDS, Rule, RuleSource, Target,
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

/// Parses a whole file. The files that it references are resolved in `folder`.
pub(crate) fn file(source: &Arc<Source>, folder: &Folder<'_>) -> Result<Vec<Rule>, Vec<Problem>> {
    let root = read(source, Content::Settings("write at least `rules:` with one rule in it"))?;
    let mut problems = Problems::default();
    let rules = top(&root, folder, &mut problems);
    if problems.is_empty() { Ok(rules) } else { Err(problems.into_vec()) }
}

/// Whether the top level of a file has ingest rules.
pub(crate) fn has_rules(source: &Arc<Source>) -> bool {
    let root = read(source, Content::Value);
    let fields = root.ok().and_then(|root| Problems::default().map(&root, "a file"));
    fields.is_some_and(|fields| fields.get("rules").is_some() && fields.get("nodes").is_none())
}

fn top(root: &Node, folder: &Folder<'_>, problems: &mut Problems) -> Vec<Rule> {
    let Some(mut fields) = problems.map(root, "a file of rules") else { return Vec::new() };
    // Keys that start with `x-` are ignored, and can hold YAML anchors.
    fields.entries.retain(|(key, _)| !key.text.starts_with("x-"));
    for (key, _) in fields.entries.iter().filter(|(key, _)| key.text != "rules") {
        let what = format!("a file of rules has no key `{}`", key.text);
        problems.add(&key.span, what, suggest::remedy(&key.text, &["rules"]));
    }
    let items = fields.get("rules").map(Node::list).unwrap_or_default();
    if items.is_empty() && problems.is_empty() {
        let remedy =
            "write `rules:`, and below it `- {table: pump, field: level, range: {min: 0}}`";
        problems.add(&fields.span, "the file has no rules", remedy);
    }
    let mut rules: Vec<Rule> = Vec::new();
    for item in &items {
        let Some(mut rule) = rule(item, folder, problems) else { continue };
        let same = |name: &str| rules.iter().any(|known| known.name == name);
        if same(&rule.name) {
            // Counters need unique rule names.
            let free = (2..).map(|n| format!("{} {n}", rule.name)).find(|name| !same(name));
            rule.name = free.unwrap_or_default();
        }
        rules.push(rule);
    }
    rules
}

fn rule(node: &Rc<Node>, folder: &Folder<'_>, problems: &mut Problems) -> Option<Rule> {
    let fields = problems.map(node, "a rule")?;
    let kinds: Vec<&str> = KINDS.iter().map(|(name, ..)| *name).collect();
    check_keys(&fields, &kinds, problems);
    let mut action =
        KINDS.iter().filter_map(|kind| fields.entry(kind.0).map(|entry| (kind, entry)));
    let Some(((kind, read, of_fields), (_, value))) = action.next() else {
        // An unknown key may be a misspelling of the missing one.
        if fields.entries.iter().all(|(key, _)| COMMON_KEYS.contains(&key.text.as_str())) {
            let remedy = format!("add one of {}", kinds.join(", "));
            problems.add(&node.span, "the rule does nothing", remedy);
        }
        return None;
    };
    if let Some((_, (second, _))) = action.next() {
        let what = format!("the rule has both `{kind}` and `{}`", second.text);
        problems.add(&second.span, what, "split it into two rules: they run in file order");
    }
    let mut names = |key: &str| {
        let items = fields.get(key).map(Node::list).unwrap_or_default();
        let names = items.iter().filter_map(|item| problems.scalar(item, &format!("`{key}`")));
        Names(names.map(|scalar| scalar.text.clone()).collect())
    };
    let (tables, topics, named) = (names("table"), names("topic"), names("field"));
    let of_topic = fields.entry("topic");
    if let Some((key, _)) = of_topic.filter(|_| fields.get("table").is_some()) {
        problems.add(&key.span, "the rule has both `table` and `topic`", "split it into two rules");
    }
    if let Some((_, (key, _))) =
        of_topic.zip(fields.entry(kind)).filter(|_| !READ_ONLY_KINDS.contains(kind))
    {
        let what = format!("`{kind}` changes rows, and samples of topics are recorded as they are");
        let remedy = format!(
            "so their replay is exact: calculate in the query, as in SELECT level * 2 FROM pump; {} can be applied to topics",
            READ_ONLY_KINDS.join(", ")
        );
        problems.add(&key.span, what, remedy);
    }
    if let Some((key, _)) = fields.entry("field").filter(|_| !of_fields) {
        let what = format!("`{kind}` does not apply to a single field");
        problems.add(&key.span, what, "leave out `field`");
    }
    let usual = match *kind {
        "lookup" => OnFailure::Keep,
        _ => OnFailure::Quarantine,
    };
    let on_failure = fields.get("else").map_or(Some(usual), |node| {
        let text = problems.scalar(node, "`else`")?.text.clone();
        let on_failure =
            problems.choice(&text, &node.span, "way to treat what fails", &ON_FAILURE_NAMES)?;
        if of_topic.is_some() && on_failure == OnFailure::Clear {
            let what = "a value cannot be removed from a sample";
            problems.add(&node.span, what, "write `quarantine`, `flag` or `drop`");
        }
        Some(on_failure)
    });
    let name = match fields.get("name") {
        Some(node) => problems.scalar(node, "`name`")?.text.clone(),
        None if named.0.is_empty() => (*kind).to_owned(),
        None => format!("{kind} of {}", named.0.join(", ")),
    };
    let of_topic = of_topic.is_some();
    let action = read(&RuleSource { node: value, fields: named, of_topic, folder }, problems)?;
    let of = if of_topic { Target::Topics(topics) } else { Target::Tables(tables) };
    Some(Rule { name, of, on_failure: on_failure?, action })
}

fn check_keys(fields: &Fields, kinds: &[&str], problems: &mut Problems) {
    let all: Vec<&str> = kinds.iter().chain(&COMMON_KEYS).copied().collect();
    for (key, _) in &fields.entries {
        let text = key.text.as_str();
        if all.contains(&text) {
            continue;
        }
        let remedy = match SYNONYMS.iter().find(|(other, _)| *other == text) {
            Some((_, ours)) => format!("it is called `{ours}` here"),
            None => suggest::remedy(text, &all),
        };
        problems.add(&key.span, format!("a rule has no key `{text}`"), remedy);
    }
}
