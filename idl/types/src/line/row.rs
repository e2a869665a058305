//! A row of line protocol that borrows its strings, which saves their allocations at high rates.
//!
//! The encoding is written by hand, and must give the same bytes as the generated [`Row`] of
//! `line.idl`; the tests compare the two. A field's value is a union: its [`Kind`], then the
//! scalar.

use std::borrow::Cow;

use tidewire_idl::cdr::{Reader, Within, Writer, finish_key_hash};
use tidewire_idl::typed::check_bound;
use tidewire_idl::{CdrError, CdrType, Encoding, KeyHash, Representation, TypeSupport};

use super::{Cell, Field, Kind, Row};

/// The bounds of the strings in `line.idl`.
const MAX_POINT_BYTES: usize = 63;
const MAX_TAGS_BYTES: usize = 1023;
const MAX_NAME_BYTES: usize = 255;

/// A field is larger in memory than on the wire, so a longer list grows only as they are read.
const MAX_RESERVED_FIELDS: usize = 64;

/// A [`Row`] that borrows its strings where it can.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RowRef<'a> {
    /// The collection point.
    pub point: Cow<'a, str>,
    /// The tags as one string: see [`read_tags`](super::read_tags).
    pub tags: Cow<'a, str>,
    /// The fields by name.
    pub fields: Vec<(Cow<'a, str>, ScalarRef<'a>)>,
}

/// A [`Scalar`](super::Scalar) that borrows its string where it can.
#[derive(Clone, Debug, PartialEq)]
pub enum ScalarRef<'a> {
    Number(f64),
    Integer(i64),
    UnsignedInteger(u64),
    Flag(bool),
    /// Any string without NUL.
    Text(Cow<'a, str>),
}

impl ScalarRef<'_> {
    pub fn kind(&self) -> Kind {
        match self {
            Self::Number(_) => Kind::Float,
            Self::Integer(_) => Kind::Integer,
            Self::UnsignedInteger(_) => Kind::Unsigned,
            Self::Flag(_) => Kind::Boolean,
            Self::Text(_) => Kind::Text,
        }
    }
}

impl<'a> RowRef<'a> {
    /// Reads a payload with its encapsulation header, in any encoding.
    ///
    /// # Errors
    /// Bytes that are no row; the error names byte and member.
    pub fn decode(payload: &'a [u8]) -> Result<Self, CdrError> {
        let reader = &mut Reader::new(payload)?;
        let point = read_text(reader, MAX_POINT_BYTES).within("point")?;
        let tags = read_text(reader, MAX_TAGS_BYTES).within("tags")?;
        let fields = read_fields(reader).within("fields")?;
        reader.finish(false)?;
        Ok(Self { point, tags, fields })
    }

    /// Appends an encapsulation header and the row. Check it with [`validate`](Self::validate) if
    /// its strings may be too long.
    pub fn encode(&self, encoding: Encoding, out: &mut Vec<u8>) {
        let writer = &mut Writer::new(out, encoding, Row::EXTENSIBILITY);
        writer.string(&self.point);
        writer.string(&self.tags);

        let collection = writer.begin_collection();
        writer.count(self.fields.len());
        for (name, value) in &self.fields {
            writer.string(name);
            writer.i32(value.kind() as i32);
            match value {
                ScalarRef::Number(value) => writer.f64(*value),
                ScalarRef::Integer(value) => writer.i64(*value),
                ScalarRef::UnsignedInteger(value) => writer.u64(*value),
                ScalarRef::Flag(value) => writer.bool(*value),
                ScalarRef::Text(value) => writer.string(value),
            }
        }
        writer.end_collection(collection);
    }

    /// Checks the lengths of its strings.
    ///
    /// # Errors
    /// The member that is too long.
    pub fn validate(&self) -> Result<(), CdrError> {
        check_bound(self.point.len(), MAX_POINT_BYTES).within("point")?;
        check_bound(self.tags.len(), MAX_TAGS_BYTES).within("tags")?;
        for (name, _) in &self.fields {
            check_bound(name.len(), MAX_NAME_BYTES).within("name").within("fields")?;
        }
        Ok(())
    }

    /// The instance's key hash, as [`TypeSupport::key_hash`] of a [`Row`] gives it.
    pub fn key_hash(&self) -> KeyHash {
        let mut key = Vec::with_capacity(self.point.len() + self.tags.len() + 16);
        let writer = &mut Writer::for_key_hash(&mut key, Representation::Xcdr1);
        writer.string(&self.point);
        writer.string(&self.tags);

        // A row's key may exceed 16 bytes, so its hash is always the MD5.
        finish_key_hash(&key, false)
    }

    /// Each field as a sample by itself. An integer or flag goes both into `number`, where it may
    /// be rounded, and into `integer`, which keeps all 64 bits.
    pub fn split(&self) -> impl Iterator<Item = Field> {
        self.fields.iter().map(|(name, value)| {
            let field = Field {
                point: self.point.to_string(),
                tags: self.tags.to_string(),
                field: name.to_string(),
                kind: value.kind(),
                ..Field::default()
            };
            match value {
                ScalarRef::Number(v) => Field { number: *v, ..field },
                ScalarRef::Integer(v) => Field { number: *v as f64, integer: *v, ..field },
                ScalarRef::UnsignedInteger(v) => {
                    Field { number: *v as f64, integer: v.cast_signed(), ..field }
                }
                ScalarRef::Flag(v) => {
                    Field { number: f64::from(u8::from(*v)), integer: i64::from(*v), ..field }
                }
                ScalarRef::Text(v) => Field { text: v.to_string(), ..field },
            }
        })
    }
}

fn read_fields<'a>(
    reader: &mut Reader<'a>,
) -> Result<Vec<(Cow<'a, str>, ScalarRef<'a>)>, CdrError> {
    let collection = reader.begin_collection()?;
    let count = reader.count(Cell::MIN_SIZE, usize::MAX)?;
    let mut fields = Vec::with_capacity(count.min(MAX_RESERVED_FIELDS));
    for index in 0..count {
        fields.push(read_field(reader).within_index(index)?);
    }
    reader.end_collection(collection)?;
    Ok(fields)
}

fn read_field<'a>(reader: &mut Reader<'a>) -> Result<(Cow<'a, str>, ScalarRef<'a>), CdrError> {
    let name = read_text(reader, MAX_NAME_BYTES).within("name")?;
    let value = match Kind::read(reader).within("value")? {
        Kind::Float => reader.f64().map(ScalarRef::Number),
        Kind::Integer => reader.i64().map(ScalarRef::Integer),
        Kind::Unsigned => reader.u64().map(ScalarRef::UnsignedInteger),
        Kind::Boolean => reader.bool().map(ScalarRef::Flag),
        Kind::Text => read_text(reader, usize::MAX).map(ScalarRef::Text),
    };
    Ok((name, value.within("value")?))
}

/// Borrows a string if it is UTF-8, or else converts it from ISO 8859-1, which others may write.
fn read_text<'a>(reader: &mut Reader<'a>, bound: usize) -> Result<Cow<'a, str>, CdrError> {
    let bytes = reader.string_bytes(bound)?;
    Ok(match std::str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => bytes.iter().map(|byte| char::from(*byte)).collect::<String>().into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::line::Scalar;

    fn row() -> Row {
        let cell = |name: &str, value| Cell { name: name.into(), value };
        Row {
            point: "plant/gw".into(),
            tags: "host=a,room=ü".into(),
            fields: vec![
                cell("idle", Scalar::Number(97.5)),
                cell("n", Scalar::Integer(-3)),
                cell("big", Scalar::UnsignedInteger(u64::MAX)),
                cell("up", Scalar::Flag(true)),
                cell("note", Scalar::Text("a \"b\"".into())),
            ],
        }
    }

    #[test]
    fn a_borrowed_row_has_the_bytes_of_an_owned_one() {
        let row = row();
        for encoding in [Encoding::XCDR1, Encoding::XCDR2] {
            for encoding in [encoding, encoding.big_endian()] {
                let (mut payload, mut same) = (Vec::new(), Vec::new());
                row.encode(encoding, &mut payload);
                let borrowed = RowRef::decode(&payload).unwrap();
                borrowed.encode(encoding, &mut same);
                assert_eq!(payload, same, "{encoding:?}");
                assert_eq!(borrowed.key_hash(), row.key_hash());
                assert_eq!(Row::decode(&same).unwrap(), row);
                for end in 0..payload.len() - 3 {
                    assert!(RowRef::decode(&payload[..end]).is_err(), "cut at {end}");
                }
            }
        }
    }

    #[test]
    fn damaged_bytes_mean_the_same_to_both() {
        let mut payload = Vec::new();
        row().encode(Encoding::XCDR2, &mut payload);
        let (mut read, mut refused) = (0, 0);
        for at in 0..payload.len() {
            for flip in [1, 4, 0x11, 0x80, 0xff] {
                let mut bad = payload.clone();
                bad[at] ^= flip;
                let again = |encode: &dyn Fn(&mut Vec<u8>)| {
                    let mut out = Vec::new();
                    encode(&mut out);
                    out
                };
                let borrowed = RowRef::decode(&bad);
                let borrowed = borrowed.map(|row| again(&|out| row.encode(Encoding::XCDR1, out)));
                let owned = Row::decode(&bad);
                let owned = owned.map(|row| again(&|out| row.encode(Encoding::XCDR1, out)));
                assert_eq!(borrowed.as_ref().ok(), owned.as_ref().ok(), "byte {at} ^ {flip}");
                *if owned.is_ok() { &mut read } else { &mut refused } += 1;
            }
        }
        assert!(read > 100 && refused > 100, "{read} {refused}");
    }

    #[test]
    fn its_fields_are_samples_by_themselves() {
        let mut payload = Vec::new();
        row().encode(Encoding::XCDR1, &mut payload);
        let fields: Vec<Field> = RowRef::decode(&payload).unwrap().split().collect();
        let values: Vec<_> =
            fields.iter().map(|f| (&*f.field, f.kind, f.number, f.integer, &*f.text)).collect();
        assert_eq!(
            values,
            [
                ("idle", Kind::Float, 97.5, 0, ""),
                ("n", Kind::Integer, -3.0, -3, ""),
                ("big", Kind::Unsigned, u64::MAX as f64, -1, ""),
                ("up", Kind::Boolean, 1.0, 1, ""),
                ("note", Kind::Text, 0.0, 0, "a \"b\""),
            ]
        );
        assert!(fields.iter().all(|f| (&*f.point, &*f.tags) == ("plant/gw", "host=a,room=ü")));
    }

    #[test]
    fn texts_too_long_are_named() {
        for (row, path) in [
            (RowRef { point: "p".repeat(64).into(), ..Default::default() }, "point"),
            (RowRef { tags: "t".repeat(1024).into(), ..Default::default() }, "tags"),
            (
                RowRef {
                    fields: vec![("n".repeat(256).into(), ScalarRef::Flag(true))],
                    ..Default::default()
                },
                "fields.name",
            ),
        ] {
            assert_eq!(row.validate().unwrap_err().path(), path);
        }
    }
}
