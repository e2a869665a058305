//! `tidewire sim csv --head`: what a file would publish.

use serde_json::json;
use tidewire_sim::csv::{Options, Preview};

use crate::base::{Bus, output};

/// In ns. Times that do not count from 1970 are smaller.
const YEAR: i64 = 365 * 86_400 * 1_000_000_000;

/// Prints how the file is read and its first `rows`; publishes nothing.
pub fn run(options: Options, bus: &Bus, rows: usize, json: bool) -> anyhow::Result<()> {
    let preview = Preview::new(&options, &bus.registry()?, rows)?;
    let (first, last) = preview.span;
    if json {
        let members = preview.members.iter().map(|member| {
            json!({ "member": member.member, "type": member.kind, "column": member.column, "unit": member.unit })
        });
        let samples = preview.first.iter().map(|(time, value)| {
            json!({ "time": output::time(*time), "time_ns": time, "value": value.to_json() })
        });
        let facts = preview.facts.iter().map(|(name, fact)| ((*name).to_owned(), json!(fact)));
        return output::json(&json!({
            "topic": options.topic,
            "type": preview.type_name,
            "members": members.collect::<Vec<_>>(),
            "labels": preview.labels,
            "samples": preview.samples,
            "first_ns": first,
            "last_ns": last,
            "reading": facts.collect::<serde_json::Map<_, _>>(),
            "guesses": preview.guesses,
            "first": samples.collect::<Vec<_>>(),
        }));
    }
    output::say(&format!(
        "{}: {} samples of {}, {} to {}",
        output::plain(&options.topic),
        output::count(preview.samples),
        output::plain(&preview.type_name),
        output::time(first),
        output::time(last)
    ));
    for (name, fact) in &preview.facts {
        output::say(&format!("  {name}: {}", output::plain(fact)));
    }
    for guess in &preview.guesses {
        output::say(&format!("  note: {}", output::plain(guess)));
    }
    if last < YEAR {
        output::say("  note: `--stamp-now` stamps the samples with the time of writing");
    }
    if !preview.labels.is_empty() {
        let labels = preview.labels.join(", ");
        output::say(&format!("  labels, on {}_label: {}", options.topic, output::plain(&labels)));
    }
    // One member per row, since a file may have a hundred columns.
    let times = preview.first.iter().map(|(time, _)| output::time(*time));
    let headers: Vec<String> =
        ["MEMBER", "TYPE", "COLUMN"].map(str::to_owned).into_iter().chain(times).collect();
    let headers: Vec<&str> = headers.iter().map(String::as_str).collect();
    let table = preview.members.iter().map(|member| {
        let column = member.column.clone().unwrap_or_else(|| "--point".into());
        let column = match &member.unit {
            Some(unit) if !column.contains(unit.as_str()) => format!("{column} [{unit}]"),
            _ => column,
        };
        let values = preview.first.iter().map(|(_, value)| match value.get(&member.member) {
            Some(value) => match value.to_json() {
                serde_json::Value::String(text) => text,
                other => other.to_string(),
            },
            None => String::new(),
        });
        [member.member.clone(), member.kind.to_owned(), column].into_iter().chain(values).collect()
    });
    output::say("");
    output::print(&output::table(&headers, table));
    Ok(())
}
