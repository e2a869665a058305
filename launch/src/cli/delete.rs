//! `tidewire delete`: removes rows of a table or samples of a topic from a recording.

use std::ops::{ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use serde_json::json;
use tidewire_influxql::statement::Which;
use tidewire_influxql::{Options, Statement, parse};
use tidewire_query::influx::{Gone, deletion_from, gone};
use tidewire_store::deletion::Deletion;
use tidewire_store::{Scan, Store, StoreError, StoreOptions, StoreReader, TableName, Tables, Want};

use super::cluster::alone;
use super::failure::{Remedy, Usage};
use super::output::{self, number};
use super::time::instant;

/// `tidewire delete`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire delete -d run1 --table cpu --where \"host = 'test'\" --dry-run\n  \
                  tidewire delete -d run1 --table vibration --before 2026-11-22T10:00:00Z\n  \
                  tidewire delete -d run1 --table vibration --before 30d\n  \
                  tidewire delete -d run1 --table scratch --all"
)]
pub struct Args {
    /// Folder of the recording
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Table or topic, as `tidewire info` calls it
    #[arg(long, value_name = "NAME")]
    pub table: String,
    /// Only rows with these tags, as InfluxQL has it: "host = 'a' AND site != 'b'"
    #[arg(long, value_name = "TAGS")]
    pub r#where: Option<String>,
    /// Only what is before this time, such as 2026-11-22T10:00:00Z, 2026-11-22, or 30d for 30 days ago
    #[arg(long, value_name = "TIME")]
    pub before: Option<String>,
    /// Only what is from this time on
    #[arg(long, value_name = "TIME")]
    pub after: Option<String>,
    /// Everything, and the table itself
    #[arg(long, conflicts_with_all = ["where", "before", "after"])]
    pub all: bool,
    /// Only say how much would go
    #[arg(long)]
    pub dry_run: bool,
}

/// What is to go.
enum What {
    Topic(String),
    Table(TableName),
}

/// Removes it, and says how much there was.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let Args { dir, table: name, .. } = args;
    if !args.all && args.r#where.is_none() && args.before.is_none() && args.after.is_none() {
        let what = format!(
            "this would delete all of `{name}`: say --all, or which part with --where, --before or --after"
        );
        return Err(Usage(what).into());
    }
    let first = args.after.as_deref().map(instant).transpose()?.unwrap_or(i64::MIN);
    let last =
        args.before.as_deref().map(instant).transpose()?.map(|before| before.saturating_sub(1));
    let times = first..=last.unwrap_or(i64::MAX);
    if times.is_empty() {
        return Err(Usage("no time is from --after on and before --before".into()).into());
    }
    let failed = || format!("cannot delete from {}", dir.display());
    let reader = StoreReader::open(dir).with_context(failed)?;
    let what = find(&reader, name)?;
    if let (What::Topic(_), Some(_)) = (&what, &args.r#where) {
        let what =
            format!("`{name}` is a topic: its samples go by time alone, so leave out --where");
        return Err(Usage(what).into());
    }
    let count = if args.dry_run {
        match &what {
            What::Topic(topic) => samples(&reader, topic, &times)?,
            What::Table(table) => {
                let tables = reader.tables();
                rows(&tables, &meant(args, &tables, table, &times)?.0)?
            }
        }
    } else {
        drop(reader);
        alone(dir, "ask one of its recorders: DELETE FROM … WHERE …, over HTTP")?;
        let store = open(dir).with_context(failed)?;
        let count = match &what {
            What::Topic(topic) => store.delete_samples(topic, &times).with_context(failed)?,
            What::Table(table) => {
                let tables = store.tables();
                let (meant, deletion) = meant(args, &tables, table, &times)?;
                let count = rows(&tables, &meant)?;
                if args.all {
                    store.drop_table(table).with_context(failed)?;
                } else {
                    store.delete_where(&deletion).with_context(failed)?;
                }
                count
            }
        };
        store.close().with_context(failed)?;
        count
    };
    let thing = if matches!(what, What::Topic(_)) { "sample" } else { "row" };
    if json {
        let key = format!("{thing}s");
        return output::json(
            &json!({"dir": dir, "table": name, key: count, "dry_run": args.dry_run}),
        );
    }
    let done = if args.dry_run { "would go from" } else { "deleted from" };
    output::say(&format!("{} {done} {}", number(count, thing), output::plain(name)));
    Ok(())
}

/// The topic or table that is called so.
fn find(reader: &StoreReader, name: &str) -> anyhow::Result<What> {
    let (topics, tables) = (reader.topics(), reader.tables());
    if topics.iter().any(|topic| topic.meta.name == name) {
        return Ok(What::Topic(name.to_owned()));
    }
    let named = tables.catalog().named(topics.iter().map(|topic| &*topic.meta.name));
    if let Some(table) = named.iter().find(|table| table.title == name) {
        return Ok(What::Table(table.name.clone()));
    }
    let mut known: Vec<&str> = named.iter().map(|table| &*table.title).collect();
    known.extend(topics.iter().map(|topic| &*topic.meta.name));
    known.sort_unstable();
    known.dedup();
    Err(anyhow!("there is no `{name}`; the recording has: {}", known.join(", ")))
}

fn open(dir: &Path) -> anyhow::Result<Store> {
    let store = Store::open(dir, StoreOptions::default());
    if matches!(store, Err(StoreError::Locked { .. })) {
        return store
            .remedy("if it is `tidewire serve`, ask that: DELETE FROM … WHERE …, over HTTP");
    }
    Ok(store?)
}

/// The rows that are meant, as InfluxQL's `DELETE` finds them.
fn meant(
    args: &Args,
    tables: &Tables,
    table: &TableName,
    times: &RangeInclusive<i64>,
) -> anyhow::Result<(Vec<Gone>, Deletion)> {
    let mut conditions: Vec<String> = args.r#where.iter().map(|tags| format!("({tags})")).collect();
    conditions.extend((*times.start() > i64::MIN).then(|| format!("time >= {}", times.start())));
    conditions.extend((*times.end() < i64::MAX).then(|| format!("time <= {}", times.end())));
    let mut text = "DELETE FROM t".to_owned();
    if !conditions.is_empty() {
        text += &format!(" WHERE {}", conditions.join(" AND "));
    }
    let wrong = |what: String| anyhow::Error::from(Usage(format!("--where: {what}")));
    let mut statements = parse(&text).map_err(|error| wrong(error.to_string()))?;
    let [Statement::Delete(delete)] = &mut statements[..] else {
        return Err(wrong("write conditions on tags, such as \"host = 'a'\"".into()));
    };
    // Not every name can be written in a statement.
    delete.from.iter_mut().for_each(|from| from.which = Which::Name(table.name.clone()));
    let statement = &statements[0];
    let found = gone(tables.clone(), &table.database, statement, &Options::default());
    let mut found = found.map_err(|error| wrong(error.to_string()))?;
    // The statement means the tables of this name in all retention policies.
    found.retain(|gone| gone.table == *table);
    let deletion = deletion_from(tables.clone(), table, statement);
    Ok((found, deletion.map_err(|error| wrong(error.to_string()))?))
}

fn rows(tables: &Tables, meant: &[Gone]) -> anyhow::Result<u64> {
    let mut rows = 0;
    for Gone { table, series, times } in meant {
        let Some(view) = tables.view(table, times)? else { continue };
        let want = Want { times: times.clone(), ..Want::new(series, &[]) };
        view.read(&want, &mut |_, piece| {
            rows += piece.rows.len() as u64;
            ControlFlow::Continue(())
        })?;
    }
    Ok(rows)
}

fn samples(reader: &StoreReader, topic: &str, times: &RangeInclusive<i64>) -> anyhow::Result<u64> {
    let scan =
        Scan { start: Some(*times.start()), end: times.end().checked_add(1), ..Scan::topic(topic) };
    let mut count = 0;
    for chunk in reader.scan(&scan)? {
        let chunk = chunk?;
        count += match chunk.is_whole() {
            true => u64::from(chunk.header().count),
            false => chunk.times()?.iter().filter(|time| times.contains(*time)).count() as u64,
        };
    }
    Ok(count)
}
