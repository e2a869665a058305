//! Topic names that Cyclone DDS refuses: it takes printable ASCII without blanks and some signs.
//!
//! RTPS allows any string, and RustDDS and other vendors send such names as they are. So does this
//! crate (see `sertype`). Earlier releases on Cyclone DDS escape them: `utf8%`, then the name with
//! `%` and two digits for each refused byte. `alias` meets those nodes.

use std::borrow::Cow;

const ESCAPE_PREFIX: &str = "utf8%";

/// Whether Cyclone DDS accepts this byte in a topic name.
fn is_plain(byte: u8) -> bool {
    byte.is_ascii_graphic() && !b"*?[]\"'#$".contains(&byte)
}

/// Whether `dds_create_topic` refuses the name.
pub(crate) fn is_refused(topic: &str) -> bool {
    !topic.bytes().all(is_plain) || topic.starts_with("DCPS")
}

/// The name under which this release announces the topic. That is the topic's own name, unless it
/// would be mistaken for the escaped name of another.
pub(crate) fn to_wire(topic: &str) -> Cow<'_, str> {
    if from_wire(topic) == topic { Cow::Borrowed(topic) } else { escape(topic) }
}

/// The name under which earlier releases on Cyclone DDS announce the topic.
pub(crate) fn escape(topic: &str) -> Cow<'_, str> {
    if topic.bytes().all(is_plain) && !topic.starts_with(ESCAPE_PREFIX) {
        return Cow::Borrowed(topic);
    }

    let mut wire = ESCAPE_PREFIX.to_owned();
    for byte in topic.bytes() {
        match byte {
            // A NUL stays, so that the caller rejects the name.
            0 => wire.push('\0'),
            _ if is_plain(byte) && byte != b'%' => wire.push(char::from(byte)),
            _ => wire += &format!("%{byte:02x}"),
        }
    }
    Cow::Owned(wire)
}

/// The name as users know it. One that [`escape`] has not made stays as it is.
pub(crate) fn from_wire(name: &str) -> String {
    // A name counts as escaped only if it is spelled exactly as `escape` would spell it.
    match unescape(name) {
        Some(topic) if escape(&topic) == name => topic,
        _ => name.to_owned(),
    }
}

fn unescape(name: &str) -> Option<String> {
    let mut parts = name.strip_prefix(ESCAPE_PREFIX)?.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_come_back_and_never_meet() {
        let names = [
            "plant/pump",
            "100%",
            "Füllstand",
            "F%c3%bcllstand",
            "utf8%F%c3%bcllstand",
            "水位/°C",
            "a b",
            "a%20b",
            "🌡",
            "what?",
        ];
        for (i, name) in names.iter().enumerate() {
            let escaped = escape(name);
            assert!(!is_refused(&escaped), "{escaped}");
            for wire in [to_wire(name), escaped] {
                assert_eq!(from_wire(&wire), *name);
                let differs = |other: &&str| to_wire(other) != wire && escape(other) != wire;
                assert!(names[..i].iter().all(differs), "{wire}");
            }
        }
        assert_eq!(to_wire("水位/°C"), "水位/°C");
        assert_eq!(escape("Füllstand"), "utf8%F%c3%bcllstand");
        assert_eq!(escape("rt/scan%"), "rt/scan%");
        // Other programs' names.
        for foreign in ["utf8%", "utf8%zz", "utf8%abc%4", "utf8%%41", "Füll"] {
            assert_eq!(from_wire(foreign), foreign);
        }
    }
}
