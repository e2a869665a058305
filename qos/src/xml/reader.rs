//! The state of reading one document, and the checks on attributes and children that all elements
//! share. The other files of this module add the methods for particular elements.
//!
//! Reading never stops at a problem, so that the user sees all at once: a method reports it, and
//! returns `None` or a placeholder. An unknown name that resembles a known one is taken as a typo,
//! and is a problem. Any other is taken as a vendor's extension, and is *ignored* with a warning.

use std::collections::HashMap;

use roxmltree::Node;

use super::IgnoredSetting;
use super::secrets::hide_secrets;
use crate::error::{FilePlace, Problem};
use crate::suggest;

pub(super) struct XmlReader<'d> {
    /// What messages call the file.
    pub file: &'d str,
    pub source: &'d str,
    /// The source without its secrets. Problems quote their lines from this.
    pub quotable_source: String,
    pub problems: Vec<Problem>,
    /// Ignored settings of the current profile, or outside of profiles.
    pub ignored: Vec<IgnoredSetting>,
    /// Whether the current element is in Fast DDS's dialect ([`super::fastdds`]).
    pub is_fast_dds: bool,
    /// What the file gives for `$(NAME)` where the environment has nothing.
    pub variables: HashMap<String, String>,
}

impl<'d> XmlReader<'d> {
    pub(super) fn new(file: &'d str, source: &'d str) -> Self {
        Self {
            file,
            source,
            quotable_source: hide_secrets(source),
            problems: Vec::new(),
            ignored: Vec::new(),
            is_fast_dds: false,
            variables: HashMap::new(),
        }
    }

    pub(super) fn report(
        &mut self,
        place: FilePlace,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        self.problems.push(place.problem(what, remedy));
    }

    /// Runs `read`, and also returns the settings that it has ignored. They are kept apart so that
    /// only the users of that profile are warned of them.
    pub(super) fn collect_ignored<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> T,
    ) -> (T, Vec<IgnoredSetting>) {
        let outside = std::mem::take(&mut self.ignored);
        let result = read(self);
        let inside = std::mem::replace(&mut self.ignored, outside);
        (result, inside)
    }

    /// Reports misspelt attributes and ignores those of other vendors. Attributes in other
    /// namespaces (`xsi:…`) are not about QoS.
    pub(super) fn check_attributes(&mut self, node: Node, known: &[&str]) {
        for attribute in node.attributes() {
            let name = attribute.name();
            if attribute.namespace().is_some() || known.contains(&name) {
                continue;
            }

            let place = self.at_offset(attribute.range().start, name.chars().count());
            let element = node.tag_name().name();
            if suggest::misspelt(name, known).is_some() {
                let what = format!("<{element}> has no attribute `{name}`");
                self.report(place, what, suggest::remedy(name, known));
            } else {
                let what = format!("{name}=\"…\" of <{element}>");
                self.ignored.push(IgnoredSetting { what, line: place.line });
            }
        }
    }

    /// The trimmed value of an attribute. It is a problem if that is missing or empty.
    pub(super) fn required_attribute(&mut self, node: Node, name: &str) -> Option<String> {
        let value = node.attribute(name).unwrap_or_default().trim();
        if value.is_empty() {
            let element = node.tag_name().name();
            self.report(
                self.at_element(node),
                format!("<{element}> has no {name}"),
                format!("write <{element} {name}=\"…\">"),
            );
            return None;
        }
        Some(value.to_owned())
    }

    /// The value of an attribute that is false by default.
    pub(super) fn boolean_attribute(&mut self, node: Node, name: &str) -> bool {
        let Some(value) = node.attribute(name) else { return false };
        match value.trim().to_ascii_lowercase().as_str() {
            "false" | "0" => false,
            "true" | "1" => true,
            other => {
                let what = format!("{name} is `{other}`");
                self.report(self.at_attribute(node, name), what, "write true or false");
                false
            }
        }
    }

    /// Reports any text directly in an element that should only have child elements.
    pub(super) fn refuse_text(&mut self, node: Node) {
        for text in node.children().filter(Node::is_text) {
            if let Some((start, line)) = self.first_line_of(text) {
                let place = self.at_offset(start, line.chars().count());
                let what =
                    format!("text inside <{}>, which takes elements only", node.tag_name().name());
                self.report(place, what, "remove it, or put it into an element");
            }
        }
    }

    /// The child element for each of these names, if there is one. A repeated or misspelt child is
    /// a problem, and those of other vendors are ignored.
    pub(super) fn fields<'a, 'i, const N: usize>(
        &mut self,
        node: Node<'a, 'i>,
        names: [&str; N],
    ) -> [Option<Node<'a, 'i>>; N] {
        self.children_by_name(node, names, Self::report_or_ignore)
    }

    /// The same as [`Self::fields`], but any other child is a problem.
    pub(super) fn strict_fields<'a, 'i, const N: usize>(
        &mut self,
        node: Node<'a, 'i>,
        names: [&str; N],
    ) -> [Option<Node<'a, 'i>>; N] {
        self.children_by_name(node, names, Self::report_unknown)
    }

    fn children_by_name<'a, 'i, const N: usize>(
        &mut self,
        node: Node<'a, 'i>,
        names: [&str; N],
        on_unknown: fn(&mut Self, Node, &[&str]),
    ) -> [Option<Node<'a, 'i>>; N] {
        self.check_attributes(node, &[]);
        self.refuse_text(node);

        let mut children = [None; N];
        for child in child_elements(node) {
            let Some(index) = names.iter().position(|name| *name == child.tag_name().name()) else {
                on_unknown(self, child, &names);
                continue;
            };
            if children[index].is_some() {
                self.report_duplicate(child);
            }
            children[index] = Some(child);
        }
        children
    }

    /// The children of a list, which must all be called `item`. There may be none.
    pub(super) fn list_items<'a, 'i>(
        &mut self,
        node: Node<'a, 'i>,
        item: &str,
    ) -> Vec<Node<'a, 'i>> {
        self.check_attributes(node, &[]);
        self.refuse_text(node);

        let mut items = Vec::new();
        for child in child_elements(node) {
            if child.tag_name().name() == item {
                items.push(child);
            } else {
                self.report_unknown(child, &[item]);
            }
        }
        items
    }

    /// The items of an element whose only field is a list, as in `<list><item>…</item></list>`.
    /// `None` if the list is absent, which differs from an empty one.
    pub(super) fn list_field<'a, 'i>(
        &mut self,
        node: Node<'a, 'i>,
        list: &str,
        item: &str,
    ) -> Option<Vec<Node<'a, 'i>>> {
        let [list] = self.fields(node, [list]);
        Some(self.list_items(list?, item))
    }

    /// Handles an element that is none of `known`: it is either misspelt or another vendor's.
    pub(super) fn report_or_ignore(&mut self, node: Node, known: &[&str]) {
        if suggest::misspelt(node.tag_name().name(), known).is_some() {
            self.report_unknown(node, known);
        } else {
            self.ignore(node);
        }
    }

    pub(super) fn ignore(&mut self, node: Node) {
        let what = format!("<{}>", node.tag_name().name());
        self.ignored.push(IgnoredSetting { what, line: self.at_element(node).line });
    }

    pub(super) fn report_unknown(&mut self, node: Node, known: &[&str]) {
        let name = node.tag_name().name();
        let parent = node.parent_element().map_or("", |parent| parent.tag_name().name());
        let what = format!("unknown element <{name}> in <{parent}>");
        self.report(self.at_element(node), what, suggest::remedy(name, known));
    }

    pub(super) fn report_duplicate(&mut self, node: Node) {
        let name = node.tag_name().name();
        let what = format!("<{name}> appears twice");
        self.report(self.at_element(node), what, "keep one of them");
    }
}

pub(super) fn child_elements<'a, 'i>(node: Node<'a, 'i>) -> impl Iterator<Item = Node<'a, 'i>> {
    node.children().filter(Node::is_element)
}

pub(super) fn has_child_elements(node: Node) -> bool {
    node.first_element_child().is_some()
}

/// All text directly in an element, trimmed. Escapes are resolved, but variables are not.
pub(super) fn literal_text(node: Node) -> String {
    // A comment splits the text into several nodes.
    let text: String =
        node.children().filter(|child| child.is_text()).filter_map(|child| child.text()).collect();
    text.trim().to_owned()
}
