//! `tidewire sim csv --head`: shows what a CSV file would publish.
//!
//! Each row becomes a sample of an IDL type, and each column one of that type's *members*.

use serde_json::{Value, json};
use tidewire_edge::base::table::Column;
use tidewire_edge::base::{Bus, output};
use tidewire_sim::csv::{Options, Preview};

/// A file whose times all fall within the first year after 1970 does not count them from 1970.
const YEAR_NS: i64 = 365 * 86_400 * 1_000_000_000;

/// Prints how the file is read and its first `rows`; publishes nothing.
pub fn run(options: Options, bus: &Bus, rows: usize, json: bool) -> anyhow::Result<()> {
    let preview = Preview::new(&options, &bus.registry()?, rows)?;
    if json {
        return output::json(&to_json(&options, &preview));
    }
    print_overview(&options, &preview);
    output::print(&format!("\n{}", member_table(&preview)));
    if !preview.first.is_empty() {
        output::print(&format!("\n{}", sample_table(&preview)));
    }
    Ok(())
}

fn to_json(options: &Options, preview: &Preview) -> Value {
    let (first, last) = preview.span;
    let members = preview.members.iter().map(|member| {
        json!({
            "member": member.member,
            "type": member.kind,
            "column": member.column,
            "unit": member.unit,
        })
    });
    let samples = preview.first.iter().map(|(time, value)| {
            json!({ "time": output::time(*time), "time_ns": time, "value": value.to_json() })
        });
    let facts = preview.facts.iter().map(|(name, fact)| ((*name).to_owned(), json!(fact)));
    json!({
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
    })
}

/// Prints what was detected about the file's layout, and what had to be guessed.
fn print_overview(options: &Options, preview: &Preview) {
    let (first, last) = preview.span;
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
    if last < YEAR_NS {
        output::say("  note: `--stamp-now` stamps the samples with the time of writing");
    }
    if !preview.labels.is_empty() {
        let labels = preview.labels.join(", ");
        output::say(&format!("  labels, on {}_label: {}", options.topic, output::plain(&labels)));
    }
}

fn member_table(preview: &Preview) -> String {
    let rows = preview.members.iter().map(|member| {
        let column = member.column.clone().unwrap_or_else(|| "--point".into());
        let column = match &member.unit {
            Some(unit) if !column.contains(unit.as_str()) => format!("{column} [{unit}]"),
            _ => column,
        };
        vec![member.member.clone(), member.kind.to_owned(), column]
    });
    output::table(&["MEMBER", "TYPE", "COLUMN"], rows)
}

fn sample_table(preview: &Preview) -> String {
    let names: Vec<_> =
        preview.members.iter().map(|member| output::plain(&member.member)).collect();
    let mut titles = vec![Column::named("time", false)];
    titles.extend(names.iter().map(|name| Column::named(name, false)));

    let mut rows = Vec::new();
    for (time, sample) in &preview.first {
        let mut row = vec![output::time(*time)];
        for member in &preview.members {
            row.push(match sample.get(&member.member).map(|value| value.to_json()) {
                Some(Value::String(text)) => output::plain(&text).into_owned(),
                Some(other) => other.to_string(),
                None => String::new(),
            });
        }
        rows.push(row);
    }
    output::table_of(&titles, &rows)
}
