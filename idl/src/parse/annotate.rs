//! Parses the annotations before a declaration (IDL 4.2, 8; DDS-XTypes 1.3, 7.3.1.2).
//!
//! They are collected in [`Annotations`], from which each kind of declaration takes those that
//! apply to it. Unknown ones are accepted and ignored, as the standard wants; those that would
//! change bytes in a way not supported here are refused.

use super::Constant;
use super::cursor::{ParseResult, Parser};
use super::lexer::TokenKind;
use super::source::Span;
use crate::cdr::parameter::MEMBER_ID_MASK;
use crate::descriptor::Extensibility;

/// Whether ids follow the order or the names of members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum AutoId {
    #[default]
    Sequential,
    Hash,
}

/// The annotations that precede a declaration. The spans are for errors that show only later, such
/// as an id that is taken.
#[derive(Clone, Debug, Default)]
pub(crate) struct Annotations {
    pub key: bool,
    pub id: Option<(u32, Span)>,
    /// `@hashid`, with its text or empty for the member's name.
    pub hash_id: Option<String>,
    pub optional: Option<Span>,
    pub must_understand: bool,
    pub default: Option<(Constant, Span)>,
    pub default_literal: bool,
    pub unit: Option<String>,
    pub extensibility: Option<Extensibility>,
    pub nested: bool,
    pub auto_id: Option<AutoId>,
    pub bit_bound: Option<(u16, Span)>,
    pub value: Option<(i128, Span)>,
    pub position: Option<(u16, Span)>,
}

impl Parser<'_> {
    /// Reads all annotations here.
    pub fn annotations(&mut self) -> ParseResult<Annotations> {
        self.more_annotations(Annotations::default())
    }

    /// Adds the annotations here to those read before.
    pub fn more_annotations(&mut self, mut out: Annotations) -> ParseResult<Annotations> {
        while self.is_punct("@") {
            let start = self.span();
            self.advance();
            if matches!(self.peek(), TokenKind::Ident(word) if &**word == "annotation") {
                // This defines a custom annotation, which has no effect here and is skipped.
                self.recover();
                continue;
            }
            let name = self.annotation_name()?;
            self.annotation(&name, start, &mut out)?;
        }
        Ok(out)
    }

    /// Takes the name after `@`, and returns its last part. It may be a keyword, as `default` is.
    fn annotation_name(&mut self) -> ParseResult<String> {
        let TokenKind::Ident(mut name) = self.peek().clone() else {
            return self.fail(self.span(), "expected the name of an annotation", None);
        };
        self.advance();

        // In `@key ::far::Type` the space shows that `::` no longer belongs to the annotation.
        while self.is_punct("::") && self.last_span().after() == self.span().before() {
            self.advance();
            if let TokenKind::Ident(part) = self.peek().clone() {
                name = part;
                self.advance();
            }
        }
        Ok(name.to_string())
    }

    /// Parses the arguments of one annotation into `out`. `start` is the span of its `@`.
    fn annotation(&mut self, name: &str, start: Span, out: &mut Annotations) -> ParseResult<()> {
        match name {
            "key" | "Key" => out.key = self.flag_argument()?,
            "optional" | "Optional" => {
                let span = self.span_since(start);
                out.optional = self.flag_argument()?.then_some(span);
            }
            "must_understand" | "must_Understand" => out.must_understand = self.flag_argument()?,
            "nested" | "Nested" => out.nested = self.flag_argument()?,
            "topic" => self.skip_arguments(),
            // These change a type's hash, which is compared when endpoints are matched.
            "default_nested" => {
                self.saw_default_nested = true;
                self.skip_arguments();
            }
            "external" | "External" | "shared" | "Shared" | "try_construct" => {
                self.type_is_inexact = true;
                self.skip_arguments();
            }
            "default_literal" => {
                self.skip_arguments();
                out.default_literal = true;
            }
            "id" | "ID" => out.id = Some(self.id_argument(start)?),
            "hashid" => out.hash_id = Some(self.hash_id_argument(start)?),
            "default" => out.default = Some(self.argument("default", start)?),
            "unit" => match self.argument("unit", start)? {
                (Constant::Text(text), _) => out.unit = Some(text),
                (_, span) => return self.fail(span, "`@unit` takes a string", None),
            },
            _ if let Some(extensibility) = extensibility_shorthand(name) => {
                self.skip_arguments();
                out.extensibility = Some(extensibility);
            }
            "extensibility" | "Extensibility" => {
                out.extensibility = Some(self.extensibility_argument()?);
            }
            "autoid" => out.auto_id = Some(self.auto_id_argument()?),
            "bit_bound" => match self.number_argument("bit_bound", start)? {
                (bits @ 1..=64, span) => out.bit_bound = Some((bits as u16, span)),
                (_, span) => return self.fail(span, "a bit bound must be between 1 and 64", None),
            },
            "value" => out.value = Some(self.number_argument("value", start)?),
            "position" => match self.number_argument("position", start)? {
                (position @ 0..=63, span) => out.position = Some((position as u16, span)),
                (_, span) => {
                    return self.fail(span, "a bit position must be between 0 and 63", None);
                }
            },
            "non_serialized" => {
                let span = self.span_since(start);
                let help = Some("remove the member, or the annotation".to_owned());
                return self.fail(span, "`@non_serialized` is not supported", help);
            }
            _ => self.skip_arguments(),
        }
        Ok(())
    }

    fn id_argument(&mut self, start: Span) -> ParseResult<(u32, Span)> {
        let (value, span) = self.number_argument("id", start)?;
        match u32::try_from(value) {
            Ok(id) if id <= MEMBER_ID_MASK => Ok((id, span)),
            _ => self.fail(span, "a member id must fit in 28 bits", None),
        }
    }

    fn hash_id_argument(&mut self, start: Span) -> ParseResult<String> {
        if !self.is_punct("(") {
            return Ok(String::new());
        }
        match self.argument("hashid", start)? {
            (Constant::Text(text), _) => Ok(text),
            _ => self.fail(start, "`@hashid` takes a string", None),
        }
    }

    fn auto_id_argument(&mut self) -> ParseResult<AutoId> {
        if !self.is_punct("(") {
            return Ok(AutoId::Hash);
        }
        let (word, _) = self.word_argument("autoid")?;
        Ok(if word == "HASH" { AutoId::Hash } else { AutoId::Sequential })
    }

    fn extensibility_argument(&mut self) -> ParseResult<Extensibility> {
        let (word, span) = self.word_argument("extensibility")?;
        match &*word.to_ascii_uppercase() {
            "FINAL" | "FINAL_EXTENSIBILITY" => Ok(Extensibility::Final),
            "APPENDABLE" | "EXTENSIBLE" | "EXTENSIBLE_EXTENSIBILITY" => {
                Ok(Extensibility::Appendable)
            }
            "MUTABLE" | "MUTABLE_EXTENSIBILITY" => Ok(Extensibility::Mutable),
            _ => {
                let help = Some("write FINAL, APPENDABLE or MUTABLE".to_owned());
                self.fail(span, format!("unknown extensibility `{word}`"), help)
            }
        }
    }
}

fn extensibility_shorthand(annotation: &str) -> Option<Extensibility> {
    match annotation {
        "final" | "Final" => Some(Extensibility::Final),
        "appendable" | "Appendable" => Some(Extensibility::Appendable),
        "mutable" | "Mutable" => Some(Extensibility::Mutable),
        _ => None,
    }
}
