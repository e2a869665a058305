//! Parses one line: `measurement[,tag=value…] field=value[,field=value…] [timestamp]`.
//!
//! Names and strings borrow from the line, unless they have escapes.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::escape::{IN_MEASUREMENT, IN_NAME, IN_STRING, unescape};
use crate::{FieldValue, Line, LineError, MAX_COLUMNS, shown};

/// With more names than this, a hash set finds duplicates faster than a linear search.
const MAX_LINEAR_SEARCH: usize = 32;

/// Tags or fields: each name with its value.
type NamedValues<'a, T> = Vec<(Cow<'a, str>, T)>;

/// Reads one line without its end; `None` for a comment or an empty line.
///
/// # Errors
/// The line is not line protocol. The error says where, and what is expected there.
pub fn parse(line: &str) -> Result<Option<Line<'_>>, LineError> {
    let line = line.strip_suffix('\r').unwrap_or(line);
    let indentation = line.len() - line.trim_start_matches([' ', '\t']).len();
    let mut parser = LineParser { line, offset: indentation };
    if parser.peek().is_none_or(|byte| byte == b'#') {
        return Ok(None);
    }

    let measurement = parser.name(IN_MEASUREMENT, "a measurement")?;
    let tags = parser.tags()?;
    if parser.skip_spaces() == 0 {
        return Err(parser.error_here("expected a space and the fields"));
    }
    let fields = parser.fields(tags.len())?;
    let timestamp = parser.timestamp()?;
    Ok(Some(Line { measurement, tags, fields, timestamp }))
}

struct LineParser<'a> {
    line: &'a str,
    /// How many bytes have been consumed.
    offset: usize,
}

impl<'a> LineParser<'a> {
    fn tags(&mut self) -> Result<NamedValues<'a, Cow<'a, str>>, LineError> {
        let mut tags = Vec::new();
        let mut duplicates = DuplicateFinder::default();
        while self.eat(b',') {
            let start = self.offset;
            let name = self.name(IN_NAME, "a tag name")?;
            self.expect(b'=', "`=` and the tag's value")?;
            let value = self.name(IN_NAME, "a tag value")?;

            if duplicates.is_among(&name, &tags) {
                return Err(self.error_at(start, &format!("tag `{name}` is given twice")));
            }
            self.check_room(tags.len(), start)?;
            tags.push((name, value));
        }
        Ok(tags)
    }

    fn fields(&mut self, tag_count: usize) -> Result<NamedValues<'a, FieldValue<'a>>, LineError> {
        let mut fields = Vec::new();
        let mut duplicates = DuplicateFinder::default();
        loop {
            let start = self.offset;
            let name = self.name(IN_NAME, "a field name")?;
            self.expect(b'=', "`=` and the field's value")?;
            let value = self.field_value()?;

            if duplicates.is_among(&name, &fields) {
                return Err(self.error_at(start, &format!("field `{name}` is given twice")));
            }
            self.check_room(tag_count + fields.len(), start)?;
            fields.push((name, value));

            if !self.eat(b',') {
                return Ok(fields);
            }
        }
    }

    /// Refuses the tag or field at `start` if the `count` before it has reached the limit.
    fn check_room(&self, count: usize, start: usize) -> Result<(), LineError> {
        if count >= MAX_COLUMNS {
            return Err(self.error_at(start, &format!("more than {MAX_COLUMNS} tags and fields")));
        }
        Ok(())
    }

    /// Reads the rest of the line, which is a timestamp or nothing.
    fn timestamp(&mut self) -> Result<Option<i64>, LineError> {
        let spaces = self.skip_spaces();
        if self.peek().is_none() {
            return Ok(None);
        }
        if spaces == 0 {
            return Err(self.error_here("expected `,` and a field, or a space and the timestamp"));
        }

        let start = self.offset;
        let Ok(timestamp) = self.token().parse() else {
            return Err(self.error_at(start, "expected a timestamp: a 64-bit integer"));
        };

        self.skip_spaces();
        if self.peek().is_some() {
            return Err(self.error_here("expected the end of the line"));
        }
        Ok(Some(timestamp))
    }

    /// Reads up to the first of the `delimiters` that is not escaped. `what` is for messages.
    fn name(&mut self, delimiters: &[u8], what: &str) -> Result<Cow<'a, str>, LineError> {
        let start = self.offset;
        let mut has_escapes = false;
        while let Some(byte) = self.peek() {
            if byte == b'\\' && self.peek_second().is_some_and(|next| delimiters.contains(&next)) {
                has_escapes = true;
                self.offset += 2;
            } else if delimiters.contains(&byte) {
                break;
            } else {
                self.offset += 1;
            }
        }

        let text = &self.line[start..self.offset];
        if text.is_empty() {
            return Err(self.error_at(start, &format!("expected {what}")));
        }
        if text.contains('\0') {
            return Err(self.error_at(start, &format!("{what} holds a NUL")));
        }
        Ok(if has_escapes { unescape(text, delimiters).into() } else { text.into() })
    }

    fn field_value(&mut self) -> Result<FieldValue<'a>, LineError> {
        if self.peek() == Some(b'"') {
            return self.string().map(FieldValue::String);
        }
        let start = self.offset;
        unquoted_value(self.token()).ok_or_else(|| {
            self.error_at(
                start,
                "expected a value: 1.5, 1i, 1u, true, false or \"text\", within 64 bits",
            )
        })
    }

    /// Reads a string with both its quotes.
    fn string(&mut self) -> Result<Cow<'a, str>, LineError> {
        let opening_quote = self.offset;
        self.offset += 1;
        let mut has_escapes = false;
        loop {
            match self.peek() {
                None => {
                    return Err(self.error_at(opening_quote, "this string has no closing quote"));
                }
                Some(b'"') => break,
                Some(b'\\') if self.peek_second().is_some_and(|next| IN_STRING.contains(&next)) => {
                    has_escapes = true;
                    self.offset += 2;
                }
                Some(_) => self.offset += 1,
            }
        }

        let text = &self.line[opening_quote + 1..self.offset];
        self.offset += 1;
        if text.contains('\0') {
            return Err(self.error_at(opening_quote, "this string holds a NUL"));
        }
        Ok(if has_escapes { unescape(text, IN_STRING).into() } else { text.into() })
    }

    /// Reads up to the next space or comma, or to the end.
    fn token(&mut self) -> &'a str {
        let rest = &self.line[self.offset..];
        let token = rest.split([' ', ',']).next().unwrap_or_default();
        self.offset += token.len();
        token
    }

    fn peek(&self) -> Option<u8> {
        self.line.as_bytes().get(self.offset).copied()
    }

    fn peek_second(&self) -> Option<u8> {
        self.line.as_bytes().get(self.offset + 1).copied()
    }

    /// Consumes a byte if it comes next, and says whether it did.
    fn eat(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.offset += usize::from(found);
        found
    }

    fn expect(&mut self, byte: u8, what: &str) -> Result<(), LineError> {
        if self.eat(byte) { Ok(()) } else { Err(self.error_here(&format!("expected {what}"))) }
    }

    /// Returns how many spaces there were.
    fn skip_spaces(&mut self) -> usize {
        let start = self.offset;
        while self.eat(b' ') {}
        self.offset - start
    }

    fn error_here(&self, what: &str) -> LineError {
        self.error_at(self.offset, what)
    }

    fn error_at(&self, offset: usize, what: &str) -> LineError {
        // Parsing stops at ASCII or the end, so this is a character boundary.
        let column = self.line.get(..offset).map_or(offset, |before| before.chars().count()) + 1;
        LineError { column, what: shown(what) }
    }
}

/// Searches a growing list of tags or fields for a name.
#[derive(Default)]
struct DuplicateFinder<'a> {
    /// The first names of the list. This stays empty while the list is short.
    indexed: HashSet<Cow<'a, str>>,
}

impl<'a> DuplicateFinder<'a> {
    /// `known` must extend the list of the previous call.
    fn is_among<T>(&mut self, name: &str, known: &[(Cow<'a, str>, T)]) -> bool {
        if known.len() < MAX_LINEAR_SEARCH {
            return known.iter().any(|(known, _)| known == name);
        }
        // The known names are distinct, so the size of the set says how many it has seen.
        let added = &known[self.indexed.len()..];
        self.indexed.extend(added.iter().map(|(name, _)| name.clone()));
        self.indexed.contains(name)
    }
}

/// Parses a boolean or a number.
fn unquoted_value(text: &str) -> Option<FieldValue<'static>> {
    match text {
        "t" | "T" | "true" | "True" | "TRUE" => Some(FieldValue::Boolean(true)),
        "f" | "F" | "false" | "False" | "FALSE" => Some(FieldValue::Boolean(false)),
        _ if let Some(digits) = integer_before(text, 'i') => {
            digits.parse().ok().map(FieldValue::Integer)
        }
        _ if let Some(digits) = integer_before(text, 'u') => {
            digits.parse().ok().map(FieldValue::Unsigned)
        }
        _ => finite_float(text).map(FieldValue::Float),
    }
}

/// The `-12` of `-12i`. A `+`, which Rust would accept, is refused.
fn integer_before(text: &str, suffix: char) -> Option<&str> {
    let integer = text.strip_suffix(suffix)?;
    let digits = integer.strip_prefix('-').unwrap_or(integer);
    let is_valid = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_valid.then_some(integer)
}

fn finite_float(text: &str) -> Option<f64> {
    // Rust also reads "inf" and "nan", which line protocol does not have.
    if !text.bytes().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte)) {
        return None;
    }
    text.parse::<f64>().ok().filter(|number| number.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good(line: &str) -> Line<'_> {
        parse(line).unwrap_or_else(|error| panic!("{line}: {error}")).expect("a line")
    }

    #[test]
    fn the_examples_of_the_specification() {
        let line = good(
            r#"myMeasurement,tag1=value1,tag2=value2 fieldKey="fieldValue" 1556813561098000000"#,
        );
        assert_eq!(line.tags[1], ("tag2".into(), "value2".into()));
        assert_eq!(line.fields, [("fieldKey".into(), FieldValue::String("fieldValue".into()))]);
        assert_eq!(line.timestamp, Some(1_556_813_561_098_000_000));
        assert_eq!(good("m f=1.0").fields[0].1, FieldValue::Float(1.0));
        assert_eq!(good("m f=-1.234456e+78").fields[0].1, FieldValue::Float(-1.234456e78));
        assert_eq!(good("m f=-9223372036854775808i").fields[0].1, FieldValue::Integer(i64::MIN));
        assert_eq!(good("m f=18446744073709551615u").fields[0].1, FieldValue::Unsigned(u64::MAX));
        assert_eq!(good(r"my\ Measurement fieldKey=1").measurement, "my Measurement");
        let line = good(r#"m,tag\ Key1=tag\ Value1,k=a\=b\,c fieldKey="\\ \" \n",a\=b=t"#);
        assert_eq!(
            line.tags,
            [("tag Key1".into(), "tag Value1".into()), ("k".into(), "a=b,c".into())]
        );
        assert_eq!(line.fields[0].1, FieldValue::String("\\ \" \\n".into()));
        assert_eq!(line.fields[1], ("a=b".into(), FieldValue::Boolean(true)));
        assert_eq!(good(r"m\x,t=a\b f=1").measurement, r"m\x");
        assert_eq!(good("myMeasurementName,tagKey=🍭 fieldKey=\"Launch 🚀\" 1\r").tags[0].1, "🍭");
        assert_eq!(good("  m   f=1   -5  ").timestamp, Some(-5));
        for nothing in ["", "   ", "# comment", "  # comment", "\r"] {
            assert_eq!(parse(nothing).unwrap(), None, "{nothing:?}");
        }
    }

    #[test]
    fn errors_name_the_column_and_what_is_expected() {
        for (line, column, word) in [
            ("m", 2, "a space and the fields"),
            ("m ", 3, "a field name"),
            (",t=1 f=1", 1, "a measurement"),
            ("m,t f=1", 4, "`=`"),
            ("m,t= f=1", 5, "a tag value"),
            ("m,t=a=b f=1", 6, "a space"),
            ("m,=a f=1", 3, "a tag name"),
            ("m,é=1,é=2 f=1", 7, "given twice"),
            ("m f=1,f=2", 7, "given twice"),
            ("m f", 4, "`=`"),
            ("m f=", 5, "a value"),
            ("m f=inf", 5, "a value"),
            ("m f=NaN", 5, "a value"),
            ("m f=1e999", 5, "a value"),
            ("m f=99999999999999999999i", 5, "a value"),
            ("m f=-1u", 5, "a value"),
            ("m f=i", 5, "a value"),
            ("m f=\"abc", 5, "no closing quote"),
            ("m f=\"a\"b", 8, "`,` and a field"),
            ("m f=1 x", 7, "a timestamp"),
            ("m f=1 1 2", 9, "the end"),
            ("m f=1,", 7, "a field name"),
            ("m f=\"\0\"", 5, "NUL"),
        ] {
            let error = parse(line).expect_err(line);
            assert_eq!(error.column, column, "{line}: {error}");
            assert!(error.what.contains(word), "{line}: {error}");
        }
    }

    #[test]
    fn a_line_has_a_limit_of_columns() {
        let fields: Vec<_> = (0..=MAX_COLUMNS).map(|i| format!("f{i}=1")).collect();
        let twice = format!("m {},f70=1", fields[..100].join(","));
        assert!(parse(&twice).unwrap_err().what.contains("`f70` is given twice"));
        let error = parse(&format!("m {}", fields.join(","))).map(drop).unwrap_err();
        assert!(error.what.contains("more than 1024"), "{error}");
    }
}
