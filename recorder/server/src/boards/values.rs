//! Reads the single values of a board.

use tidewire_yaml::{Node, Problems, Value};

pub fn word(
    node: &Node,
    what: &str,
    words: &[&'static str],
    problems: &mut Problems,
) -> Option<&'static str> {
    let text = text(node, &format!("`{what}`"), problems)?;
    let words: Vec<_> = words.iter().map(|word| (*word, *word)).collect();
    problems.choice(&text, &node.span, what, &words)
}

pub fn number(node: &Node, what: &str, problems: &mut Problems) -> Option<f64> {
    let text = text(node, what, problems)?;
    let number = text.parse().ok().filter(|number: &f64| number.is_finite());
    if number.is_none() {
        problems.add(&node.span, format!("`{text}` is not a number"), "write it like 12.5");
    }
    number
}

pub fn text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    // A tag value may be empty.
    if let Value::Scalar(scalar) = &node.value
        && !scalar.plain
    {
        return Some(scalar.text.clone());
    }
    problems.scalar(node, what).map(|scalar| scalar.text.clone())
}
