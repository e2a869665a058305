//! Exports tables, topics and query results as rows: Parquet, Arrow, CSV, JSON or line protocol.
//!
//! Every export is an SQL query whose result is streamed into a file. To the query engine a topic
//! is a table too. A *tag* is a column that identifies a series.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use serde_json::json;
use tidewire_edge::base::output::count;
use tidewire_edge::base::{Progress, error, output};
use tidewire_files::Draft;
use tidewire_query::arrow::array::{RecordBatch, RecordBatchOptions};
use tidewire_query::arrow::datatypes::Schema;
use tidewire_query::{Engine, ReadScope, TableHandle};
use tidewire_store::Order;
use tidewire_store::description::Descriptions;

use super::args::Args;
use super::columns::{is_decimal, with_tags_marked, with_units};
use super::encode::{Format, RowWriter};
use super::patterns;
use crate::recording::WHOLE_RECORDING;

struct ExportedFile {
    file: PathBuf,
    table: Option<String>,
    rows: u64,
    /// The rows that the format cannot represent.
    left_out: u64,
    /// Parts of the recording that could not be read.
    damaged: u64,
    /// The options of `import` for what the format does not mark: tags and decimals.
    import_options: Vec<String>,
    notes: Vec<String>,
}

/// Exports one table, topic or query result.
pub fn export_file(args: &Args, format: Format, json: bool) -> anyhow::Result<()> {
    let engine = Engine::open_with(&args.dir, WHOLE_RECORDING)?;
    let source = if args.sql.is_some() { None } else { Some(only_table(&engine, args, format)?) };
    let mut progress = Progress::new(json);
    let written = write(&engine, source.as_ref(), args, format, &args.output, &mut progress)?;
    print_summary(&[written], &args.dir, json)
}

fn only_table(engine: &Engine, args: &Args, format: Format) -> anyhow::Result<TableHandle> {
    let mut tables = select_tables(engine, &args.topic)?;
    if tables.len() > 1 {
        let names = tables.iter().map(TableHandle::name).collect::<Vec<_>>().join(", ");
        bail!(
            "{} takes one table: choose it with --table, or write a folder of files with \
             `--format {} -o DIR`; there are: {names}",
            args.output.display(),
            format.extension()
        );
    }
    tables.pop().with_context(|| format!("{} has no topics and no tables", args.dir.display()))
}

/// Exports each table and topic to a file of its own.
pub fn export_folder(args: &Args, format: Format, json: bool) -> anyhow::Result<()> {
    let dir = &args.output;
    tidewire_log::output::create_dir_all(dir)
        .with_context(|| format!("cannot make the folder {}", dir.display()))?;
    let engine = Engine::open_with(&args.dir, WHOLE_RECORDING)?;
    let mut progress = Progress::new(json);
    let mut exports = Vec::new();
    let mut taken_stems = HashSet::new();
    for source in select_tables(&engine, &args.topic)? {
        let name = unique_stem(source.name(), &mut taken_stems);
        let file = dir.join(format!("{name}.{}", format.extension()));
        exports.push(write(&engine, Some(&source), args, format, &file, &mut progress)?);
    }
    print_summary(&exports, &args.dir, json)
}

/// A file name for a table that differs from all `taken` ones in more than case, and is added to
/// them.
fn unique_stem(table: &str, taken: &mut HashSet<String>) -> String {
    let sanitise = |c: char| if c.is_alphanumeric() || matches!(c, '-' | '_') { c } else { '_' };
    let mut stem: String = table.chars().map(sanitise).collect();
    while !taken.insert(stem.to_lowercase()) {
        stem.push('_');
    }
    stem
}

/// The tables and topics of these names or patterns; all if there are none.
pub fn select_tables(engine: &Engine, names: &[String]) -> anyhow::Result<Vec<TableHandle>> {
    // A topic of which no sample was recorded is selected only by its exact name.
    let mut tables = engine.tables()?;
    let written: Vec<&str> =
        tables.iter().filter(|table| table.was_written()).map(TableHandle::name).collect();
    let mut selected = Vec::new();
    for name in patterns::expand(names, &written)? {
        selected.push(engine.table(&name)?.name().to_owned());
    }

    if selected.is_empty() {
        tables.retain(TableHandle::was_written);
    } else {
        tables.retain(|table| selected.iter().any(|name| name == table.name()));
    }
    Ok(tables)
}

/// Writes the rows of `source` to `file`, or those of `--sql` if there is no source.
fn write(
    engine: &Engine,
    source: Option<&TableHandle>,
    args: &Args,
    format: Format,
    file: &Path,
    progress: &mut Progress,
) -> anyhow::Result<ExportedFile> {
    let sql = statement(source, args, format)?;
    let tags = match source {
        Some(source) => source.tags()?.into_iter().collect(),
        None => BTreeSet::new(),
    };

    // The draft gets the file's name only when it is complete.
    let cannot_write = || format!("cannot write {}", file.display());
    let draft = Draft::new(file).with_context(cannot_write)?;
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let mut query = runtime.block_on(engine.start(&sql, &ReadScope::all()))?;
    for note in query.notes() {
        output::note(note);
    }
    let early_notes = query.notes().len();

    let schema = with_tags_marked(query.schema(), &tags);
    let measurement = source.map_or_else(|| "answer".to_owned(), TableHandle::measurement);
    let descriptions = Descriptions::read(&args.dir).unwrap_or_default();
    let units = source.map(|source| source.units(&descriptions)).unwrap_or_default();
    let file_schema = with_units(&schema, &units, format == Format::Csv);
    let mut writer = RowWriter::new(format, draft.file().try_clone()?, &file_schema, &measurement)
        .with_context(cannot_write)?;
    let mut rows = 0;
    let mut left_out = 0;
    while let Some(batch) = runtime.block_on(query.next())? {
        rows += batch.num_rows() as u64;
        let counted = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let columns = batch.columns().to_vec();
        let batch = RecordBatch::try_new_with_options(file_schema.clone(), columns, &counted)?;
        left_out += writer.write(&batch).with_context(cannot_write)?;
        progress.show(|| format!("{}: {} rows", file.display(), count(rows)));
    }

    let mut notes = writer.notes();
    if format == Format::Lp {
        notes.extend(source.and_then(note_on_destination));
    }
    // Which values could not be read as their type is known only after the last row.
    notes.extend_from_slice(&query.notes()[early_notes..]);
    writer.finish().with_context(cannot_write)?;
    draft.finish().with_context(cannot_write)?;
    progress.clear();

    Ok(ExportedFile {
        file: file.to_owned(),
        table: source.map(|source| source.name().to_owned()),
        rows: rows - left_out,
        left_out,
        damaged: query.damaged().len() as u64,
        import_options: if format.has_tags() { Vec::new() } else { import_options(&tags, &schema) },
        notes,
    })
}

/// The query whose result is exported.
fn statement(source: Option<&TableHandle>, args: &Args, format: Format) -> anyhow::Result<String> {
    if args.period.order() == Some(Order::Reception) {
        bail!("rows are written by their column `time`: leave out --order, or use --sql");
    }
    let (from, to) = args.period.range.times()?;
    let Some(source) = source else { return Ok(args.sql.clone().unwrap_or_default()) };

    let mut conditions = Vec::new();
    if let Some(from) = from {
        conditions.push(format!("time >= to_timestamp_nanos({from})"));
    }
    if let Some(to) = to {
        conditions.push(format!("time < to_timestamp_nanos({to})"));
    }
    if let Some(robot) = &args.robot {
        conditions.push(robot_condition(source, robot)?);
    }
    let filter = if conditions.is_empty() {
        String::new()
    } else {
        format!(" WHERE {}", conditions.join(" AND "))
    };

    // The list fields of a table came from such a file. A topic's sequences stay JSON text.
    let lists = !source.is_topic() && matches!(format, Format::Parquet | Format::Arrow);
    let name = output::quoted(source.name());
    Ok(format!("SELECT * FROM {name}{filter} ORDER BY time SETTINGS lists = {lists}"))
}

/// A table without collection points has no row of any robot.
fn robot_condition(source: &TableHandle, robot: &str) -> anyhow::Result<String> {
    if !source.is_topic() && !source.tags()?.iter().any(|tag| tag == "point") {
        return Ok("false".to_owned());
    }
    let robot = robot.replace('\'', "''");
    Ok(format!("(point = '{robot}' OR starts_with(point, '{robot}/'))"))
}

/// The options with which `tidewire import` gets the tags and decimals of a file back.
fn import_options(tags: &BTreeSet<String>, schema: &Schema) -> Vec<String> {
    let option = |option: &str, column: &str| format!("--{option} {}", output::shell_word(column));
    let tags = tags.iter().filter(|tag| *tag != "point").map(|tag| option("tag", tag));
    let decimals = schema.fields().iter().filter(|field| is_decimal(field));
    tags.chain(decimals.map(|field| option("exact", field.name()))).collect()
}

/// Warns that a rollup, or a table of another database, would be mixed with its namesake when its
/// lines are written again.
fn note_on_destination(source: &TableHandle) -> Option<String> {
    let name = source.name();
    let measurement = source.measurement();
    (!source.is_topic() && name != measurement).then(|| {
        format!(
            "line protocol names no database or retention policy, so the lines of `{name}` say \
             only `{measurement}`: give their destination when you write them, or copy tables \
             exactly with `tidewire backup` and `tidewire restore`"
        )
    })
}

/// Prints what each file holds, and then fails if damaged parts of the recording were skipped.
fn print_summary(exports: &[ExportedFile], dir: &Path, json: bool) -> anyhow::Result<()> {
    let damaged = exports.iter().map(|export| export.damaged).sum();
    if json {
        let files = exports.iter().map(|export| {
            json!({
                "file": export.file,
                "table": export.table,
                "rows": export.rows,
                "left_out": export.left_out,
                "notes": export.notes,
            })
        });
        output::json(&json!({"files": files.collect::<Vec<_>>()}))?;
        return error::left_out(damaged, dir);
    }
    for ExportedFile { file, rows, left_out, import_options, notes, .. } in exports {
        output::say(&format!("{}: {}", file.display(), output::number(*rows, "row")));
        if *left_out > 0 {
            output::note(&format!("{} without a value left out", output::number(*left_out, "row")));
        }
        for note in notes {
            output::note(note);
        }
        if !import_options.is_empty() {
            output::note(&format!("to import it again say {}", import_options.join(" ")));
        }
    }
    error::left_out(damaged, dir)
}
