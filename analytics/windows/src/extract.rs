//! From payload bytes to numeric fields, by the type's flat columns.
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

use std::fmt::Write;

use tidewire_idl::{
    CdrError, Column, ColumnSink, ColumnType, Columns, Decimal, TypeHandle, TypeSupport, Value,
};
use tidewire_types::line;

use crate::StreamError;
use crate::elements::{is_number, is_scalar};
use crate::line::Line;
use crate::list::NumberList;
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
    slots: Slots,
    roles: Vec<Role>,
    sink: Sink,
    line: Option<Line>,
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Skip,
    Point,
    Group,
    Value(usize),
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
    /// False for a line that has none of the fields: its series skips it.
    pub concerned: bool,
}

impl Extractor {
    /// Chooses fields of a type: `None` takes every numeric one; a name takes that column or, for a
    /// struct or an array, all columns below it (`position` takes `position[0]`, `position[1]`,
    /// ...). In a sequence, a name takes one number: `effort[2]`, `effort[knee]`, `poses[0].position.x`.
    /// The type of lines knows no fields: they have to be named.
    ///
    /// # Errors
    /// When a name matches no numeric column, or when the type has none at all.
    pub fn new(ty: &TypeHandle, fields: Option<&[String]>) -> Result<Self, StreamError> {
        let columns = Columns::new(ty);
        if let Some(fields) = fields.filter(|f| !f.is_empty() && ty.name == line::Row::TYPE_NAME) {
            return Ok(Self::of_lines(columns, fields));
        }
        let numeric: Vec<(usize, &str)> = columns
            .columns()
            .iter()
            .enumerate()
            .filter(|(_, c)| !c.key && is_numeric(c.ty))
            .map(|(i, c)| (i, c.name.as_str()))
            .collect();
        let known = || {
            let lists = columns.columns().iter().filter(|c| c.ty == ColumnType::Json && !c.key);
            let firsts = lists.map(|c| format!("{}[0]", c.name));
            let firsts = firsts.filter(|name| is_number(ty, name));
            numeric.iter().map(|(_, n)| n.to_string()).chain(firsts).collect::<Vec<_>>()
        };
        let mut chosen: Vec<(Option<usize>, String)> = Vec::new();
        let mut elements = Vec::new();
        let mut lists: Vec<NumberList> = Vec::new();
        match fields {
            None => chosen.extend(numeric.iter().map(|(i, n)| (Some(*i), n.to_string()))),
            Some(names) => {
                for name in names {
                    let before = chosen.len();
                    for (i, column) in &numeric {
                        if is_at_or_below(column, name)
                            && !chosen.iter().any(|(c, _)| *c == Some(*i))
                        {
                            chosen.push((Some(*i), column.to_string()));
                        }
                    }
                    let has_it = |c: &Column| {
                        c.ty == ColumnType::Json && !c.key && is_at_or_below(name, &c.name)
                    };
                    if let Some(at) = columns.columns().iter().position(has_it)
                        && chosen.iter().all(|(_, own)| own != name)
                        && is_number(ty, name)
                    {
                        let rest = name[columns.columns()[at].name.len()..].to_owned();
                        elements.push(Element { column: at, path: rest, slot: chosen.len() });
                        chosen.push((None, name.clone()));
                    } else if let Some(at) = columns.columns().iter().position(has_it)
                        && let Some(list) = NumberList::of(ty, columns.columns(), at)
                        && list.has_names()
                        && name.ends_with(']')
                        && chosen.iter().all(|(_, own)| own != name)
                    {
                        lists.retain(|known| known.column != at);
                        lists.push(list);
                        chosen.push((None, name.clone()));
                    }
                    if chosen.len() == before {
                        return Err(StreamError::UnknownField {
                            type_name: ty.name.clone(),
                            field: name.clone(),
                            known: known(),
                        });
                    }
                }
            }
        }
        if chosen.is_empty() {
            return Err(StreamError::NoNumericField { type_name: ty.name.clone() });
        }
        Ok(Self::of_columns(ty, columns, chosen, Sink { elements, lists, ..Sink::default() }))
    }

    /// Reads every number that passes a filter. The fields of lines and the elements of sequences are added as samples have them, so
    /// rows get longer.
    ///
    /// # Errors
    /// When the type has no numbers.
    pub fn growing(ty: &TypeHandle, filter: FieldFilter) -> Result<Self, StreamError> {
        let columns = Columns::new(ty);
        let mut extractor = if ty.name == line::Row::TYPE_NAME {
            Self::of_lines(columns, &[])
        } else {
            Self::of_numbers(ty, columns, filter)?
        };
        extractor.slots.filter = Some(filter);
        Ok(extractor)
    }

    fn of_numbers(
        ty: &TypeHandle,
        columns: Columns,
        is_wanted: FieldFilter,
    ) -> Result<Self, StreamError> {
        let mut chosen = Vec::new();
        let mut sink = Sink::default();
        let mut left_out = Vec::new();
        let all = columns.columns();
        for (at, column) in all.iter().enumerate().filter(|(_, column)| !column.key) {
            let list = NumberList::of(ty, all, at);
            if !is_numeric(column.ty) && list.is_none() {
                if column.ty == ColumnType::Json && !is_scalar(ty, &format!("{}[0]", column.name)) {
                    left_out.push(column.name.clone());
                }
            } else if !is_wanted(&column.name) {
                left_out.push(column.name.clone());
            } else if let Some(list) = list {
                sink.lists.push(list);
            } else {
                chosen.push((Some(at), column.name.clone()));
            }
        }
        if chosen.is_empty() && sink.lists.is_empty() {
            if !all.iter().any(|column| !column.key && is_numeric(column.ty)) {
                return Err(StreamError::NoNumericField { type_name: ty.name.clone() });
            }
            // A message with nothing but a stamp, such as a compressed image, can still fall silent. This field never has a value.
            chosen.push((None, "samples".to_owned()));
        }
        let mut extractor = Self::of_columns(ty, columns, chosen, sink);
        left_out.iter().for_each(|name| extractor.slots.leave_out(name));
        Ok(extractor)
    }

    /// `chosen` has the name of each field, with its column unless `sink` reads it out of a sequence.
    fn of_columns(
        ty: &TypeHandle,
        columns: Columns,
        chosen: Vec<(Option<usize>, String)>,
        mut sink: Sink,
    ) -> Self {
        let mut roles = vec![Role::Skip; columns.columns().len()];
        for (i, column) in columns.columns().iter().enumerate() {
            if column.key {
                let text = column.ty == ColumnType::Text;
                roles[i] = if column.name == "point" && text { Role::Point } else { Role::Group };
            }
        }
        let mut slots = Slots::default();
        for (column, name) in chosen {
            let slot = slots.add(&name);
            if let Some(column) = column {
                roles[column] = Role::Value(slot);
            }
        }
        sink.roles.clone_from(&roles);
        Self { type_name: ty.name.clone(), columns, slots, roles, sink, line: None }
    }

    fn of_lines(columns: Columns, names: &[String]) -> Self {
        let mut extractor = Self {
            type_name: line::Row::TYPE_NAME.to_owned(),
            columns,
            slots: Slots::default(),
            roles: Vec::new(),
            sink: Sink::default(),
            line: Some(Line::default()),
        };
        extractor.continue_with(names);
        extractor
    }

    /// Adds the fields that an earlier extractor of the same kind had come to know, so that they keep their places.
    pub fn continue_with(&mut self, fields: &[String]) {
        for name in fields {
            self.slots.add(name);
        }
    }

    /// Lists the fields of lines that it does not read as [left out](Self::left_out).
    pub fn list_other_fields(&mut self) {
        if self.line.is_some() {
            self.slots.filter = Some(|_| false);
        }
    }

    /// The numbers and sequences that a [growing](Self::growing) extractor has met and does not read.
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

    /// Samples may lack fields: then the last value counts, as [`WindowSpec::carry`] says.
    ///
    /// [`WindowSpec::carry`]: crate::WindowSpec::carry
    pub fn is_sparse(&self) -> bool {
        self.line.is_some()
    }

    /// The type has key fields beside `point`, so that a topic holds several series per point.
    pub fn is_grouped(&self) -> bool {
        self.line.is_some() || self.roles.contains(&Role::Group)
    }

    /// Reads one payload (CDR with its encapsulation header).
    ///
    /// # Errors
    /// When the payload does not decode as the type.
    pub fn read(&mut self, payload: &[u8]) -> Result<Extracted<'_>, StreamError> {
        let failed = |e: CdrError| StreamError::Decode {
            type_name: self.type_name.clone(),
            reason: e.to_string(),
        };
        if let Some(line) = &mut self.line {
            return line.read(&mut self.slots, payload).map_err(failed);
        }
        self.sink.point.clear();
        self.sink.group.clear();
        self.sink.values.clear();
        self.sink.values.resize(self.slots.names.len(), f64::NAN);
        self.sink.lists.iter_mut().for_each(NumberList::clear);
        self.columns.read(payload, &mut self.sink).map_err(failed)?;
        for list in &self.sink.lists {
            list.fill(&mut self.slots, &mut self.sink.values);
        }
        let point = self.roles.contains(&Role::Point).then_some(self.sink.point.as_str());
        let Sink { group, values, .. } = &self.sink;
        Ok(Extracted { point, group, values, concerned: !values.is_empty() })
    }
}

fn is_numeric(ty: ColumnType) -> bool {
    matches!(
        ty,
        ColumnType::Bool | ColumnType::I64 | ColumnType::U64 | ColumnType::F32 | ColumnType::F64
    )
}

fn is_at_or_below(column: &str, name: &str) -> bool {
    column
        .strip_prefix(name)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.') || rest.starts_with('['))
}

/// A number inside a column, by its path from there.
struct Element {
    column: usize,
    path: String,
    slot: usize,
}

#[derive(Default)]
struct Sink {
    elements: Vec<Element>,
    lists: Vec<NumberList>,
    roles: Vec<Role>,
    values: Vec<f64>,
    point: String,
    group: String,
}

impl Sink {
    fn number(&mut self, col: usize, v: f64) {
        match self.roles[col] {
            Role::Value(slot) => self.values[slot] = v,
            Role::Group => self.key(&v),
            Role::Skip | Role::Point => {}
        }
    }

    fn key(&mut self, part: &dyn std::fmt::Display) {
        if !self.group.is_empty() {
            self.group.push('/');
        }
        // Writing to a String cannot fail.
        let _ = write!(self.group, "{part}");
    }
}

impl ColumnSink for Sink {
    fn null(&mut self, _col: usize) {}

    fn bool(&mut self, col: usize, v: bool) {
        self.number(col, f64::from(u8::from(v)));
    }

    fn i64(&mut self, col: usize, v: i64) {
        self.number(col, v as f64);
    }

    fn u64(&mut self, col: usize, v: u64) {
        self.number(col, v as f64);
    }

    fn f32(&mut self, col: usize, v: f32) {
        self.number(col, f64::from(v));
    }

    fn f64(&mut self, col: usize, v: f64) {
        self.number(col, v);
    }

    fn decimal(&mut self, col: usize, v: Decimal) {
        match self.roles[col] {
            Role::Group => self.key(&v),
            _ => self.number(col, v.to_f64()),
        }
    }

    fn text(&mut self, col: usize, v: &str) {
        match self.roles[col] {
            Role::Point => self.point.push_str(v),
            Role::Group => self.key(&v),
            Role::Skip | Role::Value(_) => {}
        }
    }

    fn bytes(&mut self, _col: usize, _v: &[u8]) {}

    fn nested(&mut self, col: usize, v: &Value) {
        if self.roles[col] == Role::Group {
            self.key(&v.to_json());
        }
        self.lists.iter_mut().for_each(|list| list.take(col, v));
        for Element { path, slot, .. } in self.elements.iter().filter(|it| it.column == col) {
            self.values[*slot] = v.get(path).and_then(Value::as_f64).unwrap_or(f64::NAN);
        }
    }
}
