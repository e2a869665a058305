//! Exports tables, topics and query results as rows.

use std::collections::{BTreeSet, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail};
use serde_json::json;
use tidewire_files::Draft;
use tidewire_query::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use tidewire_query::{Engine, ReadScope, TableHandle};
use tidewire_store::Order;

use super::encode::{Format, Writer};
use super::{Args, patterns};
use crate::base::output::{self, count};
use crate::base::{Progress, error};

/// The field metadata with which InfluxDB 3 marks a tag column.
const TAG: (&str, &str) = ("iox::column::type", "iox::column_type::tag");

struct Written {
    file: PathBuf,
    table: Option<String>,
    rows: u64,
    left_out: u64,
    /// Parts of the recording that could not be read.
    damaged: u64,
    /// The options of `import` for what the format does not mark: tags and decimals.
    options: Vec<String>,
    notes: Vec<String>,
}

/// Exports one table, topic or query result.
pub fn one(args: &Args, format: Format, json: bool) -> anyhow::Result<()> {
    let engine = Engine::open(&args.dir)?;
    let source = match &args.sql {
        Some(_) => None,
        None => {
            let mut some = chosen(&engine, &args.topic)?;
            if some.len() > 1 {
                let names = some.iter().map(TableHandle::name).collect::<Vec<_>>().join(", ");
                bail!(
                    "{} takes one table: choose it with --table, or write a folder of files with `--format {} -o DIR`; there are: {names}",
                    args.output.display(),
                    format.ending()
                );
            }
            some.pop()
        }
    };
    if source.is_none() && args.sql.is_none() {
        bail!("{} has no topics and no tables", args.dir.display());
    }
    let mut progress = Progress::new(json);
    let written = write(&engine, source.as_ref(), args, format, &args.output, &mut progress)?;
    print_summary(&[written], &args.dir, json)
}

/// Each table and topic in a file of its own.
pub fn all(args: &Args, format: Format, json: bool) -> anyhow::Result<()> {
    let dir = &args.output;
    fs::create_dir_all(dir).with_context(|| format!("cannot make the folder {}", dir.display()))?;
    let engine = Engine::open(&args.dir)?;
    let (mut progress, mut all, mut names) = (Progress::new(json), Vec::new(), HashSet::new());
    for source in chosen(&engine, &args.topic)? {
        let plain = |c: char| if c.is_alphanumeric() || matches!(c, '-' | '_') { c } else { '_' };
        let mut name: String = source.name().chars().map(plain).collect();
        while !names.insert(name.to_lowercase()) {
            name.push('_');
        }
        let file = dir.join(format!("{name}.{}", format.ending()));
        all.push(write(&engine, Some(&source), args, format, &file, &mut progress)?);
    }
    print_summary(&all, &args.dir, json)
}

/// The tables and topics of these names or patterns; all if there are none.
pub fn chosen(engine: &Engine, names: &[String]) -> anyhow::Result<Vec<TableHandle>> {
    let mut all = engine.tables()?;
    let written = all.iter().filter(|table| table.was_written());
    let written: Vec<&str> = written.map(TableHandle::name).collect();
    let names = patterns::expand(names, &written)?;
    let names = names.iter().map(|name| Ok(engine.table(name)?.name().to_owned()));
    let names = names.collect::<anyhow::Result<Vec<_>>>()?;
    all.retain(|table| match names.is_empty() {
        true => table.was_written(),
        false => names.iter().any(|name| name == table.name()),
    });
    Ok(all)
}

fn write(
    engine: &Engine,
    source: Option<&TableHandle>,
    args: &Args,
    format: Format,
    file: &Path,
    progress: &mut Progress,
) -> anyhow::Result<Written> {
    if args.period.order() == Some(Order::Reception) {
        bail!("rows are written by their column `time`: leave out --order, or use --sql");
    }
    let (from, to) = args.period.range.times()?;
    let limits = [(">=", from), ("<", to)].into_iter();
    let limits: Vec<String> = limits
        .filter_map(|(op, time)| Some(format!("time {op} to_timestamp_nanos({})", time?)))
        .collect();
    let period =
        if limits.is_empty() { String::new() } else { format!(" WHERE {}", limits.join(" AND ")) };
    let (sql, tags) = match (source, args.sql.as_deref()) {
        (Some(source), _) => {
            // The list fields of a table came from such a file. A topic's sequences stay JSON text.
            let lists = !source.is_topic() && matches!(format, Format::Parquet | Format::Arrow);
            let name = output::quoted(source.name());
            let sql =
                format!("SELECT * FROM {name}{period} ORDER BY time SETTINGS lists = {lists}");
            (sql, source.tags()?.into_iter().collect())
        }
        (None, sql) => (sql.unwrap_or_default().to_owned(), BTreeSet::new()),
    };
    let what = || format!("cannot write {}", file.display());
    let draft = Draft::new(file).with_context(what)?;
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let mut answer = runtime.block_on(engine.start(&sql, &ReadScope::all()))?;
    answer.notes().iter().for_each(|note| output::note(note));
    let early_notes = answer.notes().len();
    let schema = marked(answer.schema(), &tags);
    let measurement = source.map_or_else(|| "answer".to_owned(), TableHandle::measurement);
    let mut writer =
        Writer::new(format, draft.file().try_clone()?, &schema, &measurement).with_context(what)?;
    let (mut rows, mut left_out) = (0, 0);
    while let Some(batch) = runtime.block_on(answer.next())? {
        rows += batch.num_rows() as u64;
        left_out += writer.put(&batch.with_schema(schema.clone())?).with_context(what)?;
        progress.show(|| format!("{}: {} rows", file.display(), count(rows)));
    }
    let mut notes = writer.notes();
    if format == Format::Lp {
        notes.extend(source.and_then(note_on_destination));
    }
    // Which values could not be read as their type is known only after the last row.
    notes.extend_from_slice(&answer.notes()[early_notes..]);
    writer.end().with_context(what)?;
    draft.finish().with_context(what)?;
    progress.clear();
    let damaged = answer.damaged().len() as u64;
    let option = |option: &str, column: &str| format!("--{option} {}", output::shell_word(column));
    let tags = tags.iter().filter(|tag| *tag != "point").map(|tag| option("tag", tag));
    let decimals = schema.fields().iter().filter(|field| is_decimal(field));
    let options = tags.chain(decimals.map(|field| option("exact", field.name())));
    let options = if format.has_tags() { Vec::new() } else { options.collect() };
    Ok(Written {
        file: file.to_owned(),
        table: source.map(|source| source.name().to_owned()),
        rows: rows - left_out,
        left_out,
        damaged,
        options,
        notes,
    })
}

/// Warns that a rollup, or a table of another database, would be mixed with its namesake when its lines are written again.
fn note_on_destination(source: &TableHandle) -> Option<String> {
    let name = source.name();
    let measurement = source.measurement();
    (!source.is_topic() && name != measurement).then(|| {
        format!(
            "line protocol names no database or retention policy, so the lines of `{name}` say only `{measurement}`: \
             give their destination when you write them, or copy tables exactly with `tidewire backup` and `tidewire restore`"
        )
    })
}

/// The same columns, with a mark on those that are tags.
fn marked(schema: &SchemaRef, tags: &BTreeSet<String>) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| {
        let mut field = Field::clone(field);
        if tags.contains(field.name()) {
            field.metadata_mut().insert(TAG.0.to_owned(), TAG.1.to_owned());
        }
        field
    });
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

pub fn is_tag(field: &Field) -> bool {
    field.metadata().get(TAG.0).is_some_and(|role| role == TAG.1)
}

pub fn is_decimal(field: &Field) -> bool {
    use DataType::{Decimal32, Decimal64, Decimal128, Decimal256};
    matches!(field.data_type(), Decimal32(..) | Decimal64(..) | Decimal128(..) | Decimal256(..))
}

fn print_summary(all: &[Written], dir: &Path, json: bool) -> anyhow::Result<()> {
    let damaged = all.iter().map(|it| it.damaged).sum();
    if json {
        let files = all.iter().map(|it| {
            json!({"file": it.file, "table": it.table, "rows": it.rows, "left_out": it.left_out, "notes": it.notes})
        });
        output::json(&json!({"files": files.collect::<Vec<_>>()}))?;
        return error::left_out(damaged, dir);
    }
    for Written { file, rows, left_out, options, notes, .. } in all {
        output::say(&format!("{}: {}", file.display(), output::number(*rows, "row")));
        if *left_out > 0 {
            output::note(&format!("{} without a value left out", output::number(*left_out, "row")));
        }
        notes.iter().for_each(|note| output::note(note));
        if !options.is_empty() {
            output::note(&format!("to import it again say {}", options.join(" ")));
        }
    }
    error::left_out(damaged, dir)
}
