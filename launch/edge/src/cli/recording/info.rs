//! `tidewire info`: shows what a recording holds.
//!
//! That is its topics (samples from the bus), its tables (written or imported rows), the snapshots
//! of a recorder in snapshot mode, and the data that has been moved to a tier.

use anyhow::{Context, anyhow};
use serde_json::json;
use tidewire_replay::is_review_table;
use tidewire_store::{StoreError, StoreReader, TopicSummary};

use super::snapshot;
use crate::base::edition::{self, TierUsage};
use crate::base::output::{self, bytes, count};
use crate::base::tables::{self, TableSummary};
use crate::cli::folder::Folder;
use crate::kinds::shared::snapshots;

/// A cell lists this many names. Of more, it lists one less, and says how many there are.
const MAX_LISTED_NAMES: usize = 4;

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
    let path = args.folder.path();
    let dir = &edition::current().folder(path, json)?;
    let reader =
        edition::open_reader(dir).with_context(|| format!("cannot read {}", path.display()))?;
    crate::base::shards::warn_if_share(dir);
    let topics = reader.topics();
    let (tables, table_problems) = tables::list(&reader);
    let tiers = edition::current().tier_usage(dir)?;
    let snapshots = tidewire_capture::snapshots::finished_as_listed(dir)?;

    if json {
        let list: Vec<_> = topics.iter().map(topic_json).collect();
        let snapshots: Vec<_> =
            snapshots.iter().map(|snapshot| snapshots::object(snapshot, dir)).collect();
        output::json(&json!({
            "dir": path,
            "topics": list,
            "tables": tables,
            "moved": tiers,
            "snapshots": snapshots,
        }))?;
        return fail_if_incomplete(&reader, table_problems);
    }

    output::say(&format!("recording: {}", path.display()));
    if let Some((first, last)) = time_span(&topics, &tables) {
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
            count(topics.iter().map(|topic| topic.samples).sum()),
            bytes(topics.iter().map(|topic| topic.bytes).sum()),
        ));
        output::print(&format!("\n{}", render_topics(&topics)));
    }
    if !tables.is_empty() {
        output::print(&format!("\n{}", render_tables(&tables)));
    }
    if !snapshots.is_empty() {
        output::print(&format!("\n{}", snapshot::table(&snapshots)));
    }
    if !tiers.is_empty() {
        output::print(&format!("\n{}", render_tiers(&tiers)));
    }
    fail_if_incomplete(&reader, table_problems)
}

/// The first and the last time of all data. The users' reviews of incidents do not count as data.
fn time_span(topics: &[TopicSummary], tables: &[TableSummary]) -> Option<(i64, i64)> {
    let data_tables =
        || tables.iter().filter(|table| !is_review_table(&table.database, &table.table));
    let firsts =
        topics.iter().map(|topic| topic.first).chain(data_tables().map(|table| table.first));
    let lasts = topics.iter().map(|topic| topic.last).chain(data_tables().map(|table| table.last));
    Some((firsts.flatten().min()?, lasts.flatten().max()?))
}

fn topic_json(topic: &TopicSummary) -> serde_json::Value {
    json!({
        "topic": topic.meta.name,
        "type": topic.meta.type_name,
        "keyed": topic.meta.keyed,
        "type_known": topic.meta.descriptor.is_some(),
        "samples": topic.samples,
        "bytes": topic.bytes,
        "first": topic.first,
        "last": topic.last,
        "points": topic.points,
    })
}

fn render_topics(topics: &[TopicSummary]) -> String {
    let rows = topics.iter().map(|topic| {
        let seconds =
            topic.first.zip(topic.last).map_or(0, |(first, last)| last.saturating_sub(first))
                as f64
                / 1e9;
        let rate = if seconds > 0.0 {
            format!("{:.1}/s", (topic.samples.saturating_sub(1)) as f64 / seconds)
        } else {
            "-".into()
        };
        let unknown = if topic.meta.descriptor.is_some() { "" } else { " (unknown)" };
        vec![
            topic.meta.name.clone(),
            format!("{}{unknown}", topic.meta.type_name),
            count(topic.samples),
            rate,
            bytes(topic.bytes),
            abbreviated(&topic.points),
        ]
    });
    output::table(&["TOPIC", "TYPE", ">SAMPLES", ">RATE", ">PAYLOAD", "POINTS"], rows)
}

fn render_tables(tables: &[TableSummary]) -> String {
    let rows = tables.iter().map(|table| {
        let time = |time: Option<i64>| time.map_or_else(|| "-".into(), output::time);
        let with_unit = |field: &String| match table.units.get(field) {
            Some(unit) => format!("{field} [{unit}]"),
            None => field.clone(),
        };
        let fields: Vec<String> = table.fields.keys().map(with_unit).collect();
        vec![
            if table.events { format!("{} (events)", table.name) } else { table.name.clone() },
            count(table.rows),
            count(table.series as u64),
            abbreviated(&table.tags),
            abbreviated(&fields),
            time(table.first),
            time(table.last),
        ]
    });
    output::table(&["TABLE", ">ROWS", ">SERIES", "TAGS", "FIELDS", "FIRST", "LAST"], rows)
}

pub fn render_tiers(tiers: &[TierUsage]) -> String {
    let rows = tiers.iter().map(|tier| {
        vec![
            tier.place.clone(),
            count(tier.rows),
            count(tier.samples),
            count(tier.objects),
            bytes(tier.bytes),
            output::time(tier.first),
            output::time(tier.last),
        ]
    });
    output::table(&["MOVED TO", ">ROWS", ">SAMPLES", ">OBJECTS", ">SIZE", "FIRST", "LAST"], rows)
}

/// Fails if something cannot be read, since the counts are then incomplete.
fn fail_if_incomplete(reader: &StoreReader, table_problems: Vec<String>) -> anyhow::Result<()> {
    let mut problems: Vec<_> =
        reader.problems().iter().map(ToString::to_string).chain(table_problems).collect();
    // Volumes on other recorders are not damage, but are missing from the counts, too.
    if let Some(topic) = reader.topics().first()
        && let Err(error @ StoreError::Away { .. }) = reader.require_whole(&topic.meta.name)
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

fn abbreviated(names: &[String]) -> String {
    if names.len() <= MAX_LISTED_NAMES {
        names.join(", ")
    } else {
        format!("{}, … {} in all", names[..MAX_LISTED_NAMES - 1].join(", "), names.len())
    }
}
