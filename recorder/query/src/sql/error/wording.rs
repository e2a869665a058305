//! Rewords DataFusion's messages, which are written for its own developers.
//!
//! DataFusion has no types for these errors, so they are recognised by their text. A message that
//! matches nothing here only loses its prefixes, its tail and any debug text of Rust values.

use super::debug_text;
use crate::sql::{decimals, labels};

/// These prefixes name the layer that failed, which means nothing to a user.
const PREFIXES: [&str; 13] = [
    "Error during planning: ",
    "Execution error: ",
    "This feature is not implemented: ",
    "Internal error: ",
    "Assertion failed: ",
    "External error: ",
    "Schema error: ",
    "Arrow error: ",
    "Cast error: ",
    "Compute error: ",
    "Parser error: ",
    "Invalid argument error: ",
    "[return_type] ",
];

/// What follows these is a backtrace, a request for a bug report, or a list of signatures.
const TAILS: [&str; 3] =
    ["\n\nbacktrace", "\nThis issue was likely caused", ". No function matches the given name"];

/// How DataFusion's own complaints about arguments begin. A function that wraps one of DataFusion's
/// passes them on.
const GENERIC_STARTS: [&str; 4] = ["Fail", "Function '", "The function '", "'"];

/// How a message about an expression that is still in the plan when it is to be executed begins.
const LEFT_IN_PLAN: &str = "Physical plan does not support logical expression ";

const CORRELATED_SUBQUERY: &str = "a subquery that refers to the outer query is not supported in this form\n  \
     hint: write it as a join; ASOF JOIN finds the latest row before a time";
const MISPLACED_SUBQUERY: &str = "IN, EXISTS, ANY or ALL with this subquery is not supported here\n  \
     hint: use it as a condition of WHERE without LIMIT in the subquery, or write a join";
const MISPLACED_UNNEST: &str = "unnest is allowed only in SELECT and FROM\n  hint: call it in a subquery, or test an element with x = ANY(list)";
const COMPUTED_LIMIT: &str = "LIMIT and OFFSET take a constant\n  hint: for a computed limit, write QUALIFY row_number() OVER (ORDER BY …) <= …";

const SERIES_ARGUMENTS: &str = "generate_series and range in FROM take constants: integers, or two times and an interval such as INTERVAL '1 day'\n  \
     hint: for computed ends, write SELECT unnest(generate_series(min(time), max(time), INTERVAL '1 day')) FROM …";

/// Our message for each kind of expression that may follow [`LEFT_IN_PLAN`].
const MISPLACED: [(&str, &str); 8] = [
    (
        "WindowFunction",
        "a window function is allowed only in SELECT, QUALIFY and ORDER BY, and not within an aggregate or another window function\n  \
         hint: filter on it with QUALIFY, or compute it in a subquery in FROM",
    ),
    (
        "AggregateFunction",
        "an aggregate is allowed only in SELECT, HAVING, QUALIFY and ORDER BY, and not within another aggregate\n  \
         hint: compute it in a subquery in FROM",
    ),
    ("OuterReferenceColumn", CORRELATED_SUBQUERY),
    ("ScalarSubquery", CORRELATED_SUBQUERY),
    ("InSubquery", MISPLACED_SUBQUERY),
    ("Exists", MISPLACED_SUBQUERY),
    ("SetComparison", MISPLACED_SUBQUERY),
    ("Unnest", MISPLACED_UNNEST),
];

/// The starts of DataFusion's messages, each with the message that replaces the whole.
const REPLACEMENTS: [(&str, &str); 17] = [
    ("Argument #1 must be an INTEGER", SERIES_ARGUMENTS),
    ("Argument #2 must be an INTEGER", SERIES_ARGUMENTS),
    ("Argument #3 must be an INTEGER", SERIES_ARGUMENTS),
    ("Arguments must be literals", SERIES_ARGUMENTS),
    ("First argument must be a date or NULL", SERIES_ARGUMENTS),
    ("Second argument must be a date or NULL", SERIES_ARGUMENTS),
    ("Second argument must be a timestamp or NULL", SERIES_ARGUMENTS),
    ("Third argument must be an interval or NULL", SERIES_ARGUMENTS),
    (
        "Too many columns! The subquery",
        "a subquery that is used as a value, or after IN, ANY or ALL, must have one column\n  \
         hint: for (a, b) IN (SELECT …), write EXISTS or SEMI JOIN",
    ),
    (
        "Cannot create filter_array from non-boolean",
        "FILTER takes a condition\n  hint: compare the value, as in FILTER (WHERE x <> 0)",
    ),
    ("Unsupported LIMIT expression", COMPUTED_LIMIT),
    ("Unsupported OFFSET expression", COMPUTED_LIMIT),
    ("Unnest should be rewritten", MISPLACED_UNNEST),
    (
        "variable [",
        "variables such as @name are not supported\n  hint: write the value, or a parameter such as $name",
    ),
    (
        "compound identifier: [",
        "no column has this name with so many dots\n  hint: DESCRIBE lists the columns",
    ),
    (
        "There is only support Literal types for field",
        "the arguments of a window function after the value must be constants",
    ),
    ("Divide by zero", "Divide by zero\n  hint: x / nullif(y, 0) is NULL where y is 0"),
];

/// The message for the user, with a hint if one is known.
pub(super) fn readable(message: &str) -> String {
    let message = reworded(message);
    match hint(&message) {
        Some(hint) if !message.contains("hint: ") => format!("{message}\n  hint: {hint}"),
        _ => message,
    }
}

fn reworded(message: &str) -> String {
    if let Some(complaint) = own_message_of_function(message) {
        return cleaned(complaint);
    }
    if let Some(reworded) = wrong_arguments(message) {
        return reworded;
    }

    let core = without_boilerplate(message);
    if let Some(expression) = core.strip_prefix(LEFT_IN_PLAN) {
        let known = MISPLACED.iter().find(|(kind, _)| expression.starts_with(kind));
        let unknown = "an expression is not supported in this part of the statement";
        return known.map_or(unknown, |(_, text)| text).to_owned();
    }
    if let Some((_, text)) = REPLACEMENTS.iter().find(|(start, _)| core.starts_with(start)) {
        return (*text).to_owned();
    }

    if let Some(types) = core.strip_prefix("could not cast array of type ")
        && let Some((found, wanted)) = types.split_once(" to ")
    {
        let place = if wanted.contains("Boolean") { "as a condition" } else { "here" };
        return format!("a value of type {} cannot be used {place}", cleaned(found));
    }
    // The explanation of an invalid regular expression stands between two lines of tildes.
    if let Some((_, framed)) = core.split_once("did not compile: Syntax(") {
        let lines = framed.lines().filter(|line| !matches!(line.trim_matches('~'), "" | ")"));
        return lines.collect::<Vec<_>>().join("\n");
    }
    if core.contains("CompiledTooBig(") {
        return "the regular expression is too large\n  hint: use smaller counts in {…}".to_owned();
    }
    // The planner speaks of a wildcard even if there is none.
    if let Some((_, column)) = core.split_once("While expanding wildcard, ") {
        return cleaned(column.split(", currently only").next().unwrap_or(column));
    }
    cleaned(core)
}

/// What a function itself says about its arguments, which DataFusion wraps in a message about the
/// signature. `None` for the generic complaints of DataFusion's functions, which say less than the
/// types of the arguments do.
fn own_message_of_function(message: &str) -> Option<&str> {
    let (_, complaint) = message.split_once("user-defined coercion failed with: ")?;
    let starts_generic =
        GENERIC_STARTS.iter().any(|start| without_boilerplate(complaint).starts_with(start));
    let is_generic = starts_generic || complaint.contains("Internal error");
    if is_generic { None } else { Some(complaint) }
}

/// Words a call that matches no signature of its function.
fn wrong_arguments(message: &str) -> Option<String> {
    let (name, types) = mismatched_call(message)?;
    let reason = without_boilerplate(message);
    let wants_numbers = ["Numeric", "Decimal", "Float"].iter().any(|kind| reason.contains(kind));
    let is_one_string = types.is_some_and(|types| types.contains("Utf8") && !types.contains(", "));
    let hint = if is_one_string && wants_numbers {
        "sum, avg and similar functions take numbers; CAST(column AS DOUBLE) converts strings to numbers".to_owned()
    } else {
        format!(
            "SHOW FUNCTIONS LIKE '{name}' shows how it is called, and DESCRIBE what each column holds"
        )
    };

    let problem = match types {
        None => "does not take these arguments".to_owned(),
        Some("") => "needs arguments".to_owned(),
        Some(types) => format!("does not take the arguments ({})", cleaned(types)),
    };
    Some(format!("{name} {problem}\n  hint: {hint}"))
}

/// The function and the types of its arguments. The planner names both, but the analyser only lists
/// why each signature failed.
fn mismatched_call(message: &str) -> Option<(&str, Option<&str>)> {
    if let Some(call) = between(message, "name and argument types '", ")'. You might need") {
        let (name, types) = call.split_once('(')?;
        return Some((name, Some(types)));
    }
    if let Some(name) = between(message, "to satisfy a call to '", "' function") {
        return Some((name, between(message, "coercion from ", " to the signature")));
    }
    let name = between(message, "Function '", "' failed to match any signature")?;
    Some((name, between(message, "(DataType: ", ").")))
}

fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(before)?;
    Some(rest.split_once(after)?.0)
}

/// Removes the [`PREFIXES`] and [`TAILS`].
fn without_boilerplate(message: &str) -> &str {
    let mut core = message;
    while let Some(rest) = PREFIXES.iter().find_map(|prefix| core.strip_prefix(prefix)) {
        core = rest;
    }
    for tail in TAILS {
        if let Some((before, _)) = core.split_once(tail) {
            core = before;
        }
    }
    core
}

fn cleaned(message: &str) -> String {
    labels::without_literal_types(&debug_text::remove(without_boilerplate(message)))
}

fn hint(message: &str) -> Option<&'static str> {
    if message.contains("Arithmetic overflow") {
        Some(decimals::CAST_HINT)
    } else if message.contains("Timestamp(") && message.contains("Int64") {
        Some("write a time as '2026-01-31T12:00:00Z'")
    } else if message.contains("error parsing time") || message.contains("Error parsing timestamp")
    {
        Some("write a complete time: '2026-01-31 12:00:00'")
    } else {
        None
    }
}
