//! Imports one of Rerun's `.rrd` files as one table.
//!
//! Rerun logs *components* (such as a translation) of *entities* (such as `/robot/arm`), and stamps
//! them on several *timelines*. Each entity becomes a series, and each component some columns. A
//! first pass over the file's chunks chooses the timeline for the rows' times, and the second one
//! imports them.

mod component;
mod file;

use std::collections::BTreeMap;
use std::path::Path;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::compute::{cast, take};
use arrow::datatypes::{DataType, Field, Int64Type};
use arrow::error::ArrowError;
use tidewire_store::Value;

use super::arrow::plain::PlainArray;
use super::count_unit::CountUnit;
use super::error::ReadAbort;
use super::sink::{FileColumn, RowSink};
use super::{Options, RowsError, common};
use component::{FlatComponent, component_name, small_rows};
use file::{entity, visit_chunks};

/// Rerun adds these timelines to all that is logged.
const LOG_TIME: &str = "log_time";
const LOG_TICK: &str = "log_tick";

/// The metadata `rerun:kind` says which of these a chunk's column is.
const TIMELINE_KIND: &str = "index";
const COMPONENT_KIND: &str = "data";

pub fn read(path: &Path, options: &Options, sink: &mut RowSink<'_>) -> Result<(), ReadAbort> {
    let reading = &options.reading;
    if !options.tags.is_empty() || !reading.zone.is_empty() || !reading.time_format.is_empty() {
        let what = "`--tag`, `--zone` and `--time-format` do not apply to Rerun files";
        return Err(RowsError::file(path, what).into());
    }
    let timeline = choose_timeline(path, &reading.time)?;
    sink.facts.extend([("time", format!("`{timeline}`")), ("tags", "`entity`".to_owned())]);

    let mut import = RerunImport {
        timeline,
        columns: vec![FileColumn { name: "entity".to_owned(), is_tag: true }],
        rows: 0,
        timeless_rows: 0,
        large_values: BTreeMap::new(),
    };
    sink.check_tags(&import.columns)?;
    let damage = visit_chunks(path, &mut |chunk| match import.flatten(chunk) {
        Ok(Some(flat)) => import.add_rows(entity(chunk), &flat, sink),
        Ok(None) => Ok(()),
        Err(error) => Err(RowsError::unreadable(path, error).into()),
    })?;

    if let Some(error) = damage {
        sink.rejects.add_unreadable_rest(import.rows + 1, error)?;
    }
    if import.timeless_rows > 0 {
        sink.notes.push(format!(
            "left out, since they are static or have no time on `{}`: {} of its rows; `--time` \
             takes another timeline",
            import.timeline, import.timeless_rows
        ));
    }
    for (what, count) in import.large_values {
        sink.notes.push(format!(
            "left out, since they take more than 4 KiB: {count} of the values of {what}"
        ));
    }
    Ok(())
}

/// How well a timeline serves as the time of rows, from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TimelineRank {
    Sequence,
    LogTime,
    ProgramDuration,
    ProgramDate,
}

impl TimelineRank {
    fn of(field: &Field) -> Self {
        match field.data_type() {
            DataType::Timestamp(..) if field.name() == LOG_TIME => Self::LogTime,
            DataType::Timestamp(..) => Self::ProgramDate,
            DataType::Duration(_) => Self::ProgramDuration,
            _ => Self::Sequence,
        }
    }
}

struct TimelineUsage {
    name: String,
    rank: TimelineRank,
    rows: usize,
}

/// Returns the requested timeline, or else the one with most rows among those of the best rank.
fn choose_timeline(path: &Path, requested: &[String]) -> Result<String, ReadAbort> {
    let mut timelines: Vec<TimelineUsage> = Vec::new();
    let damage = visit_chunks(path, &mut |chunk| {
        let rows = chunk.num_rows();
        for (field, _) in columns_of_kind(chunk, TIMELINE_KIND) {
            match timelines.iter_mut().find(|timeline| timeline.name == *field.name()) {
                Some(timeline) => timeline.rows += rows,
                None => timelines.push(TimelineUsage {
                    name: field.name().clone(),
                    rank: TimelineRank::of(field),
                    rows,
                }),
            }
        }
        Ok(())
    })?;

    let Some(best) = timelines.iter().max_by_key(|timeline| (timeline.rank, timeline.rows)) else {
        let why = damage.unwrap_or_else(|| "nothing in it has a time".into());
        return Err(RowsError::file(path, format!("this Rerun file has no rows: {why}")).into());
    };
    match requested {
        [] => Ok(best.name.clone()),
        [name] if timelines.iter().any(|timeline| timeline.name == *name) => Ok(name.clone()),
        _ => {
            let present = timelines.iter().map(|timeline| timeline.name.as_str());
            Err(common::missing_column(path, "time", &requested.join(","), present).into())
        }
    }
}

fn columns_of_kind<'c>(
    chunk: &'c RecordBatch,
    wanted: &str,
) -> impl Iterator<Item = (&'c Field, &'c ArrayRef)> {
    let fields = chunk.schema_ref().fields().iter().map(|field| &**field);
    fields.zip(chunk.columns()).filter(move |(field, _)| {
        field.metadata().get("rerun:kind").is_some_and(|kind| kind == wanted)
    })
}

struct RerunImport {
    timeline: String,
    /// The columns of all chunks so far, beginning with the entity. A column keeps its index.
    columns: Vec<FileColumn>,
    rows: u64,
    timeless_rows: usize,
    /// This counts the values that are left out, by a text that names their component and entity.
    large_values: BTreeMap<String, usize>,
}

/// A chunk in the types of a table.
struct FlatChunk {
    /// The rows' positions on the chosen timeline, as `Int64`.
    steps: ArrayRef,
    nanos_per_step: i64,
    /// The program's other timelines are among these.
    components: Vec<FlatComponent>,
}

impl RerunImport {
    /// Returns `None` if the chunk has no times or no values to import.
    fn flatten(&mut self, chunk: &RecordBatch) -> Result<Option<FlatChunk>, ArrowError> {
        let mut chosen = None;
        let mut components = Vec::new();
        for (field, array) in columns_of_kind(chunk, TIMELINE_KIND) {
            let steps = cast(array, &DataType::Int64)?;
            if *field.name() == self.timeline {
                chosen = Some((field, steps));
            } else if !matches!(field.name().as_str(), LOG_TIME | LOG_TICK) {
                let name = common::column_name(field.name(), 0);
                components
                    .push(FlatComponent::with_one_value_per_row(name, PlainArray::new(&steps)?));
            }
        }
        let Some((timeline, steps)) = chosen else {
            self.timeless_rows += chunk.num_rows();
            return Ok(None);
        };

        let logged = self.flatten_components(chunk)?;
        if logged.is_empty() {
            return Ok(None);
        }
        components.extend(logged);

        // Each step of a sequence timeline is a second.
        let is_sequence = timeline.data_type().is_integer();
        let nanos_per_step = if is_sequence { CountUnit::SECONDS.nanos } else { 1 };
        Ok(Some(FlatChunk { steps, nanos_per_step, components }))
    }

    fn flatten_components(
        &mut self,
        chunk: &RecordBatch,
    ) -> Result<Vec<FlatComponent>, ArrowError> {
        let mut components = Vec::new();
        for (field, array) in columns_of_kind(chunk, COMPONENT_KIND) {
            let Some(lists) = array.as_list_opt::<i32>() else { continue };
            let name = component_name(chunk, field);
            let kept_rows = small_rows(lists);
            let large_rows = kept_rows.null_count();
            if large_rows > 0 {
                let what = format!("`{name}` of {}", entity(chunk));
                *self.large_values.entry(what).or_default() += large_rows;
            }
            if large_rows < lists.len() {
                let kept = take(lists, &kept_rows, None)?;
                components.push(FlatComponent::from_lists(name, kept.as_list())?);
            }
        }
        Ok(components)
    }

    fn add_rows(
        &mut self,
        entity: &str,
        chunk: &FlatChunk,
        sink: &mut RowSink<'_>,
    ) -> Result<(), ReadAbort> {
        let mut columns_by_component: Vec<Vec<usize>> = Vec::new();
        for component in &chunk.components {
            let columns = component.column_names().map(|name| self.find_or_add_column(name));
            columns_by_component.push(columns.collect());
        }

        let mut cells = vec![None; self.columns.len()];
        for (row, step) in chunk.steps.as_primitive::<Int64Type>().values().iter().enumerate() {
            cells.fill(None);
            cells[0] = Some(Value::Text(entity));
            for (component, columns) in chunk.components.iter().zip(&columns_by_component) {
                for (position, column) in component.range_of(row).zip(columns) {
                    cells[*column] = component.values.get(position);
                }
            }
            self.rows += 1;
            sink.add_row(step.saturating_mul(chunk.nanos_per_step), &self.columns, &cells)?;
        }
        Ok(())
    }

    fn find_or_add_column(&mut self, name: String) -> usize {
        // The tag has that name.
        let name = if name == "entity" { "entity_1".to_owned() } else { name };
        if let Some(index) = self.columns.iter().position(|column| column.name == name) {
            return index;
        }
        self.columns.push(FileColumn::field(name));
        self.columns.len() - 1
    }
}
