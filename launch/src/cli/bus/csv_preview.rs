//! `tidewire sim csv --head`: what a file would publish.

use serde_json::json;
use tidewire_sim::csv::{Options, Preview};

use crate::base::table::Column;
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
    let members = preview.members.iter().map(|member| {
        let column = member.column.clone().unwrap_or_else(|| "--point".into());
        let column = match &member.unit {
            Some(unit) if !column.contains(unit.as_str()) => format!("{column} [{unit}]"),
            _ => column,
        };
        vec![member.member.clone(), member.kind.to_owned(), column]
    });
    output::print(&format!("\n{}", output::table(&["MEMBER", "TYPE", "COLUMN"], members)));
    let names: Vec<_> = preview.members.iter().map(|it| output::plain(&it.member)).collect();
    let titles = ["time"].into_iter().chain(names.iter().map(|name| &**name));
    let titles: Vec<_> = titles.map(|title| Column::named(title, false)).collect();
    let samples = preview.first.iter().map(|(time, value)| {
        let values =
            preview.members.iter().map(|it| match value.get(&it.member).map(|it| it.to_json()) {
                Some(serde_json::Value::String(text)) => output::plain(&text).into_owned(),
                other => other.map(|it| it.to_string()).unwrap_or_default(),
            });
        [output::time(*time)].into_iter().chain(values).collect()
    });
    if !preview.first.is_empty() {
        output::print(&format!("\n{}", output::table_of(&titles, &samples.collect::<Vec<_>>())));
    }
    Ok(())
}
