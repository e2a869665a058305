//! A snapshot of a table across memory and files.
//!
//! A [`TableView`] stacks *layers*, which are in-memory runs and part files. Where they have a row
//! with the same series and time, the newest value of each field wins. A reader describes its rows
//! with a [`ReadRequest`], and gets them series by series, in [`Piece`]s.

mod count;
mod hidden;
mod piece;
mod plan;
mod read;

use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use hidden::HiddenColumns;

use crate::cells::Cells;
use crate::error::TableError;
use crate::part::{ColumnStats, PartTable};
use crate::registry::Table;
use crate::run::{ALL_TIMES, Run, within};
use crate::schema::{Column, Field, Schema};
use crate::series::Series;

/// The number for a column that the table lacks. No layer has it, so it reads as NULL.
const MISSING_COLUMN: u32 = u32::MAX;

/// One run or file with rows of a table.
#[derive(Clone, Debug)]
pub enum Layer {
    Run(Arc<Run>),
    Part(Arc<PartTable>),
}

impl Layer {
    /// Visits each series that may have rows in a time range, at least once. It reads no block.
    fn for_each_series_in(&self, times: &RangeInclusive<i64>, mut visit: impl FnMut(u32)) {
        match self {
            Self::Run(run) => {
                for span in &run.spans {
                    if !within(&run.times, span.rows(), times).is_empty() {
                        visit(span.series);
                    }
                }
            }
            Self::Part(part) => {
                for block in 0..part.blocks() {
                    let (min, max) = part.block_times(block);
                    if min <= *times.end() && max >= *times.start() {
                        part.block_series(block).iter().copied().for_each(&mut visit);
                    }
                }
            }
        }
    }
}

/// A snapshot of one table. Later writes do not change it.
///
/// ```
/// use std::ops::ControlFlow;
/// use std::sync::Arc;
/// use tidewire_table::{Batch, Layer, TableName, TableView, Value, ReadRequest};
///
/// let mut batch = Batch::new(Arc::default());
/// let rows = batch.rows(&TableName::new("tide"));
/// let pier = rows.series([("gauge", "pier")]);
/// let level = rows.column("level", Value::Float(0.0).kind());
/// for hour in 0..24 {
///     rows.set(level, Value::Float(hour as f64));
///     rows.end(pier, hour);
/// }
/// let (table, run) = batch.into_runs().remove(0);
///
/// let view = TableView::new(table, vec![Layer::Run(Arc::new(run))]);
/// let series = [pier];
/// let fields = [0];
/// let request = ReadRequest { times: 6..=8, ..ReadRequest::new(&series, &fields) };
/// let mut found = Vec::new();
/// view.read(&request, &mut |_, piece| {
///     let level = piece.cells[0].expect("it has values");
///     found.extend(piece.rows.clone().map(|row| format!("{:?}", level.get(row))));
///     ControlFlow::Continue(())
/// })?;
/// assert_eq!(found, ["Some(Float(6.0))", "Some(Float(7.0))", "Some(Float(8.0))"]);
/// # Ok::<(), tidewire_table::TableError>(())
/// ```
#[derive(Clone, Debug)]
pub struct TableView {
    table: Arc<Table>,
    series: Arc<Series>,
    fields: Vec<Field>,
    /// In a view from [`Self::columns`], this has the schema's field of each column. It is empty in
    /// any other.
    real_fields: Vec<u32>,
    /// The arrival numbers and the unconverted decimals and timestamps, which can be read by the
    /// indices after those of `fields`.
    hidden: HiddenColumns,
    /// Oldest first: a later layer overwrites an earlier one.
    layers: Vec<Layer>,
}

/// Decides whether the reader aggregates all rows of a time range together, so that their
/// statistics may replace them.
pub type Together<'a> = dyn Fn(&RangeInclusive<i64>) -> bool + 'a;

/// Which rows to read.
#[derive(Clone)]
pub struct ReadRequest<'a> {
    /// Series numbers, in the order to read them.
    pub series: &'a [u32],
    /// Indices into [`TableView::fields`], or those of hidden columns.
    pub fields: &'a [usize],
    /// The first and the last nanosecond since 1970.
    pub times: RangeInclusive<i64>,
    /// The latest piece of a series comes first; its rows are ascending all the same.
    pub newest_first: bool,
    /// If this is set and agrees, a whole block comes as [`Piece::known`] and is not read.
    pub together: Option<&'a Together<'a>>,
}

impl<'a> ReadRequest<'a> {
    /// All rows, the oldest first.
    pub fn new(series: &'a [u32], fields: &'a [usize]) -> Self {
        Self { series, fields, times: ALL_TIMES, newest_first: false, together: None }
    }
}

/// Some rows of one series, ascending by time.
#[derive(Debug)]
pub struct Piece<'a> {
    pub times: &'a [i64],
    /// The range of the rows in `cells`.
    pub rows: Range<usize>,
    /// One for each of [`ReadRequest::fields`], in the field's kind; `None` if no row has a value.
    pub cells: &'a [Option<&'a Cells>],
    /// The statistics of each field, in place of its rows. Then `cells` is empty, `times` has the
    /// first and last time, and `rows` only counts them.
    pub known: Option<&'a [ColumnStats<'a>]>,
}

/// Receives a series number and a piece. `Break` after rows skips to the next series. `Break` after
/// statistics requests their rows.
pub type Take<'a> = dyn FnMut(u32, &Piece<'_>) -> ControlFlow<()> + 'a;

/// Handles a read error. `Ok` skips the damaged part.
type OnReadError<'a> = dyn FnMut(TableError) -> Result<(), TableError> + 'a;

impl TableView {
    /// A view of some layers, oldest first.
    pub fn new(table: Arc<Table>, layers: Vec<Layer>) -> Self {
        // Take the columns first: a writer adds columns and series before it adds rows.
        let schema = table.schema.read();
        let fields = schema.fields();
        let hidden = HiddenColumns::new(&fields, &schema, &schema);
        drop(schema);
        let series = table.series.read().clone();
        Self { table, series, fields, real_fields: Vec::new(), hidden, layers }
    }

    /// A view in which each column is a field of its own, for copying rows unchanged.
    pub fn columns(table: Arc<Table>, layers: Vec<Layer>) -> Self {
        let mut view = Self::new(table, layers);
        let schema = view.table.schema.read();
        let field = |(number, column): (u32, &Column)| Field {
            name: column.name.clone(),
            kind: column.kind,
            columns: vec![number],
        };
        view.fields = (0..).zip(schema.columns()).map(field).collect();
        view.real_fields = schema.field_of_columns();
        view.hidden = HiddenColumns::default();
        drop(schema);
        view
    }

    /// The same rows with the fields of another schema. Columns that only it has are NULL, and
    /// those that it lacks are left out.
    pub fn with_schema(mut self, other: &Schema) -> Self {
        self.fields = other.fields();
        let stored = self.table.schema.read();
        for column in self.fields.iter_mut().flat_map(|field| &mut field.columns) {
            *column = stored.find(&other.columns()[*column as usize]).unwrap_or(MISSING_COLUMN);
        }
        self.hidden = HiddenColumns::new(&self.fields, &stored, other);
        drop(stored);
        self
    }

    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// All fields that the table ever had, ascending by name.
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }

    /// All series of the table that this process has seen, by number.
    pub fn all_series(&self) -> &Series {
        &self.series
    }

    pub fn layers(&self) -> &[Layer] {
        &self.layers
    }

    /// The series with rows in a time range, ascending. It may include others if the range ends
    /// within a block.
    pub fn series_in(&self, times: &RangeInclusive<i64>) -> Vec<u32> {
        let mut has_rows = vec![false; self.series.len()];
        for layer in &self.layers {
            layer.for_each_series_in(times, |series| {
                if let Some(flag) = has_rows.get_mut(series as usize) {
                    *flag = true;
                }
            });
        }
        (0..).zip(has_rows).filter(|(_, has_rows)| *has_rows).map(|(series, _)| series).collect()
    }

    /// Whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.layers.iter().all(|layer| match layer {
            Layer::Run(run) => run.is_empty(),
            Layer::Part(part) => part.blocks() == 0,
        })
    }
}
