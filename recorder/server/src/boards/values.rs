//! Reads single values from the YAML of a board.
//!
//! Each function adds what is wrong to `problems` and returns `None`, so that parsing goes on and
//! finds all errors. `what` names the value in those messages.

use tidewire_yaml::{Node, Problems, Value};

/// Reads one of a fixed set of words.
pub fn one_of(
    node: &Node,
    what: &str,
    words: &[&'static str],
    problems: &mut Problems,
) -> Option<&'static str> {
    let text = text(node, &format!("`{what}`"), problems)?;
    let words: Vec<_> = words.iter().map(|word| (*word, *word)).collect();
    problems.choice(&text, &node.span, what, &words)
}

/// Reads a finite number.
pub fn number(node: &Node, what: &str, problems: &mut Problems) -> Option<f64> {
    let text = text(node, what, problems)?;
    let number = text.parse().ok().filter(|number: &f64| number.is_finite());
    if number.is_none() {
        problems.add(&node.span, format!("`{text}` is not a number"), "write it like 12.5");
    }
    number
}

pub fn text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    // Quoted text is taken as it is, since a tag value may be empty.
    if let Value::Scalar(scalar) = &node.value
        && !scalar.plain
    {
        return Some(scalar.text.clone());
    }
    problems.scalar(node, what).map(|scalar| scalar.text.clone())
}

/// Whether a text can follow a `$` as the name of a variable.
pub fn is_variable_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_')
}
