//! The *shape* of a measurement in line protocol: the fields that its lines have had in this batch.
//!
//! The fast path predicts that a line has its fields in the order of this list, and looks up a name
//! only if that fails. Names are kept in their *written form*: escaped, and with the `=`.

use hashbrown::HashMap;
use tidewire_table::{Kind, Rows, TIME};

use crate::name::WrittenName;

/// The fields of one table in a batch, in the order in which lines had them.
#[derive(Debug)]
pub struct LineShape {
    /// The index of the table's rows in the batch.
    pub batch_index: usize,
    pub fields: Vec<LineField>,
    pub row_count: i64,
    /// Indices into `fields`, by written name. Fields that were always predicted may be missing. A
    /// name with several types maps to the one that the lines had last.
    field_by_name: HashMap<Box<[u8]>, usize>,
    /// Indices into `fields`, by the index of the column.
    field_of_column: Vec<Option<u32>>,
}

#[derive(Debug)]
pub struct LineField {
    pub name: WrittenName,
    /// The index of the field's column in the rows.
    pub column: usize,
    pub kind: Kind,
    /// The number of the last line that had this field, which reveals duplicates.
    pub last_line: u64,
}

impl LineShape {
    pub fn new(batch_index: usize) -> Self {
        Self {
            batch_index,
            fields: Vec::new(),
            row_count: 0,
            field_by_name: HashMap::new(),
            field_of_column: Vec::new(),
        }
    }

    /// The index of a field by its written name, including the `=`.
    pub fn find(&self, name: &[u8]) -> Option<usize> {
        self.field_by_name.get(name).copied()
    }

    /// Makes [`Self::find`] return the field of this column. A column of the same name and another
    /// type stays.
    pub fn add(&mut self, name: &[u8], column: usize, kind: Kind) {
        let field = self.field_for_column(name, column, kind);
        self.field_by_name.insert(name.into(), field);
    }

    /// The index of a column's field, which is created if it is missing.
    fn field_for_column(&mut self, name: &[u8], column: usize, kind: Kind) -> usize {
        if self.field_of_column.len() <= column {
            self.field_of_column.resize((column + 1).next_power_of_two(), None);
        }
        if let Some(field) = self.field_of_column[column] {
            return field as usize;
        }

        let field = self.fields.len();
        self.fields.push(LineField { name: WrittenName::new(name), column, kind, last_line: 0 });
        self.field_of_column[column] = Some(field as u32);
        field
    }

    /// Returns rows times columns. This includes the nulls that a new column adds to earlier rows.
    pub fn cell_count(&self) -> i64 {
        self.row_count * self.fields.len() as i64
    }

    /// Returns the index of a field that [`Self::find`] lacks, if the table has a column of that
    /// name. So the fields of earlier batches need no slow path, unless their names have escapes.
    pub fn adopt_from_table(&mut self, written: &[u8], rows: &mut Rows) -> Option<usize> {
        let name = written.strip_suffix(b"=")?;
        let is_plain = |byte: &u8| *byte > b' ' && !matches!(byte, b',' | b'\\' | b'"');
        if name.is_empty() || name == TIME.as_bytes() || !name.iter().all(is_plain) {
            return None;
        }

        let (column, kind) = rows.existing_column(str::from_utf8(name).ok()?)?;
        let field_count = self.fields.len();
        let field = self.field_for_column(written, column, kind);
        // Most fields are predicted from now on, so a name is only kept once it is needed again.
        if field < field_count {
            self.field_by_name.insert(written.into(), field);
        }
        Some(field)
    }
}
