//! Finds the place in the file that a problem should underline: an element's name, an attribute's
//! value, or a text.

use roxmltree::Node;

use super::reader::XmlReader;
use crate::error::FilePlace;

impl XmlReader<'_> {
    /// The place at byte `start`, `width` characters wide.
    pub(super) fn at_offset(&self, start: usize, width: usize) -> FilePlace {
        let start = start.min(self.source.len());
        let before = &self.source[..start];
        let line_start = before.rfind('\n').map_or(0, |index| index + 1);
        let line_index = before.matches('\n').count();
        let text = self.quotable_source.lines().nth(line_index).unwrap_or("");
        FilePlace {
            file: self.file.to_owned(),
            line: line_index as u32 + 1,
            column: before[line_start..].chars().count() as u32 + 1,
            width,
            text: text.to_owned(),
        }
    }

    /// The place of an element's name as it is written, with any prefix of a namespace.
    pub(super) fn at_element(&self, node: Node) -> FilePlace {
        let name_start = node.range().start + "<".len();
        let is_in_name = |c: &char| !c.is_whitespace() && !matches!(c, '>' | '/');
        let width = self.source[name_start..].chars().take_while(is_in_name).count();
        self.at_offset(name_start, width)
    }

    /// The place of an attribute's value, or of the element if it has no such attribute.
    pub(super) fn at_attribute(&self, node: Node, name: &str) -> FilePlace {
        let Some(attribute) = node.attribute_node(name) else { return self.at_element(node) };
        self.at_offset(attribute.range_value().start, attribute.value().chars().count())
    }

    /// The place of an element's text, or of the element if it has none.
    pub(super) fn at_text(&self, node: Node) -> FilePlace {
        match node.children().find(Node::is_text).and_then(|text| self.first_line_of(text)) {
            Some((start, line)) => self.at_offset(start, line.trim_end().chars().count()),
            None => self.at_element(node),
        }
    }

    /// The byte offset and the first line of a text node, as it is written but without the
    /// whitespace around the text. `None` if it is all whitespace.
    pub(super) fn first_line_of(&self, text: Node) -> Option<(usize, &str)> {
        let written = &self.source[text.range()];
        let leading_whitespace = written.len() - written.trim_start().len();
        let line = written.trim().lines().next()?;
        Some((text.range().start + leading_whitespace, line))
    }
}
