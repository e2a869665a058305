//! The files that `influx_inspect export` writes and `influx -import` reads.
//!
//! They are line protocol, structured by comments that are called *directives* here:
//!
//! ```text
//! # DDL
//! CREATE DATABASE plant
//! # DML
//! # CONTEXT-DATABASE: plant
//! # CONTEXT-RETENTION-POLICY: autogen
//! pump flow=1 1
//! ```
//!
//! Statements of InfluxQL follow `# DDL`. The *context* says where the points after it belong.

use crate::{lines, parse};

/// The destination that an export names. A part that it has not named is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    pub database: String,
    /// The retention policy.
    pub policy: String,
}

impl Context {
    /// Applies a line if it is a `# CONTEXT-…` comment, and returns whether it is.
    pub fn update(&mut self, line: &[u8]) -> bool {
        let Some((key, name)) = comment(line).and_then(|text| text.split_once(':')) else {
            return false;
        };
        let field = match key {
            "CONTEXT-DATABASE" => &mut self.database,
            "CONTEXT-RETENTION-POLICY" => &mut self.policy,
            _ => return false,
        };

        let name = name.trim();
        let unquoted = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
        unquoted.unwrap_or(name).clone_into(field);
        true
    }
}

/// Splits line protocol at the statements and contexts of an export.
///
/// ```
/// use tidewire_line::export::{Export, Part};
///
/// let mut text = &b"# DDL\nCREATE DATABASE plant\n# CONTEXT-DATABASE: plant\npump flow=1 1\n"[..];
/// let mut export = Export::default();
/// let mut parts = Vec::new();
/// while !text.is_empty() {
///     let (part, length) = export.part(text);
///     parts.push(part);
///     text = &text[length..];
/// }
/// assert_eq!(parts, [Part::Comment, Part::Statement, Part::Comment, Part::Points]);
/// assert_eq!(export.context.database, "plant");
/// ```
#[derive(Clone, Debug, Default)]
pub struct Export {
    /// The context of the latest part.
    pub context: Context,
    /// The latest directive was `# DDL`.
    is_ddl: bool,
}

/// What some lines of an export are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Line protocol of one context, with ordinary comments.
    Points,
    /// One line of InfluxQL.
    Statement,
    /// One line without a point.
    Comment,
}

impl Export {
    /// The kind and the length of the first part of a text. The text must consist of whole lines.
    pub fn part(&mut self, text: &[u8]) -> (Part, usize) {
        // Most texts have no comment at all, and need not be split into lines.
        if !self.is_ddl && !text.contains(&b'#') {
            return (Part::Points, text.len());
        }

        // A length includes the line feed, which the last line may lack.
        let length = |line: &[u8]| (line.len() + 1).min(text.len());
        let first = lines(text).next().unwrap_or_default();
        if is_directive(first) {
            self.context.update(first);
            self.is_ddl = comment(first) == Some("DDL");
            return (Part::Comment, length(first));
        }
        if self.is_ddl {
            return (part_in_ddl(first), length(first));
        }

        let points = lines(text).take_while(|line| !is_directive(line));
        (Part::Points, points.map(length).sum::<usize>().min(text.len()))
    }
}

/// Below `# DDL`, any text that is not line protocol is taken as a statement.
fn part_in_ddl(line: &[u8]) -> Part {
    let Ok(line) = std::str::from_utf8(line) else { return Part::Points };
    match parse(line) {
        Ok(Some(_)) => Part::Points,
        Ok(None) => Part::Comment,
        Err(_) => Part::Statement,
    }
}

/// Whether a line is a comment that structures an export.
pub fn is_directive(line: &[u8]) -> bool {
    matches!(comment(line), Some("DDL" | "DML")) || Context::default().update(line)
}

/// The trimmed text behind the `#`, if a line is a comment.
fn comment(line: &[u8]) -> Option<&str> {
    let text = line.trim_ascii().strip_prefix(b"#")?;
    std::str::from_utf8(text).ok().map(str::trim_start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_inside_a_string_is_no_context() {
        let points =
            "log text=\"a\n# CONTEXT-DATABASE:other\nb\" 1\n# writing wal data\nlog n=1 2\n";
        let text = format!("{points}# CONTEXT-DATABASE:a: b\r\n");
        let mut export = Export::default();
        assert_eq!(export.part(text.as_bytes()), (Part::Points, points.len()));
        assert_eq!(export.context, Context::default());
        assert_eq!(export.part(&text.as_bytes()[points.len()..]).0, Part::Comment);
        assert_eq!(export.context.database, "a: b");
    }
}
