//! Reads the numbers that devices put in quotes.
//!
//! Such a text may as well be a serial number or a version, so only the table can decide. A field
//! of numbers takes it as a number. In any other it stays text, and the user is told once how to
//! change that.

use std::collections::{BTreeSet, HashMap};

use parking_lot::Mutex;
use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_store::{Store, TableName, Value};
use tidewire_text::quote_identifier;

/// Writers choose the names, so the user hears of no more fields than this.
const MAX_REPORTED_FIELDS: usize = 100;

/// The tables and fields of which the user has been told.
static REPORTED: Mutex<BTreeSet<(TableName, String)>> = Mutex::new(BTreeSet::new());

/// Judges the texts in the rows of one table, for one batch.
pub(super) struct QuotedNumbers<'a> {
    store: &'a Store,
    table: &'a TableName,
    /// Whether each field that has had a number in quotes is one of numbers.
    is_numeric: HashMap<String, bool>,
}

impl<'a> QuotedNumbers<'a> {
    pub fn new(store: &'a Store, table: &'a TableName) -> Self {
        Self { store, table, is_numeric: HashMap::new() }
    }

    /// The value to store for a text.
    #[inline]
    pub fn value<'t>(&mut self, field: &str, text: &'t str) -> Value<'t> {
        match number_in(text) {
            Some(number) if self.takes_numbers(field) => number,
            _ => Value::Text(text),
        }
    }

    fn takes_numbers(&mut self, field: &str) -> bool {
        if let Some(is_numeric) = self.is_numeric.get(field) {
            return *is_numeric;
        }
        let stored = self.store.tables().table(self.table);
        let kind = stored.and_then(|table| table.schema.read().kind(field));
        let is_numeric = kind.is_some_and(|kind| kind.is_number());
        if !is_numeric && !field.ends_with(QUALITY_SUFFIX) && !field.ends_with(BAD_SUFFIX) {
            self.report(field);
        }
        self.is_numeric.insert(field.to_owned(), is_numeric);
        is_numeric
    }

    fn report(&self, field: &str) {
        let mut reported = REPORTED.lock();
        if reported.len() >= MAX_REPORTED_FIELDS
            || !reported.insert((self.table.clone(), field.to_owned()))
        {
            return;
        }
        let [table, field] = [&*self.table.name, field].map(quote_identifier);
        let advice = format!(
            "{field} of {table} has a number in quotes, which is stored as text: to make this and \
             all later ones numbers, send ALTER TABLE {table} ALTER COLUMN {field} TYPE float to /query"
        );
        tracing::warn!("{}", advice.replace(char::is_control, "\u{fffd}"));
    }
}

/// The number that a text spells. A whole one with a leading zero, such as `007`, is a code.
fn number_in(text: &str) -> Option<Value<'static>> {
    let text = text.trim_ascii();
    match text.trim_start_matches(['-', '+']).as_bytes() {
        [b'0', b'0'..=b'9', ..] if !text.contains('.') => None,
        [b'0'..=b'9', ..] if text.contains(['.', 'e', 'E']) => {
            text.parse().ok().filter(|number: &f64| number.is_finite()).map(Value::Float)
        }
        [b'0'..=b'9', ..] => text.parse().ok().map(Value::Integer),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use tidewire_store::Kind;

    use super::*;

    #[test]
    fn a_text_is_a_number_only_in_a_field_of_numbers() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), Default::default()).unwrap();
        let table = TableName::new("oven");
        let mut batch = store.batch();
        let rows = batch.rows(&table);
        let celsius = rows.column("celsius", Kind::Float);
        rows.set(celsius, Value::Float(180.0));
        rows.end(rows.series([("line", "a")]), 1);
        store.write(batch).unwrap();
        store.sync().unwrap();

        let mut numbers = QuotedNumbers::new(&store, &table);
        assert_eq!(numbers.value("celsius", "21.5"), Value::Float(21.5));
        for (field, text) in [("celsius", "007"), ("celsius", "1.2.3"), ("serial", "4711")] {
            assert_eq!(numbers.value(field, text), Value::Text(text));
        }
    }
}
