//! Reads the YAML file of `--mapping`, and reports all its mistakes at once.
//!
//! The file has a list `topics`. Each entry is a topic pattern with the layout of its payloads, and
//! `docs/reference/mqtt.md` explains the keys.

use std::collections::HashMap;
use std::path::Path;
use std::rc::Rc;

use jiff::tz::TimeZone;
use tidewire_yaml::{Content, Fields, Node, Problem, Problems, Source, Unreadable, Value};

use super::{
    ListShape, MappingEntry, PayloadLayout, QualityCodes, QualityRule, SignalMembers, TagMember,
    USUAL_SIGNALS,
};
use crate::IngressError;
use crate::mqtt::PayloadFormat;
use crate::mqtt::pattern::TopicPattern;

pub(super) const ZONE_REMEDY: &str =
    "give a name such as Europe/Berlin, or an offset such as +01:00";

const EMPTY_REMEDY: &str = "write `topics:`, and below it entries such as `- topic: plant/{site}`";

const ENTRY_KEYS: &[&str] = &[
    "topic",
    "table",
    "payload",
    "tags",
    "time",
    "zone",
    "lists",
    "quality",
    "names",
    "unwrap",
    "same_time",
];

const FORMATS: &[(&str, PayloadFormat)] = &[
    ("json", PayloadFormat::Json),
    ("value", PayloadFormat::Value),
    ("line", PayloadFormat::Line),
    ("sparkplug", PayloadFormat::Sparkplug),
];

/// Reads the entries of a file. `default_layout` has the values of the keys that one leaves out.
pub(super) fn read_entries(
    path: &Path,
    default_layout: &PayloadLayout,
) -> Result<Vec<MappingEntry>, IngressError> {
    let source = Source::read(path).map_err(|error| match error {
        Unreadable::System(error) => {
            IngressError::system(path.display(), "cannot read the mapping")(error)
        }
        Unreadable::Text(problem) => invalid_mapping(&[*problem]),
    })?;
    let root = tidewire_yaml::read(&source, Content::Settings(EMPTY_REMEDY))
        .map_err(|problems| invalid_mapping(&problems))?;

    let mut reader = MappingReader::default();
    let entries = reader.entries(&root, default_layout);
    let problems = reader.problems.into_vec();
    if problems.is_empty() { Ok(entries) } else { Err(invalid_mapping(&problems)) }
}

fn invalid_mapping(problems: &[Problem]) -> IngressError {
    let shown: Vec<_> = problems.iter().map(Problem::to_string).collect();
    let remedy = format!("correct it here\n{}", shown.join("\n"));
    IngressError::invalid_option("mapping", "invalid", remedy)
}

/// Each method reads one kind of node. On a mistake it notes the problem and returns nothing or a
/// stand-in, so that reading goes on.
#[derive(Default)]
struct MappingReader {
    problems: Problems,
}

impl MappingReader {
    fn entries(&mut self, root: &Node, default_layout: &PayloadLayout) -> Vec<MappingEntry> {
        let file = self.problems.fields(root, "a mapping", &["topics"]);
        let nodes = file.and_then(|file| file.get("topics").map(Node::list)).unwrap_or_default();
        if nodes.is_empty() {
            self.problems.add(&root.span, "the mapping has no topics", EMPTY_REMEDY);
        }

        let mut entries = Vec::new();
        for node in nodes {
            let Some(entry) = self.problems.fields(&node, "an entry", ENTRY_KEYS) else { continue };

            // The layout is read first, so that its mistakes are reported even if the pattern has
            // one.
            let mut layout = self.layout(&entry, default_layout);
            let Some(pattern) = self.pattern(&entry) else { continue };
            layout.keeps_topic = pattern.has_unnamed_level();
            entries.push(MappingEntry { pattern, layout });
        }
        entries
    }

    fn pattern(&mut self, entry: &Fields) -> Option<TopicPattern> {
        let Some(topic) = entry.get("topic") else {
            self.problems.add(&entry.span, "the entry has no `topic`", "add `topic: plant/{site}`");
            return None;
        };
        let Value::Scalar(levels) = &topic.value else {
            let remedy = "give one pattern, in quotes if it begins with `{` or `#`";
            self.problems.add(&topic.span, "`topic` is not a pattern", remedy);
            return None;
        };

        let table = entry.get("table").and_then(|node| self.text(node));
        match TopicPattern::with_table(table.as_deref(), &levels.text) {
            Ok(pattern) => Some(pattern),
            Err(error) => {
                self.problems.add(&topic.span, "`topic` is not a pattern", error.to_string());
                None
            }
        }
    }

    fn layout(&mut self, entry: &Fields, default_layout: &PayloadLayout) -> PayloadLayout {
        let mut layout = default_layout.clone();
        for (key, node) in &entry.entries {
            match key.text.as_str() {
                "payload" => layout.payload = self.choice(node, "format", FORMATS),
                "tags" => layout.tags = self.tags(node),
                "time" => layout.time = Some(self.texts(node)),
                "zone" => layout.zone = self.zone(node),
                "lists" => layout.lists = self.lists(node),
                "quality" => layout.quality = self.quality(node).unwrap_or_default(),
                "names" => layout.names = self.pairs(node, "`names`").into_iter().collect(),
                "unwrap" => layout.unwrap = self.texts(node),
                "same_time" => {
                    let words = [("keep", false), ("replace", true)];
                    layout.replaces_same_time = self.choice(node, "choice", &words) == Some(true);
                }
                // `topic` and `table` belong to the pattern, and unknown keys have been reported.
                _ => {}
            }
        }
        layout
    }

    /// Reads a map from tags to paths, or a list of paths that are also the names of their tags.
    fn tags(&mut self, node: &Rc<Node>) -> Vec<TagMember> {
        if let Value::Map(_) = node.value {
            let pairs = self.pairs(node, "`tags`");
            return pairs.into_iter().map(|(tag, path)| TagMember { tag, path }).collect();
        }
        self.texts(node).into_iter().map(TagMember::named_after).collect()
    }

    fn zone(&mut self, node: &Node) -> Option<TimeZone> {
        let name = self.text(node)?;
        let Ok(zone) = tidewire_csv::zone(&name) else {
            self.problems.add(&node.span, format!("there is no zone `{name}`"), ZONE_REMEDY);
            return None;
        };
        zone
    }

    fn lists(&mut self, node: &Node) -> HashMap<String, ListShape> {
        let mut shapes = HashMap::new();
        let Some(map) = self.problems.map(node, "`lists`") else { return shapes };
        for (path, value) in map.entries {
            if let Some(shape) = self.shape(&value) {
                shapes.insert(path.text, shape);
            }
        }
        shapes
    }

    /// Reads what a list becomes: a word, or `{name: PATH, value: PATH}` for signals.
    fn shape(&mut self, node: &Node) -> Option<ListShape> {
        if let Value::Map(_) = node.value {
            let members = self.problems.fields(node, "a list of signals", &["name", "value"])?;
            return Some(ListShape::Signals(SignalMembers {
                name: members.get("name").and_then(|node| self.text(node)),
                value: members.get("value").and_then(|node| self.text(node)),
            }));
        }

        let shapes = [
            ("signals", &USUAL_SIGNALS),
            ("rows", &ListShape::Rows),
            ("fields", &ListShape::Fields),
            ("skip", &ListShape::Skip),
        ];
        self.choice(node, "kind of list", &shapes).cloned()
    }

    /// Reads `none`, the members with the quality, or `{member: …, good: …, uncertain: …}`.
    fn quality(&mut self, node: &Rc<Node>) -> Option<QualityRule> {
        if !matches!(node.value, Value::Map(_)) {
            let members = self.texts(node);
            if members == ["none"] {
                return Some(QualityRule::Ignore);
            }
            return Some(QualityRule::Given(QualityCodes { members, ..QualityCodes::default() }));
        }

        let keys = ["member", "good", "uncertain"];
        let given = self.problems.fields(node, "`quality`", &keys)?;
        let [members, good, uncertain] =
            keys.map(|key| given.get(key).map(|node| self.texts(node)).unwrap_or_default());
        if members.is_empty() || good.is_empty() {
            let remedy = "write `{member: q, good: [192]}`, or only `quality: q`";
            self.problems.add(&node.span, "`quality` needs `member` and `good`", remedy);
        }
        Some(QualityRule::Given(QualityCodes { members, good, uncertain }))
    }

    /// Reads one of `words`, and returns what it stands for.
    fn choice<T: Copy>(&mut self, node: &Node, what: &str, words: &[(&str, T)]) -> Option<T> {
        let text = self.text(node)?;
        self.problems.choice(&text, &node.span, what, words)
    }

    /// Reads a map of scalars. `what` names it in a problem.
    fn pairs(&mut self, node: &Node, what: &str) -> Vec<(String, String)> {
        let mut pairs = Vec::new();
        let Some(map) = self.problems.map(node, what) else { return pairs };
        for (key, value) in map.entries {
            if let Some(text) = self.text(&value) {
                pairs.push((key.text, text));
            }
        }
        pairs
    }

    /// Reads a list of scalars, or a single one.
    fn texts(&mut self, node: &Rc<Node>) -> Vec<String> {
        node.list().iter().filter_map(|item| self.text(item)).collect()
    }

    fn text(&mut self, node: &Node) -> Option<String> {
        self.problems.scalar(node, "this").map(|scalar| scalar.text.clone())
    }
}
