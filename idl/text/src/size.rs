//! Sizes in bytes, parsed and printed.

/// Bytes of `100GB` (powers of 1000), `512MiB`, `512Mi` or `1.5G` (powers of 1024) or a plain number.
///
/// ```
/// assert_eq!(tidewire_text::size::parse_size("1.5 kB"), Some(1500));
/// ```
pub fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim();
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let unit = unit.trim().to_ascii_lowercase();
    let step: u64 = if unit.len() == 2 && unit.ends_with('b') { 1000 } else { 1024 };
    let power = match unit.as_str() {
        "" | "b" => 0,
        "k" | "kb" | "ki" | "kib" => 1,
        "m" | "mb" | "mi" | "mib" => 2,
        "g" | "gb" | "gi" | "gib" => 3,
        "t" | "tb" | "ti" | "tib" => 4,
        _ => return None,
    };
    let (whole, part) = match number.split_once('.') {
        // There is no half byte, and `1.000` may be a thousand.
        Some((_, part)) if power == 0 || part.len() > 2 => return None,
        Some((whole, part)) => {
            (whole, part.parse::<u64>().ok()? * 10u64.pow(2 - part.len() as u32))
        }
        None => (number, 0),
    };
    let unit = step.pow(power);
    whole.parse::<u64>().ok()?.checked_mul(unit)?.checked_add(unit * part / 100)
}

/// Prints bytes in binary units.
///
/// ```
/// assert_eq!([512, 3 << 19].map(tidewire_text::size::format_size), ["512 B", "1.5 MiB"]);
/// ```
pub fn format_size(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["KiB", "MiB", "GiB", "TiB"];
    match (bytes.max(1).ilog(1024) as usize).min(UNITS.len()) {
        0 => format!("{bytes} B"),
        power => {
            format!("{:.1} {}", bytes as f64 / (1u64 << (10 * power)) as f64, UNITS[power - 1])
        }
    }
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
