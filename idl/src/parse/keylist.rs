//! Applies `#pragma keylist Type a b.c`, by which older IDL marks keys.
//!
//! A definition only has a key flag on each member, so the path `b.c` marks `b` in `Type` and `c`
//! in the struct of `b`. That changes the inner struct wherever it is used. All lists must
//! therefore agree on its keys.

use std::collections::{BTreeMap, BTreeSet};

use super::cursor::Parser;
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::{Definition, Member, TypeRef};

pub(crate) struct KeyList {
    /// The name as written, to be looked up from `scope`.
    type_name: String,
    scope: Vec<String>,
    paths: Vec<String>,
    span: Span,
}

/// The members that one list chose at one occurrence of a struct.
struct KeyChoice {
    struct_name: String,
    members: BTreeSet<String>,
    span: Span,
}

struct MarkedMember {
    /// The struct that defines the member, which may be a base.
    defined_in: String,
    /// The name of the member's type, or empty if that has none.
    type_name: String,
}

impl Parser<'_> {
    /// Notes a pragma for later. `text` has the type and its keys, separated by spaces.
    pub fn add_key_list(&mut self, text: &str, span: Span) {
        let mut words = text.split_whitespace().map(str::to_owned);
        let Some(type_name) = words.next() else {
            self.problems.add(span, "`#pragma keylist` needs a type", None);
            return;
        };

        // Each line of OpenDDS names one key, so the lines of a type add up.
        let scope = self.scope.clone();
        let mut lists = self.key_lists.iter_mut();
        match lists.find(|list| list.type_name == type_name && list.scope == scope) {
            Some(list) => list.paths.extend(words),
            None => self.key_lists.push(KeyList { type_name, scope, paths: words.collect(), span }),
        }
    }

    /// Marks the members that the lists name, and those on their paths.
    pub fn apply_key_lists(&mut self) {
        let mut by_struct: BTreeMap<String, Vec<KeyChoice>> = BTreeMap::new();
        for list in std::mem::take(&mut self.key_lists) {
            let Some(owner) = self.listed_struct(&list) else {
                let message = format!("`{}` is not a struct of this text", list.type_name);
                self.problems.add(list.span, message, None);
                continue;
            };
            for choice in self.mark_paths(&owner, &list) {
                by_struct.entry(choice.struct_name.clone()).or_default().push(choice);
            }
        }

        for (name, choices) in by_struct {
            if let Some(other) = choices.iter().find(|choice| choice.members != choices[0].members)
            {
                let message = format!("`{name}` has other keys here than in another key list");
                let help = "name the same members of it in both, or use two structs";
                self.problems.add(other.span, message, Some(help.into()));
            }
        }
    }

    /// The scoped name of the list's type, if that is a struct of this text.
    fn listed_struct(&mut self, list: &KeyList) -> Option<String> {
        self.scope = list.scope.clone();
        let found = self.lookup(&list.type_name);
        self.scope = Vec::new();

        let name = match found? {
            (_, Symbol::Typedef(TypeRef::Named(target))) => target,
            (name, _) => name,
        };
        matches!(self.parsed.types.get(&name), Some(Definition::Struct { .. })).then_some(name)
    }

    fn mark_paths(&mut self, owner: &str, list: &KeyList) -> Vec<KeyChoice> {
        // A struct may occur twice in one type, so choices are kept by the path that leads to it.
        let mut by_prefix: BTreeMap<&str, KeyChoice> = BTreeMap::new();
        for path in &list.paths {
            let mut current = owner.to_owned();
            let mut prefix_len = 0;
            for member in path.split('.') {
                let Some(marked) = self.mark_member(&current, member) else {
                    let message = format!("`{current}` has no member `{member}` that can be a key");
                    let help = "a key is a member, or one of a struct in it: `name` or `part.name`";
                    self.problems.add(list.span, message, Some(help.into()));
                    break;
                };

                let choice = by_prefix.entry(&path[..prefix_len]).or_insert(KeyChoice {
                    struct_name: marked.defined_in,
                    members: BTreeSet::new(),
                    span: list.span,
                });
                choice.members.insert(member.to_owned());
                prefix_len = (prefix_len + member.len() + 1).min(path.len());
                current = marked.type_name;
            }
        }
        by_prefix.into_values().collect()
    }

    /// Makes a member of `owner` or of a base a key. `None` if there is none, or it is optional.
    fn mark_member(&mut self, owner: &str, name: &str) -> Option<MarkedMember> {
        let mut current = owner.to_owned();
        // A text that redefines a known struct can make it its own ancestor, which is only reported
        // later. Without such a cycle, no type is visited twice.
        for _ in 0..self.parsed.types.len() {
            let Definition::Struct { base, members, .. } = self.parsed.types.get_mut(&current)?
            else {
                return None;
            };
            let found = members.iter_mut().find(|member| member.name == name && !member.optional);
            if let Some(member) = found {
                member.key = true;
                let type_name = match &member.ty {
                    TypeRef::Named(name) => name.clone(),
                    _ => String::new(),
                };
                self.parsed.keyed_by_pragma.insert(current.clone());
                return Some(MarkedMember { defined_in: current, type_name });
            }
            current = base.clone()?;
        }
        None
    }
}

/// Merges two definitions of a struct into one that has the keys of both: a file may include a
/// struct without the key list that another file adds. `None` if they differ in anything else.
pub(crate) fn merge_keys(one: &Definition, other: &Definition) -> Option<Definition> {
    let merged = with_keys_of(one, other)?;
    (merged == with_keys_of(other, one)?).then_some(merged)
}

/// A copy of a struct, in which a member is also a key if the one at its position in `other` is.
fn with_keys_of(definition: &Definition, other: &Definition) -> Option<Definition> {
    let mut copy = definition.clone();
    let Definition::Struct { members, .. } = &mut copy else { return None };
    let Definition::Struct { members: other_members, .. } = other else { return None };
    for (member, Member { key, .. }) in members.iter_mut().zip(other_members) {
        member.key |= *key;
    }
    Some(copy)
}
