//! Parses structs: `struct Pump : Machine { @key long id; double x, y[3]; }`.
//!
//! A derived struct lists only its own members. It takes over the extensibility of its base, and
//! its member ids go on where those of the base end.

use std::rc::Rc;

use super::aggregate::MemberIds;
use super::annotate::Annotations;
use super::cursor::{MAX_NESTING, ParseResult, Parser};
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::{Definition, Extensibility, Member};
use crate::fixed::FixedType;

struct BaseStruct {
    name: String,
    extensibility: Extensibility,
    /// The members of the base's own bases come first.
    members: Vec<Member>,
}

impl Parser<'_> {
    /// Parses a struct after its keyword, or a value type, which RTI Connext treats as one. Returns
    /// its scoped name.
    pub fn structure(
        &mut self,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<String> {
        let (name, span) = self.type_name("the struct's name")?;
        if self.is_punct(";") {
            return self.define(&name, span, Symbol::Forward(span));
        }

        // The name is declared before the body, which may use it. Recursion is reported at the end.
        let full_name = self.declare(&name, span)?;
        self.type_is_inexact = false;
        let base = self.base_clause(&full_name, span, annotations.extensibility)?;

        self.expect("{")?;
        let inherited = base.iter().flat_map(|base| &base.members);
        let mut ids = MemberIds::after(inherited, 0, annotations.auto_id.unwrap_or_default());
        let mut members = Vec::new();
        self.aggregate_body("struct", &name, span, |parser| {
            parser.member_declaration(&full_name, &mut ids, &mut members)
        })?;

        let extensibility = match &base {
            Some(base) => base.extensibility,
            None => annotations.extensibility.unwrap_or(Extensibility::Final),
        };
        let base = base.map(|base| base.name);
        let definition = Definition::Struct { extensibility, base, members };
        self.add_aggregate(&full_name, definition, &annotations, doc);
        Ok(full_name)
    }

    /// Parses `: Base`, if it is there. The arguments describe the derived struct.
    fn base_clause(
        &mut self,
        derived: &str,
        derived_span: Span,
        annotated: Option<Extensibility>,
    ) -> ParseResult<Option<BaseStruct>> {
        if !self.eat(":") {
            return Ok(None);
        }

        let (written, span) = self.scoped_name("the base struct")?;
        self.type_is_inexact = matches!(self.lookup(&written), Some((_, Symbol::Typedef(_))));
        let Some(name) = self.lookup_type(&written) else {
            let help = self.suggest_type(&written);
            return self.fail(span, format!("unknown base `{written}`"), help);
        };
        let Some(base) = self.base_struct(&name) else {
            let help = Some("a struct inherits from a struct defined before".to_owned());
            return self.fail(span, format!("`{name}` cannot be inherited from"), help);
        };

        if annotated.is_some_and(|extensibility| extensibility != base.extensibility) {
            let help = Some("annotate both the same".to_owned());
            let message = format!("the extensibility of `{derived}` differs from its base's");
            return self.fail(derived_span, message, help);
        }
        Ok(Some(base))
    }

    /// `None` unless the type and all its bases are defined structs, in a chain of limited length.
    fn base_struct(&self, name: &str) -> Option<BaseStruct> {
        // A `fixed` is only stored as a struct.
        if FixedType::named(name).is_some() {
            return None;
        }
        let Definition::Struct { extensibility, .. } = self.definition_of(name)? else {
            return None;
        };

        let mut chain = Vec::new();
        let mut next = Some(name);
        while let Some(ancestor) = next {
            let Definition::Struct { base, members, .. } = self.definition_of(ancestor)? else {
                return None;
            };
            chain.push(members);
            if chain.len() > MAX_NESTING {
                return None;
            }
            next = base.as_deref();
        }
        let members = chain.into_iter().rev().flatten().cloned().collect();
        Some(BaseStruct { name: name.to_owned(), extensibility: *extensibility, members })
    }

    /// Parses one declaration with its `;`. It may declare several members, as `double x, y;` does.
    fn member_declaration(
        &mut self,
        owner: &str,
        ids: &mut MemberIds,
        members: &mut Vec<Member>,
    ) -> ParseResult<()> {
        let doc = self.doc();
        let mut annotations = self.annotations()?;
        if self.is_visibility() {
            self.advance();
            annotations = self.more_annotations(annotations)?;
        }
        let ty = self.annotated_type(annotations.clone(), None)?;
        if annotations.key
            && let Some(optional_span) = annotations.optional
        {
            let help = Some("a key member is always present: remove one of the two".to_owned());
            return self.fail(optional_span, "a key member cannot be optional", help);
        }

        let first_new = members.len();
        loop {
            let (name, span, ty) = self.declarator("the member's name", ty.clone())?;
            if ids.has_name(&name) {
                let help = Some("rename one of them".to_owned());
                let message = format!("`{owner}` already has a member `{name}`");
                self.problems.add(span, message, help);
            }
            let id = self.member_id(&name, span, &annotations, ids)?;
            ids.add(id, &name);

            let default = self.default_json(&annotations, &ty)?;
            self.note_member(owner, &name, span, doc.clone());
            members.push(Member {
                name,
                id,
                ty,
                key: annotations.key,
                optional: annotations.optional.is_some(),
                must_understand: annotations.must_understand,
                default,
                unit: annotations.unit.clone(),
            });
            if !self.eat(",") {
                break;
            }
        }
        self.expect_semicolon();

        // Older IDL of RTI marks keys with `//@key` after the declaration.
        if self.follows_key_comment() && annotations.optional.is_none() {
            for member in &mut members[first_new..] {
                member.key = true;
            }
        }
        Ok(())
    }

    /// A value type's members begin with `public` or `private`, but a type may have that name too.
    fn is_visibility(&self) -> bool {
        ["public", "private"].iter().any(|word| self.is_word(word) && self.lookup(word).is_none())
    }
}
