//! Gives all numbers of a JSON member one type, whatever its first value is.
//!
//! Numbers are stored as floats, unless the member has integers that a float would round. The first
//! rows of the file decide that, or else the member's first number. Members are given by their
//! indices.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::Number;
use tidewire_csv::{Cell, Column, Kind, Whole};
use tidewire_store::{Decimal, Kind as StoredKind, Value};

pub struct NumberTypes {
    /// The members that the first rows have shown to be numeric.
    numeric: BTreeMap<usize, Column>,
    /// These include the members whose numbers are all in quotes, which otherwise stay strings.
    looks_numeric: HashMap<usize, Column>,
    /// For each member whose type is decided, its kind of integers, or `None` for floats.
    integer_kinds: HashMap<usize, Option<Whole>>,
    /// The first number of each member that did not fit that type.
    misfits: BTreeMap<usize, String>,
}

impl NumberTypes {
    /// `columns` were detected in the first rows. The `members_with_numbers` had real numbers
    /// there, and not only strings such as `00123`.
    pub fn new(columns: &[Column], members_with_numbers: &HashSet<usize>) -> Self {
        let mut numeric = BTreeMap::new();
        let mut looks_numeric = HashMap::new();
        let mut integer_kinds = HashMap::new();
        for column in columns.iter().filter(|column| column.kind == Kind::Number) {
            let member = column.place();
            looks_numeric.insert(member, column.clone());
            // A measured number has a unit, such as `5 bar`, and so can only be a string.
            if members_with_numbers.contains(&member) || column.is_measured() {
                numeric.insert(member, column.clone());
                integer_kinds.insert(member, column.whole);
            }
        }
        Self { numeric, looks_numeric, integer_kinds, misfits: BTreeMap::new() }
    }

    /// The stored type of a member, if the first rows had numbers for it.
    pub fn kind(&self, member: usize) -> Option<StoredKind> {
        Some(match self.numeric.get(&member)?.whole {
            Some(Whole::Signed) => StoredKind::Integer,
            Some(Whole::Unsigned) => StoredKind::Unsigned,
            None => StoredKind::Float,
        })
    }

    pub fn convert_number(&mut self, member: usize, number: &Number) -> Option<Value<'static>> {
        let float = number.as_f64()?;
        let needed_kind = needed_integer_kind(number);
        let member_kind = *self.integer_kinds.entry(member).or_insert(needed_kind);
        let integer = match member_kind {
            Some(Whole::Signed) => number.as_i64().map(Value::Integer),
            Some(Whole::Unsigned) => number.as_u64().map(Value::Unsigned),
            None => None,
        };
        // An integer among floats becomes a float, and so do all integers beside a float.
        if integer.is_none() && (needed_kind.is_some() || member_kind.is_some()) {
            self.misfits.entry(member).or_insert_with(|| number.to_string());
        }
        Some(integer.unwrap_or(Value::Float(float)))
    }

    /// In a numeric member, a string may stand for a number or for null.
    pub fn convert_string<'t>(&self, member: usize, text: &'t str) -> Option<Value<'t>> {
        match self.numeric.get(&member).and_then(|column| column.read(text)) {
            Some(Cell::Number(number)) if number.is_nan() => None,
            Some(Cell::Number(number)) => Some(Value::Float(number)),
            _ => Some(Value::Text(text)),
        }
    }

    /// Parses a string as an exact decimal, with the decimal sign of its member.
    pub fn parse_decimal(&self, member: usize, text: &str) -> Option<Decimal> {
        self.looks_numeric.get(&member)?.exact(text)
    }

    /// Whether a string in place of a number stands for null.
    pub fn is_missing(&self, member: usize, text: &str) -> bool {
        let cell = self.looks_numeric.get(&member).and_then(|column| column.read(text));
        text.is_empty() || matches!(cell, Some(Cell::Number(number)) if number.is_nan())
    }

    /// Returns notes on rounded integers and on dropped units. `names` are those of all members.
    pub fn notes(&self, names: &[String]) -> Vec<String> {
        let mut notes = Vec::new();
        for (member, number) in &self.misfits {
            let name = &names[*member];
            notes.push(format!(
                "`{name}` has integers of more than 15 digits beside others, such as `{number}`: \
                 together they are floating point numbers, which round them. `--exact '{name}'` \
                 stores exact decimals"
            ));
        }
        for (member, column) in self.numeric.iter().filter(|(_, column)| column.is_measured()) {
            let unit = column.unit.as_deref().unwrap_or_default();
            notes.push(format!("`{}` holds numbers in `{unit}`", names[*member]));
        }
        notes
    }
}

/// Returns the kind of integer that keeps a number exact, or `None` if a float will do.
#[inline]
fn needed_integer_kind(number: &Number) -> Option<Whole> {
    // The comparison is in `i128`, since a cast back to 64 bits would saturate and hide the
    // rounding.
    if let Some(signed) = number.as_i64() {
        return (signed as f64 as i128 != i128::from(signed)).then_some(Whole::Signed);
    }
    let unsigned = number.as_u64()?;
    (unsigned as f64 as i128 != i128::from(unsigned)).then_some(Whole::Unsigned)
}
