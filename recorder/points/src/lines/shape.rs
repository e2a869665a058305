//! The fields that the lines of one measurement have.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};
use tidewire_table::{Kind, Rows, TIME};

use crate::name::Name;

/// The fields of one table in a batch, in the order in which lines had them.
#[derive(Debug)]
pub struct Shape {
    /// The index of its rows in the batch.
    pub index: usize,
    pub fields: Vec<Field>,
    pub rows: i64,
    /// For each name, the field whose type the lines had last.
    names: HashTable<NameEntry>,
    hasher: DefaultHashBuilder,
}

#[derive(Debug)]
struct NameEntry {
    /// It is kept so that the table can grow without reading the names again.
    hash: u64,
    field: usize,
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
            names: HashTable::new(),
            hasher: DefaultHashBuilder::default(),
        }
    }

    /// The index of a field by its written name, including the `=`.
    pub fn find(&self, name: &[u8]) -> Option<usize> {
        let is_it = |entry: &NameEntry| self.fields[entry.field].name.text() == name;
        self.names.find(self.hasher.hash_one(name), is_it).map(|entry| entry.field)
    }

    /// Adds a field, and returns its index. A column of the same name and another type stays.
    pub fn add(&mut self, name: Box<[u8]>, column: usize, kind: Kind) -> usize {
        let hash = self.hasher.hash_one(&*name);
        let next = self.fields.len();
        let is_it = |entry: &NameEntry| *self.fields[entry.field].name.text() == *name;
        if let Some(entry) = self.names.find_mut(hash, is_it) {
            let earlier = self.fields.iter().position(|field| field.column == column);
            entry.field = earlier.unwrap_or(next);
            if let Some(earlier) = earlier {
                return earlier;
            }
        } else {
            self.names.insert_unique(hash, NameEntry { hash, field: next }, |entry| entry.hash);
        }
        self.fields.push(Field { name: Name::new(name), column, kind, line: 0 });
        next
    }

    /// Adds a field that the table has from an earlier batch, and returns its index. Names with escapes are left to the slow path.
    pub fn adopt(&mut self, written: &[u8], rows: &mut Rows) -> Option<usize> {
        let name = written.strip_suffix(b"=")?;
        let is_plain = |byte: &u8| *byte > b' ' && !matches!(byte, b',' | b'\\' | b'"');
        if name.is_empty() || name == TIME.as_bytes() || !name.iter().all(is_plain) {
            return None;
        }
        let (column, kind) = rows.existing_column(str::from_utf8(name).ok()?)?;
        Some(self.add(written.into(), column, kind))
    }
}
