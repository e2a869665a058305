//! The CDR writer, which every encoder uses, generated or dynamic.
//!
//! Some values are preceded by their length in bytes: a *delimiter* under XCDR2, or the header of a
//! *parameter*, a member of a mutable value. The `begin_*` methods leave room for that length and
//! return a *mark*, the offset at which the value starts. The matching `end_*` fills the length in.

use md5::{Digest, Md5};

use super::dialect::Dialect;
use super::encoding::{Encoding, Endian, Representation};
use super::parameter::{
    EXPLICIT_LENGTH, EXTENDED_MUST_UNDERSTAND, EXTENSION_BYTES, LENGTH_CODE_SHIFT, PID_EXTENDED,
    PID_LIST_END, PID_MUST_UNDERSTAND, XCDR2_MUST_UNDERSTAND,
};
use crate::descriptor::Extensibility;
use crate::sample::KeyHash;

/// The `value_start` of a mark that has no length to fill in. No value with one starts at 0.
const NO_LENGTH: usize = 0;

/// Appends primitives, strings and the headers of XCDR to a buffer.
#[derive(Debug)]
pub struct Writer<'a> {
    out: &'a mut Vec<u8>,
    /// Where alignment counts from.
    origin: usize,
    /// The largest alignment minus one.
    alignment_mask: usize,
    big_endian: bool,
    is_xcdr2: bool,
    dialect: Dialect,
    /// Key hashes leave out delimiters and parameter headers.
    for_key_hash: bool,
}

/// Open delimited value; see [`Writer::begin_delimited`].
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct DelimitedMark(usize);

/// Open parameter list; see [`Writer::begin_parameters`].
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct ParametersMark(usize);

/// Open parameter; see [`Writer::begin_parameter`].
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct ParameterMark {
    value_start: usize,
    origin: usize,
}

/// Open optional member; see [`Writer::begin_optional`].
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct OptionalMark {
    value_start: usize,
    origin: usize,
}

/// An open struct or union; see [`Writer::begin_aggregate`].
#[must_use]
pub(super) enum AggregateMark {
    Final,
    Appendable(DelimitedMark),
    Mutable(ParametersMark),
}

macro_rules! primitives {
    ($($(#[$doc:meta])* $name:ident: $ty:ty),* $(,)?) => {$(
        $(#[$doc])*
        #[inline]
        pub fn $name(&mut self, value: $ty) {
            self.align(size_of::<$ty>());
            let bytes = if self.big_endian { value.to_be_bytes() } else { value.to_le_bytes() };
            self.out.extend_from_slice(&bytes);
        }
    )*};
}

macro_rules! slices {
    ($($array:ident, $seq:ident: $ty:ty),* $(,)?) => {$(
        /// The elements of a fixed array.
        #[inline]
        pub fn $array(&mut self, values: &[$ty]) {
            const N: usize = size_of::<$ty>();
            if values.is_empty() {
                return;
            }
            self.align(N);
            // Large arrays are written once, not zeroed first.
            if N == 1 || self.big_endian == cfg!(target_endian = "big") {
                self.out.extend_from_slice(bytemuck::cast_slice(values));
                return;
            }
            self.out.reserve(values.len() * N);
            for value in values {
                let bytes = if self.big_endian { value.to_be_bytes() } else { value.to_le_bytes() };
                self.out.extend_from_slice(&bytes);
            }
        }

        /// A sequence with its count.
        #[inline]
        pub fn $seq(&mut self, values: &[$ty]) {
            self.count(values.len());
            self.$array(values);
        }
    )*};
}

impl<'a> Writer<'a> {
    /// Appends an encapsulation header to `out`, and writes after it.
    #[inline]
    pub fn new(out: &'a mut Vec<u8>, encoding: Encoding, extensibility: Extensibility) -> Self {
        out.extend_from_slice(&encoding.header(extensibility));
        Self::without_header(out, encoding, false)
    }

    /// Writes what a key hash is made of: big endian, no header, no delimiters.
    #[inline]
    pub fn for_key_hash(out: &'a mut Vec<u8>, representation: Representation) -> Self {
        Self::without_header(out, Encoding { representation, endian: Endian::Big }, true)
    }

    /// Whether this writes what a key hash is made of: members go in the order of their ids.
    #[inline]
    pub fn is_for_key_hash(&self) -> bool {
        self.for_key_hash
    }

    #[inline]
    fn without_header(out: &'a mut Vec<u8>, encoding: Encoding, for_key_hash: bool) -> Self {
        Self {
            origin: out.len(),
            out,
            alignment_mask: encoding.representation.max_alignment() - 1,
            big_endian: encoding.endian == Endian::Big,
            is_xcdr2: encoding.representation == Representation::Xcdr2,
            dialect: Dialect::Standard,
            for_key_hash,
        }
    }

    /// The same writer for another [`Dialect`] of wide strings.
    #[inline]
    pub fn speaking(self, dialect: Dialect) -> Self {
        Self { dialect, ..self }
    }

    #[inline]
    fn align(&mut self, alignment: usize) {
        let mask = (alignment - 1) & self.alignment_mask;
        if mask != 0 {
            let offset = self.out.len() - self.origin;
            let padding = offset.wrapping_neg() & mask;
            if padding != 0 {
                self.out.extend_from_slice(&[0u8; 8][..padding]);
            }
        }
    }

    primitives! {
        /// `octet`, `uint8`.
        u8: u8,
        /// `int8`.
        i8: i8,
        /// `short`.
        i16: i16,
        /// `unsigned short`.
        u16: u16,
        /// `long`.
        i32: i32,
        /// `unsigned long`.
        u32: u32,
        /// `long long`.
        i64: i64,
        /// `unsigned long long`.
        u64: u64,
        /// `float`.
        f32: f32,
        /// `double`.
        f64: f64,
    }

    slices! {
        array_u8, seq_u8: u8,
        array_i8, seq_i8: i8,
        array_i16, seq_i16: i16,
        array_u16, seq_u16: u16,
        array_i32, seq_i32: i32,
        array_u32, seq_u32: u32,
        array_i64, seq_i64: i64,
        array_u64, seq_u64: u64,
        array_f32, seq_f32: f32,
        array_f64, seq_f64: f64,
    }

    /// Numbers of `size` bytes each, which are given in little endian.
    pub(crate) fn packed(&mut self, size: usize, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.align(size);
            let start = self.out.len();
            self.out.extend_from_slice(bytes);
            if self.big_endian {
                self.out[start..].chunks_exact_mut(size).for_each(<[u8]>::reverse);
            }
        }
    }

    /// `boolean`.
    #[inline]
    pub fn bool(&mut self, value: bool) {
        self.u8(u8::from(value));
    }

    /// `char`: ISO 8859-1; other characters become `?`.
    #[inline]
    pub fn char(&mut self, value: char) {
        self.u8(u8::try_from(u32::from(value)).unwrap_or(b'?'));
    }

    /// `wchar`: one UTF-16 unit; characters that take two become U+FFFD.
    #[inline]
    pub fn wchar(&mut self, value: char) {
        self.u16(u16::try_from(u32::from(value)).unwrap_or(0xfffd));
    }

    /// The count before a sequence's elements. A count of 2³² or more does not fit the format: it
    /// is a bug of the caller that [`crate::TypeSupport::validate`] reports.
    #[inline]
    pub fn count(&mut self, count: usize) {
        self.u32(u32::try_from(count).unwrap_or(u32::MAX));
    }

    /// `string`: byte count with the terminating NUL, bytes, NUL.
    #[inline]
    pub fn string(&mut self, text: &str) {
        self.string_bytes(text.as_bytes());
    }

    /// A `string` of bytes that may not be UTF-8.
    #[inline]
    pub fn string_bytes(&mut self, text: &[u8]) {
        self.align(4);
        let length = u32::try_from(text.len() + 1).unwrap_or(u32::MAX);
        self.out.reserve(size_of::<u32>() + text.len() + 1);
        let length = if self.big_endian { length.to_be_bytes() } else { length.to_le_bytes() };
        self.out.extend_from_slice(&length);
        self.out.extend_from_slice(text);
        self.out.push(0);
    }

    /// `wstring`, as the [`Dialect`] has it.
    pub fn wstring(&mut self, text: &str) {
        let units = text.encode_utf16().count();
        if self.dialect == Dialect::Ros2 {
            self.count(units);
            text.encode_utf16().for_each(|unit| self.u32(unit.into()));
            return;
        }
        self.count(if self.dialect == Dialect::Standard { units * 2 } else { units });
        text.encode_utf16().for_each(|unit| self.u16(unit));
    }

    /// Opens a collection of non-primitive elements: XCDR2 puts a delimiter before it.
    #[inline]
    pub fn begin_collection(&mut self) -> DelimitedMark {
        if self.is_xcdr2 {
            self.u32(0);
        }
        DelimitedMark(self.out.len())
    }

    /// Closes what [`Self::begin_collection`] opened.
    #[inline]
    pub fn end_collection(&mut self, mark: DelimitedMark) {
        if self.is_xcdr2 {
            self.fill_in_length(mark.0);
        }
    }

    /// Opens an appendable value: XCDR2 puts a delimiter before it.
    #[inline]
    pub fn begin_delimited(&mut self) -> DelimitedMark {
        if self.is_xcdr2 && !self.for_key_hash {
            self.u32(0);
        }
        DelimitedMark(self.out.len())
    }

    /// Closes what [`Self::begin_delimited`] opened.
    #[inline]
    pub fn end_delimited(&mut self, mark: DelimitedMark) {
        if self.is_xcdr2 && !self.for_key_hash {
            self.fill_in_length(mark.0);
        }
    }

    /// Writes the number of bytes since `start` into the 4 bytes before it.
    #[inline]
    fn fill_in_length(&mut self, start: usize) {
        let length = (self.out.len() - start) as u32;
        let bytes = if self.big_endian { length.to_be_bytes() } else { length.to_le_bytes() };
        self.out[start - 4..start].copy_from_slice(&bytes);
    }

    /// Opens a mutable value.
    #[inline]
    pub fn begin_parameters(&mut self) -> ParametersMark {
        if self.is_xcdr2 && !self.for_key_hash {
            self.u32(0);
        }
        ParametersMark(self.out.len())
    }

    /// Closes a mutable value.
    #[inline]
    pub fn end_parameters(&mut self, mark: ParametersMark) {
        if self.for_key_hash {
            return;
        }
        if self.is_xcdr2 {
            self.fill_in_length(mark.0);
        } else {
            self.align(4);
            self.u16(PID_LIST_END | PID_MUST_UNDERSTAND);
            self.u16(0);
        }
    }

    /// Opens a struct or union with the framing that its extensibility asks for.
    #[inline]
    pub(super) fn begin_aggregate(&mut self, extensibility: Extensibility) -> AggregateMark {
        match extensibility {
            Extensibility::Final => AggregateMark::Final,
            Extensibility::Appendable => AggregateMark::Appendable(self.begin_delimited()),
            Extensibility::Mutable => AggregateMark::Mutable(self.begin_parameters()),
        }
    }

    #[inline]
    pub(super) fn end_aggregate(&mut self, mark: AggregateMark) {
        match mark {
            AggregateMark::Final => {}
            AggregateMark::Appendable(mark) => self.end_delimited(mark),
            AggregateMark::Mutable(mark) => self.end_parameters(mark),
        }
    }

    /// Opens a member of a mutable value. `length_code` is XCDR2's (XTypes 1.3, 7.4.3.4.2): 0 to 3
    /// for 1, 2, 4 or 8 bytes, 4 for a length of its own, 5 to 7 where the value's first word is
    /// it.
    #[inline]
    pub fn begin_parameter(
        &mut self,
        id: u32,
        must_understand: bool,
        length_code: u8,
    ) -> ParameterMark {
        let origin = self.origin;
        if self.for_key_hash {
            return ParameterMark { value_start: NO_LENGTH, origin };
        }
        if self.is_xcdr2 {
            let flag = if must_understand { XCDR2_MUST_UNDERSTAND } else { 0 };
            self.u32(flag | u32::from(length_code) << LENGTH_CODE_SHIFT | id);
            let mut value_start = NO_LENGTH;
            if length_code == EXPLICIT_LENGTH {
                self.u32(0);
                value_start = self.out.len();
            }
            return ParameterMark { value_start, origin };
        }
        self.extended_header(id, must_understand);
        ParameterMark { value_start: self.out.len(), origin }
    }

    /// Writes an XCDR1 parameter header with room for the length. Alignment starts anew after it,
    /// so the caller's mark keeps the old origin.
    fn extended_header(&mut self, id: u32, must_understand: bool) {
        self.align(4);
        self.u16(PID_EXTENDED | PID_MUST_UNDERSTAND);
        self.u16(EXTENSION_BYTES);
        let flag = if must_understand { EXTENDED_MUST_UNDERSTAND } else { 0 };
        self.u32(flag | id);
        self.u32(0);
        self.origin = self.out.len();
    }

    /// Closes a member of a mutable value.
    #[inline]
    pub fn end_parameter(&mut self, mark: ParameterMark) {
        if !self.is_xcdr2 && !self.for_key_hash {
            self.origin = mark.origin;
            self.align(4);
        }
        if mark.value_start != NO_LENGTH {
            self.fill_in_length(mark.value_start);
        }
    }

    /// Opens an optional member of a final or appendable value, which is there or not. Write the
    /// value only if it is, then call [`Self::end_optional`].
    #[inline]
    pub fn begin_optional(
        &mut self,
        id: u32,
        must_understand: bool,
        present: bool,
    ) -> OptionalMark {
        let origin = self.origin;
        if self.is_xcdr2 {
            self.bool(present);
            return OptionalMark { value_start: NO_LENGTH, origin };
        }
        self.extended_header(id, must_understand);
        OptionalMark { value_start: self.out.len(), origin }
    }

    /// Closes an optional member.
    #[inline]
    pub fn end_optional(&mut self, mark: OptionalMark) {
        if mark.value_start != NO_LENGTH {
            self.origin = mark.origin;
            self.fill_in_length(mark.value_start);
        }
    }
}

/// The key hash of a key written with [`Writer::for_key_hash`] (RTPS 2.5, 9.6.4.8): the bytes
/// themselves where the type's key can never exceed 16, else their MD5.
pub fn finish_key_hash(key: &[u8], always_fits: bool) -> KeyHash {
    if always_fits && key.len() <= 16 {
        let mut hash = [0; 16];
        hash[..key.len()].copy_from_slice(key);
        return KeyHash(hash);
    }
    KeyHash(Md5::digest(key).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn big_endian_and_alignment() {
        let mut out = Vec::new();
        let mut writer = Writer::new(&mut out, Encoding::XCDR1.big_endian(), Extensibility::Final);
        writer.u8(1);
        writer.f64(1.0);
        assert_eq!(out, [0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0x3f, 0xf0, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn short_keys_are_padded_long_ones_hashed() {
        assert_eq!(finish_key_hash(&[1, 2], true).0[..4], [1, 2, 0, 0]);
        let md5_of_nothing = [0xd4, 0x1d, 0x8c, 0xd9];
        assert_eq!(finish_key_hash(&[], false).0[..4], md5_of_nothing);
    }
}
