//! The schema of a table. Columns are added, and never removed.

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

/// All columns that a table ever had, in order of creation.
#[derive(Clone, Debug, Default)]
pub struct Schema {
    columns: Vec<Column>,
    /// The columns of each name, ascending. They differ in their kind.
    named: HashMap<Arc<str>, SmallVec<[u32; 2]>>,
    /// The column of arrival numbers, in an event table.
    arrival: Option<u32>,
    /// The columns of each field that have a logical type.
    typed: HashMap<Box<str>, Vec<u32>>,
    has_timestamps_or_lists: bool,
    /// Writes need it, and computing it sorts all fields.
    field_of_columns: OnceLock<Vec<u32>>,
}

/// A field as readers see it: one column, or several that it widened to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Unique in its table.
    pub name: Arc<str>,
    pub kind: Kind,
    /// Its columns in [`Schema::columns`].
    pub columns: Vec<u32>,
}

impl Schema {
    /// The columns, by number.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// The number of a column, if it is there.
    pub fn find(&self, column: &Column) -> Option<u32> {
        self.number_of(&column.name, column.kind)
    }

    pub(crate) fn number_of(&self, name: &str, kind: Kind) -> Option<u32> {
        let mut numbers = self.named.get(name)?.iter().copied();
        numbers.find(|number| self.columns[*number as usize].kind == kind)
    }

    /// The number of the oldest column with exactly this name.
    pub(crate) fn first_named(&self, name: &str) -> Option<u32> {
        self.named.get(name).map(|numbers| numbers[0])
    }

    /// The number of a column, which is created if it is missing.
    pub fn add(&mut self, column: &Column) -> u32 {
        if let Some(number) = self.find(column) {
            return number;
        }
        let number = self.columns.len() as u32;
        self.columns.push(column.clone());
        self.named.entry(column.name.clone()).or_default().push(number);
        self.field_of_columns.take();
        if column.is_arrival() {
            self.arrival = Some(number);
        } else if column.has_logical_type() {
            self.typed.entry(column.field().into()).or_default().push(number);
            self.has_timestamps_or_lists |= column.decimal().is_none();
        }
        number
    }

    /// The column of arrival numbers, if it is an event table.
    pub fn arrival(&self) -> Option<u32> {
        self.arrival
    }

    /// Whether it has arrival numbers or columns with a logical type, which need at least format 5.
    pub fn has_special_columns(&self) -> bool {
        self.arrival.is_some() || !self.typed.is_empty()
    }

    /// Whether it has columns that need format 6.
    pub fn has_timestamps_or_lists(&self) -> bool {
        self.has_timestamps_or_lists
    }

    fn first(&self, name: &str) -> Option<&Column> {
        let typed = self.typed.get(name).map(|columns| columns[0]);
        let first = self.first_named(name).into_iter().chain(typed).min()?;
        Some(&self.columns[first as usize])
    }

    /// The kind of the first column of a name. Decimals count as floats, and timestamps as strings.
    pub fn kind(&self, name: &str) -> Option<Kind> {
        self.first(name).map(Column::field_kind)
    }

    /// The type of a field whose first column has decimals.
    pub fn decimal(&self, name: &str) -> Option<DecimalType> {
        let columns = self.typed.get(name)?;
        self.first(name)?.decimal()?;
        columns
            .iter()
            .filter_map(|it| self.columns[*it as usize].decimal())
            .reduce(DecimalType::union)
    }

    /// The type of a field whose first column has a logical type.
    pub fn logical_type(&self, name: &str) -> Option<LogicalType> {
        let numbers = self.typed.get(name)?;
        let first = self.first(name)?;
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

    /// The fields, ascending by name. Arrival numbers are none, decimals are floats, and timestamps and lists are strings.
    ///
    /// Numbers of several kinds become one float field. Strings and booleans cannot be widened: the later kind is a field of its own,
    /// such as `level_string` if `level` was a number.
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
        let mut first: HashMap<&str, usize> = HashMap::new();
        let mut other: HashMap<(&str, Kind), usize> = HashMap::new();
        for (number, column) in (0..).zip(&self.columns).filter(|(_, it)| !it.is_arrival()) {
            let (name, kind) = (column.field(), column.field_kind());
            let family = if kind.is_number() { Kind::Float } else { kind };
            let plain = *first.entry(name).or_insert(fields.len());
            let fits =
                |field: &Field| field.kind == kind || (field.kind.is_number() && kind.is_number());
            let at = match fields.get(plain) {
                None => plain,
                Some(field) if fits(field) => plain,
                Some(_) => *other.entry((name, family)).or_insert(fields.len()),
            };
            match fields.get_mut(at) {
                Some(field) => {
                    field.columns.push(number);
                    field.kind = if field.kind == kind { kind } else { Kind::Float };
                }
                None => {
                    let name = match at == plain {
                        true if name.len() == column.name.len() => column.name.clone(),
                        true => name.into(),
                        false => self.free_name(name, family),
                    };
                    fields.push(Field { name, kind, columns: vec![number] });
                }
            }
        }
        fields.sort_by(|a, b| a.name.cmp(&b.name));
        fields
    }

    /// For each column, the index of its field in [`Self::fields`]; `u32::MAX` for arrival numbers.
    pub fn field_of_columns(&self) -> Vec<u32> {
        self.field_of_columns.get_or_init(|| self.find_fields_of_columns()).clone()
    }

    fn find_fields_of_columns(&self) -> Vec<u32> {
        let mut places = vec![ARRIVAL_FIELD; self.columns.len()];
        for (place, field) in (0..).zip(self.fields()) {
            field.columns.iter().for_each(|column| places[*column as usize] = place);
        }
        places
    }

    fn free_name(&self, name: &str, family: Kind) -> Arc<str> {
        let mut free =
            format!("{name}_{}", if family.is_number() { "number" } else { family.name() });
        while self.first(&free).is_some() {
            free.push('_');
        }
        free.into()
    }
}

/// For each field that has several of these columns, their indices in `numbers`. `fields` is [`Schema::field_of_columns`].
pub(crate) fn shared_fields(
    numbers: impl Iterator<Item = u32> + Clone,
    fields: &[u32],
) -> Vec<Vec<usize>> {
    let with_field = |(index, number): (usize, u32)| Some((*fields.get(number as usize)?, index));
    let columns = numbers.enumerate().filter_map(with_field);
    // Hardly any field has several columns, so only those are sorted.
    let mut column_counts = vec![0u32; fields.len()];
    for (field, _) in columns.clone() {
        // The arrival numbers are no field, and have no count.
        if let Some(count) = column_counts.get_mut(field as usize) {
            *count += 1;
        }
    }
    let is_shared = |field: u32| column_counts.get(field as usize).is_some_and(|count| *count > 1);
    let mut shared: Vec<(u32, usize)> = columns.filter(|(field, _)| is_shared(*field)).collect();
    shared.sort_unstable();
    let groups = shared.chunk_by(|a, b| a.0 == b.0);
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
