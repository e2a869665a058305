//! Values of policy fields: durations, enumerators, counts, booleans, octets and lists of names.

use roxmltree::Node;

use super::element::Reader;
use crate::octets::{from_base64, from_hex, from_list};
use crate::{Duration, suggest};

/// The enumerators of a policy. DDS-XML writes each with `suffix`, Fast DDS without it, and RTI
/// also with the prefix `DDS_`.
pub(super) struct Enumerators<T: 'static> {
    pub suffix: &'static str,
    pub values: &'static [(&'static str, T)],
}

impl<T: Copy> Enumerators<T> {
    fn find(&self, text: &str) -> Option<T> {
        let word = self.bare(text);
        self.values.iter().find(|(name, _)| *name == word).map(|(_, value)| *value)
    }

    fn bare<'t>(&self, text: &'t str) -> &'t str {
        let word = text.strip_prefix("DDS_").unwrap_or(text);
        word.strip_suffix(self.suffix).unwrap_or(word)
    }

    /// What would have been right, as the document's format writes it.
    fn remedy(&self, wrong: &str, fast: bool) -> String {
        let suffix = if fast { "" } else { self.suffix };
        let near = suggest::nearest(self.bare(wrong), self.values.iter().map(|(name, _)| *name));
        let names: Vec<_> = self.values.iter().map(|(name, _)| format!("{name}{suffix}")).collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        suggest::format_remedy(near.map(|near| format!("{near}{suffix}")).as_deref(), &names)
    }
}

const BOOLEAN: Enumerators<bool> = Enumerators {
    suffix: "",
    values: &[("true", true), ("false", false), ("1", true), ("0", false)],
};

impl Reader<'_> {
    /// The element's text, trimmed; a problem if it is empty or holds elements.
    pub(super) fn text(&mut self, node: Node) -> Option<String> {
        self.attributes(node, &[]);
        let element = node.tag_name().name();
        if let Some(child) = node.children().find(Node::is_element) {
            let what = format!("<{element}> takes a value, not elements");
            self.problem(self.at(child), what, format!("write <{element}>VALUE</{element}>"));
            return None;
        }
        let text = plain(node);
        if text.is_empty() {
            let what = format!("<{element}> is empty");
            self.problem(
                self.at(node),
                what,
                "give it a value, or leave the element out".to_owned(),
            );
            return None;
        }
        self.expanded(node, text)
    }

    /// Takes RTI's `<configuration_variables>`.
    pub(super) fn variables(&mut self, root: Node) {
        let is = |name: &'static str| move |node: &Node| node.has_tag_name(name);
        let lists = root.children().filter(is("configuration_variables"));
        for element in lists.flat_map(|list| list.descendants()).filter(is("element")) {
            let part = |name| element.children().find(is(name)).map(plain);
            if let (Some(name), Some(value)) = (part("name"), part("value")) {
                self.variables.insert(name, value);
            }
        }
    }

    /// With the values of `$(NAME)`, as RTI writes it, and `${NAME}`, as Fast DDS does.
    fn expanded(&mut self, node: Node, text: String) -> Option<String> {
        let (mut out, mut rest) = (String::new(), text.as_str());
        while let Some(at) = [rest.find("$("), rest.find("${")].into_iter().flatten().min() {
            let close = if rest[at..].starts_with("$(") { ')' } else { '}' };
            let Some(end) = rest[at..].find(close) else { break };
            let name = &rest[at + 2..at + end];
            let Some(value) =
                std::env::var(name).ok().or_else(|| self.variables.get(name).cloned())
            else {
                let what = format!("the variable `{name}` has no value");
                let remedy = format!("set it in the environment: `export {name}=…`");
                self.problem(self.at_text(node), what, remedy);
                return None;
            };
            out.push_str(&rest[..at]);
            out.push_str(&value);
            rest = &rest[at + end + 1..];
        }
        Some(out + rest)
    }

    pub(super) fn choice<T: Copy>(
        &mut self,
        node: Option<Node>,
        words: &Enumerators<T>,
    ) -> Option<T> {
        let node = node?;
        let text = self.text(node)?;
        if let Some(value) = words.find(&text) {
            return Some(value);
        }
        let what = format!("`{text}` is not a value of <{}>", node.tag_name().name());
        self.problem(self.at_text(node), what, words.remedy(&text, self.fast));
        None
    }

    /// `xs:boolean`, in capitals too.
    pub(super) fn boolean(&mut self, node: Option<Node>) -> Option<bool> {
        if let Some(value) = node.and_then(|node| BOOLEAN.find(&plain(node).to_ascii_lowercase())) {
            return Some(value);
        }
        self.choice(node, &BOOLEAN)
    }

    pub(super) fn integer(&mut self, node: Option<Node>) -> Option<i32> {
        let node = node?;
        let text = self.text(node)?;
        let value = text.parse().ok();
        if value.is_none() {
            let what = format!("`{text}` in <{}> is not a 32-bit integer", node.tag_name().name());
            self.problem(self.at_text(node), what, "write an integer".to_owned());
        }
        value
    }

    /// A history depth: at least 1 (DDS-XML's `positiveInteger`).
    pub(super) fn depth(&mut self, node: Option<Node>) -> Option<u32> {
        let node = node?;
        let text = self.text(node)?;
        match text.parse::<u32>() {
            Ok(depth) if depth >= 1 && depth <= i32::MAX as u32 => Some(depth),
            _ => {
                let what = format!("`{text}` in <{}> is not a depth", node.tag_name().name());
                let remedy = "write an integer of at least 1; for everything use \
                              KEEP_ALL_HISTORY_QOS";
                self.problem(self.at_text(node), what, remedy.to_owned());
                None
            }
        }
    }

    /// A resource limit: `Some(None)` is LENGTH_UNLIMITED.
    pub(super) fn limit(&mut self, node: Option<Node>) -> Option<Option<u32>> {
        let node = node?;
        let text = self.text(node)?;
        let unlimited = matches!(text.as_str(), "LENGTH_UNLIMITED" | "DDS_LENGTH_UNLIMITED" | "-1");
        if unlimited || (self.fast && text == "0") {
            return Some(None);
        }
        match text.parse::<u32>() {
            Ok(limit) if limit >= 1 && limit <= i32::MAX as u32 => Some(Some(limit)),
            _ => {
                let what = format!("`{text}` in <{}> is not a limit", node.tag_name().name());
                let remedy = "write an integer of at least 1, or LENGTH_UNLIMITED".to_owned();
                self.problem(self.at_text(node), what, remedy);
                None
            }
        }
    }

    /// `<sec>` and `<nanosec>`; either may be absent and is zero then. An infinite second makes the
    /// whole infinite.
    pub(super) fn duration(&mut self, node: Option<Node>) -> Option<Duration> {
        let node = node?;
        if !node.children().any(|child| child.is_element()) {
            let text = plain(node);
            let element = node.tag_name().name();
            let remedy = match text.parse::<Duration>() {
                Ok(Duration::INFINITE) => format!(
                    "write <{element}><sec>DURATION_INFINITE_SEC</sec>\
                     <nanosec>DURATION_INFINITE_NSEC</nanosec></{element}>"
                ),
                Ok(duration) => {
                    let (sec, nanosec) = duration.to_parts();
                    format!(
                        "write <{element}><sec>{sec}</sec><nanosec>{nanosec}</nanosec></{element}>"
                    )
                }
                Err(_) => format!("write <{element}><sec>S</sec><nanosec>N</nanosec></{element}>"),
            };
            if is_infinite(&text, "") {
                return Some(Duration::INFINITE);
            }
            let what = format!("<{element}> takes <sec> and <nanosec>");
            self.problem(self.at_text(node), what, remedy);
            return None;
        }
        let fields = self.parts(node, &["sec", "nanosec"]);
        let sec = self.duration_part(fields.get("sec").copied(), "SEC", i32::MAX as u32);
        let nanosec = self.duration_part(fields.get("nanosec").copied(), "NSEC", 999_999_999);
        match (sec, nanosec) {
            (Part::Wrong, _) | (_, Part::Wrong) => None,
            (Part::Infinite, _) => Some(Duration::INFINITE),
            (Part::Value(0), Part::Infinite) if !fields.contains_key("sec") => {
                Some(Duration::INFINITE)
            }
            (Part::Value(_), Part::Infinite) => {
                let place =
                    fields.get("nanosec").map_or_else(|| self.at(node), |n| self.at_text(*n));
                self.problem(
                    place,
                    "infinite nanoseconds beside finite seconds".to_owned(),
                    "write DURATION_INFINITE_SEC too, or a number of nanoseconds".to_owned(),
                );
                None
            }
            (Part::Value(sec), Part::Value(nanosec)) => {
                Some(Duration::from_nanos(u64::from(sec) * 1_000_000_000 + u64::from(nanosec)))
            }
        }
    }

    fn duration_part(&mut self, node: Option<Node>, unit: &str, max: u32) -> Part {
        let Some(node) = node else { return Part::Value(0) };
        let Some(text) = self.text(node) else { return Part::Wrong };
        if is_infinite(&text, unit) || (unit == "SEC" && text == "2147483647") {
            return Part::Infinite;
        }
        if unit == "NSEC" && matches!(text.as_str(), "4294967295" | "2147483647") {
            return Part::Infinite;
        }
        if text.strip_prefix("DDS_").unwrap_or(&text) == format!("DURATION_ZERO_{unit}") {
            return Part::Value(0);
        }
        match text.parse::<u32>() {
            Ok(value) if value <= max => Part::Value(value),
            _ => {
                let what = format!("`{text}` in <{}> is not 0 to {max}", node.tag_name().name());
                let remedy =
                    format!("write an integer, DURATION_INFINITE_{unit} or DURATION_ZERO_{unit}");
                self.problem(self.at_text(node), what, remedy);
                Part::Wrong
            }
        }
    }

    /// `<value>` of user, topic and group data: `xs:base64Binary` as the standard says, a list of octets where `0x`
    /// or separators mark one, hexadecimal digits where it cannot be base64.
    pub(super) fn octets(&mut self, node: Option<Node>) -> Option<Vec<u8>> {
        let node = node?;
        if !node.children().any(|child| child.is_element()) && plain(node).is_empty() {
            return Some(Vec::new());
        }
        let text = self.text(node)?;
        // Base64 may have `0x` too, but hardly at the start of a word.
        let mut words = text.split_whitespace();
        let list = text.contains([',', '.']) || words.any(|word| word.starts_with("0x"));
        let octets =
            if list { from_list(&text) } else { from_base64(&text).or_else(|| from_hex(&text)) };
        if octets.is_none() {
            let what = format!("`{text}` is neither base64 nor hexadecimal octets");
            let remedy = "write base64 (`cHVtcA==`) or hexadecimal (`0x70, 0x75`)".to_owned();
            self.problem(self.at_text(node), what, remedy);
        }
        octets
    }

    /// A list of elements called `item`, as partitions and data representations have; none is an empty list.
    pub(super) fn elements<'a, 'i>(&mut self, node: Node<'a, 'i>, item: &str) -> Vec<Node<'a, 'i>> {
        self.attributes(node, &[]);
        self.no_text(node);
        let mut elements = Vec::new();
        for child in node.children().filter(Node::is_element) {
            if child.tag_name().name() == item {
                elements.push(child);
            } else {
                self.wrong(child, &[item]);
            }
        }
        elements
    }

    /// The text of one `<element>` that may be empty.
    pub(super) fn name(&mut self, node: Node) -> Option<String> {
        if node.children().any(|child| child.is_element()) {
            self.text(node)
        } else {
            Some(plain(node))
        }
    }
}

/// The spellings of an infinite duration, or of its part `unit`.
fn is_infinite(text: &str, unit: &str) -> bool {
    let word = text.strip_prefix("DDS_").unwrap_or(text);
    matches!(word, "DURATION_INFINITY" | "DURATION_INFINITE")
        || word.strip_prefix("DURATION_INFINITE_").is_some_and(|part| part == unit)
}

enum Part {
    Value(u32),
    Infinite,
    Wrong,
}

/// All text directly in an element, comments and entities resolved, trimmed.
fn plain(node: Node) -> String {
    let text: String =
        node.children().filter(|child| child.is_text()).filter_map(|child| child.text()).collect();
    text.trim().to_owned()
}
