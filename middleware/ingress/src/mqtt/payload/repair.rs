//! Adjusts the tags and fields of an MQTT message where the bus or a recorder would reject its row.

use std::borrow::Cow;
use std::collections::HashSet;

use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_types::line::ScalarRef;

use super::Field;
use super::rows::MAX_NAME_BYTES;

/// A payload may not give a field any of these names.
const RESERVED_NAMES: [&str; 3] = ["", "time", ARRIVAL_FIELD];

/// For the usual few fields, comparing all pairs of names is faster than building a set.
const MAX_FIELDS_TO_COMPARE_IN_PAIRS: usize = 32;

/// Gives the tags of a series one form: sorted, distinct, and without empty values.
pub(super) fn normalize_tags(tags: &mut Vec<(&str, &str)>) {
    tags.retain(|(_, value)| !value.is_empty());
    for (name, _) in tags.iter_mut() {
        if *name == "time" {
            *name = "time_";
        }
    }

    // The sort is stable, so among tags with one name the first counts. Callers rely on that.
    tags.sort_by_key(|(name, _)| *name);
    tags.dedup_by_key(|(name, _)| *name);
}

/// Replaces the NUL characters that CDR cannot carry, and appends `_` to reserved and duplicate
/// names.
pub(super) fn repair_fields(fields: &mut [Field<'_>]) {
    for (name, value) in fields.iter_mut() {
        replace_nul(name);
        if let ScalarRef::Text(text) = value {
            replace_nul(text);
        }
    }

    if fields.len() > MAX_FIELDS_TO_COMPARE_IN_PAIRS || !are_names_valid(fields) {
        rename_invalid(fields);
    }
}

fn replace_nul(text: &mut Cow<'_, str>) {
    if text.contains('\0') {
        *text = text.replace('\0', "\u{fffd}").into();
    }
}

fn is_reserved(name: &str) -> bool {
    RESERVED_NAMES.contains(&name)
}

fn are_names_valid(fields: &[Field<'_>]) -> bool {
    fields.iter().enumerate().all(|(index, (name, _))| {
        !is_reserved(name) && fields[..index].iter().all(|(earlier, _)| earlier != name)
    })
}

fn rename_invalid(fields: &mut [Field<'_>]) {
    let mut taken = HashSet::new();
    for (name, _) in fields {
        // A name that outgrows the limit is left so, and its row fails the validation later.
        while name.len() <= MAX_NAME_BYTES {
            if !is_reserved(name) && taken.insert(name.to_string()) {
                break;
            }
            name.to_mut().push('_');
        }
    }
}
