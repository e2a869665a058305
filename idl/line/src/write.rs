//! Formats a [`Line`] as line protocol, with the escapes that the parser removes.

use std::fmt;

use crate::escape::{IN_MEASUREMENT, IN_NAME, is_special};
use crate::{FieldValue, Line};

/// Whole floats below this are written as bare digits.
const MAX_BARE_FLOAT: f64 = 1e15;

/// Writes a name or the value of a tag, and escapes its delimiters. The protocol cannot express a
/// line feed or a trailing backslash here, so both are read back as a space.
fn write_name(f: &mut fmt::Formatter<'_>, text: &str, delimiters: &[u8]) -> fmt::Result {
    for c in text.chars() {
        let c = if c == '\n' { ' ' } else { c };
        if is_special(c, delimiters) {
            f.write_str("\\")?;
        }
        write!(f, "{c}")?;
    }
    // Without this space, the backslash would escape the delimiter that follows.
    if text.ends_with('\\') {
        f.write_str(" ")?;
    }
    Ok(())
}

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_name(f, &self.measurement, IN_MEASUREMENT)?;
        for (name, value) in &self.tags {
            f.write_str(",")?;
            write_name(f, name, IN_NAME)?;
            f.write_str("=")?;
            write_name(f, value, IN_NAME)?;
        }
        for (index, (name, value)) in self.fields.iter().enumerate() {
            f.write_str(if index == 0 { " " } else { "," })?;
            write_name(f, name, IN_NAME)?;
            write!(f, "={value}")?;
        }
        if let Some(timestamp) = self.timestamp {
            write!(f, " {timestamp}")?;
        }
        Ok(())
    }
}

impl fmt::Display for FieldValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // The shorter form is taken: `Display` omits the `.0`, and `Debug` uses an exponent.
            Self::Float(value) if value.fract() == 0.0 && value.abs() < MAX_BARE_FLOAT => {
                write!(f, "{value}")
            }
            Self::Float(value) => write!(f, "{value:?}"),
            Self::Integer(value) => write!(f, "{value}i"),
            Self::Unsigned(value) => write!(f, "{value}u"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::String(text) => {
                write!(f, "\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::parse;

    #[test]
    fn a_line_says_the_same_again() {
        for text in [
            r#"a\,b\ c=d,x\=y=z\ \,\= n=1i,u=2u,f=-1.5,w=3,e=1e300,b=true,t="say \"\\\" = , ok" -7"#,
            r#"m v="two
lines""#,
        ] {
            let line = parse(text).unwrap().unwrap();
            assert_eq!(line.to_string(), text);
            assert_eq!(parse(&line.to_string()).unwrap().unwrap(), line);
        }
    }
}
