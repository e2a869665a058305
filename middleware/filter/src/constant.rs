//! Converts literals and parameters to the type of the field that they are compared with.
//!
//! The checker describes each place for a value as an [`ExpectedValue`]. A literal is converted at
//! once, and a parameter each time that it is set.

use tidewire_idl::cdr::{FieldStep, FieldType};
use tidewire_idl::nearest;

use crate::ast::{Term, TermKind};
use crate::error::Problem;
use crate::lex::{Letter, unescape};
use crate::like::Pattern;
use crate::parse;

/// How many enumerators an error lists.
const MAX_LISTED_ENUMERATORS: usize = 12;

/// A value that is ready for comparisons. An enumerator is its number, and a character is a text.
#[derive(Clone, Debug)]
pub(crate) enum Constant {
    Bool(bool),
    Integer(i128),
    Float(f64),
    Text(String),
    Pattern(Pattern),
}

/// What a value is compared with.
#[derive(Clone, Debug)]
pub(crate) struct ExpectedValue {
    /// The field as it is written, for errors.
    pub field: String,
    pub ty: FieldType,
    /// Whether the value is the pattern of LIKE.
    pub is_pattern: bool,
}

impl ExpectedValue {
    pub fn convert_literal(&self, term: &Term) -> Result<Constant, Problem> {
        if self.is_pattern {
            return match &term.kind {
                TermKind::Text(text) => Ok(Constant::Pattern(Pattern::new(&letters(text)))),
                _ => Err(self.mismatch(term, "LIKE needs a string pattern: LIKE 'a%'")),
            };
        }

        match (&self.ty, &term.kind) {
            (FieldType::Bool, TermKind::Bool(value)) => Ok(Constant::Bool(*value)),
            (FieldType::Bool, _) => Err(self.mismatch(term, "write TRUE or FALSE")),
            (FieldType::F32, TermKind::Float(value)) => {
                // Round to the field's precision, so that `x = 0.1` can be true.
                Ok(Constant::Float(f64::from(*value as f32)))
            }
            (FieldType::I64 | FieldType::U64 | FieldType::F64, TermKind::Float(value)) => {
                Ok(Constant::Float(*value))
            }
            (
                FieldType::I64 | FieldType::U64 | FieldType::F32 | FieldType::F64,
                TermKind::Integer(value),
            ) => Ok(Constant::Integer(*value)),
            (FieldType::Text, TermKind::Text(text)) => Ok(Constant::Text(unescaped(text))),
            (FieldType::Char, TermKind::Text(text)) => match letters(text).as_slice() {
                [one] => Ok(Constant::Text(one.char.to_string())),
                _ => Err(self.mismatch(term, "write one character: 'x'")),
            },
            (FieldType::Enum { .. }, TermKind::Integer(value)) => Ok(Constant::Integer(*value)),
            (FieldType::Enum { name, literals }, kind) => {
                let Some((scope, literal)) = as_enumerator(kind) else {
                    return Err(self.mismatch(term, "name one of its enumerators"));
                };
                check_scope(term, name, scope, &literal)?;
                find_enumerator(term, name, literals, &literal)
            }
            (FieldType::Text | FieldType::Char, _) => {
                Err(self.mismatch(term, "strings need single quotes: 'text'"))
            }
            _ => Err(self.mismatch(term, "write a number without quotes")),
        }
    }

    /// Converts a parameter. A string may omit its quotes.
    pub fn convert_parameter(&self, text: &str) -> Result<Constant, Problem> {
        let expects_string = self.is_pattern || is_text(&self.ty);
        let is_quoted = text.trim_start().starts_with(['\'', '`']);
        if expects_string && !is_quoted {
            return self.convert_unquoted(text);
        }
        self.convert_literal(&parse::value(text)?)
    }

    /// A string without quotes has no escapes, so each character stands for itself or is a
    /// wildcard.
    fn convert_unquoted(&self, text: &str) -> Result<Constant, Problem> {
        if self.is_pattern {
            let letters: Vec<Letter> =
                text.chars().map(|char| Letter { char, escaped: false }).collect();
            return Ok(Constant::Pattern(Pattern::new(&letters)));
        }
        if matches!(self.ty, FieldType::Char) && text.chars().count() != 1 {
            let problem = Problem::new(0..text.len(), format!("`{}` is one character", self.field));
            return Err(problem.help("give one character: x"));
        }
        Ok(Constant::Text(text.to_owned()))
    }

    fn mismatch(&self, term: &Term, help: &str) -> Problem {
        let Self { field, ty, .. } = self;
        let found = match &term.kind {
            TermKind::Integer(_) => "an integer",
            TermKind::Float(_) => "a floating point number",
            TermKind::Text(_) => "a string",
            TermKind::Bool(_) => "a boolean",
            TermKind::Scoped(_) => "an enumerator",
            TermKind::Path(_) => "a name",
            TermKind::Parameter(_) => "a parameter",
        };
        let message = format!("`{field}` is {}, this is {found}", describe(ty));
        Problem::new(term.span.clone(), message).help(help)
    }
}

/// Names a type in an error, with its article.
pub(crate) fn describe(ty: &FieldType) -> String {
    match ty {
        FieldType::Bool => "a boolean".into(),
        FieldType::I64 | FieldType::U64 => "an integer".into(),
        FieldType::F32 | FieldType::F64 => "a floating point number".into(),
        FieldType::Char => "a character".into(),
        FieldType::Text => "a string".into(),
        FieldType::Enum { name, .. } => format!("an enumeration `{name}`"),
    }
}

pub(crate) fn is_text(ty: &FieldType) -> bool {
    matches!(ty, FieldType::Text | FieldType::Char)
}

/// The scope and the name in `'RUNNING'`, `RUNNING` or `State::RUNNING`.
fn as_enumerator(kind: &TermKind) -> Option<(&[String], String)> {
    match kind {
        TermKind::Text(text) => Some((&[], unescaped(text))),
        TermKind::Path(path) => match path.as_slice() {
            [(FieldStep::Member(name), _)] => Some((&[], name.clone())),
            _ => None,
        },
        TermKind::Scoped(names) => {
            let (name, scope) = names.split_last()?;
            Some((scope, name.clone()))
        }
        _ => None,
    }
}

/// Checks that the scope before an enumerator, if there is one, fits the enumeration `ty`.
fn check_scope(term: &Term, ty: &str, scope: &[String], literal: &str) -> Result<(), Problem> {
    if scope.is_empty() {
        return Ok(());
    }

    // IDL puts enumerators into the scope around their enumeration; C++ and Rust into itself. The
    // leading `::` makes only whole names match.
    let written = format!("::{}", scope.join("::"));
    let enumeration = format!("::{ty}");
    let module = enumeration.rsplit_once("::").map_or("", |(module, _)| module);
    if enumeration.ends_with(&written) || module.ends_with(&written) {
        return Ok(());
    }

    let message = format!("`{}` is not the enumeration `{ty}`", scope.join("::"));
    let help = format!("write `{ty}::{literal}`, or `{literal}` alone");
    Err(Problem::new(term.span.clone(), message).help(help))
}

/// The number of the enumerator `literal`, among the `literals` of the enumeration `ty`.
fn find_enumerator(
    term: &Term,
    ty: &str,
    literals: &[(String, i32)],
    literal: &str,
) -> Result<Constant, Problem> {
    if let Some((_, value)) = literals.iter().find(|(name, _)| name == literal) {
        return Ok(Constant::Integer(i128::from(*value)));
    }

    let names = literals.iter().map(|(name, _)| name.as_str());
    let help = match nearest(literal, names.clone()) {
        Some(near) => format!("did you mean `{near}`?"),
        None => {
            let more = if literals.len() > MAX_LISTED_ENUMERATORS { ", …" } else { "" };
            let shown: Vec<_> =
                names.take(MAX_LISTED_ENUMERATORS).map(|name| format!("`{name}`")).collect();
            format!("it has {}{more}", shown.join(", "))
        }
    };
    Err(Problem::new(term.span.clone(), format!("`{ty}` has no enumerator `{literal}`")).help(help))
}

/// Resolves the escapes of a string, which the lexer has already validated.
fn letters(text: &str) -> Vec<Letter> {
    unescape(text).unwrap_or_default()
}

fn unescaped(text: &str) -> String {
    letters(text).into_iter().map(|letter| letter.char).collect()
}
