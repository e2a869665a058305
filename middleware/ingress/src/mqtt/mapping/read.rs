//! Reads a mapping file, and reports all its mistakes at once.

use std::collections::HashMap;
use std::path::Path;
use std::rc::Rc;

use jiff::tz::TimeZone;
use tidewire_yaml::{Content, Fields, Node, Problem, Problems, Source, Unreadable, Value};

use super::{
    Layout, ListShape, QualityCodes, QualityRule, SignalMembers, TagMember, USUAL_SIGNALS,
};
use crate::IngressError;
use crate::mqtt::PayloadFormat;
use crate::mqtt::pattern::Pattern;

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

/// `usual` has the values of the keys that an entry leaves out.
pub(super) fn file(path: &Path, usual: &Layout) -> Result<Vec<(Pattern, Layout)>, IngressError> {
    let source = Source::read(path).map_err(|error| match error {
        Unreadable::System(error) => {
            IngressError::system(path.display(), "cannot read the mapping")(error)
        }
        Unreadable::Text(problem) => invalid(&[*problem]),
    })?;
    let root = tidewire_yaml::read(&source, Content::Settings(EMPTY_REMEDY))
        .map_err(|problems| invalid(&problems))?;
    let mut reader = MappingReader::default();
    let entries = reader.entries(&root, usual);
    let problems = reader.problems.into_vec();
    if problems.is_empty() { Ok(entries) } else { Err(invalid(&problems)) }
}

fn invalid(problems: &[Problem]) -> IngressError {
    let shown: Vec<_> = problems.iter().map(Problem::to_string).collect();
    let remedy = format!("correct it here\n{}", shown.join("\n"));
    IngressError::Option { option: "mapping", value: "invalid".to_owned(), remedy }
}

#[derive(Default)]
struct MappingReader {
    problems: Problems,
}

impl MappingReader {
    fn entries(&mut self, root: &Node, usual: &Layout) -> Vec<(Pattern, Layout)> {
        let file = self.problems.fields(root, "a mapping", &["topics"]);
        let nodes = file.and_then(|file| file.get("topics").map(Node::list)).unwrap_or_default();
        if nodes.is_empty() {
            self.problems.add(&root.span, "the mapping has no topics", EMPTY_REMEDY);
        }
        let mut entries = Vec::new();
        for node in nodes {
            let Some(entry) = self.problems.fields(&node, "an entry", ENTRY_KEYS) else { continue };
            let mut layout = self.layout(&entry, usual);
            let Some(pattern) = self.pattern(&entry) else { continue };
            layout.keeps_topic = pattern.has_unnamed_level();
            entries.push((pattern, layout));
        }
        entries
    }

    fn pattern(&mut self, entry: &Fields) -> Option<Pattern> {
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
        Pattern::with_table(table.as_deref(), &levels.text)
            .map_err(|remedy| self.problems.add(&topic.span, "`topic` is not a pattern", remedy))
            .ok()
    }

    fn layout(&mut self, entry: &Fields, usual: &Layout) -> Layout {
        let mut layout = usual.clone();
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
                _ => {}
            }
        }
        layout
    }

    fn tags(&mut self, node: &Rc<Node>) -> Vec<TagMember> {
        let pairs = match node.value {
            Value::Map(_) => self.pairs(node, "`tags`"),
            _ => self.texts(node).into_iter().map(|path| (path.clone(), path)).collect(),
        };
        pairs.into_iter().map(|(tag, path)| TagMember { tag, path }).collect()
    }

    fn zone(&mut self, node: &Node) -> Option<TimeZone> {
        let name = self.text(node)?;
        tidewire_csv::zone(&name).unwrap_or_else(|_| {
            self.problems.add(&node.span, format!("there is no zone `{name}`"), ZONE_REMEDY);
            None
        })
    }

    fn lists(&mut self, node: &Node) -> HashMap<String, ListShape> {
        let entries = self.problems.map(node, "`lists`").into_iter().flat_map(|map| map.entries);
        entries.filter_map(|(path, node)| Some((path.text, self.shape(&node)?))).collect()
    }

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

    fn choice<T: Copy>(&mut self, node: &Node, what: &str, words: &[(&str, T)]) -> Option<T> {
        let text = self.text(node)?;
        self.problems.choice(&text, &node.span, what, words)
    }

    fn pairs(&mut self, node: &Node, what: &str) -> Vec<(String, String)> {
        let entries = self.problems.map(node, what).into_iter().flat_map(|map| map.entries);
        entries.filter_map(|(key, node)| Some((key.text, self.text(&node)?))).collect()
    }

    fn texts(&mut self, node: &Rc<Node>) -> Vec<String> {
        node.list().iter().filter_map(|item| self.text(item)).collect()
    }

    fn text(&mut self, node: &Node) -> Option<String> {
        self.problems.scalar(node, "this").map(|scalar| scalar.text.clone())
    }
}
