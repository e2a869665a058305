//! Applies a deletion's condition on tags to the samples of topics.
//!
//! A sample has no tags of its own. Its collection point counts as the tag `point`, and each member
//! of its key as a tag with that member's name and its value as text.

use std::cell::RefCell;
use std::collections::HashMap;

use tidewire_idl::{ColumnSink, Columns, Decimal};

use super::predicate::Predicate;
use crate::catalog::TopicMeta;

const POINT: &str = "point";

/// Evaluates a deletion's condition on samples.
pub(super) struct SampleFilter<'p> {
    predicate: &'p Predicate<'p>,
    /// Whether the condition needs more than the point, so that payloads have to be decoded.
    reads_keys: bool,
    /// A cache of the columns of each topic description.
    columns: RefCell<Vec<(TopicMeta, Columns)>>,
}

impl<'p> SampleFilter<'p> {
    pub fn new(predicate: &'p Predicate<'p>) -> Self {
        Self {
            predicate,
            reads_keys: predicate.reads_other_than(POINT),
            columns: RefCell::default(),
        }
    }

    /// Whether the condition holds for a sample. It does not if the key is needed and fails to
    /// decode.
    pub fn holds(&self, meta: &TopicMeta, point: &str, payload: &[u8]) -> bool {
        let descriptor = match &meta.descriptor {
            Some(descriptor) if self.reads_keys => descriptor,
            _ => return self.predicate.holds(|tag| if tag == POINT { point } else { "" }),
        };

        let mut cache = self.columns.borrow_mut();
        let position = cache.iter().position(|(cached, _)| cached == meta).unwrap_or(cache.len());
        if position == cache.len() {
            cache.push((meta.clone(), Columns::new(descriptor)));
        }
        let (_, columns) = &cache[position];

        let mut keys = KeyValues { columns, values: HashMap::new() };
        if columns.read(payload, &mut keys).is_err() {
            return false;
        }
        self.predicate.holds(|tag| match tag {
            POINT => point,
            key => keys.values.get(key).map_or("", String::as_str),
        })
    }
}

/// Collects the key members of one payload by name, and ignores the other members.
struct KeyValues<'c> {
    columns: &'c Columns,
    values: HashMap<&'c str, String>,
}

impl KeyValues<'_> {
    fn put(&mut self, column: usize, value: impl ToString) {
        let column = &self.columns.columns()[column];
        if column.key {
            self.values.insert(&column.name, value.to_string());
        }
    }
}

impl ColumnSink for KeyValues<'_> {
    fn null(&mut self, _: usize) {}

    fn bool(&mut self, column: usize, value: bool) {
        self.put(column, value);
    }

    fn i64(&mut self, column: usize, value: i64) {
        self.put(column, value);
    }

    fn u64(&mut self, column: usize, value: u64) {
        self.put(column, value);
    }

    fn f32(&mut self, column: usize, value: f32) {
        self.put(column, value);
    }

    fn f64(&mut self, column: usize, value: f64) {
        self.put(column, value);
    }

    fn decimal(&mut self, column: usize, value: Decimal) {
        self.put(column, value);
    }

    fn text(&mut self, column: usize, value: &str) {
        self.put(column, value);
    }

    fn bytes(&mut self, _: usize, _: &[u8]) {}
}
