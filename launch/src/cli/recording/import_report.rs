//! Says what `tidewire import` has taken from a file, as text or as JSON.
//!
//! A file yields either *messages*, which become samples of topics, or *rows* of tables. `known`
//! counts those that the recording already had. The *facts* of a table file are what was detected
//! about its layout, such as the separator.

use std::path::Path;

use serde_json::json;
use tidewire_edge::base::output;
use tidewire_edge::base::output::count;
use tidewire_files::{Imported, LeftOut, rows};

pub fn print_messages(imported: &Imported, file: &str) {
    let rows = imported
        .topics
        .iter()
        .map(|topic| vec![topic.name.clone(), topic.type_name.clone(), count(topic.messages)]);
    if !imported.topics.is_empty() {
        output::print(&output::table(&["TOPIC", "TYPE", ">MESSAGES"], rows));
    }
    output::say(&format!(
        "{}: {}{}",
        output::plain(file),
        output::number(imported.messages, "message"),
        known_suffix(imported.known)
    ));
    for topic in &imported.topics {
        if let Some(why) = &topic.opaque {
            output::note(&format!("{}: its fields are not known: {why}", topic.name));
        }
    }
    print_left_out(&imported.left_out);
}

pub fn print_rows(
    imported: &rows::Imported,
    facts: &[(String, String)],
    file: &str,
    rejects_file: Option<&Path>,
) {
    if !imported.tables.is_empty() {
        let rows = imported.tables.iter().map(|table| vec![table.name.clone(), count(table.rows)]);
        output::print(&output::table(&["TABLE", ">ROWS"], rows));
    }
    output::say(&format!(
        "{}: {}{}",
        output::plain(file),
        output::number(imported.rows, "row"),
        known_suffix(imported.known)
    ));
    for (name, fact) in facts {
        output::say(&format!("  {name}: {}", output::plain(fact)));
    }
    imported
        .notes
        .iter()
        .chain(&imported.rejected_notes(output::number))
        .for_each(|note| output::note(note));
    if imported.rejected > 0 {
        match rejects_file {
            Some(path) => output::note(&format!("all of them are in {}", path.display())),
            None => output::note("`--rejected FILE` writes all of them to a file"),
        }
    }
}

fn known_suffix(already_imported: u64) -> String {
    if already_imported == 0 {
        return String::new();
    }
    format!(", {} already imported", count(already_imported))
}

/// Prints the messages that an import or an export has left out, and why.
pub fn print_left_out(left_out: &[LeftOut]) {
    for omission in left_out {
        output::note(&omission.note(output::number));
    }
}

pub fn left_out_json(left_out: &[LeftOut]) -> Vec<serde_json::Value> {
    let to_json = |LeftOut { topic, messages, why }: &LeftOut| {
        json!({
            "topic": topic,
            "messages": messages,
            "why": why,
        })
    };
    left_out.iter().map(to_json).collect()
}

pub fn messages_json(imported: &Imported) -> serde_json::Value {
    let topics = imported.topics.iter().map(|topic| {
        json!({
            "topic": topic.name,
            "type": topic.type_name,
            "messages": topic.messages,
            "opaque": topic.opaque,
        })
    });
    json!({
        "messages": imported.messages,
        "known": imported.known,
        "topics": topics.collect::<Vec<_>>(),
        "left_out": left_out_json(&imported.left_out),
    })
}

pub fn rows_json(imported: &rows::Imported, facts: &[(String, String)]) -> serde_json::Value {
    let tables =
        imported.tables.iter().map(|table| json!({"table": table.name, "rows": table.rows}));
    let rejections =
        imported.rejections.iter().map(|row| json!({"line": row.line, "reason": row.reason}));
    let facts = facts.iter().map(|(name, fact)| (name.clone(), json!(fact)));
    json!({
        "rows": imported.rows,
        "known": imported.known,
        "tables": tables.collect::<Vec<_>>(),
        "rejected": imported.rejected,
        "rejections": rejections.collect::<Vec<_>>(),
        "reading": facts.collect::<serde_json::Map<_, _>>(),
        "notes": imported.notes,
    })
}
