//! `tidewire delete`: deletes rows of a table or samples of a topic from a recording.
//!
//! The options are turned into an InfluxQL `DELETE`. The command first counts what matches, and
//! then deletes it. That includes *windows of rollups*: stored aggregates of those rows.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_edge::base::output::number;
use tidewire_edge::base::shards::ensure_standalone;
use tidewire_edge::base::time::TimeRange;
use tidewire_edge::base::{Remedy, Usage, output, shards};
use tidewire_influxql::{Statement, parse};
use tidewire_query::{Engine, TableHandle};
use tidewire_store::correction::Correction;
use tidewire_store::deletion::Deletion;
use tidewire_store::{Store, StoreError, StoreOptions, StoreReader};
use tidewire_tiers::TIERS;

use crate::recording::WHOLE_RECORDING;

const CLUSTER_REMEDY: &str = "send the statement to one of its recorders: tidewire query --server URL 'DELETE FROM … WHERE …'";

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire delete -d run1 --table cpu --where \"host = 'test'\" --dry-run\n  \
                  tidewire delete -d run1 --table cpu --where \"usage > 100\"\n  \
                  tidewire delete -d run1 --table vibration --to 2026-11-22T10:00:00Z\n  \
                  tidewire delete -d run1 --table vibration --to 30d\n  \
                  tidewire delete -d run1 --table scratch --all",
    mut_arg("from", |from| from.alias("after")),
    mut_arg("to", |to| to.alias("before"))
)]
pub struct Args {
    /// Folder of the recording
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Table or topic, as `tidewire info` calls it
    #[arg(long, value_name = "NAME")]
    pub table: String,
    /// Only rows with these tags or values, in InfluxQL: "host = 'a' AND usage > 100"; a topic takes only its tags, `point` and its key
    #[arg(long, value_name = "CONDITION")]
    pub r#where: Option<String>,
    #[command(flatten)]
    pub range: TimeRange,
    /// Everything, and the table itself
    #[arg(long, conflicts_with_all = ["where", "from", "to"])]
    pub all: bool,
    /// Only count what would be deleted
    #[arg(long)]
    pub dry_run: bool,
}

/// The store has two ways to remove rows.
enum Removal {
    /// The condition is on tags and time alone.
    ByTags(Deletion),
    /// The condition is also on the values of fields.
    ByValue(Correction),
}

impl Removal {
    /// Counts the rows, and the windows of rollups, that would be removed.
    fn count(&self, table: &TableHandle, reader: &StoreReader) -> Result<(u64, u64), StoreError> {
        match self {
            Self::ByTags(deletion) => table.count_deleted(deletion, reader),
            Self::ByValue(correction) => {
                let removed = correction.dry_run(&reader.tables())?;
                Ok((removed.rows, removed.windows))
            }
        }
    }

    fn apply(&self, store: &Store) -> Result<(), StoreError> {
        match self {
            Self::ByTags(deletion) => store.delete_where(deletion),
            Self::ByValue(correction) => store.correct(correction),
        }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let Args { dir, table: name, .. } = args;
    let times = selected_times(args)?;
    let failed = || format!("cannot delete from {}", dir.display());
    shards::refuse_share(dir, CLUSTER_REMEDY)?;

    // A wrong name fails here, before the recording is opened for writing.
    let engine = Engine::open_with(dir, WHOLE_RECORDING).with_context(failed)?;
    engine.table(name)?;
    let store = if args.dry_run {
        None
    } else {
        ensure_standalone(dir, CLUSTER_REMEDY)?;
        Some(open(dir).with_context(failed)?)
    };

    // The table is looked up again, because it may have changed until the store's lock was held.
    let table = engine.table(name)?;
    let removal = plan_removal(args, &table, &times)?;
    let counts =
        StoreReader::open_tiered(dir, TIERS).and_then(|reader| removal.count(&table, &reader));
    let (count, windows) = counts.with_context(failed)?;

    if let Some(store) = store {
        let deleted = if args.all { table.drop_from(&store) } else { removal.apply(&store) };
        deleted.and_then(|()| store.close()).with_context(failed)?;
    }
    print_result(args, table.row_noun(), count, windows, json)
}

/// The times to delete. Fails if the options select everything, but do not say `--all`.
fn selected_times(args: &Args) -> Result<RangeInclusive<i64>, Usage> {
    let (from, to) = args.range.times()?;
    if !args.all && args.r#where.is_none() && from.is_none() && to.is_none() {
        return Err(Usage(format!(
            "this would delete all of `{}`: pass --all, or select a part with --where, --from or \
             --to",
            args.table
        )));
    }
    Ok(from.unwrap_or(i64::MIN)..=to.map_or(i64::MAX, |to| to.saturating_sub(1)))
}

/// `noun` is `row` or `sample`.
fn print_result(
    args: &Args,
    noun: &str,
    count: u64,
    windows: u64,
    json: bool,
) -> anyhow::Result<()> {
    let Args { dir, table: name, .. } = args;
    if json {
        let key = format!("{noun}s");
        return output::json(&json!({
            "dir": dir,
            "table": name,
            key: count,
            "rollup_windows": windows,
            "dry_run": args.dry_run,
        }));
    }
    let verb = if args.dry_run { "would be deleted from" } else { "deleted from" };
    let rollups = match windows {
        0 => String::new(),
        _ => format!(", and {} of its rollups", number(windows, "window")),
    };
    output::say(&format!("{} {verb} {}{rollups}", number(count, noun), output::plain(name)));
    Ok(())
}

fn open(dir: &Path) -> anyhow::Result<Store> {
    let store = Store::open_tiered(dir, StoreOptions::default(), TIERS);
    if matches!(store, Err(StoreError::Locked { .. })) {
        return store.remedy(
            "if it is `tidewire serve`, send it the statement: tidewire query --server URL \
             'DELETE FROM … WHERE …'",
        );
    }
    Ok(store?)
}

/// Parses the options into the operation of the store that carries them out.
fn plan_removal(
    args: &Args,
    table: &TableHandle,
    times: &RangeInclusive<i64>,
) -> anyhow::Result<Removal> {
    let text = delete_statement(args.r#where.as_deref(), times);
    let invalid_where = |reason: String| anyhow::Error::from(Usage(format!("--where: {reason}")));
    let statements = parse(&text).map_err(|error| invalid_where(error.to_string()))?;
    let [statement @ Statement::Delete(_)] = &statements[..] else {
        return Err(invalid_where(
            "write conditions on tags or fields, such as \"host = 'a'\"".into(),
        ));
    };
    let removal = table.deletion_by_value(statement).and_then(|by_value| match by_value {
        Some(correction) => Ok(Removal::ByValue(correction)),
        None => table.deletion(statement).map(Removal::ByTags),
    });
    removal.map_err(|error| invalid_where(error.to_string()))
}

/// The statement's table is a placeholder: only its condition is used.
fn delete_statement(condition: Option<&str>, times: &RangeInclusive<i64>) -> String {
    let mut conditions = Vec::new();
    if let Some(condition) = condition {
        conditions.push(format!("({condition})"));
    }
    if *times.start() > i64::MIN {
        conditions.push(format!("time >= {}", times.start()));
    }
    if *times.end() < i64::MAX {
        conditions.push(format!("time <= {}", times.end()));
    }

    let mut text = "DELETE FROM t".to_owned();
    if !conditions.is_empty() {
        text += &format!(" WHERE {}", conditions.join(" AND "));
    }
    text
}
