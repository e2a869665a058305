//! `#pragma keylist Type a b.c`: keys as older IDL marks them.

use std::collections::{BTreeMap, BTreeSet};

use super::cursor::Parser;
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::{Definition, Member, TypeRef};

/// The key members of a struct in one of its uses.
type Use = (BTreeSet<String>, Span);

impl Parser<'_> {
    /// Marks the members that the lists name, and those on their paths.
    pub fn key_lists(&mut self) {
        let mut uses: BTreeMap<String, Vec<Use>> = BTreeMap::new();
        for (name, scope, keys, span) in std::mem::take(&mut self.key_lists) {
            self.scope = scope;
            let found = self.lookup(&name);
            self.scope = Vec::new();
            let owner = match found {
                Some((_, Symbol::Typedef(TypeRef::Named(full)))) => Some(full),
                found => found.map(|(full, _)| full),
            };
            let owner = owner
                .filter(|full| matches!(self.out.types.get(full), Some(Definition::Struct { .. })));
            let Some(owner) = owner else {
                self.problems.add(span, format!("`{name}` is not a struct of this text"), None);
                continue;
            };
            // Keyed by the path to each struct, since it may be used twice.
            let mut here: BTreeMap<&str, (String, BTreeSet<String>)> = BTreeMap::new();
            for key in &keys {
                let mut at = owner.clone();
                let mut prefix_len = 0;
                for part in key.split('.') {
                    let Some((holder, next)) = self.mark(&at, part) else {
                        let message = format!("`{at}` has no member `{part}` that can be a key");
                        let help =
                            "a key is a member, or one of a struct in it: `name` or `part.name`";
                        self.problems.add(span, message, Some(help.into()));
                        break;
                    };
                    let place = here.entry(&key[..prefix_len]).or_insert((holder, BTreeSet::new()));
                    place.1.insert(part.to_owned());
                    prefix_len = (prefix_len + part.len() + 1).min(key.len());
                    at = next;
                }
            }
            for (holder, members) in here.into_values() {
                uses.entry(holder).or_default().push((members, span));
            }
        }
        for (holder, uses) in uses {
            if let Some((_, span)) = uses.iter().find(|(members, _)| *members != uses[0].0) {
                let message = format!("`{holder}` has other keys here than in another key list");
                let help = "name the same members of it in both, or use two structs";
                self.problems.add(*span, message, Some(help.into()));
            }
        }
    }

    /// Makes a member a key. Returns the struct that defines it and the name of its own type, which
    /// is empty if that has none.
    fn mark(&mut self, owner: &str, name: &str) -> Option<(String, String)> {
        let mut at = owner.to_owned();
        loop {
            let Some(Definition::Struct { base, members, .. }) = self.out.types.get_mut(&at) else {
                return None;
            };
            if let Some(member) = members.iter_mut().find(|m| m.name == name && !m.optional) {
                member.key = true;
                let ty = match &member.ty {
                    TypeRef::Named(name) => name.clone(),
                    _ => String::new(),
                };
                self.out.listed.insert(at.clone());
                return Some((at, ty));
            }
            at = base.clone()?;
        }
    }
}

/// Merges two definitions that differ at most in the keys from key lists.
pub(crate) fn join(one: &Definition, other: &Definition) -> Option<Definition> {
    let (
        Definition::Struct { extensibility, base, members },
        Definition::Struct { members: others, .. },
    ) = (one, other)
    else {
        return None;
    };
    let both = members.iter().zip(others);
    let members = both.map(|(a, b)| Member { key: a.key || b.key, ..a.clone() }).collect();
    let joined = Definition::Struct { extensibility: *extensibility, base: base.clone(), members };
    let same = |definition: &Definition| match definition {
        Definition::Struct { extensibility: e, base: b, members: m } => {
            let Definition::Struct { extensibility, base, members } = &joined else { return false };
            (e, b, m.len()) == (extensibility, base, members.len())
                && m.iter().zip(members).all(|(m, j)| Member { key: j.key, ..m.clone() } == *j)
        }
        _ => false,
    };
    (same(one) && same(other)).then_some(joined)
}
