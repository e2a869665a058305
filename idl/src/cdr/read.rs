//! The CDR reader: the cursor under every decoder, generated or dynamic.
//!
//! A *delimiter* is the length in bytes that XCDR2 puts before an appendable or mutable value, or a
//! collection of non-primitives. A *parameter* is a member of a mutable value, with a header that
//! gives its id and length. The `begin_*` methods shorten the reader's view to such a length, so
//! that nothing is read beyond it, and return what the matching `end_*` needs to restore the view.

use std::borrow::Cow;

use super::dialect::{Dialect, wide_text};
use super::encoding::{Encoding, Endian, HEADER_BYTES, Representation};
use super::error::{CdrError, CdrErrorKind};
use super::parameter::{
    COUNTS_4_BYTES, COUNTS_BYTES, EXPLICIT_LENGTH, EXTENDED_IMPLEMENTATION,
    EXTENDED_MUST_UNDERSTAND, EXTENSION_BYTES, LENGTH_CODE_SHIFT, MEMBER_ID_MASK, PID_EXTENDED,
    PID_IMPLEMENTATION, PID_LIST_END, PID_MASK, PID_MUST_UNDERSTAND, XCDR2_MUST_UNDERSTAND,
};

/// The memory that defaults of missing members may take per payload. They need no bytes on the
/// wire, so the payload's size does not limit them.
const DEFAULTS_BUDGET_BYTES: usize = 1 << 22;
/// Writers may pad a payload to a multiple of 4 bytes.
const MAX_PADDING_BYTES: usize = 3;

/// Reads primitives, strings and the headers of XCDR from a payload, checking every length.
///
/// It is `Copy`: a copy is a bookmark.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    /// From the encapsulation header to the end of what may be read now.
    data: &'a [u8],
    pos: usize,
    /// Where alignment counts from.
    origin: usize,
    /// The largest alignment minus one.
    alignment_mask: usize,
    big_endian: bool,
    is_xcdr2: bool,
    dialect: Dialect,
    /// Whether a delimited value had more than was read.
    has_skipped_bytes: bool,
    /// Bytes of default values that may still be created for missing members.
    defaults_budget: usize,
}

/// An open appendable value or collection, with the view from before [`Reader::begin_delimited`].
#[derive(Clone, Copy, Debug)]
pub struct Delimited<'a> {
    outer: &'a [u8],
}

/// Open parameter list; see [`Reader::begin_parameters`].
#[derive(Clone, Copy, Debug)]
pub struct Parameters<'a> {
    outer: &'a [u8],
    /// The view to restore after each parameter; `outer` is the one after the whole list.
    list: &'a [u8],
    origin: usize,
}

/// One parameter of a list. It stays open until the next one is requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// Member id.
    pub id: u32,
    /// A reader that does not know this member must refuse the sample.
    pub must_understand: bool,
    end: usize,
}

macro_rules! primitives {
    ($($(#[$doc:meta])* $name:ident: $ty:ty),* $(,)?) => {$(
        $(#[$doc])*
        #[inline]
        pub fn $name(&mut self) -> Result<$ty, CdrError> {
            const N: usize = size_of::<$ty>();
            self.align(N);
            let bytes = self.chunk::<N>()?;
            Ok(if self.big_endian {
                <$ty>::from_be_bytes(bytes)
            } else {
                <$ty>::from_le_bytes(bytes)
            })
        }
    )*};
}

macro_rules! slices {
    ($($(#[$doc:meta])* $fill:ident, $vec:ident: $ty:ty),* $(,)?) => {$(
        /// Fills a fixed array.
        #[inline]
        pub fn $fill(&mut self, out: &mut [$ty]) -> Result<(), CdrError> {
            const N: usize = size_of::<$ty>();
            if out.is_empty() {
                return Ok(());
            }
            self.align(N);
            let bytes = self.take(out.len().saturating_mul(N))?;
            let (chunks, _) = bytes.as_chunks::<N>();
            if self.big_endian {
                for (to, from) in out.iter_mut().zip(chunks) {
                    *to = <$ty>::from_be_bytes(*from);
                }
            } else {
                for (to, from) in out.iter_mut().zip(chunks) {
                    *to = <$ty>::from_le_bytes(*from);
                }
            }
            Ok(())
        }

        /// Reads a sequence with its count.
        #[inline]
        pub fn $vec(&mut self, bound: usize) -> Result<Vec<$ty>, CdrError> {
            const N: usize = size_of::<$ty>();
            let count = self.count(N, bound)?;
            if count == 0 {
                return Ok(Vec::new());
            }
            self.align(N);
            let (chunks, _) = self.take(count.saturating_mul(N))?.as_chunks::<N>();
            Ok(if self.big_endian {
                chunks.iter().map(|bytes| <$ty>::from_be_bytes(*bytes)).collect()
            } else {
                chunks.iter().map(|bytes| <$ty>::from_le_bytes(*bytes)).collect()
            })
        }
    )*};
}

impl<'a> Reader<'a> {
    /// Opens a payload that begins with its encapsulation header.
    #[inline]
    pub fn new(payload: &'a [u8]) -> Result<Self, CdrError> {
        let (encoding, padding) = Encoding::of(payload)?;
        let end = payload.len().saturating_sub(padding).max(HEADER_BYTES);
        let is_xcdr2 = encoding.representation == Representation::Xcdr2;
        Ok(Self {
            data: &payload[..end],
            pos: HEADER_BYTES,
            origin: HEADER_BYTES,
            alignment_mask: encoding.representation.max_alignment() - 1,
            big_endian: encoding.endian == Endian::Big,
            is_xcdr2,
            dialect: Dialect::Standard,
            has_skipped_bytes: false,
            defaults_budget: DEFAULTS_BUDGET_BYTES,
        })
    }

    /// The same reader for another [`Dialect`]. For [`Dialect::Ros2Call`] it skips the caller's id.
    #[inline]
    pub fn speaking(self, dialect: Dialect) -> Self {
        let prefix_bytes = if dialect == Dialect::Ros2Call { Dialect::CALLER } else { 0 };
        Self { dialect, pos: self.pos + prefix_bytes, ..self }
    }

    /// Whether a delimiter stands before collections of enumerations and bitmasks under XCDR2.
    #[inline]
    pub fn delimits_enums(&self) -> bool {
        self.dialect != Dialect::FastDds
    }

    /// Whether all that was written was read, but for padding.
    pub fn is_used_up(&self) -> bool {
        !self.has_skipped_bytes
            && self.data.get(self.pos..).unwrap_or_default().iter().all(|byte| *byte == 0)
    }

    /// How the payload is encoded.
    pub fn encoding(&self) -> Encoding {
        Encoding {
            representation: if self.is_xcdr2 {
                Representation::Xcdr2
            } else {
                Representation::Xcdr1
            },
            endian: if self.big_endian { Endian::Big } else { Endian::Little },
        }
    }

    /// Next byte to read, counted from the encapsulation header.
    #[inline]
    pub fn offset(&self) -> usize {
        self.pos
    }

    /// Bytes left of the innermost open value.
    #[inline]
    pub fn remaining(&self) -> usize {
        self.data.len().saturating_sub(self.pos)
    }

    /// Whether the innermost open value is used up: the next member is missing.
    #[inline]
    pub fn at_end(&self) -> bool {
        self.pos >= self.data.len()
    }

    /// An error at the next byte.
    #[cold]
    pub fn error(&self, kind: CdrErrorKind) -> CdrError {
        CdrError::new(self.pos, kind)
    }

    #[inline]
    fn align(&mut self, alignment: usize) {
        let mask = (alignment - 1) & self.alignment_mask;
        let offset = self.pos - self.origin;
        let padding = offset.wrapping_neg() & mask;
        self.pos += padding;
    }

    #[inline]
    fn chunk<const N: usize>(&mut self) -> Result<[u8; N], CdrError> {
        match self.data.get(self.pos..).and_then(<[u8]>::first_chunk::<N>) {
            Some(bytes) => {
                self.pos += N;
                Ok(*bytes)
            }
            None => Err(self.too_short(N)),
        }
    }

    #[cold]
    #[inline(never)]
    fn too_short(&self, needed: usize) -> CdrError {
        self.error(CdrErrorKind::TooShort { needed, left: self.remaining() })
    }

    /// The next `length` bytes, unaligned.
    #[inline]
    pub fn take(&mut self, length: usize) -> Result<&'a [u8], CdrError> {
        match self.data.get(self.pos..).and_then(|rest| rest.get(..length)) {
            Some(bytes) => {
                self.pos += length;
                Ok(bytes)
            }
            None => Err(self.too_short(length)),
        }
    }

    /// Skips `count` values of `size` bytes each, aligned to their size.
    #[inline]
    pub fn skip(&mut self, size: usize, count: usize) -> Result<(), CdrError> {
        if count > 0 {
            self.align(size);
            self.take(size.saturating_mul(count))?;
        }
        Ok(())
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
        fill_u8, seq_u8: u8,
        fill_i8, seq_i8: i8,
        fill_i16, seq_i16: i16,
        fill_u16, seq_u16: u16,
        fill_i32, seq_i32: i32,
        fill_u32, seq_u32: u32,
        fill_i64, seq_i64: i64,
        fill_u64, seq_u64: u64,
        fill_f32, seq_f32: f32,
        fill_f64, seq_f64: f64,
    }

    /// `boolean`.
    #[inline]
    pub fn bool(&mut self) -> Result<bool, CdrError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            byte => Err(CdrError::new(self.pos - 1, CdrErrorKind::Boolean { byte })),
        }
    }

    /// `char`: one byte, ISO 8859-1.
    #[inline]
    pub fn char(&mut self) -> Result<char, CdrError> {
        Ok(char::from(self.u8()?))
    }

    /// `wchar`: one UTF-16 unit that is no surrogate.
    #[inline]
    pub fn wchar(&mut self) -> Result<char, CdrError> {
        let unit = self.u16()?;
        char::from_u32(u32::from(unit))
            .ok_or_else(|| CdrError::new(self.pos - 2, CdrErrorKind::Utf16))
    }

    /// Reads the count of a sequence whose elements take at least `min_size` bytes each. A count
    /// that the remaining bytes cannot hold is refused, so the caller may allocate for it.
    #[inline]
    pub fn count(&mut self, min_size: usize, bound: usize) -> Result<usize, CdrError> {
        let count = self.u32()? as usize;
        let left = self.remaining();
        if count > left / min_size.max(1) {
            return Err(CdrError::new(self.pos - 4, CdrErrorKind::Count { count, left }));
        }
        if count > bound {
            let kind = CdrErrorKind::Bound { length: count, bound };
            return Err(CdrError::new(self.pos - 4, kind));
        }
        Ok(count)
    }

    /// The bytes of a `string` without its terminator.
    #[inline]
    pub fn string_bytes(&mut self, bound: usize) -> Result<&'a [u8], CdrError> {
        let length = self.u32()? as usize;
        let start = self.pos;
        let bytes = self.take(length)?;
        match bytes {
            [] => Ok(bytes),
            [text @ .., 0] if text.len() <= bound => Ok(text),
            [text @ .., 0] => {
                let kind = CdrErrorKind::Bound { length: text.len(), bound };
                Err(CdrError::new(start - 4, kind))
            }
            _ => Err(CdrError::new(start - 4, CdrErrorKind::Unterminated { length })),
        }
    }

    /// `string`: UTF-8, or ISO 8859-1 where it is not UTF-8.
    #[inline]
    pub fn string(&mut self, bound: usize) -> Result<String, CdrError> {
        let bytes = self.string_bytes(bound)?;
        Ok(match std::str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => latin1(bytes),
        })
    }

    /// Reads a `string` like [`Self::string`], but borrows it in the common case of UTF-8.
    #[inline]
    pub(super) fn borrowed_string(&mut self, bound: usize) -> Result<Cow<'a, str>, CdrError> {
        let bytes = self.string_bytes(bound)?;
        Ok(match std::str::from_utf8(bytes) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) => Cow::Owned(latin1(bytes)),
        })
    }

    /// The bytes of a `wstring`, and how many make a unit.
    #[inline]
    pub fn wstring_bytes(&mut self) -> Result<(&'a [u8], usize), CdrError> {
        let count = self.u32()? as usize;
        let (length, unit) = match self.dialect {
            Dialect::Standard => (count, 2),
            Dialect::FastDds => (count.saturating_mul(2), 2),
            Dialect::Ros2 | Dialect::Ros2Call => (count.saturating_mul(4), 4),
        };
        Ok((self.take(length)?, unit))
    }

    /// `wstring`, as the [`Dialect`] has it.
    pub fn wstring(&mut self, bound: usize) -> Result<String, CdrError> {
        // Errors point at the string's count, which follows any padding.
        let mut ahead = *self;
        ahead.u32()?;
        let start = ahead.pos - 4;

        let (bytes, unit) = self.wstring_bytes()?;
        let length = bytes.len() / unit;
        if length > bound {
            return Err(CdrError::new(start, CdrErrorKind::Bound { length, bound }));
        }

        // Fast DDS writes no zeros into a string: one that is read belongs to later members.
        let is_text = |text: &String| self.dialect != Dialect::FastDds || !text.contains('\0');
        let text = wide_text(bytes, unit, self.big_endian).filter(is_text);
        text.ok_or_else(|| CdrError::new(start, CdrErrorKind::Utf16))
    }

    /// Opens a collection of non-primitive elements: XCDR2 puts a delimiter before it.
    #[inline]
    pub fn begin_collection(&mut self) -> Result<Delimited<'a>, CdrError> {
        self.begin_delimited()
    }

    /// Closes what [`Self::begin_collection`] opened.
    ///
    /// # Errors
    /// Elements that do not end where the delimiter says.
    #[inline]
    pub fn end_collection(&mut self, open: Delimited<'a>) -> Result<(), CdrError> {
        if self.is_xcdr2 && self.pos < self.data.len() {
            let left = self.remaining();
            return Err(self.error(CdrErrorKind::Trailing { left }));
        }
        self.data = open.outer;
        Ok(())
    }

    /// Opens an appendable value: under XCDR2 a delimiter says where it ends, under XCDR1 nothing
    /// does.
    #[inline]
    pub fn begin_delimited(&mut self) -> Result<Delimited<'a>, CdrError> {
        let outer = self.data;
        if self.is_xcdr2 {
            let length = self.u32()? as usize;
            self.limit_to(length)?;
        }
        Ok(Delimited { outer })
    }

    /// Closes what [`Self::begin_delimited`] opened, skipping members unknown here.
    #[inline]
    pub fn end_delimited(&mut self, open: Delimited<'a>) {
        if self.is_xcdr2 {
            self.has_skipped_bytes |= self.pos < self.data.len();
            // Alignment may have stepped past the end; no value was read there.
            self.pos = self.data.len();
        }
        self.data = open.outer;
    }

    /// Shortens the view to the next `length` bytes, and returns the offset of their end.
    fn limit_to(&mut self, length: usize) -> Result<usize, CdrError> {
        let left = self.remaining();
        if length > left {
            return Err(self.error(CdrErrorKind::Delimiter { length, left }));
        }
        let end = self.pos + length;
        self.data = self.data.get(..end).unwrap_or(self.data);
        Ok(end)
    }

    /// Opens a mutable value.
    pub fn begin_parameters(&mut self) -> Result<Parameters<'a>, CdrError> {
        let Delimited { outer } = self.begin_delimited()?;
        Ok(Parameters { outer, list: self.data, origin: self.origin })
    }

    /// The next member of a mutable value, opened; `None` after the last. Call
    /// [`Self::end_parameter`] after its value, read or not.
    pub fn next_parameter(&mut self) -> Result<Option<Parameter>, CdrError> {
        if self.is_xcdr2 { self.next_xcdr2_parameter() } else { self.next_xcdr1_parameter() }
    }

    #[inline]
    fn next_xcdr2_parameter(&mut self) -> Result<Option<Parameter>, CdrError> {
        if self.remaining() <= MAX_PADDING_BYTES {
            return Ok(None);
        }

        let header = self.u32()?;
        let length_code = (header >> LENGTH_CODE_SHIFT) as u8 & 0b111;
        let length = match length_code {
            0..=3 => 1usize << length_code,
            EXPLICIT_LENGTH => self.u32()? as usize,
            _ => {
                // The count is also the value's own first word, so it must stay unread.
                let mut ahead = *self;
                let count = ahead.u32()? as usize;
                let unit = match length_code {
                    COUNTS_BYTES => 1,
                    COUNTS_4_BYTES => 4,
                    _ => 8,
                };
                count.saturating_mul(unit).saturating_add(size_of::<u32>())
            }
        };

        let end = self.limit_to(length)?;
        let must_understand = header & XCDR2_MUST_UNDERSTAND != 0;
        Ok(Some(Parameter { id: header & MEMBER_ID_MASK, must_understand, end }))
    }

    /// An implementation's own parameter keeps that flag in its id, so that it matches no member.
    #[inline]
    fn next_xcdr1_parameter(&mut self) -> Result<Option<Parameter>, CdrError> {
        self.align(4);
        let header = self.u16()?;
        let mut length = usize::from(self.u16()?);
        let mut id = u32::from(header & PID_MASK);
        let mut must_understand = header & PID_MUST_UNDERSTAND != 0;

        match header & (PID_MASK | PID_IMPLEMENTATION) {
            PID_LIST_END => return Ok(None),
            PID_EXTENDED => {
                let expected = usize::from(EXTENSION_BYTES);
                if length != expected {
                    return Err(self.error(CdrErrorKind::Delimiter { length, left: expected }));
                }
                let extended = self.u32()?;
                id = extended & (EXTENDED_IMPLEMENTATION | MEMBER_ID_MASK);
                must_understand = extended & EXTENDED_MUST_UNDERSTAND != 0;
                length = self.u32()? as usize;
            }
            _ if header & PID_IMPLEMENTATION != 0 => id |= EXTENDED_IMPLEMENTATION,
            // PID_SENTINEL (1) and PID_PAD (0) of old RTPS lists are member ids here.
            _ => {}
        }

        let end = self.limit_to(length)?;
        // Alignment starts anew inside an XCDR1 parameter.
        self.origin = self.pos;
        Ok(Some(Parameter { id, must_understand, end }))
    }

    /// Closes a parameter: the cursor moves to its end.
    pub fn end_parameter(&mut self, open: &Parameters<'a>, parameter: Parameter) {
        self.pos = parameter.end;
        self.data = open.list;
        self.origin = open.origin;
    }

    /// Closes a mutable value, skipping the unread members.
    pub fn end_parameters(&mut self, open: Parameters<'a>) {
        if self.is_xcdr2 {
            self.pos = self.data.len();
        }
        self.data = open.outer;
        self.origin = open.origin;
    }

    /// Opens an optional member of a final or appendable value: whether it is there. Call
    /// [`Self::end_optional`] after its value if it is.
    pub fn begin_optional(&mut self, id: u32) -> Result<Option<Parameters<'a>>, CdrError> {
        let open = Parameters { outer: self.data, list: self.data, origin: self.origin };
        if self.is_xcdr2 {
            return Ok(self.bool()?.then_some(open));
        }

        // XCDR1 sends an optional member as a parameter, which is empty if the member is absent.
        let header_offset = self.pos;
        let found = self.next_parameter()?.map(|parameter| parameter.id);
        if found != Some(id) {
            let kind = CdrErrorKind::Mismatch {
                expected: format!("the header of optional member id {id}"),
                found: found.map_or("an end of list".into(), |found| format!("member id {found}")),
            };
            return Err(CdrError::new(header_offset, kind));
        }
        if self.remaining() == 0 {
            self.data = open.outer;
            self.origin = open.origin;
            return Ok(None);
        }
        Ok(Some(open))
    }

    /// Closes an optional member that was there.
    pub fn end_optional(&mut self, open: Parameters<'a>) {
        if !self.is_xcdr2 {
            self.pos = self.data.len();
            self.data = open.outer;
            self.origin = open.origin;
        }
    }

    /// Charges `bytes` to the budget for defaults of missing members.
    pub fn charge(&mut self, bytes: usize) -> Result<(), CdrError> {
        match self.defaults_budget.checked_sub(bytes) {
            Some(left) => {
                self.defaults_budget = left;
                Ok(())
            }
            None => Err(self.error(CdrErrorKind::Defaults)),
        }
    }

    /// Ends the payload: at most 3 bytes of padding may be left, more if the type may grow.
    #[inline]
    pub fn finish(&self, may_grow: bool) -> Result<(), CdrError> {
        let left = self.remaining();
        if left > MAX_PADDING_BYTES && !may_grow {
            return Err(self.error(CdrErrorKind::Trailing { left }));
        }
        Ok(())
    }
}

/// ISO 8859-1: every byte is the character of the same number.
#[cold]
fn latin1(bytes: &[u8]) -> String {
    bytes.iter().map(|&byte| char::from(byte)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alignment_counts_from_the_body() {
        let payload = [0, 1, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0];
        let mut reader = Reader::new(&payload).unwrap();
        assert_eq!((reader.u8().unwrap(), reader.u64().unwrap()), (7, 1));
        reader.finish(false).unwrap();
    }

    #[test]
    fn strings_are_checked() {
        let read = |body: &[u8]| {
            let payload = [&[0, 1, 0, 0], body].concat();
            Reader::new(&payload).unwrap().string(3)
        };
        assert_eq!(read(&[3, 0, 0, 0, b'a', b'b', 0]).unwrap(), "ab");
        assert_eq!(read(&[0, 0, 0, 0]).unwrap(), "", "some writers send no terminator");
        assert_eq!(read(&[2, 0, 0, 0, 0xe9, 0]).unwrap(), "é", "ISO 8859-1");
        let kind = |body: &[u8]| read(body).unwrap_err().kind().clone();
        assert_eq!(kind(&[2, 0, 0, 0, b'a', b'b']), CdrErrorKind::Unterminated { length: 2 });
        let long = kind(&[5, 0, 0, 0, 1, 1, 1, 1, 0]);
        assert_eq!(long, CdrErrorKind::Bound { length: 4, bound: 3 });
        let cut = kind(&[255, 255, 255, 255, 1]);
        assert_eq!(cut, CdrErrorKind::TooShort { needed: 0xffff_ffff, left: 1 });
    }

    #[test]
    fn counts_beyond_the_payload_allocate_nothing() {
        let payload = [0, 1, 0, 0, 0xff, 0xff, 0xff, 0x7f, 0, 0];
        let error = Reader::new(&payload).unwrap().seq_f64(usize::MAX).unwrap_err();
        assert_eq!(error.offset(), Some(4));
    }
}
