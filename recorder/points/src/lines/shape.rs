//! The fields that the lines of one measurement have.

use hashbrown::HashMap;
use tidewire_table::{Kind, Rows, TIME};

use crate::name::Name;

/// The fields of one table in a batch, in the order in which lines had them.
#[derive(Debug)]
pub struct Shape {
    /// The index of its rows in the batch.
    pub index: usize,
    pub fields: Vec<Field>,
    pub rows: i64,
    /// The fields that were not predicted, by name. Of several types, it has the one that the lines had last.
    names: HashMap<Box<[u8]>, usize>,
    /// The field of each column of the rows.
    field_of_column: Vec<Option<usize>>,
}

#[derive(Debug)]
pub struct Field {
    pub name: Name,
    /// The index of its column in the rows.
    pub column: usize,
    pub kind: Kind,
    /// The last line that had it.
    pub line: u64,
}

impl Shape {
    pub fn new(index: usize) -> Self {
        Self {
            index,
            fields: Vec::new(),
            rows: 0,
            names: HashMap::new(),
            field_of_column: Vec::new(),
        }
    }

    /// The index of a field by its written name, including the `=`.
    pub fn find(&self, name: &[u8]) -> Option<usize> {
        self.names.get(name).copied()
    }

    /// Makes [`Self::find`] return the field of this column. A column of the same name and another type stays.
    pub fn add(&mut self, name: &[u8], column: usize, kind: Kind) {
        let field = self.field_of(name, column, kind);
        self.names.insert(name.into(), field);
    }

    /// The index of a column's field, which is created if it is missing.
    fn field_of(&mut self, name: &[u8], column: usize, kind: Kind) -> usize {
        if self.field_of_column.len() <= column {
            self.field_of_column.resize((column + 1).next_power_of_two(), None);
        }
        *self.field_of_column[column].get_or_insert_with(|| {
            self.fields.push(Field { name: Name::new(name), column, kind, line: 0 });
            self.fields.len() - 1
        })
    }

    /// Its rows times its columns. A new column adds a null to each earlier row.
    pub fn cell_count(&self) -> i64 {
        self.rows * self.fields.len() as i64
    }

    /// The index of a field that the table has, though [`Self::find`] lacks it. Names with escapes are left to the slow path.
    pub fn adopt(&mut self, written: &[u8], rows: &mut Rows) -> Option<usize> {
        let name = written.strip_suffix(b"=")?;
        let is_plain = |byte: &u8| *byte > b' ' && !matches!(byte, b',' | b'\\' | b'"');
        if name.is_empty() || name == TIME.as_bytes() || !name.iter().all(is_plain) {
            return None;
        }
        let (column, kind) = rows.existing_column(str::from_utf8(name).ok()?)?;
        let field_count = self.fields.len();
        let field = self.field_of(written, column, kind);
        // Most fields are predicted from now on, so a name is only kept once it is needed again.
        if field < field_count {
            self.names.insert(written.into(), field);
        }
        Some(field)
    }
}
