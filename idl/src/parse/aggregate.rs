//! What the parsers of structs and unions, the *aggregates*, have in common: the loop over a body,
//! and member ids. An id is what identifies a member of a mutable type on the wire.

use std::rc::Rc;

use md5::{Digest, Md5};

use super::annotate::{Annotations, AutoId};
use super::cursor::{ParseResult, Parser, Reported};
use super::source::Span;
use crate::cdr::parameter::MEMBER_ID_MASK;
use crate::descriptor::{Definition, Member};

/// The ids and names that the members of one type have taken so far, inherited ones included.
pub(super) struct MemberIds {
    auto_id: AutoId,
    /// The id of the next member, if ids are sequential and it has no `@id`.
    next: u32,
    taken: Vec<(u32, String)>,
}

impl MemberIds {
    /// Continues after `members`, or starts at `first_id` if there are none.
    pub fn after<'m>(
        members: impl IntoIterator<Item = &'m Member>,
        first_id: u32,
        auto_id: AutoId,
    ) -> Self {
        let taken: Vec<_> =
            members.into_iter().map(|member| (member.id, member.name.clone())).collect();
        let next = taken.last().map_or(first_id, |(id, _)| id + 1);
        Self { auto_id, next, taken }
    }

    pub fn has_name(&self, name: &str) -> bool {
        self.taken.iter().any(|(_, taken)| taken == name)
    }

    pub fn add(&mut self, id: u32, name: &str) {
        self.next = id.wrapping_add(1) & MEMBER_ID_MASK;
        self.taken.push((id, name.to_owned()));
    }
}

impl Parser<'_> {
    /// Parses the items of a struct or a union and its closing brace. After an error it continues
    /// with the next item.
    pub fn aggregate_body(
        &mut self,
        keyword: &str,
        name: &str,
        span: Span,
        mut parse_item: impl FnMut(&mut Self) -> ParseResult<()>,
    ) -> ParseResult<()> {
        while !self.is_punct("}") {
            if self.at_end() {
                let help = Some(format!("add `}};` where the {keyword} ends"));
                return self.fail(span, format!("{keyword} `{name}` is not closed"), help);
            }
            if self.problems.is_full() {
                return Err(Reported);
            }

            let before = self.position;
            if !self.eat(";") && self.inside_type(name, &mut parse_item).is_err() {
                self.recover();
            }

            // The loop must move on even if nothing could be parsed or skipped.
            if self.position == before {
                self.advance();
            }
        }
        self.advance();
        Ok(())
    }

    pub fn document(&mut self, name: &str, doc: Option<Rc<str>>) {
        if let Some(doc) = doc {
            self.parsed.docs.insert(name.to_owned(), doc.trim().to_owned());
        }
    }

    /// Records where a member of the type `owner` is defined, and its documentation.
    pub fn note_member(&mut self, owner: &str, name: &str, span: Span, doc: Option<Rc<str>>) {
        let full_name = format!("{owner}::{name}");
        self.document(&full_name, doc);
        self.definition_spans.insert(full_name, span);
    }

    /// Chooses a member's id by `@id`, `@hashid` or the type's rule, and checks that it is free.
    pub(super) fn member_id(
        &mut self,
        name: &str,
        span: Span,
        annotations: &Annotations,
        ids: &MemberIds,
    ) -> ParseResult<u32> {
        let id = match (annotations.id, annotations.hash_id.as_deref()) {
            (Some((id, _)), _) => id,
            (None, Some("")) => hash_id(name),
            (None, Some(text)) => hash_id(text),
            (None, None) if ids.auto_id == AutoId::Hash => hash_id(name),
            (None, None) => ids.next,
        };

        if let Some((_, other)) = ids.taken.iter().find(|(taken, _)| *taken == id) {
            let span = annotations.id.map_or(span, |(_, id_span)| id_span);
            let help = Some("give one of them another `@id`".to_owned());
            let message = format!("member id {id} of `{name}` is that of `{other}` too");
            return self.fail(span, message, help);
        }
        Ok(id)
    }

    /// Adds a finished struct or union to the result.
    pub fn add_aggregate(
        &mut self,
        full_name: &str,
        definition: Definition,
        annotations: &Annotations,
        doc: Option<Rc<str>>,
    ) {
        if annotations.nested {
            self.parsed.nested.insert(full_name.to_owned());
        }

        // These enter other vendors' type hashes, but the definition does not keep them.
        let has_hashed_ids = annotations.auto_id == Some(AutoId::Hash);
        if annotations.nested || has_hashed_ids || self.type_is_inexact || self.saw_default_nested {
            self.parsed.inexact.insert(full_name.to_owned());
        }

        self.document(full_name, doc);
        self.parsed.types.insert(full_name.to_owned(), definition);
    }
}

/// A member id from a name (XTypes 1.3, 7.3.1.2.1.1): the first 4 bytes of its MD5, little endian,
/// without the 4 highest bits.
fn hash_id(name: &str) -> u32 {
    let digest: [u8; 16] = Md5::digest(name.as_bytes()).into();
    u32::from_le_bytes([digest[0], digest[1], digest[2], digest[3]]) & MEMBER_ID_MASK
}
