//! Errors for unknown names.

use crate::error::QueryError;
use crate::plan::Read;
use crate::plan::input::{self, Input};

/// Rejects a name that is neither a field nor a tag, and grouping by anything but a tag. The first `shown` names are
/// columns; the others appear only in the condition.
pub(super) fn check(
    reads: &[Read],
    shown: usize,
    by: &[String],
    inputs: &[Input<'_>],
) -> Result<(), QueryError> {
    if inputs.is_empty() {
        return Ok(());
    }
    let mut tags = Vec::new();
    inputs.iter().for_each(|input| input.grouping(&mut tags));
    if let Some(name) = by.iter().find(|by| !tags.contains(by)) {
        return Err(unknown("tag", name, &tags, false));
    }
    if let Some((at, read)) = reads.iter().enumerate().find(|(_, read)| read.kind.is_none()) {
        let mut known: Vec<String> = input::fields(inputs).into_keys().collect();
        known.extend(input::tags(inputs));
        return Err(unknown("field or tag", &read.name, &known, at >= shown));
    }
    Ok(())
}

fn unknown(what: &str, name: &str, known: &[String], maybe_text: bool) -> QueryError {
    const MAX_LISTED_NAMES: usize = 24;
    let mut help = match tidewire_text::suggest::nearest(name, known.iter().map(String::as_str)) {
        Some(near) => format!("did you mean `{near}`? there are: "),
        _ if maybe_text => format!("write '{name}' if it is a string; there are: "),
        _ => "there are: ".to_owned(),
    };
    help.push_str(&known[..known.len().min(MAX_LISTED_NAMES)].join(", "));
    if known.len() > MAX_LISTED_NAMES {
        help.push_str(&format!(" and {} more", known.len() - MAX_LISTED_NAMES));
    }
    QueryError::new(format!("there is no {what} `{name}`"), help)
}
