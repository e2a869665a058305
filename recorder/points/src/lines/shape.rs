//! The fields that the lines of one measurement have.

use hashbrown::HashMap;
use tidewire_table::Kind;

use crate::name::Name;

/// The fields of one table in a batch, in the order in which lines had them.
#[derive(Debug)]
pub struct Shape {
    /// The index of its rows in the batch.
    pub index: usize,
    pub fields: Vec<Field>,
    pub rows: i64,
    names: HashMap<Box<[u8]>, usize>,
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
        Self { index, fields: Vec::new(), rows: 0, names: HashMap::new() }
    }

    /// The index of a field by its written name, including the `=`.
    pub fn find(&self, name: &[u8]) -> Option<usize> {
        self.names.get(name).copied()
    }

    /// Adds a field. A column of the same name and another type stays.
    pub fn add(&mut self, name: Box<[u8]>, column: usize, kind: Kind) {
        let next = self.fields.len();
        if let Some(known) = self.names.insert(name.clone(), next)
            && let Some(index) = self.fields.iter().position(|field| field.column == column)
        {
            debug_assert_ne!(known, index, "it was found");
            self.names.insert(name, index);
            return;
        }
        self.fields.push(Field { name: Name::new(name), column, kind, line: 0 });
    }
}
