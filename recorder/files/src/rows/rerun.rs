//! Rerun's `.rrd` files: one table, with a series for each entity and a column for each component.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Int64Type};
use arrow::error::ArrowError;
use re_log_encoding::DecoderApp;
use re_log_types::LogMsg;
use tidewire_store::Value;

use super::arrow::plain::{Plain, shown};
use super::error::Halt;
use super::sink::{Column, Sink};
use super::{Options, RowsError, written};
use crate::unharmed;

/// Numbers of a component in one row that get a column each, at most.
const NUMBERS: usize = 64;

/// Bytes that a component may take for each row. Pictures and clouds of points take more.
const BYTES: usize = 4096;

/// The timeline that Rerun adds to all that is logged.
const LOGGED: &str = "log_time";

pub fn read(path: &Path, options: &Options, sink: &mut Sink<'_>) -> Result<(), Halt> {
    let reading = &options.reading;
    if !options.tags.is_empty() || !reading.zone.is_empty() || !reading.time_format.is_empty() {
        let what = "`--tag`, `--zone` and `--time-format` are not for files of Rerun";
        return Err(RowsError::file(path, what).into());
    }
    let timeline = timeline(path, &reading.time)?;
    sink.about.facts.extend([("time", format!("`{timeline}`")), ("tags", "`entity`".to_owned())]);
    let mut reader =
        Reader { timeline, columns: Vec::new(), rows: 0, timeless: 0, large: BTreeSet::new() };
    reader.columns.push(Column { name: "entity".to_owned(), is_tag: true });
    sink.check_tags(&reader.columns)?;
    if let Some(why) = chunks(path, &mut |chunk| reader.take(path, chunk, sink))? {
        sink.refuse.put(
            reader.rows + 1,
            format!("the file cannot be read from here on: {why}"),
            "",
        )?;
    }
    if reader.timeless > 0 {
        sink.about.notes.push(format!(
            "left out, since they are static or have no time on `{}`: {} of its rows",
            reader.timeline, reader.timeless
        ));
    }
    if !reader.large.is_empty() {
        let large = Vec::from_iter(reader.large).join("`, `");
        sink.about.notes.push(format!("left out, since a value takes more than 4 KiB: `{large}`"));
    }
    Ok(())
}

/// Hands out the chunks of data, not those that lay out a viewer. Says why the rest cannot be read, if so.
fn chunks(
    path: &Path,
    take: &mut dyn FnMut(&RecordBatch) -> Result<(), Halt>,
) -> Result<Option<String>, Halt> {
    let file = File::open(path).map_err(RowsError::io("open", path))?;
    let len = file.metadata().map_err(RowsError::io("read", path))?.len();
    let mut messages = DecoderApp::decode_lazy(BufReader::with_capacity(1 << 20, file));
    loop {
        match unharmed(|| messages.next()) {
            Some(Some(Ok(LogMsg::ArrowMsg(store, chunk)))) if store.is_recording() => {
                // What Rerun notes of the recording itself.
                if !entity(&chunk.batch).starts_with("/__") {
                    take(&chunk.batch)?;
                }
            }
            Some(Some(Ok(_))) => {}
            Some(Some(Err(error))) => return Ok(Some(error.to_string())),
            Some(None) if messages.num_bytes_processed() < len => {
                return Ok(Some("it ends within a chunk".to_owned()));
            }
            Some(None) => return Ok(None),
            None => return Ok(Some("its bytes make no sense".to_owned())),
        }
    }
}

/// The timeline that is asked for; else the program's own with most rows, dates before durations; else Rerun's.
fn timeline(path: &Path, asked: &[String]) -> Result<String, Halt> {
    let mut all: Vec<(String, bool, usize)> = Vec::new();
    let cut = chunks(path, &mut |chunk| {
        for (field, _) in columns(chunk, "index") {
            let is_date = match field.data_type() {
                DataType::Timestamp(..) => true,
                DataType::Duration(_) => false,
                _ => continue,
            };
            match all.iter_mut().find(|(name, ..)| name == field.name()) {
                Some((.., rows)) => *rows += chunk.num_rows(),
                None => all.push((field.name().clone(), is_date, chunk.num_rows())),
            }
        }
        Ok(())
    })?;
    let names = || all.iter().map(|(name, ..)| &**name);
    let best = all.iter().max_by_key(|(name, is_date, rows)| (name != LOGGED, *is_date, *rows));
    Ok(match (asked, best) {
        (_, None) => {
            let what = cut.unwrap_or_else(|| "nothing in it has a time".to_owned());
            Err(RowsError::file(path, format!("this file of Rerun has no rows: {what}")))
        }
        ([], Some((name, ..))) => Ok(name.clone()),
        ([name], _) if names().any(|there| there == name) => Ok(name.clone()),
        _ => Err(written::no_column(path, "time", &asked.join(","), names())),
    }?)
}

fn entity(chunk: &RecordBatch) -> &str {
    chunk.schema_ref().metadata().get("rerun:entity_path").map_or("", String::as_str)
}

/// A chunk's timelines (`index`) or components (`data`).
fn columns<'c>(
    chunk: &'c RecordBatch,
    kind: &str,
) -> impl Iterator<Item = (&'c Field, &'c ArrayRef)> {
    let all = chunk.schema_ref().fields().iter().map(|field| &**field).zip(chunk.columns());
    all.filter(move |(field, _)| field.metadata().get("rerun:kind").is_some_and(|own| own == kind))
}

struct Reader {
    timeline: String,
    /// Of all chunks so far: a column keeps its place.
    columns: Vec<Column>,
    rows: u64,
    timeless: usize,
    /// Components that are left out.
    large: BTreeSet<String>,
}

/// The values of a component or a timeline in a chunk.
struct Values {
    name: String,
    plain: Plain,
    /// Where those of each row begin, and where the last ones end; without it each row has one.
    bounds: Option<Vec<usize>>,
    /// Whether the numbers are parts of vectors.
    is_vector: bool,
    /// The columns of a row's first value, its second, and so on.
    places: Vec<usize>,
}

impl Reader {
    fn take(&mut self, path: &Path, chunk: &RecordBatch, sink: &mut Sink<'_>) -> Result<(), Halt> {
        let wrong =
            |error: ArrowError| RowsError::file(path, format!("it cannot be read: {error}"));
        let (mut times, mut all) = (None, Vec::new());
        for (field, array) in columns(chunk, "index") {
            let counts = cast(array, &DataType::Int64).map_err(wrong)?;
            if *field.name() == self.timeline {
                times = Some(counts);
            } else if !matches!(&**field.name(), LOGGED | "log_tick") {
                let (name, plain) =
                    (written::name(field.name(), 0), Plain::new(&counts).map_err(wrong)?);
                all.push(Values {
                    name,
                    plain,
                    bounds: None,
                    is_vector: false,
                    places: Vec::new(),
                });
            }
        }
        let Some(times) = times else {
            self.timeless += chunk.num_rows();
            return Ok(());
        };
        let timelines = all.len();
        for (field, array) in columns(chunk, "data") {
            let name = name(field);
            let Some(lists) = array.as_list_opt::<i32>() else { continue };
            if lists.values().to_data().get_slice_memory_size().map_err(wrong)?
                > BYTES * lists.len()
            {
                self.large.insert(name);
                continue;
            }
            all.push(values(name, lists).map_err(wrong)?);
        }
        if all.len() == timelines {
            return Ok(());
        }
        for values in &mut all {
            let widths = values.bounds.iter().flat_map(|it| it.windows(2).map(|it| it[1] - it[0]));
            let name = |at| match at {
                // The first keeps its name, however many there are in other rows.
                0 if !values.is_vector => values.name.clone(),
                at => format!("{}[{at}]", values.name),
            };
            values.places = (0..widths.max().unwrap_or(1)).map(|at| self.place(name(at))).collect();
        }
        let mut cells = vec![None; self.columns.len()];
        for (row, time) in times.as_primitive::<Int64Type>().values().iter().enumerate() {
            cells.fill(None);
            cells[0] = Some(Value::Text(entity(chunk)));
            for Values { plain, bounds, places, .. } in &all {
                let own =
                    bounds.as_ref().map_or(row..row + 1, |bounds| bounds[row]..bounds[row + 1]);
                own.zip(places).for_each(|(at, place)| cells[*place] = plain.get(at));
            }
            self.rows += 1;
            sink.row(*time, &self.columns, &cells)?;
        }
        Ok(())
    }

    fn place(&mut self, name: String) -> usize {
        let name = if name == "entity" { "entity_1".to_owned() } else { name };
        self.columns.iter().position(|column| column.name == name).unwrap_or_else(|| {
            self.columns.push(Column { name, is_tag: false });
            self.columns.len() - 1
        })
    }
}

/// `Transform3D:translation` is `translation`.
fn name(field: &Field) -> String {
    let whole = field.metadata().get("rerun:component").unwrap_or(field.name());
    written::name(whole.rsplit(':').next().unwrap_or(whole), 0)
}

/// Each row has a list. Few numbers, alone or in vectors, get a column each; one other value is itself; all else is text.
fn values(name: String, lists: &ListArray) -> Result<Values, ArrowError> {
    let (inner, width) = match lists.values().as_fixed_size_list_opt() {
        Some(vectors) => (vectors.values(), vectors.value_length() as usize),
        None => (lists.values(), 1),
    };
    let bounds: Vec<usize> = lists.value_offsets().iter().map(|at| *at as usize * width).collect();
    let most = bounds.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
    let is_number = inner.data_type().is_numeric();
    let (plain, bounds) = if is_number && most <= NUMBERS && (most > 1 || width > 1) {
        (Plain::new(inner)?, Some(bounds))
    } else if most <= 1 && width == 1 {
        let first = |pair: &[usize]| (pair[1] > pair[0]).then_some(pair[0] as u64);
        let firsts: arrow::array::UInt64Array = bounds.windows(2).map(first).collect();
        (Plain::new(&arrow::compute::take(inner, &firsts, None)?)?, None)
    } else {
        let lists: ArrayRef = std::sync::Arc::new(lists.clone());
        (Plain::Text(shown(&lists)?), None)
    };
    let is_vector = bounds.is_some() && width > 1;
    Ok(Values { name, plain, bounds, is_vector, places: Vec::new() })
}
