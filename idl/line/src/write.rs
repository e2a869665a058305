//! Formats a line.

use std::fmt;

use crate::{FieldValue, Line};

/// Writes a name or tag, and escapes its delimiters. A line feed becomes a space.
fn name(f: &mut fmt::Formatter<'_>, text: &str, ends: &[char]) -> fmt::Result {
    text.chars().try_for_each(|c| {
        let c = if c == '\n' { ' ' } else { c };
        if ends.contains(&c) {
            f.write_str("\\")?;
        }
        write!(f, "{c}")
    })?;
    // A trailing backslash would escape what follows.
    if text.ends_with('\\') { f.write_str(" ") } else { Ok(()) }
}

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        name(f, &self.measurement, &[',', ' '])?;
        for (key, value) in &self.tags {
            f.write_str(",")?;
            name(f, key, &[',', '=', ' '])?;
            f.write_str("=")?;
            name(f, value, &[',', '=', ' '])?;
        }
        for (at, (key, value)) in self.fields.iter().enumerate() {
            f.write_str(if at == 0 { " " } else { "," })?;
            name(f, key, &[',', '=', ' '])?;
            write!(f, "={value}")?;
        }
        self.timestamp.map_or(Ok(()), |time| write!(f, " {time}"))
    }
}

impl fmt::Display for FieldValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Shortest, and with an exponent where it would be long.
            Self::Float(value) if value.fract() == 0.0 && value.abs() < 1e15 => {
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
