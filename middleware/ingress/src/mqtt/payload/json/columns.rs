//! Keeps two members of a topic out of one column, where names leave out a part of their paths.

use super::flatten::Members;
use super::shape::{is_plain, objects};
use super::{JsonReader, List, names};
use crate::mqtt::mapping::ListShape;
use crate::mqtt::payload::collisions::hash;

impl<'j> JsonReader<'j, '_, '_> {
    /// The path without its wrapper, unless another member has got that name first.
    pub(super) fn short_name<'p>(&mut self, prefix: &str, path: &'p str) -> &'p str {
        if self.layout.unwrap.is_empty() {
            return path;
        }
        let short = self.unwrapped(path);
        let column = hash(("member", self.rows.topic, prefix, short));
        if !self.observed.owners.differs(column, hash(path)) {
            return short;
        }
        self.advise(path, format_args!(
            "and another member both unwrap to `{short}`, which goes to the first after each start: take \
             one of them out of `unwrap` in --mapping"
        ));
        path
    }

    /// The prefix of a list's fields. `proposed` is the one that this message alone would need.
    pub(super) fn lasting_prefix<'l>(
        &mut self,
        list: &'l List<'j>,
        outer: &str,
        proposed: &'l str,
        members: &Members<'j>,
    ) -> &'l str {
        let path = self.unwrapped(&list.path);
        if path.is_empty() || is_plain(path) {
            return proposed;
        }
        let key = hash((self.rows.topic, outer, &list.path));
        let needs_path = if proposed.is_empty() {
            self.observed.prefixed_lists.get(key).is_some() || self.meets_another_list(list, outer)
        } else {
            members.lists.len() > 1
        };
        if !needs_path {
            return proposed;
        }
        self.observed.prefixed_lists.insert(key, ());
        path
    }

    /// Whether another list has written one of the columns that this one would have without its path.
    fn meets_another_list(&mut self, list: &List<'j>, outer: &str) -> bool {
        let ListShape::Rows = list.shape else { return false };
        for object in objects(list.elements()) {
            for (name, value) in object {
                if value.is_array() || !self.is_measured(name) {
                    continue;
                }
                let column = hash(("list", self.rows.topic, outer, name));
                if self.observed.owners.differs(column, hash(&list.path)) {
                    let renamed = names::join(&list.path, name);
                    self.advise(&list.path, format_args!(
                        "writes `{renamed}`, since another list was the first since the start to have \
                         `{name}`: publish the lists together, or on topics of their own"
                    ));
                    return true;
                }
            }
        }
        false
    }
}
