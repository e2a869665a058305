//! Finds the names and texts of a copied table that do not read as they do in InfluxDB.
//!
//! InfluxDB stores any bytes, but its JSON is UTF-8. A text is *garbled* if it has U+FFFD, which
//! may stand for other bytes. Tags and fields are looked up in the recording, since a repeated copy
//! fetches no rows.

use std::collections::HashSet;

use tidewire_store::TableView;

use super::Compared;
use super::response::{ResponseCell, ResponseSeries};

pub const RECODE_HINT: &str =
    "export with `influx_inspect export`, convert that file with `iconv`, and import it";

pub fn is_garbled(text: &str) -> bool {
    text.contains(char::REPLACEMENT_CHARACTER)
}

pub fn has_garbled_strings(series: &ResponseSeries<'_>) -> bool {
    series.values.iter().flatten().filter_map(ResponseCell::text).any(is_garbled)
}

pub fn has_garbled_tags(view: &TableView) -> bool {
    let series = view.series_in(&(i64::MIN..=i64::MAX));
    let all_series = view.all_series();
    all_series.tags().enumerate().any(|(tag, name)| {
        is_garbled(name) || series.iter().any(|number| is_garbled(all_series.value(*number, tag)))
    })
}

/// Reports what InfluxDB lists, but does not find under the garbled name that it has sent. Both
/// sides then have no values, which must not pass as equal.
pub fn unreachable_name_error(measurement: &str, fields: &[Compared]) -> Option<String> {
    let is_empty = |field: &Compared| field.source.count == 0;
    let name = if is_garbled(measurement) && fields.iter().all(is_empty) {
        measurement
    } else {
        &fields.iter().find(|field| is_garbled(&field.name) && is_empty(field))?.name
    };
    Some(format!(
        "`{name}` is not copied, since its name is not UTF-8 and no query can ask for it: \
         {RECODE_HINT}"
    ))
}

/// Returns a note for each field that has another name in SQL, which numbers a name that a tag or
/// an earlier field has taken.
pub fn renamed_fields(view: &TableView, table: &str) -> Vec<String> {
    let tags: HashSet<String> = view.all_series().tags().map(ToString::to_string).collect();
    let mut taken = tags.clone();
    let mut notes = Vec::new();
    for field in view.fields() {
        let name = &*field.name;
        let mut column = name.to_owned();
        let mut number = 0;
        while !taken.insert(column.clone()) {
            number += 1;
            column = format!("{name}_{number}");
        }
        if number > 0 {
            let other = if tags.contains(name) { "a tag" } else { "a renamed field" };
            notes.push(format!(
                "field `{name}` of `{table}` shares its name with {other}: in SQL it is `{column}`"
            ));
        }
    }
    notes
}
