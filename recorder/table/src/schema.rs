//! The schema of a table: its stored columns, and the fields that readers see in them.
//!
//! A *column* has a name and one kind of values. Columns are added and never removed, so a column's
//! index is its lasting *number*. A *field* is stored in several columns if it was written with
//! several kinds, or with several logical types (decimals, timestamps and lists, whose columns have
//! the type in their names).

use std::sync::{Arc, OnceLock};

use hashbrown::HashMap;
use smallvec::SmallVec;

use crate::cells::Kind;
use crate::decimal::DecimalType;
use crate::events::ARRIVAL_FIELD;
use crate::logical::LogicalType;

/// A column as it is stored: a name and one kind of values. A field that changes its kind gets
/// another column.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Column {
    pub name: Arc<str>,
    pub kind: Kind,
}

/// What a schema takes for a column beside its name: an entry in its list and one in its map.
const COLUMN_BYTES: usize = 128;

/// All columns that a table ever had, in order of creation.
#[derive(Clone, Debug, Default)]
pub struct Schema {
    /// Wide batches share this list while they are written.
    columns: Arc<Vec<Column>>,
    /// The columns of each name, ascending. They differ in their kind.
    columns_by_name: HashMap<Arc<str>, SmallVec<u32, 2>>,
    /// The column of arrival numbers, in an event table.
    arrival: Option<u32>,
    /// The columns of each field that have a logical type.
    typed_columns_by_field: HashMap<Box<str>, Vec<u32>>,
    has_timestamps_or_lists: bool,
    bytes: usize,
    /// Caches [`Self::field_of_columns`], since writes need it and computing it sorts all fields.
    field_of_columns: OnceLock<Vec<u32>>,
}

/// A field as readers see it: one column, or several that it widened to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// No other field of the table has this name.
    pub name: Arc<str>,
    pub kind: Kind,
    /// The numbers of the columns that store the field.
    pub columns: Vec<u32>,
}

impl Field {
    /// Adds a column of the field's family. Numbers of different kinds widen the field to floats.
    fn add_column(&mut self, number: u32, kind: Kind) {
        self.columns.push(number);
        if self.kind != kind {
            self.kind = Kind::Float;
        }
    }
}

/// Kinds of one *family* can share a field. All numbers are one family, for which `Float` stands.
fn family_of(kind: Kind) -> Kind {
    if kind.is_number() { Kind::Float } else { kind }
}

impl Schema {
    /// The columns, by number.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// The columns so far, for use without the schema's lock.
    pub(crate) fn shared_columns(&self) -> Arc<Vec<Column>> {
        self.columns.clone()
    }

    /// The number of a column, if it is there.
    pub fn find(&self, column: &Column) -> Option<u32> {
        self.number_of(&column.name, column.kind)
    }

    pub(crate) fn number_of(&self, name: &str, kind: Kind) -> Option<u32> {
        let mut numbers = self.columns_by_name.get(name)?.iter().copied();
        numbers.find(|number| self.columns[*number as usize].kind == kind)
    }

    /// The number of the oldest column with exactly this name.
    pub(crate) fn first_named(&self, name: &str) -> Option<u32> {
        self.columns_by_name.get(name).map(|numbers| numbers[0])
    }

    /// The number of a column, which is created if it is missing.
    pub fn add(&mut self, column: &Column) -> u32 {
        if let Some(number) = self.find(column) {
            return number;
        }
        let number = self.columns.len() as u32;
        Arc::make_mut(&mut self.columns).push(column.clone());
        self.columns_by_name.entry(column.name.clone()).or_default().push(number);
        self.field_of_columns = OnceLock::new();
        self.bytes += COLUMN_BYTES + column.name.len();
        if column.is_arrival() {
            self.arrival = Some(number);
        } else if column.has_logical_type() {
            self.typed_columns_by_field.entry(column.field().into()).or_default().push(number);
            self.has_timestamps_or_lists |= column.decimal().is_none();
        }
        number
    }

    /// About how much memory it takes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The column of arrival numbers, if it is an event table.
    pub fn arrival(&self) -> Option<u32> {
        self.arrival
    }

    /// Whether it has arrival numbers or columns with a logical type, which need at least version 5
    /// of the recording format.
    pub fn has_special_columns(&self) -> bool {
        self.arrival.is_some() || !self.typed_columns_by_field.is_empty()
    }

    /// Whether it has columns that need version 6 of the recording format.
    pub fn has_timestamps_or_lists(&self) -> bool {
        self.has_timestamps_or_lists
    }

    /// The first column that was created for a field. It decides the field's type.
    fn oldest_column(&self, name: &str) -> Option<&Column> {
        let oldest_typed = self.typed_columns_by_field.get(name).map(|numbers| numbers[0]);
        let oldest_plain = self.first_named(name);
        let oldest = oldest_plain.into_iter().chain(oldest_typed).min()?;
        Some(&self.columns[oldest as usize])
    }

    /// The kind of the first column of a name. Decimals count as floats, and timestamps as strings.
    pub fn kind(&self, name: &str) -> Option<Kind> {
        self.oldest_column(name).map(Column::field_kind)
    }

    /// The type with room for all decimal columns of a field, if its first column is one of them.
    pub fn decimal(&self, name: &str) -> Option<DecimalType> {
        let columns = self.typed_columns_by_field.get(name)?;
        // Later decimal columns do not turn another field into a decimal one.
        self.oldest_column(name)?.decimal()?;
        columns
            .iter()
            .filter_map(|number| self.columns[*number as usize].decimal())
            .reduce(DecimalType::union)
    }

    /// The type of a field whose first column has a logical type.
    pub fn logical_type(&self, name: &str) -> Option<LogicalType> {
        let numbers = self.typed_columns_by_field.get(name)?;
        let first = self.oldest_column(name)?;
        if first.is_timestamp() {
            return Some(LogicalType::Timestamp);
        }
        if first.list_type().is_some() {
            let columns = numbers.iter().map(|number| &self.columns[*number as usize]);
            let types = columns.filter_map(Column::list_type).map(Arc::from);
            return Some(LogicalType::List(types.collect()));
        }
        self.decimal(name).map(LogicalType::Decimal)
    }

    /// The fields, ascending by name. The arrival numbers of an event table are no field, decimals
    /// are floats, and timestamps and lists are strings.
    ///
    /// Numbers of several kinds become one float field. Strings and booleans cannot be widened: the
    /// later kind is a field of its own, such as `level_string` if `level` was a number.
    ///
    /// ```
    /// use tidewire_table::{Column, Kind, Schema};
    ///
    /// let mut schema = Schema::default();
    /// for kind in [Kind::Integer, Kind::Float, Kind::Text] {
    ///     schema.add(&Column { name: "level".into(), kind });
    /// }
    /// let fields = schema.fields();
    /// assert_eq!((&*fields[0].name, fields[0].kind), ("level", Kind::Float));
    /// assert_eq!((&*fields[1].name, fields[1].kind), ("level_string", Kind::Text));
    /// ```
    pub fn fields(&self) -> Vec<Field> {
        let mut fields: Vec<Field> = Vec::new();
        // The first family of a name keeps that name. Each further family gets a suffix.
        let mut first_fields: HashMap<&str, usize> = HashMap::new();
        let mut suffixed_fields: HashMap<(&str, Kind), usize> = HashMap::new();
        for (number, column) in (0..).zip(self.columns()) {
            if column.is_arrival() {
                continue;
            }
            let name = column.field();
            let kind = column.field_kind();
            let family = family_of(kind);

            let new_index = fields.len();
            let first_index = *first_fields.entry(name).or_insert(new_index);
            let needs_suffix =
                fields.get(first_index).is_some_and(|first| family_of(first.kind) != family);
            let index = if needs_suffix {
                *suffixed_fields.entry((name, family)).or_insert(new_index)
            } else {
                first_index
            };
            if index < new_index {
                fields[index].add_column(number, kind);
                continue;
            }

            let name = if needs_suffix {
                self.unused_name(name, family)
            } else if name.len() == column.name.len() {
                // The names are the same, so they can share their memory.
                column.name.clone()
            } else {
                name.into()
            };
            fields.push(Field { name, kind, columns: vec![number] });
        }
        fields.sort_by(|a, b| a.name.cmp(&b.name));
        fields
    }

    /// For each column, the index of its field in [`Self::fields`]; `u32::MAX` for arrival numbers.
    pub fn field_of_columns(&self) -> Vec<u32> {
        self.field_of_columns.get_or_init(|| self.find_fields_of_columns()).clone()
    }

    fn find_fields_of_columns(&self) -> Vec<u32> {
        let mut field_of_columns = vec![ARRIVAL_FIELD; self.columns.len()];
        for (index, field) in (0..).zip(self.fields()) {
            for column in field.columns {
                field_of_columns[column as usize] = index;
            }
        }
        field_of_columns
    }

    /// Names a further family of a field, such as `level_string`, without taking the name of
    /// another field.
    fn unused_name(&self, name: &str, family: Kind) -> Arc<str> {
        let suffix = if family.is_number() { "number" } else { family.name() };
        let mut candidate = format!("{name}_{suffix}");
        while self.oldest_column(&candidate).is_some() {
            candidate.push('_');
        }
        candidate.into()
    }
}

/// Finds the fields that are stored in several of the columns `numbers`. For each such field, it
/// returns the indices of its columns in `numbers`.
pub(crate) fn shared_fields(
    numbers: impl Iterator<Item = u32> + Clone,
    field_of_columns: &[u32],
) -> Vec<Vec<usize>> {
    let with_field =
        |(index, number): (usize, u32)| Some((*field_of_columns.get(number as usize)?, index));
    let columns = numbers.enumerate().filter_map(with_field);

    // Hardly any field has several columns, so only those are sorted.
    let mut column_counts = vec![0u32; field_of_columns.len()];
    for (field, _) in columns.clone() {
        // The arrival numbers are no field, and have no count.
        if let Some(count) = column_counts.get_mut(field as usize) {
            *count += 1;
        }
    }

    let is_shared = |field: u32| column_counts.get(field as usize).is_some_and(|count| *count > 1);
    let mut shared: Vec<(u32, usize)> = columns.filter(|(field, _)| is_shared(*field)).collect();
    shared.sort_unstable();
    let groups = shared.chunk_by(|(field, _), (next_field, _)| field == next_field);
    groups.map(|group| group.iter().map(|(_, index)| *index).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_keeps_its_name_whatever_comes_later() {
        let mut schema = Schema::default();
        let columns = [
            ("v", Kind::Text),
            ("v_number", Kind::Boolean),
            ("v", Kind::Integer),
            ("v", Kind::Float),
            ("a", Kind::Unsigned),
        ];
        for (name, kind) in columns {
            schema.add(&Column { name: name.into(), kind });
        }
        let fields = schema.fields();
        let seen: Vec<_> = fields.iter().map(|f| (&*f.name, f.kind, &f.columns[..])).collect();
        assert_eq!(
            seen,
            [
                ("a", Kind::Unsigned, &[4][..]),
                ("v", Kind::Text, &[0]),
                ("v_number", Kind::Boolean, &[1]),
                ("v_number_", Kind::Float, &[2, 3]),
            ]
        );
        assert_eq!(schema.field_of_columns(), [1, 2, 3, 3, 0]);
    }
}
