//! Reads typed values, with `${…}` substituted.

use std::str::FromStr;
use std::time::Duration;

use tidewire_yaml::{Fields, Key, Node, Span};

use super::context::{Context, Scope};

/// A scalar with `${…}` substituted.
#[derive(Clone, Debug)]
pub(super) struct Text {
    pub text: String,
    pub plain: bool,
    pub span: Span,
}

impl Context<'_> {
    pub(super) fn text(&mut self, node: &Node, what: &str, scope: &Scope) -> Option<Text> {
        let scalar = self.problems.scalar(node, what)?;
        self.substitute(scalar, &node.span, scope)
    }

    pub(super) fn string(&mut self, node: &Node, what: &str, scope: &Scope) -> Option<String> {
        self.text(node, what, scope).map(|text| text.text)
    }

    /// The strings of the list `key`; `what` names an item in errors.
    pub(super) fn strings(
        &mut self,
        fields: &Fields,
        key: &str,
        what: &str,
        scope: &Scope,
    ) -> Vec<String> {
        let items = fields.get(key).map(|node| node.list()).unwrap_or_default();
        items.iter().filter_map(|item| self.string(item, what, scope)).collect()
    }

    /// An integer in a range.
    pub(super) fn integer<T: FromStr + PartialOrd + std::fmt::Display>(
        &mut self,
        node: &Node,
        what: &str,
        scope: &Scope,
        min: T,
        max: T,
    ) -> Option<T> {
        let text = self.text(node, what, scope)?;
        match text.text.parse::<T>() {
            Ok(value) if value >= min && value <= max => Some(value),
            _ => {
                let what = format!("{what} must be an integer in range, not `{}`", text.text);
                self.problem(&text.span, what, format!("give a number from {min} to {max}"));
                None
            }
        }
    }

    pub(super) fn duration(&mut self, node: &Node, what: &str, scope: &Scope) -> Option<Duration> {
        let text = self.text(node, what, scope)?;
        self.problems.duration(&text.text, &text.span, what)
    }

    /// One of a few words.
    pub(super) fn choice<T: Copy>(
        &mut self,
        node: &Node,
        what: &str,
        scope: &Scope,
        words: &[(&str, T)],
    ) -> Option<T> {
        let text = self.text(node, what, scope)?;
        self.problems.choice(&text.text, &text.span, what, words)
    }

    /// A map of strings.
    pub(super) fn pairs(&mut self, node: &Node, what: &str, scope: &Scope) -> Vec<(Key, Text)> {
        let Some(fields) = self.problems.map(node, what) else { return Vec::new() };
        let mut pairs = Vec::new();
        for (key, value) in fields.entries {
            if let Some(text) = self.text(&value, &format!("`{}`", key.text), scope) {
                pairs.push((key, text));
            }
        }
        pairs
    }
}
