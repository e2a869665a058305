//! Vendors' differences within one encoding, and how to detect a sample's *dialect*.
//!
//! No header says which vendor wrote a payload. If a type has parts that vary, [`decide`] tries the
//! dialects in turn, and takes the first that accounts for all bytes.

use super::encoding::Representation;
use super::error::CdrError;
use super::read::Reader;

/// How wide strings, and collections of enumerations and bitmasks, are encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum Dialect {
    /// DDS-XTypes 1.3, which Cyclone DDS follows: a `wstring` is a count of bytes and UTF-16, and a
    /// collection of enumerations has a delimiter under XCDR2.
    #[default]
    Standard,
    /// Fast DDS 3: a `wstring` is a count of UTF-16 units and the units; collections of
    /// enumerations have no delimiter.
    FastDds,
    /// ROS 2, and Fast DDS 2: a `wstring` is a count of UTF-16 units and 4 bytes for each.
    Ros2,
    /// ROS 2 on Cyclone DDS: a service's request or response starts with the caller's id, in
    /// [`Self::CALLER`] bytes. Read, never written.
    Ros2Call,
}

impl Dialect {
    /// The length of the caller's id.
    pub const CALLER: usize = 16;

    /// The dialect that a type is written in. ROS 2 has its own for its messages, which are
    /// recognised by their names on the wire (`std_msgs::msg::dds_::WString_`).
    pub const fn of(type_name: &str) -> Self {
        const MARK: &[u8] = b"::dds_::";

        // The search is spelled out because `str::contains` is not `const`.
        let name = type_name.as_bytes();
        let mut start = 0;
        while start + MARK.len() <= name.len() {
            let mut matched = 0;
            while matched < MARK.len() && name[start + matched] == MARK[matched] {
                matched += 1;
            }
            if matched == MARK.len() {
                return Self::Ros2;
            }
            start += 1;
        }
        Self::Standard
    }

    /// Whether a type is the request or response of a ROS 2 service.
    pub(crate) fn is_call(type_name: &str) -> bool {
        let has_suffix = ["_Request_", "_Response_"].iter().any(|end| type_name.ends_with(end));
        has_suffix && Self::of(type_name) == Self::Ros2
    }
}

/// The parts of a type that dialects encode differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Varies {
    /// Wide strings.
    pub wide: bool,
    /// Collections of enumerations and bitmasks, under XCDR2.
    pub enums: bool,
    /// The type is the request or response of a ROS 2 service, which a caller's id may precede.
    pub call: bool,
}

impl Varies {
    /// Whether the type varies in the encoding of this payload.
    #[inline]
    pub fn here(self, reader: &Reader<'_>) -> bool {
        self.wide || self.call || self.enums_vary(reader)
    }

    fn enums_vary(self, reader: &Reader<'_>) -> bool {
        self.enums && reader.encoding().representation == Representation::Xcdr2
    }

    /// The other dialects that a payload may be in. ROS 2's comes before that of Fast DDS 3: read
    /// with 4 bytes for each unit, other text is hardly ever valid.
    fn alternatives(
        self,
        preferred: Dialect,
        reader: &Reader<'_>,
    ) -> impl Iterator<Item = Dialect> {
        let wide_or_enums = self.wide || self.enums_vary(reader);
        let candidates = [Dialect::Standard, Dialect::Ros2, Dialect::FastDds, Dialect::Ros2Call];
        candidates.into_iter().filter(move |dialect| {
            let is_possible = match dialect {
                Dialect::Standard | Dialect::FastDds => wide_or_enums,
                Dialect::Ros2 => self.wide,
                Dialect::Ros2Call => self.call,
            };
            is_possible && *dialect != preferred
        })
    }
}

/// A payload that was read without error in one dialect.
struct DialectAttempt<T> {
    value: T,
    used_all_bytes: bool,
}

/// Reads a payload in the `preferred` dialect, or in another if only that uses up all its bytes.
/// Types that do not vary are read once. `may_grow` allows bytes after the last known member.
///
/// # Errors
/// The error in the preferred dialect, if no other fits.
#[inline]
pub fn decide<'a, T>(
    preferred: Dialect,
    varies: Varies,
    reader: Reader<'a>,
    may_grow: bool,
    read: impl Fn(&mut Reader<'a>) -> Result<T, CdrError>,
) -> Result<(T, Dialect), CdrError> {
    let read_as = |dialect: Dialect| {
        let mut reader = reader.speaking(dialect);
        let value = read(&mut reader)?;
        reader.finish(may_grow)?;
        Ok(DialectAttempt { value, used_all_bytes: reader.is_used_up() })
    };

    let first = read_as(preferred);
    if varies.here(&reader) && !first.as_ref().is_ok_and(|attempt| attempt.used_all_bytes) {
        for dialect in varies.alternatives(preferred, &reader) {
            if let Ok(attempt) = read_as(dialect)
                && attempt.used_all_bytes
            {
                return Ok((attempt.value, dialect));
            }
        }
    }
    first.map(|attempt| (attempt.value, preferred))
}

/// The text of a `wstring`: UTF-16 with 2 or 4 bytes for each unit. With 4 it may also be a
/// character that UTF-16 has two units for.
pub(super) fn wide_text(bytes: &[u8], unit_bytes: usize, big_endian: bool) -> Option<String> {
    if !bytes.len().is_multiple_of(unit_bytes) {
        return None;
    }

    let mut units = Vec::with_capacity(bytes.len() / unit_bytes);
    for chunk in bytes.chunks_exact(unit_bytes) {
        let code = unsigned_from_bytes(chunk, big_endian);
        match u16::try_from(code) {
            Ok(unit) => units.push(unit),
            Err(_) => units.extend_from_slice(char::from_u32(code)?.encode_utf16(&mut [0; 2])),
        }
    }
    String::from_utf16(&units).ok()
}

fn unsigned_from_bytes(bytes: &[u8], big_endian: bool) -> u32 {
    let append = |number: u32, byte: &u8| number << 8 | u32::from(*byte);
    if big_endian { bytes.iter().fold(0, append) } else { bytes.iter().rev().fold(0, append) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ros_messages_are_recognised_by_their_wire_names() {
        const MESSAGE: Dialect = Dialect::of("std_msgs::msg::dds_::WString_");
        assert_eq!(MESSAGE, Dialect::Ros2);
        assert_eq!(Dialect::of("std_msgs::msg::WString"), Dialect::Standard);
        assert_eq!(Dialect::of("::dds_:"), Dialect::Standard);
    }
}
