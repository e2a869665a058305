//! Translates the patterns of `LIKE … ESCAPE` and `SIMILAR TO` into those that DataFusion executes.
//! That happens in the syntax tree, so a pattern has to be a constant.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Value, ValueWithSpan};

use super::nodes::literal;
use super::refusal::{Checked, refuse};
use crate::error::QueryError;

const BACKSLASH: char = '\\';

/// Rewrites a pattern of `LIKE` for the backslash, the only escape character that DataFusion
/// executes.
pub(super) fn escape_with_backslash(
    pattern: &mut Expr,
    escape_clause: &mut Option<ValueWithSpan>,
) -> Checked {
    let escape = escape_character(escape_clause.as_ref())?;
    // A statement with parameters is planned only for its columns, and is read again once they are
    // bound.
    if escape == Some(BACKSLASH) || has_parameter(pattern) {
        return Ok(());
    }
    let Some(text) = constant_text(pattern) else {
        return refuse("ESCAPE with a pattern that is no constant", "escape with a backslash");
    };

    let mut rewritten = String::new();
    for character in characters(&text, escape)? {
        match character {
            PatternCharacter::Escaped(plain @ ('%' | '_' | BACKSLASH))
            | PatternCharacter::Bare(plain @ BACKSLASH) => rewritten.extend([BACKSLASH, plain]),
            PatternCharacter::Escaped(other) | PatternCharacter::Bare(other) => {
                rewritten.push(other)
            }
        }
    }
    *pattern = Expr::value(Value::SingleQuotedString(rewritten));
    *escape_clause = None;
    Ok(())
}

/// The regular expression of a pattern of `SIMILAR TO`. DataFusion would take the pattern itself
/// for one, in which `%` is no wildcard and a part of the text is enough for a match.
pub(super) fn similar_to_regex(
    pattern: &Expr,
    escape_clause: Option<&ValueWithSpan>,
) -> Checked<Expr> {
    if has_parameter(pattern) {
        return Ok(pattern.clone());
    }
    let Some(text) = constant_text(pattern) else {
        return refuse("SIMILAR TO with a pattern that is no constant", "write text ~ regex");
    };

    // The pattern must match the whole text, and with `(?s)` its wildcards match line breaks too.
    let mut regex = String::from("(?s)^(?:");
    // Within a class such as `[a-z_]`, wildcards are plain characters.
    let mut is_in_class = false;
    for character in characters(&text, escape_character(escape_clause)?)? {
        match character {
            PatternCharacter::Escaped(plain) | PatternCharacter::Bare(plain @ BACKSLASH) => {
                regex.extend([BACKSLASH, plain])
            }
            PatternCharacter::Bare('%') if !is_in_class => regex.push_str(".*"),
            PatternCharacter::Bare('_') if !is_in_class => regex.push('.'),
            PatternCharacter::Bare(plain @ ('.' | '^' | '$')) if !is_in_class => {
                regex.extend([BACKSLASH, plain])
            }
            PatternCharacter::Bare(other) => {
                is_in_class = other == '[' || (is_in_class && other != ']');
                regex.push(other);
            }
        }
    }
    regex.push_str(")$");
    Ok(Expr::value(Value::SingleQuotedString(regex)))
}

enum PatternCharacter {
    Bare(char),
    Escaped(char),
}

/// Splits a pattern into its characters, and notes which of them followed the escape character.
fn characters(pattern: &str, escape: Option<char>) -> Checked<Vec<PatternCharacter>> {
    let mut parsed = Vec::new();
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        if Some(character) != escape {
            parsed.push(PatternCharacter::Bare(character));
            continue;
        }
        let Some(escaped) = rest.next() else {
            return Err(QueryError::Plan(format!(
                "a pattern ends with its escape character\n  hint: write {character}{character} for the character itself"
            )));
        };
        parsed.push(PatternCharacter::Escaped(escaped));
    }
    Ok(parsed)
}

/// Without the clause, the escape character is the backslash, and after `ESCAPE ''` there is none.
fn escape_character(clause: Option<&ValueWithSpan>) -> Checked<Option<char>> {
    let Some(clause) = clause else { return Ok(Some(BACKSLASH)) };
    if let Value::SingleQuotedString(text) = &clause.value
        && text.chars().count() <= 1
    {
        return Ok(text.chars().next());
    }
    refuse("ESCAPE with anything but one character", "write ESCAPE '!'")
}

fn has_parameter(pattern: &Expr) -> bool {
    if let Expr::BinaryOp { left, op: _, right } = pattern {
        return has_parameter(left) || has_parameter(right);
    }
    if let Expr::Nested(inner) = pattern {
        return has_parameter(inner);
    }
    matches!(literal(pattern), Some(Value::Placeholder(_)))
}

/// The text of a string, or of several that `||` joins, as SQLAlchemy writes them.
fn constant_text(pattern: &Expr) -> Option<String> {
    if let Expr::BinaryOp { left, op: BinaryOperator::StringConcat, right } = pattern {
        return Some(constant_text(left)? + &constant_text(right)?);
    }
    if let Expr::Nested(inner) = pattern {
        return constant_text(inner);
    }
    literal(pattern)?.clone().into_string()
}
