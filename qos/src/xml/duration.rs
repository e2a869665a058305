//! Reads a duration of DDS-XML: `<sec>1</sec><nanosec>500</nanosec>`.
//!
//! Either part may be absent, and is zero then. Either may also be a constant such as
//! `DURATION_ZERO_SEC` or `DURATION_INFINITE_NSEC`, with or without RTI's prefix `DDS_`.

use roxmltree::Node;

use super::reader::{XmlReader, has_child_elements, literal_text};
use super::value::without_dds_prefix;
use crate::Duration;
use crate::duration::NANOS_PER_SECOND;

/// What one of the two parts allows.
struct PartRules {
    /// The end of the names of its constants.
    suffix: &'static str,
    max: u32,
    /// The numbers by which `Duration_t` says "infinite": `i32::MAX` or `u32::MAX`.
    infinite_numbers: &'static [&'static str],
}

const SECONDS: PartRules =
    PartRules { suffix: "SEC", max: i32::MAX as u32, infinite_numbers: &["2147483647"] };

const NANOSECONDS: PartRules =
    PartRules { suffix: "NSEC", max: 999_999_999, infinite_numbers: &["4294967295", "2147483647"] };

enum DurationPart {
    Finite(u32),
    Infinite,
}

impl XmlReader<'_> {
    /// The duration in an element. `None` if the element is absent, or invalid and reported.
    pub(super) fn duration(&mut self, node: Option<Node>) -> Option<Duration> {
        let node = node?;
        if !has_child_elements(node) {
            return self.duration_without_parts(node);
        }

        let [sec_node, nanosec_node] = self.strict_fields(node, ["sec", "nanosec"]);
        // Both are read before either can fail, so that the problems of both are reported.
        let sec = self.duration_part(sec_node, &SECONDS);
        let nanosec = self.duration_part(nanosec_node, &NANOSECONDS);

        match (sec?, nanosec?) {
            (DurationPart::Finite(sec), DurationPart::Finite(nanosec)) => {
                Some(Duration::from_nanos(u64::from(sec) * NANOS_PER_SECOND + u64::from(nanosec)))
            }
            (DurationPart::Finite(_), DurationPart::Infinite) if sec_node.is_some() => {
                self.report(
                    self.at_text(nanosec_node?),
                    "infinite nanoseconds beside finite seconds",
                    "write DURATION_INFINITE_SEC too, or a number of nanoseconds",
                );
                None
            }
            // The seconds are infinite, or the nanoseconds are and stand alone.
            _ => Some(Duration::INFINITE),
        }
    }

    /// Only infinity may be written directly. Anything else, such as `250ms`, is reported together
    /// with its correct spelling.
    fn duration_without_parts(&mut self, node: Node) -> Option<Duration> {
        let text = literal_text(node);
        if is_infinite_constant(&text, "") {
            return Some(Duration::INFINITE);
        }

        let parts = match text.parse::<Duration>() {
            Ok(Duration::INFINITE) => {
                "<sec>DURATION_INFINITE_SEC</sec><nanosec>DURATION_INFINITE_NSEC</nanosec>"
                    .to_owned()
            }
            Ok(duration) => {
                let (sec, nanosec) = duration.to_parts();
                format!("<sec>{sec}</sec><nanosec>{nanosec}</nanosec>")
            }
            Err(_) => "<sec>S</sec><nanosec>N</nanosec>".to_owned(),
        };
        let element = node.tag_name().name();
        let what = format!("<{element}> takes <sec> and <nanosec>");
        self.report(self.at_text(node), what, format!("write <{element}>{parts}</{element}>"));
        None
    }

    fn duration_part(&mut self, node: Option<Node>, rules: &PartRules) -> Option<DurationPart> {
        let Some(node) = node else { return Some(DurationPart::Finite(0)) };
        let PartRules { suffix, max, infinite_numbers } = *rules;
        let text = self.text(node)?;

        if is_infinite_constant(&text, suffix) || infinite_numbers.contains(&text.as_str()) {
            return Some(DurationPart::Infinite);
        }
        if without_dds_prefix(&text).strip_prefix("DURATION_ZERO_") == Some(suffix) {
            return Some(DurationPart::Finite(0));
        }
        match text.parse::<u32>() {
            Ok(value) if value <= max => Some(DurationPart::Finite(value)),
            _ => {
                let what = format!("`{text}` in <{}> is not 0 to {max}", node.tag_name().name());
                let remedy = format!(
                    "write an integer, DURATION_INFINITE_{suffix} or DURATION_ZERO_{suffix}"
                );
                self.report(self.at_text(node), what, remedy);
                None
            }
        }
    }
}

/// Whether a text names an infinite duration, or the infinite part with this `suffix`.
fn is_infinite_constant(text: &str, suffix: &str) -> bool {
    let word = without_dds_prefix(text);
    matches!(word, "DURATION_INFINITY" | "DURATION_INFINITE")
        || word.strip_prefix("DURATION_INFINITE_") == Some(suffix)
}
