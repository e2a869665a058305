//! Parses the octets of USER_DATA, TOPIC_DATA and GROUP_DATA from text: hexadecimal digits, the
//! lists that vendors write, and base64.

/// Pairs of hexadecimal digits; blanks, commas and a `0x` before each pair are tolerated.
pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    let digits: String = text
        .split(|c: char| c.is_whitespace() || c == ',')
        .map(|part| part.strip_prefix("0x").unwrap_or(part))
        .collect();
    tidewire_text::unhex(&digits)
}

/// Octets as vendors list them: `34, 0x2c` with commas, where only `0x` makes one hexadecimal, or
/// `5.3.1.F1` with points, where all are.
pub(crate) fn from_list(text: &str) -> Option<Vec<u8>> {
    let default_radix = if text.contains('.') { 16 } else { 10 };
    let mut octets = Vec::new();
    for part in text.split(|c: char| c.is_whitespace() || matches!(c, ',' | '.')) {
        match part.strip_prefix("0x") {
            Some(digits) if digits.len() > 2 => octets.extend(from_hex(digits)?),
            Some(digits) => octets.push(u8::from_str_radix(digits, 16).ok()?),
            None if part.is_empty() => {}
            None => octets.push(u8::from_str_radix(part, default_radix).ok()?),
        }
    }
    Some(octets)
}

/// Base64 as in RFC 4648 and `xs:base64Binary`. Blanks are skipped, and padding is required.
pub(crate) fn from_base64(text: &str) -> Option<Vec<u8>> {
    let symbols: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    if !symbols.len().is_multiple_of(4) {
        return None;
    }
    let padding = symbols.iter().rev().take_while(|symbol| **symbol == b'=').count();
    if padding > 2 {
        return None;
    }

    // Each symbol shifts six bits in at the bottom, and an octet is taken whenever eight are there.
    let mut octets = Vec::with_capacity(symbols.len() / 4 * 3);
    let mut bits = 0u32;
    let mut pending_bits = 0;
    for &symbol in &symbols[..symbols.len() - padding] {
        bits = bits << 6 | u32::from(base64_value(symbol)?);
        pending_bits += 6;
        if pending_bits >= 8 {
            pending_bits -= 8;
            octets.push((bits >> pending_bits) as u8);
        }
    }
    Some(octets)
}

fn base64_value(symbol: u8) -> Option<u8> {
    Some(match symbol {
        b'A'..=b'Z' => symbol - b'A',
        b'a'..=b'z' => symbol - b'a' + 26,
        b'0'..=b'9' => symbol - b'0' + 52,
        b'+' => 62,
        b'/' => 63,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_of_rfc_4648_section_10() {
        for (text, octets) in [
            ("", ""),
            ("Zg==", "f"),
            ("Zm8=", "fo"),
            ("Zm9v", "foo"),
            ("Zm9vYg==", "foob"),
            ("Zm9v YmE=", "fooba"),
            ("Zm9vYmFy", "foobar"),
        ] {
            assert_eq!(from_base64(text).as_deref(), Some(octets.as_bytes()), "{text}");
        }
        assert_eq!(from_base64("Zg"), None);
        assert_eq!(from_base64("Z==="), None);
        assert_eq!(from_base64("Z!=="), None);
    }

    #[test]
    fn hexadecimal_with_and_without_separators() {
        assert_eq!(from_hex("0001ff"), Some(vec![0, 1, 255]));
        assert_eq!(from_hex("0x00, 0x01 0xFF"), Some(vec![0, 1, 255]));
        assert_eq!(from_hex("abc"), None);
        assert_eq!(from_hex("zz"), None);
    }

    #[test]
    fn lists_as_vendors_write_them() {
        assert_eq!(from_list("0x01, 0x02"), Some(vec![1, 2]));
        assert_eq!(from_list("34,44, 0x7f 0xa0b0"), Some(vec![34, 44, 0x7f, 0xa0, 0xb0]));
        assert_eq!(from_list("5.3.1.F1"), Some(vec![5, 3, 1, 0xf1]));
        assert_eq!(from_list("300, 1"), None);
    }
}
