//! Parses YAML into rules, and collects every diagnostic.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tidewire_query::outline::Outline;
use tidewire_yaml::{Content, Fields, Key, Node, Problem, Problems, Source, read, suggest};

use super::{Language, Missing, Rule, RuleSource, Rules, query, send};
use crate::alert::{Labels, NAME};
use crate::anomalies;
use crate::template::Template;

const KEYS: [&str; 12] = [
    "query",
    "influxql",
    "anomaly",
    "when",
    "for",
    "keep_firing_for",
    "every",
    "by",
    "labels",
    "text",
    "annotations",
    "missing",
];

/// Keys of other alerting tools, and their equivalents here.
const SYNONYMS: [(&str, &str); 9] = [
    ("expr", "query"),
    ("sql", "query"),
    ("condition", "when"),
    ("interval", "every"),
    ("summary", "text"),
    ("description", "text"),
    ("message", "text"),
    ("severity", "labels"),
    ("no_data", "missing"),
];

const QUERY_ONLY_KEYS: [&str; 3] = ["every", "by", "missing"];

/// Maximum length of a rule's name in a sample.
const NAME_BYTES: usize = 63;

const DEFAULT_INTERVAL: Duration = Duration::from_secs(15);

/// Alertmanager delays a notification (`group_wait`), and drops it if the alert resolves first.
const DEFAULT_ANOMALY_KEEP: Duration = Duration::from_secs(60);

/// Reads a whole file.
pub(super) fn file(source: &Arc<Source>) -> Result<Rules, Vec<Problem>> {
    let root = read(source, Content::Settings("write at least `alerts:` with one rule in it"))?;
    let mut problems = Problems::default();
    let rules = top(&root, &mut problems);
    if problems.is_empty() { Ok(rules) } else { Err(problems.into_vec()) }
}

/// Reads a text that has one rule without its name.
pub(super) fn single(name: &str, source: &Arc<Source>) -> Result<Rule, Vec<Problem>> {
    let root = read(source, Content::Settings("write at least `query:`"))?;
    let mut problems = Problems::default();
    match rule(&Key { text: name.to_owned(), span: root.span.clone() }, &root, &mut problems) {
        Some(rule) if problems.is_empty() => Ok(rule),
        _ => Err(problems.into_vec()),
    }
}

/// Whether the top level of a file has rules or their receivers.
pub(super) fn has_rules(source: &Arc<Source>) -> bool {
    let root = read(source, Content::Value);
    let fields = root.ok().and_then(|root| Problems::default().map(&root, "a file"));
    fields.is_some_and(|fields| {
        fields.get("alerts").or(fields.get("send")).is_some() && fields.get("nodes").is_none()
    })
}

fn top(root: &Node, problems: &mut Problems) -> Rules {
    let mut rules = Rules::none();
    let Some(mut fields) = problems.map(root, "a file of alert rules") else { return rules };
    // Keys that start with `x-` are ignored, so that they can hold anchors.
    fields.entries.retain(|(key, _)| !key.text.starts_with("x-"));
    for (key, _) in &fields.entries {
        if !["alerts", "send"].contains(&key.text.as_str()) {
            let what = format!("a file of alert rules has no key `{}`", key.text);
            problems.add(&key.span, what, suggest::remedy(&key.text, &["alerts", "send"]));
        }
    }
    if let Some(node) = fields.get("send") {
        rules.send = send::read(node, problems);
    }
    let names_receivers = fields
        .get("send")
        .and_then(|send| Problems::default().map(send, ""))
        .is_some_and(|send| !send.entries.is_empty());
    match fields.get("alerts").map(|node| (node, problems.map(node, "`alerts`"))) {
        Some((node, Some(alerts))) if alerts.entries.is_empty() => {
            problems.add(&node.span, "there are no rules", "write one: `name: {query: …}`");
        }
        Some((_, alerts)) => {
            let entries = alerts.map(|alerts| alerts.entries).unwrap_or_default();
            rules.rules =
                entries.iter().filter_map(|(key, node)| rule(key, node, problems)).collect();
        }
        // A server gets its rules from the dashboard, too.
        None if names_receivers => {}
        None => {
            problems.add(&fields.span, "the file has no rules", "add `alerts:` with a rule in it")
        }
    }
    rules
}

fn rule(key: &Key, node: &Node, problems: &mut Problems) -> Option<Rule> {
    let name = &key.text;
    if name.is_empty() || name.len() > NAME_BYTES {
        let remedy = format!("give it a name of 1 to {NAME_BYTES} bytes");
        problems.add(&key.span, format!("`{name}` is not a valid alert name"), remedy);
    }
    let what = format!("the alert `{name}`");
    let fields = problems.map(node, &what)?;
    known(&fields, &what, problems);
    let (rule_source, columns) = rule_source(key, &fields, &what, problems)?;
    let columns = columns.as_deref();
    let is_anomaly = matches!(rule_source, RuleSource::Anomalies(_));
    if is_anomaly {
        for (key, _) in
            fields.entries.iter().filter(|(key, _)| QUERY_ONLY_KEYS.contains(&key.text.as_str()))
        {
            let what = format!("`{}` applies only to queries", key.text);
            problems.add(&key.span, what, "remove it: anomalies are processed as they arrive");
        }
    }
    let when = fields.get("when").and_then(|node| {
        let text = problems.scalar(node, "`when`")?.text.clone();
        query::condition(node, &text, is_anomaly, columns, problems);
        Some(text)
    });
    let keep = if is_anomaly { DEFAULT_ANOMALY_KEEP } else { Duration::ZERO };
    let mut duration = |name: &str, usual| {
        let Some(node) = fields.get(name) else { return usual };
        let text = problems.scalar(node, &format!("`{name}`")).map(|scalar| scalar.text.clone());
        let found =
            text.and_then(|text| problems.duration(&text, &node.span, &format!("`{name}`")));
        found.unwrap_or(usual)
    };
    let (pending_for, keep) = (duration("for", Duration::ZERO), duration("keep_firing_for", keep));
    let every = duration("every", DEFAULT_INTERVAL);
    if every.is_zero() {
        let span = fields.get("every").map_or(&key.span, |node| &node.span);
        problems.add(span, "`every` is zero", "write the evaluation interval: `every: 15s`");
    }
    let by = fields.get("by").map(Node::list).unwrap_or_default();
    let by = by.iter().filter_map(|node| {
        let name = problems.scalar(node, "a column")?.text.clone();
        query::column(&node.span, &name, columns, problems);
        Some(name)
    });
    let by = by.collect();
    let labels = labels(&fields, problems);
    // Templates may name labels, too.
    let names: Option<Vec<String>> =
        columns.map(|columns| columns.iter().chain(labels.keys()).cloned().collect());
    let names = names.as_deref();
    Some(Rule {
        name: name.clone(),
        outlines: match &rule_source {
            RuleSource::Query { language: Language::Sql, text } => Outline::of_sql(text),
            RuleSource::Query { language: Language::InfluxQl, text } => Outline::of_influxql(text),
            RuleSource::Anomalies(_) => Vec::new(),
        },
        rule_source,
        when,
        pending_for,
        keep,
        every,
        by,
        labels,
        text: fields.get("text").and_then(|node| template(node, "`text`", names, problems)),
        annotations: annotations(&fields, names, problems),
        missing: fields.get("missing").map(|node| missing(node, problems)).unwrap_or_default(),
    })
}

/// Reports unknown keys.
fn known(fields: &Fields, what: &str, problems: &mut Problems) {
    for (key, _) in &fields.entries {
        let text = key.text.as_str();
        if KEYS.contains(&text) {
            continue;
        }
        let remedy = match SYNONYMS.iter().find(|(other, _)| *other == text) {
            Some((_, "labels")) => format!("write `labels: {{{text}: …}}`"),
            Some((_, ours)) => format!("it is called `{ours}` here"),
            None => suggest::remedy(text, &KEYS),
        };
        problems.add(&key.span, format!("{what} has no key `{text}`"), remedy);
    }
}

/// Reads a rule's source, and its columns if they are known.
fn rule_source(
    key: &Key,
    fields: &Fields,
    what: &str,
    problems: &mut Problems,
) -> Option<(RuleSource, Option<Vec<String>>)> {
    let sources = ["query", "influxql", "anomaly"];
    let mut given = sources.iter().filter_map(|name| fields.entry(name));
    let Some((first, node)) = given.next() else {
        let remedy = "add `query:` with SQL, `influxql:`, or `anomaly:` with a topic of anomalies";
        // An unknown key may be a misspelling of the missing one.
        if fields.entries.iter().all(|(key, _)| KEYS.contains(&key.text.as_str())) {
            problems.add(&key.span, format!("{what} has no query or topic"), remedy);
        }
        return None;
    };
    if let Some((second, _)) = given.next() {
        let what = format!("{what} has both `{}` and `{}`", first.text, second.text);
        problems.add(&second.span, what, "split it into two alerts");
    }
    let text = problems.scalar(node, &format!("`{}`", first.text))?.text.clone();
    Some(match first.text.as_str() {
        "query" => {
            let columns = query::sql(node, &text, problems);
            (RuleSource::Query { language: Language::Sql, text }, columns)
        }
        "influxql" => {
            query::influxql(node, &text, problems);
            (RuleSource::Query { language: Language::InfluxQl, text }, None)
        }
        _ => {
            let columns = anomalies::columns().into_iter().map(|column| column.name).collect();
            (RuleSource::Anomalies(text), Some(columns))
        }
    })
}

fn labels(fields: &Fields, problems: &mut Problems) -> Labels {
    let mut labels = Labels::new();
    for (key, node) in entries(fields, "labels", problems) {
        let is_name = key.text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && key.text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if !is_name || key.text == NAME {
            let what = format!("`{}` is not a valid label name", key.text);
            let remedy = match is_name {
                true => "leave it out: it has the name of the rule",
                false => "use letters, digits and `_`, as Prometheus does",
            };
            problems.add(&key.span, what, remedy);
        }
        if let Some(value) = problems.scalar(&node, "a label") {
            labels.insert(key.text, value.text.clone());
        }
    }
    labels
}

fn annotations(
    fields: &Fields,
    names: Option<&[String]>,
    problems: &mut Problems,
) -> Vec<(String, Template)> {
    let entries = entries(fields, "annotations", problems);
    let text = |(key, node): (Key, Rc<Node>)| {
        Some((key.text, template(&node, "an annotation", names, problems)?))
    };
    entries.into_iter().filter_map(text).collect()
}

fn entries(fields: &Fields, name: &str, problems: &mut Problems) -> Vec<(Key, Rc<Node>)> {
    let found = fields.get(name).and_then(|node| problems.map(node, &format!("`{name}`")));
    found.map(|found| found.entries).unwrap_or_default()
}

/// Reads a template, and checks its placeholders against the known names.
fn template(
    node: &Node,
    what: &str,
    names: Option<&[String]>,
    problems: &mut Problems,
) -> Option<Template> {
    let text = &problems.scalar(node, what)?.text;
    let span = |at: usize| {
        let before = &text[..at];
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        node.place(before.matches('\n').count() + 1, column, 1)
    };
    match Template::parse(text) {
        Ok(template) => {
            for name in template.names() {
                query::column(&span(text.find(name).unwrap_or(0)), name, names, problems);
            }
            Some(template)
        }
        Err(wrong) => {
            problems.add(&span(wrong.at), wrong.what, wrong.remedy);
            None
        }
    }
}

fn missing(node: &Node, problems: &mut Problems) -> Missing {
    let words = [("fire", Missing::Fire), ("ignore", Missing::Ignore), ("series", Missing::Series)];
    let text = problems.scalar(node, "`missing`").map(|scalar| scalar.text.clone());
    let found =
        text.and_then(|text| problems.choice(&text, &node.span, "policy for missing rows", &words));
    found.unwrap_or_default()
}
