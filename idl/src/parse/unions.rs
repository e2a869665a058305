//! Parses unions: `union Reading switch (long) { case 1: case 2: double x; default: string s; }`.
//!
//! The *discriminator* is the value after `switch`, and a *label* is a value of it that chooses a
//! case. Labels are kept as numbers, whatever the discriminator's type.

use std::rc::Rc;

use super::Constant;
use super::aggregate::MemberIds;
use super::annotate::{Annotations, AutoId};
use super::cursor::{ParseResult, Parser};
use super::lexer::TokenKind;
use super::scope::Symbol;
use crate::descriptor::{Case, Definition, Extensibility, Member, Primitive, TypeRef};

struct CaseLabels {
    labels: Vec<i64>,
    is_default: bool,
}

/// The id of a union's first member, unless it has an `@id`. Under a parameter list id 0 is the
/// discriminator's. Elsewhere ids do not go over the wire, and types are compared with those of
/// Cyclone DDS, which counts from 0.
pub(crate) fn first_case_id(extensibility: Extensibility) -> u32 {
    u32::from(extensibility == Extensibility::Mutable)
}

impl Parser<'_> {
    /// Parses a union after its keyword. Returns its scoped name.
    pub fn union(&mut self, annotations: Annotations, doc: Option<Rc<str>>) -> ParseResult<String> {
        let (name, span) = self.type_name("the union's name")?;
        if self.is_punct(";") {
            return self.define(&name, span, Symbol::Forward(span));
        }

        if !self.eat_word("switch") {
            return self.fail_expected("`switch`");
        }
        self.expect("(")?;
        let discriminator_is_key = self.annotations()?.key;
        self.type_is_inexact = false;
        let type_start = self.span();
        let discriminator = self.inside_type(&name, Self::type_spec)?;
        if !self.is_discriminator(&discriminator) {
            let help = Some("use an integer, boolean, char, octet or an enum".to_owned());
            let type_span = self.span_since(type_start);
            return self.fail(type_span, "this type cannot be a union discriminator", help);
        }
        self.expect(")")?;

        self.expect("{")?;
        let full_name = self.declare(&name, span)?;
        let extensibility = annotations.extensibility.unwrap_or(Extensibility::Final);
        let first_id = first_case_id(extensibility);
        let mut cases = Vec::new();
        self.aggregate_body("union", &name, span, |parser| {
            parser.case(&full_name, &discriminator, first_id, &mut cases)
        })?;
        if cases.is_empty() {
            return self.fail(span, format!("union `{name}` has no case"), None);
        }

        let definition =
            Definition::Union { extensibility, discriminator, discriminator_is_key, cases };
        self.add_aggregate(&full_name, definition, &annotations, doc);
        Ok(full_name)
    }

    /// Parses one case, from its labels to its `;`, and appends it to `cases`.
    fn case(
        &mut self,
        owner: &str,
        discriminator: &TypeRef,
        first_id: u32,
        cases: &mut Vec<Case>,
    ) -> ParseResult<()> {
        // Annotations may stand both before and after the labels.
        let doc = self.doc();
        let annotations = self.annotations()?;
        let CaseLabels { labels, is_default } = self.case_labels(discriminator, cases)?;
        let annotations = self.more_annotations(annotations)?;
        let ty = self.annotated_type(annotations.clone(), None)?;
        let (name, span, ty) = self.declarator("the member's name", ty)?;

        let earlier = cases.iter().map(|case| &case.member);
        let ids = MemberIds::after(earlier, first_id, AutoId::Sequential);
        if ids.has_name(&name) {
            let message = format!("`{owner}` already has a member `{name}`");
            return self.fail(span, message, Some("rename one of them".into()));
        }
        let id = self.member_id(&name, span, &annotations, &ids)?;

        let default = self.default_json(&annotations, &ty)?;
        self.note_member(owner, &name, span, doc);
        let member = Member {
            name,
            id,
            ty,
            key: false,
            optional: false,
            must_understand: annotations.must_understand,
            default,
            unit: annotations.unit,
        };
        cases.push(Case { labels, is_default, member });
        self.expect_semicolon();
        Ok(())
    }

    /// Parses `case 1: case 2: default:`, none of which the `earlier` cases may have.
    fn case_labels(
        &mut self,
        discriminator: &TypeRef,
        earlier: &[Case],
    ) -> ParseResult<CaseLabels> {
        let mut labels = Vec::new();
        let mut is_default = false;
        loop {
            let start = self.span();
            if self.eat_word("default") {
                if is_default || earlier.iter().any(|case| case.is_default) {
                    return self.fail(start, "a union has one `default`", None);
                }
                is_default = true;
            } else if self.eat_word("case") {
                let label = self.label(discriminator)?;
                if labels.contains(&label)
                    || earlier.iter().any(|case| case.labels.contains(&label))
                {
                    return self.fail(self.span_since(start), "duplicate case label", None);
                }
                labels.push(label);
            } else {
                break;
            }
            self.expect(":")?;
        }

        if labels.is_empty() && !is_default {
            return self.fail_expected("`case` or `default`");
        }
        Ok(CaseLabels { labels, is_default })
    }

    fn is_discriminator(&self, ty: &TypeRef) -> bool {
        match ty {
            TypeRef::Primitive(primitive) => !matches!(primitive, Primitive::F32 | Primitive::F64),
            TypeRef::Named(name) => {
                matches!(self.definition_of(name), Some(Definition::Enum { .. }))
            }
            _ => false,
        }
    }

    fn label(&mut self, discriminator: &TypeRef) -> ParseResult<i64> {
        let start = self.span();
        // Literals of the discriminator's enumeration need no scope, wherever it is defined.
        if let TokenKind::Ident(word) = self.peek()
            && let TypeRef::Named(enumeration) = discriminator
            && let Some(value) = self.literal_number(enumeration, word)
            && *self.peek_at(1) == TokenKind::Punct(":")
        {
            self.advance();
            return Ok(i64::from(value));
        }

        let value = self.expression()?;
        let span = self.span_since(start);
        let value = self.convert(value, discriminator, span)?;
        let number = match value {
            Constant::Int(v) => i64::try_from(v).ok(),
            Constant::Bool(v) => Some(i64::from(v)),
            Constant::Char(c) => Some(i64::from(u32::from(c))),
            Constant::Literal { value, .. } => Some(i64::from(value)),
            _ => None,
        };
        match number {
            Some(number) => Ok(number),
            None => self.fail(span, "labels above 9223372036854775807 are not supported", None),
        }
    }
}
