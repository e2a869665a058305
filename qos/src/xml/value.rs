//! Reads the simple values of policy fields: texts, enumerators, booleans, counts and octets.
//!
//! Every field of a policy is optional, so most methods take an `Option<Node>`. They return `None`
//! both if the field is absent and if it is invalid, which they report.

use roxmltree::Node;

use super::reader::{XmlReader, has_child_elements, literal_text};
use crate::octets::{from_base64, from_hex, from_list};
use crate::suggest;

/// The enumerators of a policy. DDS-XML writes each with `suffix`, Fast DDS without it, and RTI
/// also with the prefix `DDS_`.
pub(super) struct Enumerators<T: 'static> {
    pub suffix: &'static str,
    /// Each name, without prefix and suffix, and what it stands for.
    pub values: &'static [(&'static str, T)],
}

impl<T: Copy> Enumerators<T> {
    fn find(&self, text: &str) -> Option<T> {
        let word = self.without_affixes(text);
        self.values.iter().find(|(name, _)| *name == word).map(|(_, value)| *value)
    }

    fn without_affixes<'t>(&self, text: &'t str) -> &'t str {
        let word = without_dds_prefix(text);
        word.strip_suffix(self.suffix).unwrap_or(word)
    }

    /// What would have been right, as the document's format writes it.
    fn remedy(&self, wrong: &str, is_fast_dds: bool) -> String {
        let suffix = if is_fast_dds { "" } else { self.suffix };
        let near = suggest::nearest(
            self.without_affixes(wrong),
            self.values.iter().map(|(name, _)| *name),
        );
        let names: Vec<_> = self.values.iter().map(|(name, _)| format!("{name}{suffix}")).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        suggest::format_remedy(near.map(|near| format!("{near}{suffix}")).as_deref(), &names)
    }
}

/// RTI may write any constant with this prefix.
pub(super) fn without_dds_prefix(text: &str) -> &str {
    text.strip_prefix("DDS_").unwrap_or(text)
}

const BOOLEAN: Enumerators<bool> = Enumerators {
    suffix: "",
    values: &[("true", true), ("false", false), ("1", true), ("0", false)],
};

impl XmlReader<'_> {
    /// The element's text, trimmed and with its variables expanded. It is a problem if the element
    /// is empty or holds elements.
    pub(super) fn text(&mut self, node: Node) -> Option<String> {
        self.check_attributes(node, &[]);
        let element = node.tag_name().name();
        if let Some(child) = node.first_element_child() {
            let what = format!("<{element}> takes a value, not elements");
            self.report(
                self.at_element(child),
                what,
                format!("write <{element}>VALUE</{element}>"),
            );
            return None;
        }

        let text = literal_text(node);
        if text.is_empty() {
            let what = format!("<{element}> is empty");
            self.report(self.at_element(node), what, "give it a value, or leave the element out");
            return None;
        }
        self.expand_variables(node, &text)
    }

    /// The name of a partition. It may be empty, and is taken literally.
    pub(super) fn partition_name(&mut self, node: Node) -> Option<String> {
        if has_child_elements(node) {
            // This reports the children.
            return self.text(node);
        }
        Some(literal_text(node))
    }

    pub(super) fn enumerator<T: Copy>(
        &mut self,
        node: Option<Node>,
        enumerators: &Enumerators<T>,
    ) -> Option<T> {
        let node = node?;
        let text = self.text(node)?;
        if let Some(value) = enumerators.find(&text) {
            return Some(value);
        }
        let what = format!("`{text}` is not a value of <{}>", node.tag_name().name());
        self.report(self.at_text(node), what, enumerators.remedy(&text, self.is_fast_dds));
        None
    }

    /// Reads `xs:boolean`, and accepts capitals too.
    pub(super) fn boolean(&mut self, node: Option<Node>) -> Option<bool> {
        if let Some(value) = BOOLEAN.find(&literal_text(node?).to_ascii_lowercase()) {
            return Some(value);
        }
        // What is left is a variable or a mistake.
        self.enumerator(node, &BOOLEAN)
    }

    pub(super) fn integer(&mut self, node: Option<Node>) -> Option<i32> {
        let node = node?;
        let text = self.text(node)?;
        let value = text.parse().ok();
        if value.is_none() {
            self.report_value(node, &text, "a 32-bit integer", "write an integer");
        }
        value
    }

    /// A history depth: at least 1 (DDS-XML's `positiveInteger`).
    pub(super) fn depth(&mut self, node: Option<Node>) -> Option<u32> {
        let node = node?;
        let text = self.text(node)?;
        let depth = parse_positive(&text);
        if depth.is_none() {
            let remedy = "write an integer of at least 1; for everything use KEEP_ALL_HISTORY_QOS";
            self.report_value(node, &text, "a depth", remedy);
        }
        depth
    }

    /// A resource limit: `Some(None)` is LENGTH_UNLIMITED.
    pub(super) fn limit(&mut self, node: Option<Node>) -> Option<Option<u32>> {
        let node = node?;
        let text = self.text(node)?;
        let is_unlimited =
            matches!(text.as_str(), "LENGTH_UNLIMITED" | "DDS_LENGTH_UNLIMITED" | "-1");
        if is_unlimited || (self.is_fast_dds && text == "0") {
            return Some(None);
        }

        let Some(limit) = parse_positive(&text) else {
            let remedy = "write an integer of at least 1, or LENGTH_UNLIMITED";
            self.report_value(node, &text, "a limit", remedy);
            return None;
        };
        Some(Some(limit))
    }

    /// The `<value>` of user, topic and group data, which may be empty.
    pub(super) fn octets(&mut self, node: Option<Node>) -> Option<Vec<u8>> {
        let node = node?;
        if !has_child_elements(node) && literal_text(node).is_empty() {
            return Some(Vec::new());
        }

        let text = self.text(node)?;
        let octets = parse_octets(&text);
        if octets.is_none() {
            let what = format!("`{text}` is neither base64 nor hexadecimal octets");
            let remedy = "write base64 (`cHVtcA==`) or hexadecimal (`0x70, 0x75`)";
            self.report(self.at_text(node), what, remedy);
        }
        octets
    }

    fn report_value(&mut self, node: Node, text: &str, expected: &str, remedy: &str) {
        let what = format!("`{text}` in <{}> is not {expected}", node.tag_name().name());
        self.report(self.at_text(node), what, remedy);
    }
}

/// DDS carries depths and limits as signed integers of 32 bits.
fn parse_positive(text: &str) -> Option<u32> {
    text.parse().ok().filter(|count| (1..=i32::MAX as u32).contains(count))
}

/// Octets are `xs:base64Binary` as the standard says, or a list where `0x` or separators mark one,
/// or hexadecimal digits where they cannot be base64.
fn parse_octets(text: &str) -> Option<Vec<u8>> {
    // Base64 may have `0x` too, but hardly at the start of a word.
    let mut words = text.split_whitespace();
    let is_list = text.contains([',', '.']) || words.any(|word| word.starts_with("0x"));
    if is_list { from_list(text) } else { from_base64(text).or_else(|| from_hex(text)) }
}
