//! Reads YAML values for the parsers of rules.
//!
//! An invalid value is recorded in `problems`, where `what` describes it, and gives `None` or an
//! empty list.

use std::rc::Rc;

use tidewire_yaml::{Fields, Node, Problems};

pub(crate) fn parse_text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    problems.scalar(node, what).map(|scalar| scalar.text.clone())
}

/// Parses a finite number.
pub(super) fn parse_number(node: &Node, what: &str, problems: &mut Problems) -> Option<f64> {
    let text = &problems.scalar(node, what)?.text;
    match text.trim().parse::<f64>() {
        Ok(number) if number.is_finite() => Some(number),
        _ => {
            let message = format!("{what} must be a number, not `{text}`");
            problems.add(&node.span, message, "write it as 12.5");
            None
        }
    }
}

/// Parses the number of an optional key.
pub(super) fn number_or(
    keys: &Fields,
    key: &str,
    default: f64,
    problems: &mut Problems,
) -> Option<f64> {
    match keys.get(key) {
        Some(node) => parse_number(node, &format!("`{key}`"), problems),
        None => Some(default),
    }
}

/// Parses a map with arbitrary keys into names and values.
pub(super) fn parse_pairs(
    node: &Node,
    what: &str,
    problems: &mut Problems,
) -> Vec<(String, Rc<Node>)> {
    let Some(map) = problems.map(node, what) else { return Vec::new() };
    map.entries.into_iter().map(|(key, node)| (key.text, node)).collect()
}
