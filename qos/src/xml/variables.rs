//! Variables in the values of a profile file: `$(NAME)` as RTI writes them, and `${NAME}` as Fast
//! DDS does. The environment goes before the defaults in RTI's `<configuration_variables>`.

use roxmltree::Node;

use super::reader::{XmlReader, literal_text};

impl XmlReader<'_> {
    /// Reads the defaults: each is an `<element>` with a `<name>` and a `<value>`.
    pub(super) fn read_variables(&mut self, root: Node) {
        for list in root.children().filter(|node| node.has_tag_name("configuration_variables")) {
            for element in list.descendants().filter(|node| node.has_tag_name("element")) {
                if let Some(name) = child_text(element, "name")
                    && let Some(value) = child_text(element, "value")
                {
                    self.variables.insert(name, value);
                }
            }
        }
    }

    /// Replaces the variables in the `text` of `node`. Their values are not expanded again. A
    /// variable without a value is reported, and gives `None`.
    pub(super) fn expand_variables(&mut self, node: Node, text: &str) -> Option<String> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some(VariableUse { before, name, after }) = VariableUse::first_in(rest) {
            let Some(value) = self.variable(name) else {
                let what = format!("the variable `{name}` has no value");
                let remedy = format!("set it in the environment: `export {name}=…`");
                self.report(self.at_text(node), what, remedy);
                return None;
            };
            expanded.push_str(before);
            expanded.push_str(&value);
            rest = after;
        }
        Some(expanded + rest)
    }

    fn variable(&self, name: &str) -> Option<String> {
        std::env::var(name).ok().or_else(|| self.variables.get(name).cloned())
    }
}

/// A text, split at a variable.
struct VariableUse<'t> {
    before: &'t str,
    name: &'t str,
    after: &'t str,
}

impl<'t> VariableUse<'t> {
    /// `None` if there is no variable, or if the bracket of the first one is never closed.
    fn first_in(text: &'t str) -> Option<Self> {
        let start = [text.find("$("), text.find("${")].into_iter().flatten().min()?;
        let (before, rest) = text.split_at(start);
        let closing = if rest.starts_with("$(") { ')' } else { '}' };
        let (name, after) = rest["$(".len()..].split_once(closing)?;
        Some(Self { before, name, after })
    }
}

fn child_text(node: Node, name: &str) -> Option<String> {
    node.children().find(|child| child.has_tag_name(name)).map(literal_text)
}
