//! The SQL columns of a topic.
//!
//! A topic has `time`, `point`, and a *value column* for each member of its type. If the type is
//! unknown, it has `size` and `payload` instead. *Hidden* columns follow, which a scan can read but
//! `SELECT *` does not show.
//!
//! The type may change during a recording. The store keeps a *description* ([`TopicMeta`]) for each
//! change, which has a descriptor of the members if they were known.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::logical_expr::Expr;
use tidewire_idl::cdr::{Column, ColumnType, Columns};
use tidewire_store::TopicMeta;

use super::value_column::{ValueColumn, add_earlier_type, is_integer, sql_field};
use crate::source::lists::{self, MemberTypes};
use crate::source::{ColumnRole, depends_only_on, time_type};

/// What a SQL column is read from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicColumn {
    Time,
    Point,
    /// The payload's size with its encapsulation header, if the type is unknown.
    Size,
    /// The payload itself, if the type is unknown.
    Payload,
    /// The value column with this index in [`TopicSchema::values`].
    Value(usize),
    /// That value column as an Arrow list, where the column itself is JSON text.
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
    /// The visible columns.
    pub(crate) schema: SchemaRef,
    /// The source of each visible column.
    pub(crate) sources: Vec<TopicColumn>,
    /// The schema, followed by the hidden columns.
    pub(crate) scan_schema: SchemaRef,
    /// The source of each hidden column.
    hidden: Vec<TopicColumn>,
    /// How samples of the present type are decoded; `None` for an unknown type.
    pub(crate) decoder: Option<Columns>,
    /// The value columns: first those of `decoder`, then those that only earlier types had.
    pub(crate) values: Vec<ValueColumn>,
    /// Whether all samples were recorded with the present type.
    has_one_type: bool,
}

impl TopicSchema {
    /// `types` has each description of the topic, the present one last.
    pub(crate) fn new(types: &[Arc<TopicMeta>]) -> Self {
        let last = types.last().cloned();
        let last = last.unwrap_or_else(|| Arc::new(TopicMeta::raw(String::new(), String::new())));
        let meta = present_description(types, &last).clone();
        let descriptors = || types.iter().rev().filter_map(|meta| meta.descriptor.as_ref());

        let decoder = meta.descriptor.as_ref().map(Columns::new);
        let mut values = Vec::new();
        if let Some(decoder) = &decoder {
            values.extend(ValueColumn::of_type(decoder));
            for descriptor in descriptors() {
                add_earlier_type(&mut values, &Columns::new(descriptor));
            }
        }

        let members = MemberTypes::new(meta.descriptor.iter().chain(descriptors()));
        let fields = TopicFields::new(decoder.is_some(), &values, &members);
        let (visible_fields, sources): (Vec<_>, _) = fields.visible.into_iter().unzip();
        let (hidden_fields, hidden): (Vec<_>, _) = fields.hidden.into_iter().unzip();
        Self {
            topic: last.name.clone(),
            has_one_type: types.iter().all(|other| have_same_descriptor(other, &meta)),
            meta,
            scan_schema: Arc::new(Schema::new([&visible_fields[..], &hidden_fields].concat())),
            schema: Arc::new(Schema::new(visible_fields)),
            sources,
            hidden,
            decoder,
            values,
        }
    }

    /// The source of a column of the scan schema.
    pub(crate) fn source(&self, column: usize) -> TopicColumn {
        match column.checked_sub(self.sources.len()) {
            None => self.sources[column],
            Some(hidden) => self.hidden[hidden],
        }
    }

    pub(crate) fn role(&self, column: usize) -> ColumnRole {
        // `ColumnRole::Key` promises that a rollup can restore the value. A rollup has keys as
        // text, and no value for an empty one. After a type change that could also mean NULL.
        let is_restorable = |member: &Column| {
            member.key
                && self.has_one_type
                && (is_integer(member.ty)
                    || matches!(member.ty, ColumnType::Text | ColumnType::Bool))
        };
        match self.source(column) {
            TopicColumn::Time => ColumnRole::Time,
            TopicColumn::Point => ColumnRole::Tag,
            TopicColumn::Value(value) if is_restorable(&self.values[value]) => ColumnRole::Key,
            _ => ColumnRole::Derived,
        }
    }

    pub(crate) fn identifies_series(&self, column: usize) -> bool {
        match self.source(column) {
            TopicColumn::Point => true,
            TopicColumn::Value(value) => self.values[value].key,
            _ => false,
        }
    }

    /// Whether the samples name their collection point themselves, in a key member.
    pub(crate) fn has_point_in_key(&self) -> bool {
        self.values.iter().any(|column| column.name == "point" && column.key)
    }

    /// The columns of [`ColumnRole::Key`].
    pub(crate) fn key_columns(&self) -> Vec<usize> {
        (0..self.sources.len()).filter(|column| self.role(*column) == ColumnRole::Key).collect()
    }

    /// Whether a filter is a function of key members alone.
    pub(crate) fn is_on_keys(&self, filter: &Expr) -> bool {
        depends_only_on(filter, |name| {
            self.schema.index_of(name).is_ok_and(|column| self.role(column) == ColumnRole::Key)
        })
    }
}

/// The description that the columns follow: the latest one that has both a descriptor and the type
/// name of `last`. Without such a one it is `last` itself.
fn present_description<'t>(
    types: &'t [Arc<TopicMeta>],
    last: &'t Arc<TopicMeta>,
) -> &'t Arc<TopicMeta> {
    let mut latest_first = types.iter().rev();
    latest_first
        .find(|meta| meta.descriptor.is_some() && meta.type_name == last.type_name)
        .unwrap_or(last)
}

fn have_same_descriptor(one: &TopicMeta, other: &TopicMeta) -> bool {
    match (&one.descriptor, &other.descriptor) {
        (Some(one), Some(other)) => one.is_same(other),
        _ => false,
    }
}

/// The fields of a topic in order, each with its source.
struct TopicFields {
    visible: Vec<(Field, TopicColumn)>,
    hidden: Vec<(Field, TopicColumn)>,
}

impl TopicFields {
    fn new(is_type_known: bool, values: &[ValueColumn], members: &MemberTypes) -> Self {
        let required = |name: &str, ty| Field::new(name, ty, false);
        let mut visible = vec![
            (required("time", time_type()), TopicColumn::Time),
            (required("point", DataType::Utf8), TopicColumn::Point),
        ];
        if !is_type_known {
            visible.push((required("size", DataType::Int64), TopicColumn::Size));
            visible.push((required("payload", DataType::Binary), TopicColumn::Payload));
        }

        let mut taken: HashSet<String> = ["time", "point"].map(String::from).into();
        let mut hidden = Vec::new();
        for (index, column) in values.iter().enumerate() {
            // The key member `point` is what the point column shows already.
            if column.name == "point" && column.key && column.ty == ColumnType::Text {
                continue;
            }
            let is_superseded = values[..index].iter().any(|newer| newer.name == column.name);
            let field = members.describe(column, sql_field(column, is_superseded, &mut taken));
            if let Some(list) = lists::column_of(&field) {
                hidden.push((list, TopicColumn::List(index)));
            }
            visible.push((field, TopicColumn::Value(index)));
        }

        hidden.extend([
            (required("_reception_time", time_type()), TopicColumn::ReceptionTime),
            (required("_writer", DataType::Utf8), TopicColumn::Writer),
            (required("_sequence_number", DataType::UInt64), TopicColumn::SequenceNumber),
        ]);
        // A member keeps its name, at the cost of a hidden column of the same name.
        hidden.retain(|(field, _)| !taken.contains(field.name()));
        Self { visible, hidden }
    }
}
