//! Reads one rule of a rules file.
//!
//! Each reader adds its mistakes to `problems` and goes on with a default, so that a user sees all
//! of them at once. `what` names the thing being read in those messages. `columns` are those of the
//! rule's result, or `None` if only running the query would tell; names are then not checked.

use std::rc::Rc;
use std::time::Duration;

use tidewire_query::outline::Outline;
use tidewire_yaml::{Fields, Key, Node, Problems, Span, suggest};

use super::{MissingPolicy, QueryLanguage, Rule, RuleSource, query};
use crate::alert::{Labels, NAME_LABEL};
use crate::anomalies;
use crate::template::Template;

const KEYS: [&str; 14] = [
    "query",
    "influxql",
    "anomaly",
    "when",
    "resolve_when",
    "for",
    "keep_firing_for",
    "remind_every",
    "every",
    "by",
    "labels",
    "text",
    "annotations",
    "missing",
];

/// Keys of other alerting tools, and their equivalents here.
const SYNONYMS: [(&str, &str); 12] = [
    ("expr", "query"),
    ("sql", "query"),
    ("condition", "when"),
    ("interval", "every"),
    ("summary", "text"),
    ("description", "text"),
    ("message", "text"),
    ("severity", "labels"),
    ("no_data", "missing"),
    ("repeat_interval", "remind_every"),
    ("hysteresis", "resolve_when"),
    ("recovery_threshold", "resolve_when"),
];

const QUERY_ONLY_KEYS: [&str; 4] = ["every", "by", "missing", "resolve_when"];

/// Maximum length of a rule's name in a sample.
const NAME_BYTES: usize = 63;

const DEFAULT_INTERVAL: Duration = Duration::from_secs(15);

/// The alert of an anomaly fires for this much longer, because Alertmanager delays a notification
/// (`group_wait`), and drops it if the alert resolves first.
const DEFAULT_ANOMALY_KEEP: Duration = Duration::from_secs(60);

/// Reads the rule that `key` names. `None` if it is no map, or has neither a query nor a topic.
pub(super) fn read(key: &Key, node: &Node, problems: &mut Problems) -> Option<Rule> {
    let name = &key.text;
    if name.is_empty() || name.len() > NAME_BYTES {
        let remedy = format!("give it a name of 1 to {NAME_BYTES} bytes");
        problems.add(&key.span, format!("`{name}` is not a valid alert name"), remedy);
    }
    let what = format!("the alert `{name}`");
    let fields = problems.map(node, &what)?;
    report_unknown_keys(&fields, &what, problems);

    let (rule_source, columns) = rule_source(key, &fields, &what, problems)?;
    let columns = columns.as_deref();
    let is_anomaly = matches!(rule_source, RuleSource::Anomalies(_));
    if is_anomaly {
        report_query_only_keys(&fields, problems);
    }
    let when = condition(&fields, "when", is_anomaly, columns, problems);
    let resolve_when = condition(&fields, "resolve_when", is_anomaly, columns, problems);
    if let (None, Some((key, _))) = (&when, fields.entry("resolve_when")) {
        let remedy = "move the limit from the query into `when`, so that recovered rows are seen";
        problems.add(&key.span, "`resolve_when` needs `when`", remedy);
    }

    let default_keep = if is_anomaly { DEFAULT_ANOMALY_KEEP } else { Duration::ZERO };
    let pending_for = duration(&fields, "for", problems).unwrap_or(Duration::ZERO);
    let keep_firing_for = duration(&fields, "keep_firing_for", problems).unwrap_or(default_keep);
    let every = interval(&fields, "every", "15s", problems).unwrap_or(DEFAULT_INTERVAL);
    let remind_every = interval(&fields, "remind_every", "4h", problems);

    let by = label_columns(&fields, columns, problems);
    let labels = labels(&fields, problems);

    // Templates may name labels, too.
    let names: Option<Vec<String>> =
        columns.map(|columns| columns.iter().chain(labels.keys()).cloned().collect());
    let names = names.as_deref();
    Some(Rule {
        name: name.clone(),
        outlines: outlines(&rule_source),
        rule_source,
        when,
        resolve_when,
        remind_every,
        pending_for,
        keep_firing_for,
        every,
        by,
        labels,
        text: fields.get("text").and_then(|node| template(node, "`text`", names, problems)),
        annotations: annotations(&fields, names, problems),
        missing: missing(&fields, problems).unwrap_or_default(),
    })
}

fn report_query_only_keys(fields: &Fields, problems: &mut Problems) {
    for (key, _) in &fields.entries {
        if QUERY_ONLY_KEYS.contains(&key.text.as_str()) {
            let what = format!("`{}` applies only to queries", key.text);
            problems.add(&key.span, what, "remove it: anomalies are processed as they arrive");
        }
    }
}

fn report_unknown_keys(fields: &Fields, what: &str, problems: &mut Problems) {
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
            let columns = query::check_sql(node, &text, problems);
            (RuleSource::Query { language: QueryLanguage::Sql, text }, columns)
        }
        "influxql" => {
            query::check_influxql(node, &text, problems);
            (RuleSource::Query { language: QueryLanguage::InfluxQl, text }, None)
        }
        _ => {
            let columns = anomalies::columns().into_iter().map(|column| column.name).collect();
            (RuleSource::Anomalies(text), Some(columns))
        }
    })
}

/// What a query reads of each table, as far as its text tells.
fn outlines(source: &RuleSource) -> Vec<Outline> {
    match source {
        RuleSource::Query { language: QueryLanguage::Sql, text } => Outline::of_sql(text),
        RuleSource::Query { language: QueryLanguage::InfluxQl, text } => Outline::of_influxql(text),
        RuleSource::Anomalies(_) => Vec::new(),
    }
}

fn condition(
    fields: &Fields,
    name: &str,
    is_anomaly: bool,
    columns: Option<&[String]>,
    problems: &mut Problems,
) -> Option<String> {
    let node = fields.get(name)?;
    let text = problems.scalar(node, &format!("`{name}`"))?.text.clone();
    query::check_condition(node, &text, is_anomaly, columns, problems);
    Some(text)
}

fn duration(fields: &Fields, name: &str, problems: &mut Problems) -> Option<Duration> {
    let node = fields.get(name)?;
    let what = format!("`{name}`");
    let text = &problems.scalar(node, &what)?.text;
    problems.duration(text, &node.span, &what)
}

fn interval(
    fields: &Fields,
    name: &str,
    example: &str,
    problems: &mut Problems,
) -> Option<Duration> {
    let node = fields.get(name)?;
    let interval = duration(fields, name, problems)?;
    if interval.is_zero() {
        let remedy = format!("write an interval: `{name}: {example}`");
        problems.add(&node.span, format!("`{name}` is zero"), remedy);
    }
    Some(interval)
}

fn label_columns(
    fields: &Fields,
    columns: Option<&[String]>,
    problems: &mut Problems,
) -> Vec<String> {
    let Some(by) = fields.get("by") else { return Vec::new() };
    let mut names = Vec::new();
    for node in by.list().iter() {
        if let Some(name) = problems.scalar(node, "a column") {
            query::check_column(&node.span, &name.text, columns, problems);
            names.push(name.text.clone());
        }
    }
    names
}

fn labels(fields: &Fields, problems: &mut Problems) -> Labels {
    let mut labels = Labels::new();
    for (key, node) in entries(fields, "labels", problems) {
        let is_name = key.text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && key.text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if !is_name || key.text == NAME_LABEL {
            let what = format!("`{}` is not a valid label name", key.text);
            let remedy = if is_name {
                "leave it out: it has the name of the rule"
            } else {
                "use letters, digits and `_`, as Prometheus does"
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
    let mut annotations = Vec::new();
    for (key, node) in entries(fields, "annotations", problems) {
        if let Some(template) = template(&node, "an annotation", names, problems) {
            annotations.push((key.text, template));
        }
    }
    annotations
}

/// The entries of the map under the key `name`, if there is one.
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
    match Template::parse(text) {
        Ok(template) => {
            for name in template.names() {
                let span = span_at(node, text, text.find(name).unwrap_or(0));
                query::check_column(&span, name, names, problems);
            }
            Some(template)
        }
        Err(error) => {
            problems.add(&span_at(node, text, error.offset), error.what, error.remedy);
            None
        }
    }
}

/// The place in the file of the character at a byte offset in the node's `text`.
fn span_at(node: &Node, text: &str, offset: usize) -> Span {
    let before = &text[..offset];
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
    node.place(line, column, 1)
}

fn missing(fields: &Fields, problems: &mut Problems) -> Option<MissingPolicy> {
    let node = fields.get("missing")?;
    let text = &problems.scalar(node, "`missing`")?.text;
    let words = [
        ("fire", MissingPolicy::Fire),
        ("ignore", MissingPolicy::Ignore),
        ("series", MissingPolicy::Series),
    ];
    problems.choice(text, &node.span, "policy for missing rows", &words)
}
