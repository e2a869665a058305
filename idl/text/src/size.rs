//! Sizes in bytes, parsed and printed.

/// Parses `100GB` (powers of 1000), `512MiB`, `512Mi` or `1.5G` (powers of 1024) or a plain number
/// of bytes. A number may have two decimal places.
///
/// ```
/// assert_eq!(tidewire_text::size::parse_size("1.5 kB"), Some(1500));
/// ```
pub fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim();
    let unit_start = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(unit_start);
    let unit_bytes = bytes_in_unit(unit)?;

    let (whole, hundredths) = match number.split_once('.') {
        // There is no half byte.
        Some(_) if unit_bytes == 1 => return None,
        Some((whole, fraction)) => (whole, parse_hundredths(fraction)?),
        None => (number, 0),
    };
    let whole_bytes = whole.parse::<u64>().ok()?.checked_mul(unit_bytes)?;
    whole_bytes.checked_add(unit_bytes * hundredths / 100)
}

fn bytes_in_unit(unit: &str) -> Option<u64> {
    let unit = unit.trim().to_ascii_lowercase();
    let power = match unit.as_str() {
        "" | "b" => 0,
        "k" | "kb" | "ki" | "kib" => 1,
        "m" | "mb" | "mi" | "mib" => 2,
        "g" | "gb" | "gi" | "gib" => 3,
        "t" | "tb" | "ti" | "tib" => 4,
        _ => return None,
    };
    let base: u64 = if matches!(unit.as_str(), "kb" | "mb" | "gb" | "tb") { 1000 } else { 1024 };
    Some(base.pow(power))
}

/// Three places are refused, because `1.000` may mean a thousand.
fn parse_hundredths(fraction: &str) -> Option<u64> {
    let value: u64 = fraction.parse().ok()?;
    match fraction.len() {
        1 => Some(value * 10),
        2 => Some(value),
        _ => None,
    }
}

/// Prints bytes in binary units.
///
/// ```
/// assert_eq!([512, 3 << 19].map(tidewire_text::size::format_size), ["512 B", "1.5 MiB"]);
/// ```
pub fn format_size(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    if bytes < 1024 {
        return format!("{bytes} B");
    }
    let power = (bytes.ilog(1024) as usize).min(UNITS.len());
    let unit_bytes = 1024u64.pow(power as u32);
    format!("{:.1} {}", bytes as f64 / unit_bytes as f64, UNITS[power - 1])
}

#[cfg(test)]
mod tests {
    use super::parse_size;

    #[test]
    fn sizes_as_typed() {
        for (text, size) in [
            ("100GB", 100_000_000_000),
            ("2GiB", 2 << 30),
            ("512 M", 512 << 20),
            ("512Mi", 512 << 20),
            ("1.5G", 3 << 29),
            ("0.25 GB", 250_000_000),
            ("3tb", 3_000_000_000_000),
            ("7", 7),
            ("7 B", 7),
        ] {
            assert_eq!(parse_size(text), Some(size), "{text}");
        }
        for wrong in
            ["", "GB", "much", "-1G", "1.5", "1.G", "1.000MB", "1.2.3G", "1 PB", "99999999999T"]
        {
            assert_eq!(parse_size(wrong), None, "{wrong}");
        }
    }
}
