//! Turns values into text for the user: counts, sizes, times, QoS policies, and text that needs
//! escaping. Nothing here prints, or depends on the terminal.

use std::borrow::Cow;

use tidewire_qos::{Liveliness, Qos};
pub use tidewire_text::quote_identifier as quoted;
pub use tidewire_text::size::format_size as bytes;

/// Escapes control characters in untrusted text, such as a topic name. They could move the cursor
/// or overwrite the terminal.
pub fn plain(text: &str) -> Cow<'_, str> {
    escaped(text, &[])
}

/// Escapes like [`plain`], but keeps line breaks and tabs.
pub fn plain_lines(text: &str) -> Cow<'_, str> {
    escaped(text, &['\n', '\t'])
}

fn escaped<'a>(text: &'a str, allowed: &[char]) -> Cow<'a, str> {
    let needs_escape = |c: char| c.is_control() && !allowed.contains(&c);
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if needs_escape(c) { out.extend(c.escape_default()) } else { out.push(c) }
    }
    Cow::Owned(out)
}

/// Quotes a word for a shell, if it needs quotes.
pub fn shell_word(text: &str) -> String {
    let is_safe = |c: char| c.is_alphanumeric() || "_-./:=@%+,".contains(c);
    if !text.is_empty() && text.chars().all(is_safe) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', "'\\''"))
    }
}

/// Longer user, topic and group data is shown only by its size.
const MAX_SHOWN_DATA_BYTES: usize = 64;

/// An endpoint's main QoS policies, and the data that it announces.
pub fn policies(qos: &Qos) -> String {
    let mut text = format!("{}, {}, {}", qos.reliability, qos.durability, qos.history);
    if qos.partition.iter().any(|name| !name.is_empty()) {
        let names: Vec<String> =
            qos.partition.iter().map(|name| format!("`{}`", plain(name))).collect();
        text += &format!(", partition {}", names.join(" "));
    }
    if qos.liveliness != Liveliness::default() {
        text += &format!(", {}", qos.liveliness);
    }
    for (name, data) in
        [("user", &qos.user_data), ("topic", &qos.topic_data), ("group", &qos.group_data)]
    {
        match data.len() {
            0 => {}
            1..=MAX_SHOWN_DATA_BYTES => {
                text += &format!(", {name} data \"{}\"", data.escape_ascii())
            }
            // All of it is in `--json`.
            len => text += &format!(", {name} data of {}", bytes(len as u64)),
        }
    }
    text
}

/// A count with thousands separated by commas.
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// A count of things: `1 row`, `2,000 rows`.
pub fn number(number: u64, thing: &str) -> String {
    format!("{} {thing}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Microseconds in the unit that suits them.
pub fn micros(us: f64) -> String {
    match us.abs() {
        value if value < 1_000.0 => format!("{us:.0} µs"),
        value if value < 1_000_000.0 => format!("{:.1} ms", us / 1e3),
        _ => format!("{:.1} s", us / 1e6),
    }
}

/// A time in ns since the Unix epoch as UTC text.
pub fn time(ns: i64) -> String {
    match jiff::Timestamp::from_nanosecond(i128::from(ns)) {
        Ok(timestamp) => format!("{timestamp:.3}"),
        Err(_) => ns.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_default_policies_are_listed() {
        let mut qos = Qos::event();
        assert_eq!(policies(&qos), "RELIABLE, TRANSIENT_LOCAL, KEEP_LAST(64)");
        qos.partition = vec!["plant/east".into(), "plant/n*".into()];
        qos.user_data = b"serial 7\0".to_vec();
        qos.group_data = vec![1; 3000];
        let suffix = ", partition `plant/east` `plant/n*`, user data \"serial 7\\x00\", group data of 2.9 KiB";
        assert!(policies(&qos).ends_with(suffix), "{}", policies(&qos));
    }

    #[test]
    fn numbers_read_well() {
        assert_eq!(bytes(999), "999 B");
        assert_eq!(bytes(1536), "1.5 KiB");
        assert_eq!(count(1_234_567), "1,234,567");
        assert_eq!(count(12), "12");
        assert_eq!([1, 2000].map(|rows| number(rows, "row")), ["1 row", "2,000 rows"]);
        assert_eq!(micros(12.3), "12 µs");
        assert_eq!(micros(12_345.0), "12.3 ms");
        assert_eq!(time(0), "1970-01-01T00:00:00.000Z");
    }
}
