//! `tidewire info`: what a recording holds.

use anyhow::{Context, anyhow};
use serde_json::json;
use tidewire_replay::is_review_table;
use tidewire_store::{StoreError, StoreReader, TopicSummary};

use super::tables::{self, TableSummary};
use super::{import_cache, snapshot, tier};
use crate::base::output::{self, bytes, count};
use crate::cli::folder::Folder;
use crate::kinds::shared::snapshots;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire info -d run1\n  tidewire info -d run1 --json\n  tidewire info -d drive.mcap\n\nWorks while the recording grows, too.",
    mut_arg("dir", |dir| dir.help("Folder of the recording, or a file that can be imported"))
)]
pub struct Args {
    #[command(flatten)]
    pub folder: Folder,
}

/// Prints topics, tables and snapshots with their counts and times.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let given = args.folder.path();
    let dir = &import_cache::folder(given, json)?;
    let reader =
        StoreReader::open(dir).with_context(|| format!("cannot read {}", given.display()))?;
    crate::base::shards::warn_if_share(dir);
    let topics = reader.topics();
    let (tables, unread) = tables::list(&reader);
    let moved = tier::held(dir)?;
    let taken = tidewire_capture::snapshots::finished(dir)?;
    if json {
        let list: Vec<_> = topics
            .iter()
            .map(|t| {
                json!({
                    "topic": t.meta.name,
                    "type": t.meta.type_name,
                    "keyed": t.meta.keyed,
                    "type_known": t.meta.descriptor.is_some(),
                    "samples": t.samples,
                    "bytes": t.bytes,
                    "first": t.first,
                    "last": t.last,
                    "points": t.points,
                })
            })
            .collect();
        let taken: Vec<_> = taken.iter().map(|it| snapshots::object(it, dir)).collect();
        output::json(&json!({
            "dir": given, "topics": list, "tables": tables, "moved": moved, "snapshots": taken,
        }))?;
        return damage(&reader, unread);
    }
    let data_tables = tables.iter().filter(|t| !is_review_table(&t.database, &t.table));
    let first = topics.iter().map(|t| t.first).chain(data_tables.clone().map(|t| t.first));
    let last = topics.iter().map(|t| t.last).chain(data_tables.map(|t| t.last));
    let (first, last) = (first.flatten().min(), last.flatten().max());
    output::say(&format!("recording: {}", given.display()));
    if let Some((first, last)) = first.zip(last) {
        let seconds = last.saturating_sub(first) as f64 / 1e9;
        output::say(&format!(
            "time:      {} to {} ({seconds:.1} s)",
            output::time(first),
            output::time(last)
        ));
    }
    if !topics.is_empty() || tables.is_empty() {
        output::say(&format!(
            "samples:   {} in {} of payload",
            count(topics.iter().map(|t| t.samples).sum()),
            bytes(topics.iter().map(|t| t.bytes).sum()),
        ));
        output::print(&format!("\n{}", of_topics(&topics)));
    }
    if !tables.is_empty() {
        output::print(&format!("\n{}", of_tables(&tables)));
    }
    if !taken.is_empty() {
        output::print(&format!("\n{}", snapshot::table(&taken)));
    }
    if !moved.is_empty() {
        output::print(&format!("\n{}", tier::of_places(&moved)));
    }
    damage(&reader, unread)
}

fn of_topics(topics: &[TopicSummary]) -> String {
    let rows = topics.iter().map(|t| {
        let seconds = t.first.zip(t.last).map_or(0, |(a, b)| b.saturating_sub(a)) as f64 / 1e9;
        let rate = if seconds > 0.0 {
            format!("{:.1}/s", (t.samples.saturating_sub(1)) as f64 / seconds)
        } else {
            "-".into()
        };
        let unknown = if t.meta.descriptor.is_some() { "" } else { " (unknown)" };
        vec![
            t.meta.name.clone(),
            format!("{}{unknown}", t.meta.type_name),
            count(t.samples),
            rate,
            bytes(t.bytes),
            some(&t.points),
        ]
    });
    output::table(&["TOPIC", "TYPE", ">SAMPLES", ">RATE", ">PAYLOAD", "POINTS"], rows)
}

fn of_tables(tables: &[TableSummary]) -> String {
    let rows = tables.iter().map(|t| {
        let time = |time: Option<i64>| time.map_or_else(|| "-".into(), output::time);
        let fields: Vec<String> = t.fields.keys().cloned().collect();
        vec![
            if t.events { format!("{} (events)", t.name) } else { t.name.clone() },
            count(t.rows),
            count(t.series as u64),
            some(&t.tags),
            some(&fields),
            time(t.first),
            time(t.last),
        ]
    });
    output::table(&["TABLE", ">ROWS", ">SERIES", "TAGS", "FIELDS", "FIRST", "LAST"], rows)
}

/// Fails if something cannot be read, since the counts are then incomplete.
fn damage(reader: &StoreReader, unread: Vec<String>) -> anyhow::Result<()> {
    let mut problems: Vec<_> =
        reader.problems().iter().map(ToString::to_string).chain(unread).collect();
    // Volumes on other recorders are not damage, but are missing from the counts, too.
    let topics = reader.topics();
    let whole = topics.first().map_or(Ok(()), |topic| reader.require_whole(&topic.meta.name));
    if let Err(error @ StoreError::Away { .. }) = whole
        && !problems.contains(&error.to_string())
    {
        problems.push(error.to_string());
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(anyhow!("not all can be read: {}", problems.join("\n  ")))
    }
}

fn some(names: &[String]) -> String {
    if names.len() <= 4 {
        names.join(", ")
    } else {
        format!("{}, … {} in all", names[..3].join(", "), names.len())
    }
}
