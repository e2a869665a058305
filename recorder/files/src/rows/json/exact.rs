//! Reads the members of JSON objects that are exact decimals, and notices those that should be.
//!
//! The JSON parser rounds a number with a fraction to a double. Where the digits matter, the
//! object's text is parsed a second time, with each number as a string.

use std::collections::BTreeMap;

use serde_json::Value as Json;
use tidewire_csv::Precision;
use tidewire_store::Decimal;

use super::number::NumberTypes;
use super::object::FlatObject;
use super::{JsonRowError, digits};
use crate::rows::common::{self, NotDecimal};

pub struct DecimalCell {
    pub member: usize,
    pub digits: String,
}

#[derive(Default)]
pub struct ExactDecimals {
    /// The indices of the members that are decimals.
    pub members: Vec<usize>,
    /// The last object that was parsed a second time. It numbers its members in its own way.
    as_written: FlatObject,
    precision: Precision,
    /// For other members, the first number that a double does not keep.
    rounded: BTreeMap<usize, String>,
}

impl ExactDecimals {
    /// Returns the decimals of an `object` that was parsed from `text`. `is_field` says whether a
    /// member's numbers are stored as values.
    pub fn read(
        &mut self,
        object: &FlatObject,
        text: &str,
        numbers: &NumberTypes,
        is_field: impl Fn(usize) -> bool,
    ) -> Result<Vec<DecimalCell>, JsonRowError> {
        let has_rounded = digits::has_rounded_number(text, &mut self.precision);
        let is_double = |member: &usize| object.cells[*member].as_ref().is_some_and(Json::is_f64);
        if has_rounded || self.members.iter().any(is_double) {
            self.as_written.load(digits::as_written(text).unwrap_or_default())?;
        }
        self.remember_rounded(object, has_rounded, numbers, is_field);

        let mut decimals = Vec::new();
        for &member in &self.members {
            if let Some(number) = self.parse_member(object, member, numbers)? {
                decimals.push(DecimalCell { member, digits: number.to_string() });
            }
        }
        Ok(decimals)
    }

    /// Keeps an example for each ordinary field that loses digits.
    fn remember_rounded(
        &mut self,
        object: &FlatObject,
        has_rounded: bool,
        numbers: &NumberTypes,
        is_field: impl Fn(usize) -> bool,
    ) {
        for (member, cell) in object.cells.iter().enumerate() {
            let written = match cell {
                Some(Json::Number(_)) if has_rounded => {
                    self.as_written.get(&object.names[member]).and_then(Json::as_str)
                }
                Some(Json::String(text)) if numbers.kind(member).is_some() => Some(text.as_str()),
                _ => None,
            };
            if let Some(written) = written
                && is_field(member)
                && !self.members.contains(&member)
                && !self.rounded.contains_key(&member)
                && digits::is_rounded(written, &mut self.precision)
            {
                self.rounded.insert(member, written.to_owned());
            }
        }
    }

    /// Returns `None` if the member has no value.
    fn parse_member(
        &self,
        object: &FlatObject,
        member: usize,
        numbers: &NumberTypes,
    ) -> Result<Option<Decimal>, NotDecimal> {
        let name = &object.names[member];
        let text: &str = match &object.cells[member] {
            None | Some(Json::Null) => return Ok(None),
            Some(Json::String(text)) if numbers.is_missing(member, text) => return Ok(None),
            Some(Json::String(text)) => {
                // A string may have the member's own notation, such as a decimal comma.
                if let Some(number) = numbers.parse_decimal(member, text) {
                    return Ok(Some(number));
                }
                text
            }
            Some(number) if number.is_f64() => {
                self.as_written.get(name).and_then(Json::as_str).unwrap_or_default()
            }
            Some(other) => &other.to_string(),
        };
        match Decimal::parse(text.trim()) {
            Some(number) => Ok(Some(number)),
            None => Err(NotDecimal { cell: text.to_owned(), column: name.clone() }),
        }
    }

    /// Returns a note for each member that was rounded. `names` are those of all members.
    pub fn notes(&self, names: &[String]) -> impl Iterator<Item = String> {
        self.rounded.iter().map(|(member, number)| common::rounding_note(number, &names[*member]))
    }
}
