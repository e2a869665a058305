//! Parquet and Arrow files, whose columns are typed.

mod decimal;
mod field;
pub mod lengths;
mod list;
pub mod plain;
mod time;

use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::{Fields, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow_ipc::reader::{FileReader, StreamReader};
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use tidewire_store::{Decimal, Value};

use super::common;
use super::error::Abort;
use super::quality::{self, QualityFilter};
use super::sink::{Column, Sink};
use super::{Kind, RowsError, Settings};
use crate::catch_panic;
use field::Conversion;
use plain::{Plain, columns};
use time::Times;

const BATCH_ROWS: usize = 8192;

/// The key and value with which InfluxDB 3 marks a tag column.
const INFLUX_TAG_METADATA: (&str, &str) = ("iox::column::type", "iox::column_type::tag");

type Batches = Box<dyn Iterator<Item = Result<RecordBatch, ArrowError>>>;

pub fn read(path: &Path, kind: Kind, options: &Settings, sink: &mut Sink<'_>) -> Result<(), Abort> {
    let invalid = |error: &dyn std::fmt::Display| {
        RowsError::file(path, format!("it cannot be read: {error}"))
    };
    let (schema, mut batches) = open(path, kind)?;
    let mut batches = std::iter::from_fn(|| guarded(|| batches.next().transpose()).transpose());
    let Some(first) = batches.next() else {
        return Err(RowsError::file(path, "it has no rows").into());
    };
    let first = first.map_err(|error| invalid(&error))?;
    let all = columns(&first).map_err(|error| invalid(&error))?;
    let names: Vec<&str> = all.iter().map(|(name, _)| &**name).collect();
    for (option, given) in [("tag", &options.tags), ("exact", &options.exact)] {
        if let Some(missing) = given.iter().find(|name| !names.contains(&&***name)) {
            return Err(common::no_column(path, option, missing, names.into_iter()).into());
        }
    }
    let mut times = Times::find(path, &all, &options.reading)?;
    sink.about.facts.extend(times.facts());
    let is_noted = |name: &str| {
        let field = schema.field_with_name(name).ok();
        field.is_some_and(|field| {
            field
                .metadata()
                .get(INFLUX_TAG_METADATA.0)
                .is_some_and(|role| role == INFLUX_TAG_METADATA.1)
        })
    };
    let is_tag = |name: &str, array: &ArrayRef| match options.tags.is_empty() {
        true => Plain::mapping(array.data_type()).is_dictionary || is_noted(name),
        false => options.tags.iter().any(|tag| tag == name),
    };
    let own: Vec<Column> = all
        .iter()
        .enumerate()
        .map(|(at, (name, array))| Column {
            name: common::name(name, at),
            is_tag: name.eq_ignore_ascii_case("point") || is_tag(name, array),
        })
        .collect();
    sink.check_tags(&own)?;
    times.set_tags(&own);
    // Decimal fields with more digits than a table keeps.
    let mut wide = Vec::new();
    for (at, (name, array)) in all.iter().enumerate() {
        let asked = options.exact.contains(name).then_some((Decimal::MAX_DIGITS, 0));
        let is_field = !own[at].is_tag && !times.columns().contains(&at);
        if let Some((precision, scale)) = decimal::stored(array.data_type()).or(asked)
            && is_field
        {
            sink.decimal(&own[at], precision, scale);
            wide.extend(decimal::is_wide(array.data_type()).then_some(at));
        }
    }
    sink.about.facts.push(common::tags(
        &own.iter()
            .enumerate()
            .filter(|(at, _)| !times.columns().contains(at))
            .map(|(_, column)| column.clone())
            .collect::<Vec<_>>(),
    ));
    let zone = sink.typed.zone.clone();
    let mut conversions = Vec::new();
    let mut texts: Vec<&str> = Vec::new();
    for (at, (name, array)) in all.iter().enumerate() {
        if times.columns().contains(&at) {
            conversions.push(None);
            continue;
        }
        let conversion = Conversion::choose(&own[at], array, sink);
        if conversion == Conversion::Plain && Plain::mapping(array.data_type()).is_shown {
            texts.push(name);
        }
        conversions.push(Some(conversion));
    }
    if !texts.is_empty() {
        sink.about.notes.push(format!(
            "columns of a type that a table does not have are imported as text: `{}`",
            texts.join("`, `")
        ));
    }
    let mut candidates = quality::candidates(&own);
    for candidate in &mut candidates {
        let cells = plain::shown(&all[candidate.status].1).map_err(|error| invalid(&error))?;
        cells.iter().flatten().for_each(|cell| candidate.look_at(cell));
    }
    let mut qualities = QualityFilter::new(&candidates, &own, sink);
    let mut row = 0;
    for batch in std::iter::once(Ok(first)).chain(batches) {
        let batch = match batch {
            Ok(batch) => batch,
            Err(error) => {
                sink.refuse.put(
                    row + 1,
                    format!("the file cannot be read past this position: {error}"),
                    "",
                )?;
                break;
            }
        };
        let all = columns(&batch).map_err(|error| invalid(&error))?;
        let instants = times.read(&all).map_err(|error| invalid(&error))?;
        let plain = all.iter().zip(&conversions).map(|((_, array), conversion)| {
            conversion.map(|it| it.apply(array, zone.as_ref())).transpose()
        });
        let plain =
            plain.collect::<Result<Vec<Option<Plain>>, _>>().map_err(|error| invalid(&error))?;
        let mut cells = Vec::new();
        for (at, time) in instants.into_iter().enumerate() {
            row += 1;
            let too_long = wide.iter().find_map(|column| match plain[*column].as_ref()?.get(at)? {
                Value::Text(text) if Decimal::parse(text).is_none() => Some(format!(
                    "`{text}` in column `{}` has more than 38 digits: round it, or cast it to a string",
                    own[*column].name
                )),
                _ => None,
            });
            match too_long.map_or(time, Err) {
                Ok(time) => {
                    cells.clear();
                    cells.extend(plain.iter().map(|column| column.as_ref()?.get(at)));
                    qualities.row(sink, time, &own, &cells)?;
                }
                Err(reason) => sink.refuse.put(row, reason, "")?,
            }
        }
    }
    sink.about.notes.extend(qualities.notes(&own));
    sink.about.notes.extend(times.notes());
    Ok(())
}

fn open(path: &Path, kind: Kind) -> Result<(SchemaRef, Batches), RowsError> {
    let mut file = File::open(path).map_err(RowsError::io("open", path))?;
    let opened = guarded(|| {
        match kind {
            Kind::Arrow => lengths::check_file(&mut file)?,
            Kind::ArrowStream => lengths::check(&mut file, 0)?,
            _ => {}
        }
        Ok(match kind {
            Kind::Parquet => {
                let about = parquet_metadata(&file)?;
                let builder = ParquetRecordBatchReaderBuilder::new_with_metadata(file, about);
                let schema = builder.schema().clone();
                (schema, Box::new(builder.with_batch_size(BATCH_ROWS).build()?) as Batches)
            }
            Kind::ArrowStream => {
                let batches = StreamReader::try_new(BufReader::new(file), None)?;
                (batches.schema(), Box::new(batches) as Batches)
            }
            _ => {
                let batches = FileReader::try_new(BufReader::new(file), None)?;
                (batches.schema(), Box::new(batches) as Batches)
            }
        })
    });
    opened.map_err(|error| {
        RowsError::file(path, format!("this is not a complete {} file: {error}", kind.name()))
    })
}

/// The Parquet reader cannot make the dictionaries of decimals that a file's Arrow schema may ask for.
fn parquet_metadata(file: &File) -> Result<ArrowReaderMetadata, ArrowError> {
    let about = ArrowReaderMetadata::load(file, ArrowReaderOptions::new())?;
    let fields: Fields = about.schema().fields().iter().map(decimal::without_dictionary).collect();
    if fields == *about.schema().fields() {
        return Ok(about);
    }
    let options = ArrowReaderOptions::new().with_schema(Arc::new(Schema::new(fields)));
    Ok(ArrowReaderMetadata::try_new(about.metadata().clone(), options)?)
}

/// Arrow's readers panic where a file is damaged.
fn guarded<T>(read: impl FnOnce() -> Result<T, ArrowError>) -> Result<T, ArrowError> {
    catch_panic(read)
        .unwrap_or_else(|| Err(ArrowError::ParseError("its data is malformed".to_owned())))
}
