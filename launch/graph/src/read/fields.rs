//! Reads typed values from YAML nodes, with `${…}` substituted.
//!
//! A method that finds a wrong value reports the problem and returns `None`, or leaves the item
//! out. The parameter `what` is how the message refers to the value, such as "a DDS domain".

use std::rc::Rc;
use std::str::FromStr;
use std::time::Duration;

use tidewire_yaml::{Fields, Key, Node, Span};

use super::reader::{ArgValue, FileScope, LaunchReader, Spanned};

/// A scalar with `${…}` substituted.
#[derive(Clone, Debug)]
pub(super) struct ScalarText {
    pub text: String,
    /// Whether the text counts as unquoted YAML, in which `1` is a number and not a string.
    pub plain: bool,
    pub span: Span,
}

impl ScalarText {
    pub fn into_spanned(self) -> Spanned<String> {
        Spanned { value: self.text, span: self.span }
    }

    pub fn into_value(self) -> ArgValue {
        ArgValue { text: self.text, plain: self.plain }
    }
}

/// Returns the items of the list `key`. One value is a list of one, and a missing key has no items.
pub(super) fn list_items(fields: &Fields, key: &str) -> Vec<Rc<Node>> {
    fields.get(key).map(|node| node.list()).unwrap_or_default()
}

impl LaunchReader<'_> {
    pub(super) fn text(
        &mut self,
        node: &Node,
        what: &str,
        scope: &FileScope,
    ) -> Option<ScalarText> {
        let scalar = self.problems.scalar(node, what)?;
        self.substitute(scalar, &node.span, scope)
    }

    pub(super) fn string(&mut self, node: &Node, what: &str, scope: &FileScope) -> Option<String> {
        self.text(node, what, scope).map(|text| text.text)
    }

    /// Reads the string under `key`. It is no problem if the key is missing.
    pub(super) fn optional_string(
        &mut self,
        fields: &Fields,
        key: &str,
        scope: &FileScope,
    ) -> Option<String> {
        self.string(fields.get(key)?, &format!("`{key}`"), scope)
    }

    /// Reads the strings of the list `key`. Here `what` refers to one item.
    pub(super) fn strings(
        &mut self,
        fields: &Fields,
        key: &str,
        what: &str,
        scope: &FileScope,
    ) -> Vec<String> {
        let items = list_items(fields, key);
        items.iter().filter_map(|item| self.string(item, what, scope)).collect()
    }

    /// Reads an integer from `min` to `max`, both included.
    pub(super) fn integer<T: FromStr + PartialOrd + std::fmt::Display>(
        &mut self,
        node: &Node,
        what: &str,
        scope: &FileScope,
        min: T,
        max: T,
    ) -> Option<T> {
        let text = self.text(node, what, scope)?;
        match text.text.parse::<T>() {
            Ok(value) if value >= min && value <= max => Some(value),
            _ => {
                let what = format!("{what} must be an integer in range, not `{}`", text.text);
                self.report(&text.span, what, format!("give a number from {min} to {max}"));
                None
            }
        }
    }

    pub(super) fn duration(
        &mut self,
        node: &Node,
        what: &str,
        scope: &FileScope,
    ) -> Option<Duration> {
        let text = self.text(node, what, scope)?;
        self.problems.duration(&text.text, &text.span, what)
    }

    /// Reads the duration under `key`. It is no problem if the key is missing.
    pub(super) fn optional_duration(
        &mut self,
        fields: &Fields,
        key: &str,
        scope: &FileScope,
    ) -> Option<Duration> {
        self.duration(fields.get(key)?, &format!("`{key}`"), scope)
    }

    /// Reads one of `words`, and returns the value that is paired with it.
    pub(super) fn choice<T: Copy>(
        &mut self,
        node: &Node,
        what: &str,
        scope: &FileScope,
        words: &[(&str, T)],
    ) -> Option<T> {
        let text = self.text(node, what, scope)?;
        self.problems.choice(&text.text, &text.span, what, words)
    }

    /// Reads the map of scalars under `key`. A missing key has no entries.
    pub(super) fn scalar_map(
        &mut self,
        fields: &Fields,
        key: &str,
        scope: &FileScope,
    ) -> Vec<(Key, ScalarText)> {
        let mut scalars = Vec::new();
        for (name, value) in self.map_entries(fields, key, &format!("`{key}`")) {
            if let Some(text) = self.text(&value, &format!("`{}`", name.text), scope) {
                scalars.push((name, text));
            }
        }
        scalars
    }

    /// Returns the entries of the map under `key`. A missing key has none.
    pub(super) fn map_entries(
        &mut self,
        fields: &Fields,
        key: &str,
        what: &str,
    ) -> Vec<(Key, Rc<Node>)> {
        let Some(node) = fields.get(key) else { return Vec::new() };
        self.problems.map(node, what).map(|map| map.entries).unwrap_or_default()
    }
}
