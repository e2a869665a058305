//! From YAML to rules, collecting every problem on the way.

use std::rc::Rc;
use std::sync::Arc;

use tidewire_yaml::{Content, Fields, Node, Problem, Problems, Source, read, suggest};

use crate::bundle::Folder;
use crate::rule::{FAILS, Fails, Given, KINDS, LOOKS, Names, Of, Rule};

/// Keys that every rule may have.
const COMMON: [&str; 5] = ["name", "table", "topic", "field", "else"];

/// What other programs call things.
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

/// Reads a whole file. Files that it names are looked for in a folder.
pub(crate) fn file(source: &Arc<Source>, folder: &Folder<'_>) -> Result<Vec<Rule>, Vec<Problem>> {
    let root = read(source, Content::Settings("write at least `rules:` with one rule in it"))?;
    let mut problems = Problems::default();
    let rules = top(&root, folder, &mut problems);
    if problems.is_empty() { Ok(rules) } else { Err(problems.into_vec()) }
}

/// Whether the top of a file has rules for rows.
pub(crate) fn has_rules(source: &Arc<Source>) -> bool {
    let root = read(source, Content::Value);
    let fields = root.ok().and_then(|root| Problems::default().map(&root, "a file"));
    fields.is_some_and(|fields| fields.get("rules").is_some() && fields.get("nodes").is_none())
}

fn top(root: &Node, folder: &Folder<'_>, problems: &mut Problems) -> Vec<Rule> {
    let Some(mut fields) = problems.map(root, "a file of rules") else { return Vec::new() };
    // Keys that start with `x-` are free, to hang anchors on.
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
            // Those who count want to tell them apart.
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
    known(&fields, &kinds, problems);
    let mut does = KINDS.iter().filter_map(|kind| fields.entry(kind.0).map(|entry| (kind, entry)));
    let Some(((kind, read, of_fields), (_, value))) = does.next() else {
        // An unknown key may well be what is missing.
        if fields.entries.iter().all(|(key, _)| COMMON.contains(&key.text.as_str())) {
            let remedy = format!("add one of {}", kinds.join(", "));
            problems.add(&node.span, "the rule does nothing", remedy);
        }
        return None;
    };
    if let Some((_, (second, _))) = does.next() {
        let what = format!("the rule has both `{kind}` and `{}`", second.text);
        problems.add(
            &second.span,
            what,
            "make two rules of it: they work in the order of the file",
        );
    }
    let mut names = |key: &str| {
        let items = fields.get(key).map(Node::list).unwrap_or_default();
        let names = items.iter().filter_map(|item| problems.scalar(item, &format!("`{key}`")));
        Names(names.map(|scalar| scalar.text.clone()).collect())
    };
    let (tables, topics, named) = (names("table"), names("topic"), names("field"));
    let of_topic = fields.entry("topic");
    if let Some((key, _)) = of_topic.filter(|_| fields.get("table").is_some()) {
        problems.add(&key.span, "the rule has both `table` and `topic`", "make two rules of it");
    }
    if let Some((_, (key, _))) = of_topic.zip(fields.entry(kind)).filter(|_| !LOOKS.contains(kind))
    {
        let what = format!("`{kind}` changes rows, and samples of topics are recorded as they are");
        let remedy = format!(
            "so their replay is exact: calculate when you ask, as in SELECT level * 2 FROM pump; {} can look at topics",
            LOOKS.join(", ")
        );
        problems.add(&key.span, what, remedy);
    }
    if let Some((key, _)) = fields.entry("field").filter(|_| !of_fields) {
        let what = format!("`{kind}` looks at no single field");
        problems.add(&key.span, what, "leave out `field`");
    }
    let usual = match *kind {
        "lookup" => Fails::Keep,
        _ => Fails::Quarantine,
    };
    let fails = fields.get("else").map_or(Some(usual), |node| {
        let text = problems.scalar(node, "`else`")?.text.clone();
        let fails = problems.choice(&text, &node.span, "way to treat what fails", &FAILS)?;
        if of_topic.is_some() && fails == Fails::Clear {
            let what = "no value can be taken out of a sample";
            problems.add(&node.span, what, "write `quarantine`, `flag` or `drop`");
        }
        Some(fails)
    });
    let name = match fields.get("name") {
        Some(node) => problems.scalar(node, "`name`")?.text.clone(),
        None if named.0.is_empty() => (*kind).to_owned(),
        None => format!("{kind} of {}", named.0.join(", ")),
    };
    let of_topic = of_topic.is_some();
    let does = read(&Given { node: value, fields: named, of_topic, folder }, problems)?;
    let of = if of_topic { Of::Topics(topics) } else { Of::Tables(tables) };
    Some(Rule { name, of, fails: fails?, does })
}

/// Names keys that rules do not have.
fn known(fields: &Fields, kinds: &[&str], problems: &mut Problems) {
    let all: Vec<&str> = kinds.iter().chain(&COMMON).copied().collect();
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
