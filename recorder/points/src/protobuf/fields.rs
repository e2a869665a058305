//! Decodes the map `fields` of a `Point` into the current row.
//!
//! Each entry of the map has a name and a `Value` message. The row writer knows a field by the
//! encoded bytes of its name, so a known name is not decoded again. As in any Protobuf map, the
//! last entry of a name wins.

use std::borrow::Cow;

use tidewire_table::Value;

use super::error::Wrong;
use super::head::encoded_name;
use super::schema::{map_entry, value};
use super::wire::{DELIMITED, FIXED64, Wire, WireValue, put_bytes, short_key};
use super::{decode_string, finite_value};
use crate::row::RowWriter;
use crate::row_builder::check_column_name;

// These three bytes stand between the name of an entry and the bits of a float.
const VALUE_KEY: u8 = short_key(map_entry::VALUE, DELIMITED);
const DOUBLE_MESSAGE_LEN: u8 = 1 + size_of::<f64>() as u8;
const DOUBLE_KEY: u8 = short_key(value::DOUBLE, FIXED64);

pub struct FieldDecoder<'b> {
    row: RowWriter<'b>,
    /// How many fields have a value.
    pub value_count: usize,
    /// How many values were left out because they are NaN or infinite.
    pub non_finite_count: usize,
}

impl<'b> FieldDecoder<'b> {
    #[inline]
    pub fn new(row: RowWriter<'b>) -> Self {
        Self { row, value_count: 0, non_finite_count: 0 }
    }

    #[inline]
    pub fn add_entry(&mut self, entry: &[u8]) -> Result<(), Wrong> {
        if let Some((field, name_len)) = self.known_field(entry) {
            // Most often a float follows, for a field that this point has not had yet.
            if let [VALUE_KEY, DOUBLE_MESSAGE_LEN, DOUBLE_KEY, bits @ ..] = &entry[name_len..]
                && let Ok(bits) = <[u8; 8]>::try_from(bits)
                && self.row.claim(field)
            {
                match finite_value(f64::from_le_bytes(bits)) {
                    Some(value) => self.set(field, value),
                    None => self.non_finite_count += 1,
                }
                return Ok(());
            }

            let mut wire = Wire { bytes: entry, offset: name_len };
            if let Some((map_entry::VALUE, WireValue::Bytes(message))) = wire.next()?
                && wire.is_at_end()
            {
                return self.add_value(field, message);
            }
        }
        self.add_any_entry(entry)
    }

    /// Returns the field and the length of its encoded name, if `entry` begins with a known name.
    #[inline(always)]
    fn known_field(&mut self, entry: &[u8]) -> Option<(usize, usize)> {
        if let Some(predicted) = self.row.predict_field(entry) {
            return Some(predicted);
        }
        let name = encoded_name(entry)?;
        Some((self.row.find_field(name)?, name.len()))
    }

    /// Adds an entry whose name may be new, and whose parts may be missing or in any order.
    fn add_any_entry(&mut self, entry: &[u8]) -> Result<(), Wrong> {
        let mut name: &[u8] = b"";
        let mut message: &[u8] = b"";
        let mut wire = Wire::new(entry);
        while let Some(part) = wire.next()? {
            match part {
                (map_entry::NAME, WireValue::Bytes(bytes)) => name = bytes,
                (map_entry::VALUE, WireValue::Bytes(bytes)) => message = bytes,
                (map_entry::NAME | map_entry::VALUE, _) => return Err(Wrong::wire_type("fields")),
                _ => {}
            }
        }

        // The name is registered in its usual encoding, which `known_field` compares.
        let mut written = Vec::new();
        put_bytes(&mut written, map_entry::NAME, name);
        let field = self.row.resolve_field(&written, || decode_field_name(name))?;
        self.add_value(field, message)
    }

    /// Sets a field from a `Value` message, replacing an earlier value.
    #[inline]
    fn add_value(&mut self, field: usize, message: &[u8]) -> Result<(), Wrong> {
        let value = self.decode_value(field, message)?;
        let is_duplicate = !self.row.claim(field);
        if is_duplicate && self.row.has_value(field) {
            self.row.clear(field);
            self.value_count -= 1;
        }
        match value {
            Some(Value::Float(number)) if !number.is_finite() => self.non_finite_count += 1,
            Some(value) => self.set(field, value),
            None => {}
        }
        Ok(())
    }

    /// Returns the last alternative in a `Value` message, if it has any.
    #[inline(always)]
    fn decode_value<'m>(
        &self,
        field: usize,
        message: &'m [u8],
    ) -> Result<Option<Value<'m>>, Wrong> {
        let path = || format!("fields.{}", self.row.field_name(field));
        let mut decoded = None;
        let mut wire = Wire::new(message);
        while let Some(alternative) = wire.next()? {
            decoded = Some(match alternative {
                (value::DOUBLE, WireValue::Fixed64(bits)) => Value::Float(f64::from_bits(bits)),
                (value::INT, WireValue::Varint(number)) => Value::Integer(number as i64),
                (value::UINT, WireValue::Varint(number)) => Value::Unsigned(number),
                (value::STRING, bytes @ WireValue::Bytes(_)) => match decode_string(bytes, "") {
                    Ok(text) => Value::Text(text),
                    Err(error) => return Err(Wrong::new(path(), error.reason)),
                },
                (value::BOOL, WireValue::Varint(number)) => Value::Boolean(number != 0),
                (value::DOUBLE..=value::BOOL, _) => return Err(Wrong::wire_type(&path())),
                _ => continue,
            });
        }
        Ok(decoded)
    }

    #[inline(always)]
    fn set(&mut self, field: usize, value: Value<'_>) {
        self.row.set(field, value);
        self.value_count += 1;
    }
}

fn decode_field_name(bytes: &[u8]) -> Result<Cow<'_, str>, Wrong> {
    let name = decode_string(WireValue::Bytes(bytes), "fields")?;
    check_column_name(name).map_err(|error| Wrong::name("fields", name, error))?;
    Ok(Cow::Borrowed(name))
}
