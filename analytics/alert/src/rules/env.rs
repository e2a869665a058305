//! Expands `${env:NAME}` and `${env:NAME:-DEFAULT}` in the settings of receivers, so that secrets
//! stay out of the rules file.

use tidewire_yaml::{Node, Problems, Span, Value};

/// Reads a scalar and expands its variables. On a mistake, it adds a problem and returns `None`.
/// `what` names the value in that problem.
pub(super) fn expanded_text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    let mut rest = problems.scalar(node, what)?.text.as_str();
    let mut expanded = String::new();
    while let Some((before, after)) = rest.split_once("${") {
        expanded.push_str(before);
        let Some((reference, after)) = after.split_once('}') else {
            problems.add(&node.span, "`${` without its `}`", "close it: `${env:NAME}`");
            return None;
        };
        expanded.push_str(&resolve(reference, &node.span, problems)?);
        rest = after;
    }
    Some(expanded + rest)
}

/// A scalar with its variables unexpanded, which a message can quote without revealing a secret.
pub(super) fn written_text(node: &Node) -> &str {
    match &node.value {
        Value::Scalar(scalar) => &scalar.text,
        _ => "",
    }
}

/// The value of what stands between `${` and `}`.
fn resolve(reference: &str, span: &Span, problems: &mut Problems) -> Option<String> {
    let Some(variable) = reference.strip_prefix("env:") else {
        problems.add(span, format!("`${{{reference}}}` is undefined here"), "write `${env:NAME}`");
        return None;
    };
    if let Some((variable, default)) = variable.split_once(":-") {
        return Some(std::env::var(variable).unwrap_or_else(|_| default.to_owned()));
    }

    let value = std::env::var(variable).ok();
    if value.is_none() {
        let remedy = format!("set it, or give a default: `${{env:{variable}:-…}}`");
        problems.add(span, format!("the environment has no variable `{variable}`"), remedy);
    }
    value
}
