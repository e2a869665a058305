//! Vendors' differences within one encoding, and how to detect a sample's dialect.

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
    /// Fast DDS 3: a `wstring` is a count of UTF-16 units and the units; collections of enumerations have no
    /// delimiter.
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
        let name = type_name.as_bytes();
        let mut start = 0;
        while start + MARK.len() <= name.len() {
            let mut same = 0;
            while same < MARK.len() && name[start + same] == MARK[same] {
                same += 1;
            }
            if same == MARK.len() {
                return Self::Ros2;
            }
            start += 1;
        }
        Self::Standard
    }

    /// Whether a type is the request or response of a ROS 2 service.
    pub(crate) fn is_call(type_name: &str) -> bool {
        let ends = ["_Request_", "_Response_"].iter().any(|end| type_name.ends_with(end));
        ends && Self::of(type_name) == Self::Ros2
    }
}

/// The parts of a type that dialects encode differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Varies {
    /// Wide strings.
    pub wide: bool,
    /// Collections of enumerations and bitmasks, under XCDR2.
    pub enums: bool,
    /// All of it: it is the request or response of a ROS 2 service.
    pub call: bool,
}

impl Varies {
    /// Whether the type varies in the encoding of this payload.
    #[inline]
    pub fn here(self, r: &Reader<'_>) -> bool {
        self.wide || self.call || self.has_bare_enums(r)
    }

    fn has_bare_enums(self, r: &Reader<'_>) -> bool {
        self.enums && r.encoding().representation == Representation::Xcdr2
    }

    /// The other dialects that a payload may be in. ROS 2's comes before that of Fast DDS 3: read
    /// with 4 bytes for each unit, other text is hardly ever valid.
    fn others(self, own: Dialect, r: &Reader<'_>) -> impl Iterator<Item = Dialect> {
        let enums = self.has_bare_enums(r);
        let all = [
            (Dialect::Standard, self.wide || enums),
            (Dialect::Ros2, self.wide),
            (Dialect::FastDds, self.wide || enums),
            (Dialect::Ros2Call, self.call),
        ];
        all.into_iter().filter_map(move |(dialect, may)| (may && dialect != own).then_some(dialect))
    }
}

/// Reads a payload in its type's own dialect, or in another one if that alone uses up all its bytes. Types
/// that do not vary are read once.
///
/// # Errors
/// Those of its own dialect.
#[inline]
pub fn decide<'a, T>(
    own: Dialect,
    varies: Varies,
    r: Reader<'a>,
    may_grow: bool,
    read: impl Fn(&mut Reader<'a>) -> Result<T, CdrError>,
) -> Result<(T, Dialect), CdrError> {
    let read = |dialect: Dialect| {
        let mut r = r.speaking(dialect);
        let value = read(&mut r)?;
        r.finish(may_grow)?;
        Ok(((value, dialect), r.is_used_up()))
    };
    let result = read(own);
    if !varies.here(&r) || matches!(result, Ok((_, true))) {
        return result.map(|(found, _)| found);
    }
    let others = varies.others(own, &r).filter_map(|dialect| read(dialect).ok());
    let fits = others.filter(|(_, used_up)| *used_up).map(|(found, _)| found).next();
    fits.map_or_else(|| result.map(|(found, _)| found), Ok)
}

/// The text of a `wstring`: UTF-16 with 2 or 4 bytes for each unit. With 4 it may also be a character that
/// UTF-16 has two units for.
pub(super) fn wide_text(bytes: &[u8], unit: usize, big_endian: bool) -> Option<String> {
    let number = |unit: &[u8]| {
        let add = |number: u32, byte: &u8| number << 8 | u32::from(*byte);
        if big_endian { unit.iter().fold(0, add) } else { unit.iter().rev().fold(0, add) }
    };
    let mut units = Vec::with_capacity(bytes.len() / unit);
    for number in bytes.chunks_exact(unit).map(number) {
        match u16::try_from(number) {
            Ok(unit) => units.push(unit),
            Err(_) => units.extend_from_slice(char::from_u32(number)?.encode_utf16(&mut [0; 2])),
        }
    }
    String::from_utf16(&units).ok().filter(|_| bytes.len().is_multiple_of(unit))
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
