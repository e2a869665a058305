//! Explains why a text is not well-formed YAML, and what to do about it.
//!
//! The parser's errors have a position and a message, but no kind. They are therefore told apart by
//! their wording, and one that is not recognised gets a general remedy.

use std::sync::Arc;

use saphyr_parser::ScanError;

use crate::problem::Problem;
use crate::source::Source;
use crate::span::Span;
use crate::typography;

/// How deep lists and maps may nest. Walking or dropping a tree recurses once for each level.
pub(crate) const MAX_DEPTH: usize = 64;

pub(crate) fn too_deep(span: Span) -> Problem {
    let what = format!("lists and maps nest deeper than {MAX_DEPTH}");
    Problem::new(span, what, "flatten the file, or include parts of it from others")
}

/// Finds a line that is indented with a tab. The parser's own message for that comes much later.
pub(crate) fn leading_tab(source: &Arc<Source>) -> Option<Problem> {
    // Inside brackets, and so all through JSON, a tab is a blank like others.
    if source.text.trim_start().starts_with(['{', '[']) {
        return None;
    }
    let index =
        source.text.lines().position(|line| line.starts_with('\t') && !line.trim().is_empty())?;
    let span = Span::new(source, index + 1, 1, 1);
    Some(Problem::new(span, "a tab as indentation, which YAML forbids", "indent with spaces"))
}

/// Turns an error of the parser into a problem with a remedy.
pub(crate) fn explain(source: &Arc<Source>, error: &ScanError) -> Problem {
    let span = Span::at_marker(source, error.marker(), 1);
    let message = error.info();
    if message.contains("recursion limit") {
        return too_deep(span);
    }
    // A look-alike of a space or a dash misleads the parser, which may only fail further down.
    if let Some(problem) = typography::first_in_structure(source, span.line) {
        return problem;
    }
    let remedy = remedy(message, &span);
    Problem::new(span, format!("not well-formed YAML: {message}"), remedy)
}

/// The remedies for the most common errors.
fn remedy(message: &str, span: &Span) -> &'static str {
    let up_to_error: String = span.text().chars().take(span.column).collect();
    let is_at_variable = up_to_error.ends_with('$') || up_to_error.ends_with("${");
    // "Flow" is YAML's word for what stands in brackets.
    let is_after_variable_in_brackets = message.contains("flow") && up_to_error.contains("${");

    if is_at_variable || is_after_variable_in_brackets {
        "put quotes around it: inside {…} and […] YAML requires them around `${…}`"
    } else if message.contains("tab") {
        "indent with spaces"
    } else if message.contains("unknown anchor") {
        "`*name` repeats what `&name` marks above it; quote a value that starts with `*`"
    } else if message.contains("mapping values") {
        "quote the value if `: ` belongs to it; else start a new line"
    } else if message.contains("quoted scalar") {
        "close the quote that opens here"
    } else {
        "check indentation, quotes and brackets here and on the line above; quote a value that has \
         `: ` or ` #`, or starts with one of {}[]&*!|>%@"
    }
}
