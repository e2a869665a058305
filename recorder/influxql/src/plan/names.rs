//! Rejects the unknown names of a strict `SELECT`, with suggestions. Otherwise they are fields and
//! tags without a value, as in InfluxDB.

use crate::error::QueryError;
use crate::plan::ColumnRead;
use crate::plan::input::{Input, all_fields, all_tags};

/// Rejects a name that is neither a field nor a tag, and grouping by anything but a tag. The first
/// `selected_count` reads belong to columns; the others appear only in the condition.
pub(super) fn reject_unknown(
    reads: &[ColumnRead],
    selected_count: usize,
    group_tags: &[String],
    inputs: &[Input<'_>],
) -> Result<(), QueryError> {
    if inputs.is_empty() {
        return Ok(());
    }

    let mut tags = Vec::new();
    for input in inputs {
        input.collect_stored_tags(&mut tags);
    }
    if let Some(name) = group_tags.iter().find(|tag| !tags.contains(tag)) {
        return Err(unknown_name("tag", name, &tags, false));
    }

    if let Some((index, read)) = reads.iter().enumerate().find(|(_, read)| read.kind.is_none()) {
        let mut known: Vec<String> = all_fields(inputs).into_keys().collect();
        known.extend(all_tags(inputs));
        // In a condition, the name may be a string in the wrong quotes: `host = "a"`.
        let may_be_string = index >= selected_count;
        return Err(unknown_name("field or tag", &read.name, &known, may_be_string));
    }
    Ok(())
}

fn unknown_name(what: &str, name: &str, known: &[String], may_be_string: bool) -> QueryError {
    const MAX_LISTED_NAMES: usize = 24;
    let mut help = match tidewire_text::suggest::nearest(name, known.iter().map(String::as_str)) {
        Some(near) => format!("did you mean `{near}`? there are: "),
        _ if known.is_empty() => "there are none at all".to_owned(),
        _ if may_be_string => format!("write '{name}' if it is a string; there are: "),
        _ => "there are: ".to_owned(),
    };
    help.push_str(&known[..known.len().min(MAX_LISTED_NAMES)].join(", "));
    if known.len() > MAX_LISTED_NAMES {
        help.push_str(&format!(" and {} more", known.len() - MAX_LISTED_NAMES));
    }
    QueryError::new(format!("there is no {what} `{name}`"), help)
}
