//! The columns that a view can read beside its fields: arrival numbers, and decimals and timestamps as they are stored.

use hashbrown::HashMap;

use super::TableView;
use crate::cells::Kind;
use crate::decimal::DecimalType;
use crate::events::{ARRIVAL, ARRIVAL_FIELD};
use crate::logical::{Conversion, LogicalType};
use crate::schema::{Field, Schema};

#[derive(Clone, Debug, Default)]
pub(super) struct Hidden {
    /// Their indices follow those of the fields.
    columns: Vec<HiddenColumn>,
    /// The fields that have a logical type.
    types: HashMap<usize, LogicalType>,
    /// The columns of all fields whose cells are converted.
    conversions: HashMap<u32, Conversion>,
}

#[derive(Clone, Debug)]
struct HiddenColumn {
    stored: Field,
    /// The index of its field. Arrival numbers have none.
    of: Option<usize>,
}

impl Hidden {
    /// `fields` are those of the schema `shown`, with the column numbers of `stored`.
    pub fn new(fields: &[Field], stored: &Schema, shown: &Schema) -> Self {
        let mut all = Self::default();
        if !stored.has_special_columns() && !shown.has_special_columns() {
            return all;
        }
        for (at, field) in fields.iter().enumerate() {
            let ty = shown.logical_type(&field.name);
            let is_converted = matches!(ty, Some(LogicalType::Decimal(_) | LogicalType::Timestamp));
            all.types.extend(ty.map(|ty| (at, ty)));
            for number in &field.columns {
                let Some(column) = stored.columns().get(*number as usize) else { continue };
                all.conversions.extend(Conversion::of(column).map(|it| (*number, it)));
                if is_converted {
                    let (name, kind) = (column.name.clone(), column.kind);
                    let stored = Field { name, kind, columns: vec![*number] };
                    all.columns.push(HiddenColumn { stored, of: Some(at) });
                }
            }
        }
        if stored.arrival().or(shown.arrival()).is_some() {
            let columns = vec![stored.arrival().unwrap_or(u32::MAX)];
            let stored = Field { name: ARRIVAL.into(), kind: Kind::Integer, columns };
            all.columns.push(HiddenColumn { stored, of: None });
        }
        all
    }

    fn conversion(&self, column: u32) -> Option<Conversion> {
        self.conversions.get(&column).copied()
    }

    fn decimal(&self, column: u32) -> Option<DecimalType> {
        match self.conversion(column)? {
            Conversion::DecimalsToFloats(ty) => Some(ty),
            Conversion::TimestampsToTexts => None,
        }
    }
}

impl TableView {
    /// A field or a hidden column, by its index in [`Want::fields`](super::Want::fields).
    pub fn field(&self, index: usize) -> &Field {
        self.fields
            .get(index)
            .unwrap_or_else(|| &self.hidden.columns[index - self.fields.len()].stored)
    }

    /// The index of the arrival numbers, if it is an event table.
    pub fn arrival(&self) -> Option<usize> {
        Some(self.fields.len() + self.hidden.columns.iter().position(|it| it.of.is_none())?)
    }

    /// The logical type of a field. Read by its own index, the field has floats or strings.
    pub fn logical_type(&self, field: usize) -> Option<&LogicalType> {
        self.hidden.types.get(&field)
    }

    /// The type of a field that holds exact decimals.
    pub fn decimal(&self, field: usize) -> Option<DecimalType> {
        match self.logical_type(field)? {
            LogicalType::Decimal(ty) => Some(*ty),
            _ => None,
        }
    }

    /// The indices of the columns of a decimal or timestamp field, as they are stored. A row has a value in at most one of them.
    pub fn stored_columns(&self, field: usize) -> Vec<usize> {
        // The columns are in the order of their fields, and the arrival numbers come last.
        let columns = &self.hidden.columns;
        let start = columns.partition_point(|column| column.of.is_some_and(|of| of < field));
        let count = columns[start..].partition_point(|column| column.of == Some(field));
        (self.fields.len() + start..).take(count).collect()
    }

    /// The same for a decimal field, each with its type. One without a type has plain numbers.
    pub fn decimal_columns(&self, field: usize) -> Vec<(usize, Option<DecimalType>)> {
        let columns = self.stored_columns(field).into_iter();
        columns.map(|at| (at, self.hidden.decimal(self.field(at).columns[0]))).collect()
    }

    /// How the cells of a column become those of a field, unless they are the same.
    pub(super) fn conversion(&self, field: &Field, column: u32) -> Option<Conversion> {
        self.hidden.conversion(column).filter(|it| it.kind() == field.kind)
    }

    /// For a merge of layers: the field of each column that is read, and the column of arrival numbers if it must be read after them.
    pub(super) fn merge_fields(&self, wanted: &[usize]) -> (Vec<u32>, Option<u32>) {
        if self.together.is_empty() && self.hidden.columns.is_empty() {
            return (Vec::new(), None);
        }
        let visible = self.fields.len();
        let field = |at: &usize| match at.checked_sub(visible) {
            None => self.together.get(*at).copied().unwrap_or(*at as u32),
            Some(at) => {
                self.hidden.columns[at].of.map_or(ARRIVAL_FIELD, |of| (visible + of) as u32)
            }
        };
        let mut fields: Vec<u32> = wanted.iter().map(field).collect();
        let arrival = match self.arrival() {
            _ if fields.contains(&ARRIVAL_FIELD) => None,
            Some(at) => Some(self.field(at).columns[0]),
            None => self.together.iter().position(|it| *it == ARRIVAL_FIELD).map(|it| it as u32),
        };
        fields.extend(arrival.map(|_| ARRIVAL_FIELD));
        (fields, arrival)
    }
}
