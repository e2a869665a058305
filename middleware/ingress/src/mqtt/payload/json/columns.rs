//! Decides how much of its JSON path the name of a column keeps.
//!
//! Names are kept short in two ways. The mapping can *unwrap* a path, so that `body.flow` becomes
//! `flow`. And the fields of a list's elements have the list's path as a *prefix* only where they
//! need it. A *plain* path, such as `data.values`, says nothing about the elements.
//!
//! Two members of a topic must not end up in one column by this. So the first since the start owns
//! a short name, and the others keep their paths. Throughout, `outer` is the prefix of the object
//! that has the list, and `members` are that object's.

use std::collections::HashSet;

use super::flatten::SortedMembers;
use super::shape::objects;
use super::{JsonList, JsonReader, Object, names};
use crate::mqtt::mapping::ListShape;
use crate::mqtt::payload::VALUE_FIELD;
use crate::mqtt::payload::hashing::hash;

impl<'j> JsonReader<'j, '_, '_> {
    /// Returns the unwrapped path of a member, unless another member has got that name first.
    pub(super) fn short_name<'p>(&mut self, prefix: &str, path: &'p str) -> &'p str {
        if self.layout.unwrap.is_empty() {
            return path;
        }

        let short = self.unwrapped(path);
        let column = hash(("member", self.rows.topic, prefix, short));
        if self.claim_column(column, path) {
            return short;
        }

        self.advise(path, format_args!(
            "and another member both unwrap to `{short}`, which goes to the first after each start: take \
             one of them out of `unwrap` in --mapping"
        ));
        path
    }

    /// Whether a list has signals whose names need no prefix, as the mapping or its own name tells.
    pub(super) fn has_plain_signals(&self, list: &JsonList<'j>) -> bool {
        matches!(list.shape, ListShape::Signals(_))
            && (self.layout.lists.contains_key(&*list.path) || is_plain(self.unwrapped(&list.path)))
    }

    /// Returns the prefix that a list needs, judging by this message alone: its path, or nothing.
    pub(super) fn proposed_prefix<'l>(
        &self,
        list: &'l JsonList<'j>,
        outer: &str,
        members: &SortedMembers<'j>,
    ) -> &'l str {
        let path = self.unwrapped(&list.path);
        let has_only_bare_values = objects(list.elements()).next().is_none();
        if members.lists.len() > 1
            || has_only_bare_values
            || clashes_with_field(list, outer, members)
        {
            return path;
        }
        if self.layout.lists.contains_key(&*list.path) {
            return "";
        }

        // The next message may have another list with the same ids, or with the same member
        // `value`, and only the path tells them apart.
        let is_path_telling = !is_plain(path);
        let needs_path = match list.shape {
            ListShape::Signals(_) => is_path_telling,
            _ => objects(list.elements()).any(|object| {
                object.contains_key(VALUE_FIELD) || (is_path_telling && self.has_value(object))
            }),
        };
        if needs_path { path } else { "" }
    }

    /// Corrects the `proposed` prefix by earlier messages. A list that has once met another keeps
    /// its path until a restart, so that its columns stay the same while the other is absent.
    pub(super) fn lasting_prefix<'l>(
        &mut self,
        list: &'l JsonList<'j>,
        outer: &str,
        proposed: &'l str,
        members: &SortedMembers<'j>,
    ) -> &'l str {
        let path = self.unwrapped(&list.path);
        if path.is_empty() || is_plain(path) {
            return proposed;
        }

        let list_key = hash((self.rows.topic, outer, &list.path));
        let has_met_another = if proposed.is_empty() {
            self.observed.prefixed_lists.contains(list_key) || !self.claim_list_columns(list, outer)
        } else {
            members.lists.len() > 1
        };
        if !has_met_another {
            return proposed;
        }

        self.observed.prefixed_lists.insert(list_key, ());
        path
    }

    /// Claims the columns that a list of rows has without a prefix. Returns false, with advice to
    /// the user, if another list owns one of them.
    fn claim_list_columns(&mut self, list: &JsonList<'j>, outer: &str) -> bool {
        let ListShape::Rows = list.shape else { return true };
        for (name, value) in objects(list.elements()).flatten() {
            if value.is_array() || !self.is_measured(name) {
                continue;
            }

            let column = hash(("list", self.rows.topic, outer, name));
            if !self.claim_column(column, &list.path) {
                let renamed = names::join(&list.path, name);
                self.advise(&list.path, format_args!(
                    "writes `{renamed}`, since another list was the first since the start to have \
                     `{name}`: publish the lists together, or on topics of their own"
                ));
                return false;
            }
        }
        true
    }

    /// Gives a column to `path` if it has no owner yet. Returns whether `path` is its owner.
    fn claim_column(&mut self, column: u64, path: &str) -> bool {
        !self.observed.column_owners.differs_from_first(column, hash(path))
    }

    /// Returns a path without the beginning that the mapping leaves out of names.
    fn unwrapped<'p>(&self, path: &'p str) -> &'p str {
        for wrapper in &self.layout.unwrap {
            if let Some(rest) = path.strip_prefix(wrapper.as_str())
                && let Some(inner) = rest.strip_prefix('.')
            {
                return inner;
            }
        }
        path
    }
}

fn is_plain(path: &str) -> bool {
    path.split('.').all(|name| names::is_among(name, names::PLAIN_LIST))
}

/// Whether an element of a list of rows would take the column of a value beside the list.
fn clashes_with_field(list: &JsonList<'_>, outer: &str, members: &SortedMembers<'_>) -> bool {
    let ListShape::Rows = list.shape else { return false };
    let taken: HashSet<&str> = members.non_labels().map(|(name, _)| &**name).collect();
    if taken.is_empty() {
        return false;
    }

    objects(list.elements())
        .flat_map(Object::keys)
        .filter(|name| !names::is_among_any(name, &[names::BOOKKEEPING, names::TIME]))
        .any(|name| taken.contains(&*names::join(outer, name)))
}
