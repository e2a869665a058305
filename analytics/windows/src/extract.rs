//! Turns payloads into rows of numbers. This is the first step of detection and forecasting.
//!
//! An [`Extractor`] sees a type as flat columns, and reads the numeric ones that were chosen:
//!
//! ```
//! use tidewire_idl::TypeRegistry;
//! use tidewire_stream::Extractor;
//!
//! let mut types = TypeRegistry::new();
//! let idl = "@final struct Flow { @key string point; float rate; double level; };";
//! types.add_str("pump.idl", idl)?;
//! let flow = types.get("Flow").ok_or("Flow is declared above")?;
//! let all = Extractor::new(&flow, None)?;
//! assert_eq!(all.fields(), ["rate", "level"]);
//! assert!(Extractor::new(&flow, Some(&["pressure".to_string()])).is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A number in a sequence is named by its path, and is NaN in a sample that lacks it:
//!
//! ```
//! use tidewire_idl::{Encoding, Value, encode};
//! use tidewire_stream::Extractor;
//!
//! let ty = tidewire_types::registry().get("sensor_msgs/msg/JointState").ok_or("it is built in")?;
//! let named = |names: &[&str]| Extractor::new(&ty, Some(&Vec::from_iter(names.iter().map(|it| it.to_string()))));
//! let sample = Value::from_json(&ty, &r#"{"position": [0.25, 0.5, 0.75]}"#.parse()?)?;
//! let payload = encode(&ty, &sample, Encoding::default())?;
//! let values = named(&["position[1]", "position[-1]", "effort[0]"])?.read(&payload)?.values.to_vec();
//! assert!(values[..2] == [0.5, 0.75] && values[2].is_nan());
//! assert!(named(&["name[0]"]).is_err() && named(&["position"]).is_err());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A line of line protocol names its fields itself:
//!
//! ```
//! use tidewire_stream::Extractor;
//! use tidewire_types::idl::{Encoding, TypeSupport};
//! use tidewire_types::line::{Cell, Row, Scalar};
//!
//! let mut cpu = Extractor::new(&Row::descriptor(), Some(&["idle".to_string(), "user".to_string()]))?;
//! let idle = Cell { name: "idle".into(), value: Scalar::Number(97.5) };
//! let mut line = Vec::new();
//! Row { point: "rack1".into(), tags: "host=a".into(), fields: vec![idle] }.encode(Encoding::default(), &mut line);
//! let row = cpu.read(&line)?;
//! assert_eq!((row.point, row.group, row.values[0]), (Some("rack1"), "host=a", 97.5));
//! assert!(row.values[1].is_nan());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use tidewire_idl::{CdrError, Columns, TypeHandle, TypeSupport};
use tidewire_types::line;

use crate::StreamError;
use crate::line::LineReader;
use crate::selection::{FieldSelection, is_at_or_below};
use crate::sink::RowSink;
use crate::slots::{FieldFilter, Slots};

/// Reads chosen numeric fields and the sub-series key out of payloads of one type.
///
/// Integers, floats and booleans are numeric; text, JSON and byte columns are not. Key fields are
/// never values: `point` names the collection point and the others make the sub-series.
///
/// Samples of `tidewire::line::Row` have any fields, which are chosen by their names.
pub struct Extractor {
    type_name: String,
    columns: Columns,
    /// The fields, each with its index in a row.
    slots: Slots,
    sink: RowSink,
    /// Lines of line protocol are read by this, and not through `columns` and `sink`.
    line_reader: Option<LineReader>,
}

/// What one payload held; borrowed until the next read.
#[derive(Debug, PartialEq)]
pub struct Extracted<'a> {
    /// Value of the key field `point`, where the type has one.
    pub point: Option<&'a str>,
    /// Values of the key fields other than `point`, joined by `/`.
    pub group: &'a str,
    /// One value per field; NaN where the payload has none.
    pub values: &'a [f64],
    /// Whether the sample has any of the fields. Callers skip a line that has none.
    pub concerned: bool,
}

impl Extractor {
    /// Chooses fields of a type: `None` takes every numeric one; a name takes that column or, for a
    /// struct or an array, all columns below it (`position` takes `position[0]`, `position[1]`,
    /// ...). In a sequence, a name takes one number: `effort[2]`, `effort[knee]`,
    /// `poses[0].position.x`. The type of lines knows no fields: they have to be named.
    ///
    /// # Errors
    /// When a name matches no numeric column, or when the type has none at all.
    pub fn new(ty: &TypeHandle, fields: Option<&[String]>) -> Result<Self, StreamError> {
        let columns = Columns::new(ty);
        let selection = match fields {
            Some(names) if !names.is_empty() && ty.name == line::Row::TYPE_NAME => {
                return Ok(Self::of_lines(columns, names));
            }
            Some(names) => FieldSelection::named(ty, columns.columns(), names)?,
            None => FieldSelection::numeric(columns.columns()),
        };
        if selection.fields.is_empty() {
            return Err(StreamError::NoNumericField { type_name: ty.name.clone() });
        }
        Ok(Self::of_columns(ty, columns, selection))
    }

    /// Reads every number that passes a filter. The fields of lines and the elements of sequences
    /// are added as samples have them, so rows get longer.
    ///
    /// # Errors
    /// When the type has no numbers.
    pub fn growing(ty: &TypeHandle, filter: FieldFilter) -> Result<Self, StreamError> {
        let columns = Columns::new(ty);
        let mut extractor = if ty.name == line::Row::TYPE_NAME {
            Self::of_lines(columns, &[])
        } else {
            let selection = FieldSelection::filtered(ty, columns.columns(), filter)?;
            Self::of_columns(ty, columns, selection)
        };
        extractor.slots.filter = Some(filter);
        Ok(extractor)
    }

    fn of_columns(ty: &TypeHandle, columns: Columns, selection: FieldSelection) -> Self {
        let mut slots = Slots::default();
        for name in &selection.left_out {
            slots.leave_out(name);
        }
        let sink = RowSink::new(columns.columns(), selection, &mut slots);
        Self { type_name: ty.name.clone(), columns, slots, sink, line_reader: None }
    }

    fn of_lines(columns: Columns, names: &[String]) -> Self {
        let mut extractor = Self {
            type_name: line::Row::TYPE_NAME.to_owned(),
            columns,
            slots: Slots::default(),
            sink: RowSink::default(),
            line_reader: Some(LineReader::default()),
        };
        extractor.continue_with(names);
        extractor
    }

    /// Adds the fields that an earlier extractor of the same kind had come to know, so that they
    /// keep their places.
    pub fn continue_with(&mut self, fields: &[String]) {
        for name in fields {
            self.slots.add(name);
        }
    }

    /// Lists the fields of lines that it does not read as [left out](Self::left_out).
    pub fn list_other_fields(&mut self) {
        if self.line_reader.is_some() {
            // Every field that a filter rejects is recorded as left out.
            self.slots.filter = Some(|_| false);
        }
    }

    /// The numbers and sequences that a [growing](Self::growing) extractor has met and does not
    /// read.
    pub fn left_out(&self) -> impl ExactSizeIterator<Item = &String> {
        self.slots.left_out.iter()
    }

    /// The unit that the type gives a field.
    pub fn unit(&self, field: &str) -> Option<&str> {
        let mut columns = self.columns.columns().iter();
        columns.find(|column| is_at_or_below(field, &column.name))?.unit.as_deref()
    }

    /// The type's name, as DDS writes it.
    pub fn type_name(&self) -> &str {
        &self.type_name
    }

    /// The chosen columns, in the order of a row's values.
    pub fn fields(&self) -> &[String] {
        &self.slots.names
    }

    /// Whether samples may lack fields. Then the last value counts, as [`WindowSpec::carry`] says.
    ///
    /// [`WindowSpec::carry`]: crate::WindowSpec::carry
    pub fn is_sparse(&self) -> bool {
        self.line_reader.is_some()
    }

    /// Whether the type has key fields beside `point`, so that a topic holds several series per
    /// point.
    pub fn is_grouped(&self) -> bool {
        self.line_reader.is_some() || self.sink.has_group()
    }

    /// Reads one payload (CDR with its encapsulation header).
    ///
    /// # Errors
    /// When the payload does not decode as the type.
    pub fn read(&mut self, payload: &[u8]) -> Result<Extracted<'_>, StreamError> {
        let decode_error = |error: CdrError| StreamError::Decode {
            type_name: self.type_name.clone(),
            reason: error.to_string(),
        };
        if let Some(reader) = &mut self.line_reader {
            return reader.read(&mut self.slots, payload).map_err(decode_error);
        }

        self.sink.begin_row(self.slots.names.len());
        self.columns.read(payload, &mut self.sink).map_err(decode_error)?;
        Ok(self.sink.finish_row(&mut self.slots))
    }
}
