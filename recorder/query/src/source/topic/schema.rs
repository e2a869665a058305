//! The SQL columns of a topic.

use std::collections::{HashMap, HashSet};
use std::ops::Deref;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::logical_expr::Expr;
use tidewire_idl::TypeDescriptor;
use tidewire_idl::cdr::{Column, ColumnType, Columns};
use tidewire_store::TopicMeta;

use crate::output::JSON_MARK;
use crate::source::column::Digits;
use crate::source::lists::{self, MemberTypes};
use crate::source::{Role, depends_only_on, time_type};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnSource {
    Time,
    Point,
    /// Bytes of the payload with its encapsulation header (unknown types).
    Size,
    /// The payload itself (unknown types).
    Payload,
    /// Value column of the decoder, by its index there.
    Value(usize),
    /// The same as a list, where that column is JSON text.
    List(usize),
    ReceptionTime,
    Writer,
    SequenceNumber,
}

/// The columns of one topic: those of its present type, then what only earlier types had.
pub(crate) struct TopicSchema {
    pub(crate) topic: String,
    /// The latest description of its present type that has a descriptor, if any has.
    pub(crate) meta: Arc<TopicMeta>,
    pub(crate) schema: SchemaRef,
    /// One per field of the schema.
    pub(crate) sources: Vec<ColumnSource>,
    /// The schema, followed by the hidden columns.
    pub(crate) scan_schema: SchemaRef,
    hidden: Vec<ColumnSource>,
    /// How samples of the present type are decoded; `None` for an unknown type.
    pub(crate) own: Option<Columns>,
    /// What the value columns hold: first those of `own`.
    pub(crate) values: Vec<ValueColumn>,
    /// Whether all samples were recorded with the present type.
    has_one_type: bool,
}

/// A column of the decoder.
pub(crate) struct ValueColumn {
    column: Column,
    /// Of a column of exact decimals. Its type is then `F64`, as which InfluxQL sees it.
    digits: Option<Digits>,
}

impl Deref for ValueColumn {
    type Target = Column;

    fn deref(&self) -> &Column {
        &self.column
    }
}

impl ValueColumn {
    fn all(columns: &Columns) -> impl Iterator<Item = Self> {
        let digits = |at| columns.fixed(at).map(Digits::from);
        let all = columns.columns().iter().enumerate();
        all.map(move |(at, column)| Self { column: column.clone(), digits: digits(at) })
    }

    pub(crate) fn is_decimal(&self) -> bool {
        self.digits.is_some()
    }

    /// The type that holds the values of both. Integers keep their present type, and values that do not fit are NULL. Integers and
    /// floats together become floats, as in row tables. Decimals are never rounded, so they share a column only with integers.
    fn union(&self, other: &Self) -> Option<(ColumnType, Option<Digits>)> {
        let digits = |it: &Self| it.digits.or(is_integer(it.ty).then_some(Digits::INTEGER));
        if self.is_decimal() || other.is_decimal() {
            Some((ColumnType::F64, Some(digits(self)?.union(digits(other)?)?)))
        } else if self.ty == other.ty || is_integer(self.ty) && is_integer(other.ty) {
            Some((self.ty, None))
        } else {
            (is_number(self.ty) && is_number(other.ty)).then_some((ColumnType::F64, None))
        }
    }
}

/// Columns of an earlier description of a topic's type.
#[derive(Clone)]
pub(crate) struct Variant {
    /// `None` where it is not known: nothing can be read then.
    pub(crate) columns: Option<Columns>,
    /// The schema's value column for each of them.
    pub(crate) index: Vec<Option<usize>>,
}

impl Variant {
    pub(crate) fn unknown() -> Self {
        Self { columns: None, index: Vec::new() }
    }
}

impl TopicSchema {
    /// `types` has each description of the topic, the present one last.
    pub(crate) fn new(types: &[Arc<TopicMeta>]) -> Self {
        let last = types.last().cloned();
        let last = last.unwrap_or_else(|| Arc::new(TopicMeta::raw(String::new(), String::new())));
        let known =
            |meta: &&Arc<TopicMeta>| meta.descriptor.is_some() && meta.type_name == last.type_name;
        let meta = types.iter().rev().find(known).unwrap_or(&last).clone();
        let mut fields = vec![
            Field::new("time", time_type(), false),
            Field::new("point", DataType::Utf8, false),
        ];
        let mut sources = vec![ColumnSource::Time, ColumnSource::Point];
        let own = meta.descriptor.as_ref().map(Columns::new);
        let mut values: Vec<_> = own.iter().flat_map(ValueColumn::all).collect();
        if own.is_none() {
            fields.push(Field::new("size", DataType::Int64, false));
            fields.push(Field::new("payload", DataType::Binary, false));
            sources.extend([ColumnSource::Size, ColumnSource::Payload]);
        } else {
            let earlier = types.iter().rev().filter_map(|meta| meta.descriptor.as_ref());
            earlier.for_each(|descriptor| widen(&mut values, &Columns::new(descriptor)));
        }
        let mut taken: HashSet<String> = ["time", "point"].map(String::from).into();
        let descriptors = [&meta].into_iter().chain(types.iter().rev());
        let members = MemberTypes::new(descriptors.filter_map(|it| it.descriptor.as_ref()));
        let mut hidden = Vec::new();
        for (index, column) in values.iter().enumerate() {
            // The key member `point` is what the point column shows already.
            if column.name == "point" && column.key && column.ty == ColumnType::Text {
                continue;
            }
            let changed = values[..index].iter().any(|before| before.name == column.name);
            let field = members.describe(column, field(column, changed, &mut taken));
            hidden.extend(lists::column_of(&field).map(|it| (it, ColumnSource::List(index))));
            fields.push(field);
            sources.push(ColumnSource::Value(index));
        }
        for (name, ty, source) in [
            ("_reception_time", time_type(), ColumnSource::ReceptionTime),
            ("_writer", DataType::Utf8, ColumnSource::Writer),
            ("_sequence_number", DataType::UInt64, ColumnSource::SequenceNumber),
        ] {
            hidden.push((Field::new(name, ty, false), source));
        }
        let (hidden_fields, hidden): (Vec<_>, _) =
            hidden.into_iter().filter(|(field, _)| !taken.contains(field.name())).unzip();
        let scan_schema = Arc::new(Schema::new([&fields[..], &hidden_fields].concat()));
        let (topic, schema) = (last.name.clone(), Arc::new(Schema::new(fields)));
        let is_present = |other: &Arc<TopicMeta>| {
            other
                .descriptor
                .as_ref()
                .zip(meta.descriptor.as_ref())
                .is_some_and(|(a, b)| a.is_same(b))
        };
        let has_one_type = types.iter().all(is_present);
        Self { topic, meta, schema, sources, scan_schema, hidden, own, values, has_one_type }
    }

    /// The source of a column of the scan schema.
    pub(crate) fn source(&self, column: usize) -> ColumnSource {
        match column.checked_sub(self.sources.len()) {
            None => self.sources[column],
            Some(hidden) => self.hidden[hidden],
        }
    }

    pub(crate) fn role(&self, column: usize) -> Role {
        // A rollup has keys as text, and no value for an empty one. After a type change that could also mean NULL.
        let is_restorable = |it: &Column| {
            it.key
                && self.has_one_type
                && (is_integer(it.ty) || matches!(it.ty, ColumnType::Text | ColumnType::Bool))
        };
        match self.source(column) {
            ColumnSource::Time => Role::Time,
            ColumnSource::Point => Role::Tag,
            ColumnSource::Value(at) if is_restorable(&self.values[at]) => Role::Key,
            _ => Role::Derived,
        }
    }

    pub(crate) fn identifies_series(&self, column: usize) -> bool {
        match self.source(column) {
            ColumnSource::Point => true,
            ColumnSource::Value(at) => self.values[at].key,
            _ => false,
        }
    }

    /// The columns of [`Role::Key`].
    pub(crate) fn key_columns(&self) -> Vec<usize> {
        (0..self.sources.len()).filter(|column| self.role(*column) == Role::Key).collect()
    }

    /// Whether a filter is a function of key members alone.
    pub(crate) fn is_on_keys(&self, filter: &Expr) -> bool {
        depends_only_on(filter, |name| {
            self.schema.index_of(name).is_ok_and(|column| self.role(column) == Role::Key)
        })
    }

    /// How to read samples that were recorded with another description of the type: its columns,
    /// and for each the value column that has its values here.
    pub(crate) fn variant(&self, descriptor: &TypeDescriptor) -> Variant {
        let columns = Columns::new(descriptor);
        let index = ValueColumn::all(&columns).map(|theirs| place(&self.values, &theirs)).collect();
        Variant { columns: Some(columns), index }
    }
}

/// Adds the columns of an earlier type. Those that have no common type with the present one get columns of their own.
fn widen(values: &mut Vec<ValueColumn>, earlier: &Columns) {
    for theirs in ValueColumn::all(earlier) {
        match place(values, &theirs).and_then(|at| Some((at, values[at].union(&theirs)?))) {
            Some((at, both)) => {
                let ours = &mut values[at];
                (ours.column.ty, ours.digits) = both;
            }
            None => values.push(theirs),
        }
    }
}

fn place(values: &[ValueColumn], theirs: &ValueColumn) -> Option<usize> {
    values.iter().position(|ours| ours.name == theirs.name && ours.union(theirs).is_some())
}

fn is_number(ty: ColumnType) -> bool {
    is_integer(ty) || matches!(ty, ColumnType::F32 | ColumnType::F64)
}

fn is_integer(ty: ColumnType) -> bool {
    matches!(ty, ColumnType::I64 | ColumnType::U64)
}

/// A member with the name of one of our columns gets an underscore: `time_`. The earlier values of a member whose type `changed`
/// altogether are in `level_string`, as in row tables.
fn field(column: &ValueColumn, changed: bool, taken: &mut HashSet<String>) -> Field {
    let mut name = column.name.clone();
    if changed {
        name.push_str(match column.ty {
            _ if column.is_decimal() => "_decimal",
            ColumnType::Bool => "_boolean",
            ColumnType::Text => "_string",
            ColumnType::Json => "_json",
            ColumnType::Bytes => "_bytes",
            _ => "_number",
        });
    }
    while !taken.insert(name.clone()) {
        name.push('_');
    }
    let ty = match column.ty {
        _ if let Some(digits) = column.digits => digits.data_type(),
        ColumnType::Bool => DataType::Boolean,
        ColumnType::I64 => DataType::Int64,
        ColumnType::U64 => DataType::UInt64,
        ColumnType::F32 => DataType::Float32,
        ColumnType::F64 => DataType::Float64,
        ColumnType::Text | ColumnType::Json => DataType::Utf8,
        ColumnType::Bytes => DataType::Binary,
    };
    let mut metadata = HashMap::new();
    if column.ty == ColumnType::Json {
        metadata.insert(JSON_MARK.to_owned(), String::new());
    }
    if let Some(unit) = &column.unit {
        metadata.insert("unit".to_owned(), unit.clone());
    }
    // Nullable: an optional member, or a sample that does not decode.
    Field::new(name, ty, true).with_metadata(metadata)
}

/// Readers of the types that a topic had before its present one.
#[derive(Default)]
pub(crate) struct Variants(Vec<(Arc<TopicMeta>, Option<Variant>)>);

impl Variants {
    /// `None` means the present type. That also reads samples recorded before their type was known.
    pub(crate) fn of(
        &mut self,
        layout: &TopicSchema,
        recorded: &Arc<TopicMeta>,
    ) -> Option<&Variant> {
        if Arc::ptr_eq(&layout.meta, recorded) {
            return None;
        }
        let at = self.0.iter().position(|(meta, _)| Arc::ptr_eq(meta, recorded));
        let at = at.unwrap_or_else(|| {
            let same = match (&recorded.descriptor, &layout.meta.descriptor) {
                (Some(recorded), Some(now)) => recorded.is_same(now),
                (Some(_), None) => false,
                // An empty name means that the type was lost with the catalog.
                (None, _) => ["", &*layout.meta.type_name].contains(&&*recorded.type_name),
            };
            let variant = match &recorded.descriptor {
                _ if same => None,
                Some(descriptor) => Some(layout.variant(descriptor)),
                None => Some(Variant::unknown()),
            };
            self.0.push((recorded.clone(), variant));
            self.0.len() - 1
        });
        self.0[at].1.as_ref()
    }
}
