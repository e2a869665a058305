//! Rerun's `.rrd` files: one table, with a series for each entity and a column for each component.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Cursor;
use std::os::unix::fs::FileExt;
use std::path::Path;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, RecordBatch, UInt64Array};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType, Field, Int64Type};
use arrow::error::ArrowError;
use re_log_encoding::external::lz4_flex;
use re_log_encoding::{
    Decodable, MessageHeader, MessageKind, StreamFooter, StreamHeader, ToApplication,
};
use re_protos::common::v1alpha1::{Compression, StoreKind};
use re_protos::log_msg::v1alpha1::ArrowMsg;
use tidewire_store::Value;

use super::arrow::lengths;
use super::arrow::plain::{Plain, shown};
use super::error::Abort;
use super::sink::{Column, Sink};
use super::{Options, RowsError, common};
use crate::catch_panic;

/// Up to this many numbers of a component in one row get a column each.
const MAX_COMPONENT_COLUMNS: usize = 64;

/// Per row. Images and point clouds take more.
const MAX_COMPONENT_BYTES: usize = 4096;

/// The timeline that Rerun adds to all that is logged.
const LOG_TIMELINE: &str = "log_time";

type FormatError = Box<dyn std::error::Error>;

pub fn read(path: &Path, options: &Options, sink: &mut Sink<'_>) -> Result<(), Abort> {
    let reading = &options.reading;
    if !options.tags.is_empty() || !reading.zone.is_empty() || !reading.time_format.is_empty() {
        let what = "`--tag`, `--zone` and `--time-format` do not apply to Rerun files";
        return Err(RowsError::file(path, what).into());
    }
    let timeline = timeline(path, &reading.time)?;
    sink.about.facts.extend([("time", format!("`{timeline}`")), ("tags", "`entity`".to_owned())]);
    let mut reader =
        Reader { timeline, columns: Vec::new(), rows: 0, timeless: 0, large: BTreeMap::new() };
    reader.columns.push(Column { name: "entity".to_owned(), is_tag: true });
    sink.check_tags(&reader.columns)?;
    if let Some(why) = chunks(path, &mut |chunk| reader.take(path, chunk, sink))? {
        sink.refuse.put(
            reader.rows + 1,
            format!("the file cannot be read past this position: {why}"),
            "",
        )?;
    }
    if reader.timeless > 0 {
        sink.about.notes.push(format!(
            "left out, since they are static or have no time on `{}`: {} of its rows; `--time` takes another timeline",
            reader.timeline, reader.timeless
        ));
    }
    for (what, count) in reader.large {
        sink.about.notes.push(format!(
            "left out, since they take more than 4 KiB: {count} of the values of {what}"
        ));
    }
    Ok(())
}

/// Visits the data chunks, but not the viewer's blueprint. Returns why the rest cannot be read, if so.
fn chunks(
    path: &Path,
    take: &mut dyn FnMut(&RecordBatch) -> Result<(), Abort>,
) -> Result<Option<String>, Abort> {
    let file = File::open(path).map_err(RowsError::io("open", path))?;
    let len = file.metadata().map_err(RowsError::io("read", path))?.len();
    let mut file = Frames { file, at: 0, len };
    loop {
        let chunk = catch_panic(|| file.next()?.map(decode).transpose());
        match chunk.unwrap_or_else(|| Err("its data is malformed".into())) {
            // Rerun's properties of the recording itself.
            Ok(Some(chunk)) if entity(&chunk).starts_with("/__") => {}
            Ok(Some(chunk)) => take(&chunk)?,
            Ok(None) => return Ok(None),
            Err(error) => return Ok(Some(error.to_string())),
        }
    }
}

/// The messages of a file. Rerun's reader allocates as much as a damaged length says, which would abort the process.
struct Frames {
    file: File,
    at: u64,
    len: u64,
}

impl Frames {
    fn bytes(&mut self, len: u64) -> Result<Vec<u8>, FormatError> {
        if len > self.len - self.at {
            return Err("it ends within a chunk".into());
        }
        let mut bytes = vec![0; len as usize];
        self.file.read_exact_at(&mut bytes, self.at)?;
        self.at += len;
        Ok(bytes)
    }

    /// The next chunk of a recording.
    fn next(&mut self) -> Result<Option<ArrowMsg>, FormatError> {
        while self.at < self.len {
            let mut head = self.bytes(StreamHeader::ENCODED_SIZE_BYTES as u64)?;
            // Several recordings may follow each other.
            if head.starts_with(b"RRF") {
                StreamHeader::from_rrd_bytes(&head)?.to_version_and_options()?;
                continue;
            }
            head.extend(self.bytes((MessageHeader::ENCODED_SIZE_BYTES - head.len()) as u64)?);
            let MessageHeader { kind, len } = MessageHeader::from_rrd_bytes(&head)?;
            let body = self.bytes(len)?;
            if kind == MessageKind::End && len > 0 {
                self.bytes(StreamFooter::ENCODED_SIZE_BYTES as u64)?;
            } else if kind == MessageKind::ArrowMsg {
                let chunk = ArrowMsg::from_rrd_bytes(&body)?;
                if chunk.store_id.as_ref().is_some_and(|it| it.kind() == StoreKind::Recording) {
                    return Ok(Some(chunk));
                }
            }
        }
        Ok(None)
    }
}

/// A chunk, migrated to the current Rerun format. Its lengths are validated first.
fn decode(mut chunk: ArrowMsg) -> Result<RecordBatch, FormatError> {
    if chunk.compression() == Compression::Lz4 {
        // LZ4 expands a byte to at most 255.
        let size = usize::try_from(chunk.uncompressed_size)?.min(chunk.payload.len() * 255);
        chunk.payload = lz4_flex::block::decompress(&chunk.payload, size)?.into();
        chunk.set_compression(Compression::None);
    }
    lengths::check(&mut Cursor::new(&chunk.payload), 0)?;
    Ok(chunk.to_application(())?.batch.clone())
}

/// The requested timeline; else the program's with most rows, dates before durations; else Rerun's; else a sequence.
fn timeline(path: &Path, requested: &[String]) -> Result<String, Abort> {
    let mut all: Vec<(String, u8, usize)> = Vec::new();
    let cut = chunks(path, &mut |chunk| {
        for (field, _) in columns(chunk, "index") {
            let rank = match field.data_type() {
                DataType::Timestamp(..) if field.name() != LOG_TIMELINE => 3,
                DataType::Duration(_) => 2,
                DataType::Timestamp(..) => 1,
                _ => 0,
            };
            match all.iter_mut().find(|(name, ..)| name == field.name()) {
                Some((.., rows)) => *rows += chunk.num_rows(),
                None => all.push((field.name().clone(), rank, chunk.num_rows())),
            }
        }
        Ok(())
    })?;
    let names = || all.iter().map(|(name, ..)| &**name);
    let best = all.iter().max_by_key(|(_, rank, rows)| (*rank, *rows));
    Ok(match (requested, best) {
        (_, None) => {
            let what = cut.unwrap_or_else(|| "nothing in it has a time".to_owned());
            Err(RowsError::file(path, format!("this Rerun file has no rows: {what}")))
        }
        ([], Some((name, ..))) => Ok(name.clone()),
        ([name], _) if names().any(|there| there == name) => Ok(name.clone()),
        _ => Err(common::no_column(path, "time", &requested.join(","), names())),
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
    /// Of all chunks so far: a column keeps its index.
    columns: Vec<Column>,
    rows: u64,
    timeless: usize,
    /// Values that are left out, by component and entity.
    large: BTreeMap<String, usize>,
}

/// The values of a component or a timeline in a chunk.
struct Values {
    name: String,
    plain: Plain,
    /// The offsets of each row's values, and the end of the last; without them each row has one.
    bounds: Option<Vec<usize>>,
    /// Whether the numbers are parts of vectors.
    is_vector: bool,
    /// The columns of a row's first value, its second, and so on.
    indices: Vec<usize>,
}

impl Reader {
    fn take(&mut self, path: &Path, chunk: &RecordBatch, sink: &mut Sink<'_>) -> Result<(), Abort> {
        let invalid =
            |error: ArrowError| RowsError::file(path, format!("it cannot be read: {error}"));
        let (mut times, mut all) = (None, Vec::new());
        for (field, array) in columns(chunk, "index") {
            let counts = cast(array, &DataType::Int64).map_err(invalid)?;
            if *field.name() == self.timeline {
                // Each step of a sequence timeline is a second.
                let unit = if field.data_type().is_integer() { 1_000_000_000 } else { 1 };
                times = Some((counts, unit));
            } else if !matches!(&**field.name(), LOG_TIMELINE | "log_tick") {
                let (name, plain) =
                    (common::name(field.name(), 0), Plain::new(&counts).map_err(invalid)?);
                all.push(Values {
                    name,
                    plain,
                    bounds: None,
                    is_vector: false,
                    indices: Vec::new(),
                });
            }
        }
        let Some((times, unit)) = times else {
            self.timeless += chunk.num_rows();
            return Ok(());
        };
        let timelines = all.len();
        for (field, array) in columns(chunk, "data") {
            let is_shared =
                chunk.schema_ref().fields().iter().filter(|it| short(it) == short(field)).count()
                    > 1;
            let name = common::name(
                &if is_shared { whole(field).replace(':', ".") } else { short(field).to_owned() },
                0,
            );
            let Some(lists) = array.as_list_opt::<i32>() else { continue };
            let small =
                |row: usize| (size(&lists.value(row)) <= MAX_COMPONENT_BYTES).then_some(row as u64);
            let small: UInt64Array = (0..lists.len()).map(small).collect();
            if small.null_count() > 0 {
                *self.large.entry(format!("`{name}` of {}", entity(chunk))).or_default() +=
                    small.null_count();
            }
            if small.null_count() < small.len() {
                all.push(
                    values(name, take(lists, &small, None).map_err(invalid)?.as_list())
                        .map_err(invalid)?,
                );
            }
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
            values.indices =
                (0..widths.max().unwrap_or(1)).map(|at| self.place(name(at))).collect();
        }
        let mut cells = vec![None; self.columns.len()];
        for (row, time) in times.as_primitive::<Int64Type>().values().iter().enumerate() {
            cells.fill(None);
            cells[0] = Some(Value::Text(entity(chunk)));
            for Values { plain, bounds, indices, .. } in &all {
                let own =
                    bounds.as_ref().map_or(row..row + 1, |bounds| bounds[row]..bounds[row + 1]);
                own.zip(indices).for_each(|(at, place)| cells[*place] = plain.get(at));
            }
            self.rows += 1;
            sink.row(time.saturating_mul(unit), &self.columns, &cells)?;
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

/// Such as `Transform3D:translation`.
fn whole(field: &Field) -> &str {
    field.metadata().get("rerun:component").unwrap_or(field.name())
}

/// Such as `translation`.
fn short(field: &Field) -> &str {
    whole(field).rsplit(':').next().unwrap_or_default()
}

/// The approximate size of some values.
fn size(array: &ArrayRef) -> usize {
    match array.data_type() {
        DataType::List(_) => array.as_list::<i32>().iter().flatten().map(|it| size(&it)).sum(),
        DataType::FixedSizeList(..) => size(array.as_fixed_size_list().values()),
        DataType::Struct(_) => array.as_struct().columns().iter().map(size).sum(),
        DataType::Binary => array.as_binary::<i32>().iter().flatten().map(<[u8]>::len).sum(),
        // Strings are kept, however long they are.
        other => array.len() * other.primitive_width().unwrap_or(8),
    }
}

/// Each row has a list. A few numbers, alone or in vectors, get a column each; one other value stays; all else is text.
fn values(mut name: String, lists: &ListArray) -> Result<Values, ArrowError> {
    let (inner, width) = match lists.values().as_fixed_size_list_opt() {
        Some(vectors) => (vectors.values(), vectors.value_length() as usize),
        None => (lists.values(), 1),
    };
    let bounds: Vec<usize> = lists.value_offsets().iter().map(|at| *at as usize * width).collect();
    let max = bounds.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
    let is_number = inner.data_type().is_numeric();
    let (plain, bounds) = if is_number && max <= MAX_COMPONENT_COLUMNS && (max > 1 || width > 1) {
        (Plain::new(inner)?, Some(bounds))
    } else if max <= 1 && width == 1 {
        let first = |pair: &[usize]| (pair[1] > pair[0]).then_some(pair[0] as u64);
        let firsts: UInt64Array = bounds.windows(2).map(first).collect();
        (Plain::new(&take(inner, &firsts, None)?)?, None)
    } else {
        let lists: ArrayRef = std::sync::Arc::new(lists.clone());
        name.push_str("_list");
        (Plain::Text(shown(&lists)?), None)
    };
    let is_vector = bounds.is_some() && width > 1;
    Ok(Values { name, plain, bounds, is_vector, indices: Vec::new() })
}
