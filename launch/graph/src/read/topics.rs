//! Works out which topics a built-in node reads and writes, for diagrams and checks.
//!
//! The schema of a kind has *hints*: fixed topic names, or parameters whose values are topic names.

use serde_json::{Map, Value as Json};
use tidewire_text::pattern::has_wildcard;

use super::reader::NodeTopics;
use crate::graph::Node;
use crate::schema::{KindSchema, TopicHint};

/// Returns the topics of a kind with these parameters, before remaps and the namespace apply.
pub(super) fn topics_of_kind(kind: &KindSchema, params: &Map<String, Json>) -> NodeTopics {
    let mut hints = kind.reads.iter().chain(&kind.writes);
    let has_explicit_topics =
        hints.any(|hint| matches!(hint, TopicHint::Param(param) if params.contains_key(*param)));
    NodeTopics {
        reads: expand_hints(&kind.reads, params, has_explicit_topics),
        writes: expand_hints(&kind.writes, params, has_explicit_topics),
    }
}

fn expand_hints(
    hints: &[TopicHint],
    params: &Map<String, Json>,
    has_explicit_topics: bool,
) -> Vec<String> {
    let names = hints.iter().flat_map(|hint| match *hint {
        TopicHint::Named(name) => vec![name],
        TopicHint::Param(param) => names_in_param(params, param).unwrap_or_default(),
        // A kind has all topics by default only as long as no parameter names some.
        TopicHint::ParamOr(param, "*") if has_explicit_topics => {
            names_in_param(params, param).unwrap_or_default()
        }
        TopicHint::ParamOr(param, default) => {
            names_in_param(params, param).unwrap_or_else(|| vec![default])
        }
    });
    names.map(str::to_owned).collect()
}

/// Returns the name or the names in a parameter. An empty list counts as no value.
fn names_in_param<'p>(params: &'p Map<String, Json>, param: &str) -> Option<Vec<&'p str>> {
    match params.get(param)? {
        Json::String(name) => Some(vec![name]),
        Json::Array(items) if !items.is_empty() => {
            Some(items.iter().filter_map(Json::as_str).collect())
        }
        _ => None,
    }
}

/// Applies the node's remaps and namespace to topic names. Patterns stay as they are.
pub(super) fn names_on_bus(node: &Node, names: &[String]) -> Vec<String> {
    names
        .iter()
        .map(|name| if has_wildcard(name) { name.clone() } else { node.topic(name) })
        .collect()
}
