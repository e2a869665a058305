//! `tidewire delete`: deletes rows of a table or samples of a topic from a recording.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_influxql::{Statement, parse};
use tidewire_query::{Engine, TableHandle};
use tidewire_store::correction::Correction;
use tidewire_store::deletion::Deletion;
use tidewire_store::{Store, StoreError, StoreOptions, StoreReader};

use crate::base::output::{self, number};
use crate::base::time::Range;
use crate::base::{Remedy, Usage, shards};
use crate::cli::server::cluster::ensure_standalone;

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
    pub range: Range,
    /// Everything, and the table itself
    #[arg(long, conflicts_with_all = ["where", "from", "to"])]
    pub all: bool,
    /// Only count what would be deleted
    #[arg(long)]
    pub dry_run: bool,
}

enum Removal {
    ByTags(Deletion),
    ByValue(Correction),
}

impl Removal {
    /// The rows, and the windows of rollups.
    fn count(&self, table: &TableHandle, reader: &StoreReader) -> Result<(u64, u64), StoreError> {
        match self {
            Self::ByTags(deletion) => table.count_deleted(deletion, reader),
            Self::ByValue(correction) => {
                let removed = correction.dry_run(&reader.tables())?;
                Ok((removed.rows, removed.windows))
            }
        }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let Args { dir, table: name, .. } = args;
    let (from, to) = args.range.times()?;
    if !args.all && args.r#where.is_none() && from.or(to).is_none() {
        let what = format!(
            "this would delete all of `{name}`: pass --all, or select a part with --where, --from or --to"
        );
        return Err(Usage(what).into());
    }
    let times = from.unwrap_or(i64::MIN)..=to.map_or(i64::MAX, |to| to.saturating_sub(1));
    let failed = || format!("cannot delete from {}", dir.display());
    shards::refuse_share(
        dir,
        "send the statement to one of its recorders: DELETE FROM … WHERE …, over HTTP",
    )?;
    let engine = Engine::open(dir).with_context(failed)?;
    engine.table(name)?;
    let store = match args.dry_run {
        true => None,
        false => {
            ensure_standalone(
                dir,
                "send the statement to one of its recorders: DELETE FROM … WHERE …, over HTTP",
            )?;
            Some(open(dir).with_context(failed)?)
        }
    };
    // As of the moment when the lock is held.
    let table = engine.table(name)?;
    let removal = removal(args, &table, &times)?;
    let counts = StoreReader::open(dir).and_then(|reader| removal.count(&table, &reader));
    let (count, windows) = counts.with_context(failed)?;
    if let Some(store) = store {
        let deleted = match &removal {
            _ if args.all => table.drop_from(&store),
            Removal::ByTags(deletion) => store.delete_where(deletion),
            Removal::ByValue(correction) => store.correct(correction),
        };
        deleted.and_then(|()| store.close()).with_context(failed)?;
    }
    let thing = table.row_noun();
    if json {
        let key = format!("{thing}s");
        return output::json(
            &json!({"dir": dir, "table": name, key: count, "rollup_windows": windows, "dry_run": args.dry_run}),
        );
    }
    let done = if args.dry_run { "would be deleted from" } else { "deleted from" };
    let more = match windows {
        0 => String::new(),
        _ => format!(", and {} of its rollups", number(windows, "window")),
    };
    output::say(&format!("{} {done} {}{more}", number(count, thing), output::plain(name)));
    Ok(())
}

fn open(dir: &Path) -> anyhow::Result<Store> {
    let store = Store::open(dir, StoreOptions::default());
    if matches!(store, Err(StoreError::Locked { .. })) {
        return store.remedy(
            "if it is `tidewire serve`, send it the statement: DELETE FROM … WHERE …, over HTTP",
        );
    }
    Ok(store?)
}

/// The options as an InfluxQL `DELETE`.
fn removal(
    args: &Args,
    table: &TableHandle,
    times: &RangeInclusive<i64>,
) -> anyhow::Result<Removal> {
    let mut conditions: Vec<String> = args.r#where.iter().map(|tags| format!("({tags})")).collect();
    conditions.extend((*times.start() > i64::MIN).then(|| format!("time >= {}", times.start())));
    conditions.extend((*times.end() < i64::MAX).then(|| format!("time <= {}", times.end())));
    let mut text = "DELETE FROM t".to_owned();
    if !conditions.is_empty() {
        text += &format!(" WHERE {}", conditions.join(" AND "));
    }
    let wrong = |what: String| anyhow::Error::from(Usage(format!("--where: {what}")));
    let statements = parse(&text).map_err(|error| wrong(error.to_string()))?;
    let [statement @ Statement::Delete(_)] = &statements[..] else {
        return Err(wrong("write conditions on tags or fields, such as \"host = 'a'\"".into()));
    };
    let removal = table.deletion_by_value(statement).and_then(|by_value| match by_value {
        Some(correction) => Ok(Removal::ByValue(correction)),
        None => table.deletion(statement).map(Removal::ByTags),
    });
    removal.map_err(|error| wrong(error.to_string()))
}
