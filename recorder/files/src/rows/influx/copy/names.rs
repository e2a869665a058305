//! Finds the names and tags of a copied table that do not read as they do in InfluxDB.
//!
//! It looks at the recording, since a repeated copy fetches no rows.

use std::collections::HashSet;

use tidewire_store::TableView;

use super::response::is_garbled;

pub fn has_garbled_tags(view: &TableView) -> bool {
    let series = view.series_in(&(i64::MIN..=i64::MAX));
    let known = view.all_series();
    known.tags().enumerate().any(|(at, name)| {
        is_garbled(name) || series.iter().any(|number| is_garbled(known.value(*number, at)))
    })
}

/// A note for each field that has another name in SQL, which numbers a name that a tag or an earlier field has taken.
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
