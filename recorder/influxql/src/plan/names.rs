//! Names that nothing has.

use crate::error::QueryError;
use crate::plan::Read;
use crate::plan::input::{self, Input};

/// Refuses a name that is neither a field nor a tag, and a group by anything but a tag. The first
/// `shown` names are columns, the others stand in the condition alone.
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
    const SHOWN: usize = 24;
    let mut help = match tidewire_text::suggest::nearest(name, known.iter().map(String::as_str)) {
        Some(near) => format!("did you mean `{near}`? there are: "),
        _ if maybe_text => format!("write '{name}' if it is a text; there are: "),
        _ => "there are: ".to_owned(),
    };
    help.push_str(&known[..known.len().min(SHOWN)].join(", "));
    if known.len() > SHOWN {
        help.push_str(&format!(" and {} more", known.len() - SHOWN));
    }
    QueryError::new(format!("there is no {what} `{name}`"), help)
}
