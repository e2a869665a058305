//! One YAML or JSON value from a command line, with the source location of each part.
//!
//! The caller works with the value as JSON. If it finds a mistake, it asks for the location by a
//! *path* of keys and indices, such as `pose.position[2]`. The empty path is the whole value.

use std::rc::Rc;
use std::sync::Arc;

use serde_json::Value as Json;
use tidewire_yaml::{Content, Key, Node, Problem, Source, Span, Value, read, typed};

use crate::error::GraphError;

/// A value and the source locations of its parts.
///
/// ```
/// use tidewire_graph::Document;
///
/// let value = Document::parse("VALUE", "{point: p1, list: [1, .nan]}")?;
/// assert_eq!(value.to_json().to_string(), r#"{"point":"p1","list":[1,"NaN"]}"#);
/// assert_eq!(value.place("list[1]").to_string(), "VALUE:1:23");
/// assert_eq!(value.key("", "point").unwrap().column, 2);
/// # Ok::<(), tidewire_graph::GraphError>(())
/// ```
#[derive(Debug)]
pub struct Document {
    root: Rc<Node>,
}

impl Document {
    /// Reads one YAML document, which JSON is, too. `name` stands for it in errors.
    ///
    /// # Errors
    /// [`GraphError::Invalid`] with what is wrong and where.
    pub fn parse(name: &str, text: &str) -> Result<Self, GraphError> {
        let source = Source::new(name, text);
        match read(&source, Content::Value) {
            Ok(root) => Ok(Self { root }),
            Err(problems) => Err(GraphError::Invalid {
                problems: problems
                    .into_iter()
                    .map(|problem| clamp_to_last_line(&source, problem))
                    .collect(),
            }),
        }
    }

    /// The value as JSON. Non-finite numbers become `"NaN"`, `"Infinity"` and `"-Infinity"`.
    pub fn to_json(&self) -> Json {
        to_json(&self.root)
    }

    /// Returns the location of the value at `path`, or else of the nearest value that encloses it.
    pub fn place(&self, path: &str) -> Span {
        let (nearest, _) = self.descend(path);
        nearest.span.clone()
    }

    /// Returns the text of the scalar at `path`, as it is written.
    pub fn text(&self, path: &str) -> Option<&str> {
        let Value::Scalar(scalar) = self.value_at(path)? else { return None };
        Some(&scalar.text)
    }

    /// Returns the location of the key `name` in the map at `path`.
    pub fn key(&self, path: &str, name: &str) -> Option<Span> {
        let (key, _) = map_entry(self.value_at(path)?, name)?;
        Some(key.span.clone())
    }

    fn value_at(&self, path: &str) -> Option<&Value> {
        let (node, rest) = self.descend(path);
        rest.is_empty().then_some(&node.value)
    }

    /// Follows `path` as far as it exists. Returns the node reached and the rest of the path.
    fn descend<'p>(&self, path: &'p str) -> (&Node, &'p str) {
        let mut node = &*self.root;
        let mut rest = path;
        while !rest.is_empty()
            && let Some((child, after_child)) = follow_segment(node, rest)
        {
            node = child;
            rest = after_child;
        }
        (node, rest)
    }
}

/// Follows the first `[index]` or `.name` of `path`. Returns the child and the rest of the path.
fn follow_segment<'n, 'p>(parent: &'n Node, path: &'p str) -> Option<(&'n Node, &'p str)> {
    if let Some(after_bracket) = path.strip_prefix('[') {
        let (index, rest) = after_bracket.split_once(']')?;
        let Value::List(items) = &parent.value else { return None };
        let index: usize = index.parse().ok()?;
        return Some((items.get(index)?, rest));
    }

    let path = path.strip_prefix('.').unwrap_or(path);
    let name_end = path.find(['.', '[']).unwrap_or(path.len());
    let (name, rest) = path.split_at(name_end);
    let (_, child) = map_entry(&parent.value, name)?;
    Some((child, rest))
}

fn map_entry<'n>(map: &'n Value, name: &str) -> Option<&'n (Key, Rc<Node>)> {
    let Value::Map(entries) = map else { return None };
    entries.iter().find(|(key, _)| key.text == name)
}

/// Moves a problem past the last line, such as a missing `}`, to the end of that line.
fn clamp_to_last_line(source: &Arc<Source>, problem: Problem) -> Problem {
    let line_count = source.text.trim_end().lines().count().max(1);
    if problem.span.line <= line_count {
        return problem;
    }

    let last_line = source.text.lines().nth(line_count - 1).unwrap_or_default();
    let end_column = last_line.trim_end().chars().count() + 1;
    Problem { span: Span::new(source, line_count, end_column, 1), ..problem }
}

fn to_json(node: &Node) -> Json {
    match &node.value {
        // Only a scalar without quotes can be something other than a string.
        Value::Scalar(scalar) if scalar.plain => match scalar.text.as_str() {
            ".nan" | ".NaN" | ".NAN" => "NaN".into(),
            ".inf" | "+.inf" | ".Inf" | ".INF" => "Infinity".into(),
            "-.inf" | "-.Inf" | "-.INF" => "-Infinity".into(),
            text => typed(text),
        },
        Value::Scalar(scalar) => scalar.text.clone().into(),
        Value::List(items) => items.iter().map(|item| to_json(item)).collect(),
        Value::Map(entries) => Json::Object(
            entries.iter().map(|(key, value)| (key.text.clone(), to_json(value))).collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_and_yaml_mean_the_same() {
        let text =
            r#"{"a": {"b": [1, -2.5, "x"], "c": null}, "d": 18446744073709551615, "e": true}"#;
        let value = Document::parse("VALUE", text).unwrap();
        assert_eq!(value.to_json(), serde_json::from_str::<Json>(text).unwrap());
        let yaml = "a:\n  b: [1, -2.5, x]\n  c:\nd: 18446744073709551615\ne: true\n";
        assert_eq!(Document::parse("VALUE", yaml).unwrap().to_json(), value.to_json());
    }

    #[test]
    fn every_part_has_its_place() {
        let value = Document::parse("VALUE", "a:\n  b: [10, {c: 20}]\n").unwrap();
        let at = |path: &str| (value.place(path).line, value.place(path).column);
        assert_eq!(at("a.b[0]"), (2, 7));
        assert_eq!(at("a.b[1].c"), (2, 15));
        // A missing value has the location of its parent.
        assert_eq!(at("a.b[1].d"), at("a.b[1]"));
        assert_eq!(value.key("a.b[1]", "c").unwrap().column, 12);
        assert!(value.key("a.b[1]", "d").is_none() && value.key("a.x", "b").is_none());
        assert_eq!(at(""), (1, 1));
    }

    #[test]
    fn typography_is_part_of_a_value() {
        let value = Document::parse("VALUE", "{name: “dock”, gap: 5\u{a0}}").unwrap();
        assert_eq!(value.to_json()["name"], "“dock”");
    }

    #[test]
    fn what_is_not_yaml_is_pointed_at() {
        let error = Document::parse("VALUE", "{a: [1, 2}").unwrap_err();
        assert!(error.to_string().starts_with("VALUE:1:"), "{error}");
        let error = Document::parse("VALUE", "{a: 1").unwrap_err();
        assert!(error.to_string().starts_with("VALUE:1:6: "), "{error}");
    }
}
