//! Templates with `{name}` placeholders.

use serde_json::Value;

const MAX_VALUE_CHARS: usize = 1_000;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Template(Vec<Part>);

#[derive(Clone, Debug, PartialEq)]
enum Part {
    Literal(String),
    Value { name: String, decimals: Option<usize> },
}

/// An invalid placeholder: its position, the error and the remedy.
#[derive(Debug, PartialEq)]
pub(crate) struct Malformed {
    /// Byte offset in the template.
    pub at: usize,
    pub what: String,
    pub remedy: String,
}

impl Template {
    /// `{name}` is a value, `{name:.1}` a value with one decimal, `{{` and `}}` are braces.
    pub fn parse(text: &str) -> Result<Self, Malformed> {
        let (mut parts, mut words, mut rest) = (Vec::new(), String::new(), text);
        while let Some(at) = rest.find(['{', '}']) {
            words.push_str(&rest[..at]);
            let (brace, after) = (&rest[at..=at], &rest[at + 1..]);
            if brace == "}" || after.starts_with('{') {
                words.push_str(brace);
                rest = after.strip_prefix(brace).unwrap_or(after);
                continue;
            }
            let malformed = |what: String, remedy: &str| Malformed {
                at: text.len() - after.len() - 1,
                what,
                remedy: remedy.to_owned(),
            };
            let Some(end) = after.find('}') else {
                let what = "`{` without its `}`".to_owned();
                return Err(malformed(what, "close it, or write `{{` for a brace"));
            };
            let inside = after[..end].trim();
            let (name, format) = inside.rsplit_once(':').unwrap_or((inside, ""));
            let decimals = match format.strip_prefix('.').map(str::parse::<u8>) {
                None if format.is_empty() => None,
                Some(Ok(decimals)) if decimals <= 17 => Some(decimals.into()),
                _ => {
                    let what = format!("`:{format}` is not a valid number format");
                    return Err(malformed(what, "write `{name:.1}` for one decimal"));
                }
            };
            if name.is_empty() {
                let what = "`{}` names no column".to_owned();
                return Err(malformed(what, "write its name in between, or `{{}}` for braces"));
            }
            if !words.is_empty() {
                parts.push(Part::Literal(std::mem::take(&mut words)));
            }
            parts.push(Part::Value { name: name.trim().to_owned(), decimals });
            rest = &after[end + 1..];
        }
        words.push_str(rest);
        if !words.is_empty() {
            parts.push(Part::Literal(words));
        }
        Ok(Self(parts))
    }

    /// The names of its placeholders.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|part| match part {
            Part::Value { name, .. } => Some(name.as_str()),
            Part::Literal(_) => None,
        })
    }

    /// Renders the template. Values are not expanded again; unknown placeholders stay.
    pub fn fill(&self, value: impl Fn(&str) -> Option<Value>) -> String {
        let part = |part: &Part| match part {
            Part::Literal(words) => words.clone(),
            Part::Value { name, decimals } => match value(name) {
                Some(value) => self::text(&value, *decimals),
                None => format!("{{{name}}}"),
            },
        };
        self.0.iter().map(part).collect()
    }
}

/// Formats a value on one line.
pub(crate) fn text(value: &Value, decimals: Option<usize>) -> String {
    let text = match (value, value.as_f64(), decimals) {
        (Value::Null, ..) => "nothing".to_owned(),
        (_, Some(number), Some(decimals)) => format!("{number:.decimals$}"),
        (Value::Number(number), Some(float), None) if number.is_f64() => float.to_string(),
        (Value::String(text), ..) => text.clone(),
        _ => value.to_string(),
    };
    let line = |c: char| if c.is_control() { ' ' } else { c };
    let mut short: String = text.chars().take(MAX_VALUE_CHARS).map(line).collect();
    if text.chars().nth(MAX_VALUE_CHARS).is_some() {
        short.push('…');
    }
    short
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn filled(template: &str) -> String {
        let row =
            json!({"point": "pump1", "celsius": 93.456, "n": 7, "odd": "{n}\n<b>", "none": null});
        Template::parse(template).unwrap().fill(|name| row.get(name).cloned())
    }

    #[test]
    fn values_stand_where_their_names_do() {
        assert_eq!(filled("{point}: {celsius:.1} °C, {n} times"), "pump1: 93.5 °C, 7 times");
        assert_eq!(filled("{celsius} { n } {n:.2} {none}"), "93.456 7 7.00 nothing");
        assert_eq!(filled("{{n}} } {{{n}}}"), "{n} } {7}");
        // Values are not interpreted.
        assert_eq!(filled("{odd}"), "{n} <b>");
        assert_eq!(filled("{what}"), "{what}");
        let long = Template::parse("{x}").unwrap().fill(|_| Some("x".repeat(5000).into()));
        assert_eq!(long.chars().count(), MAX_VALUE_CHARS + 1);
    }

    #[test]
    fn what_is_no_template_is_pointed_at() {
        for (text, at, word) in [
            ("a {b", 2, "without"),
            ("ü {}", 3, "no column"),
            ("{a:x}", 0, ":x"),
            ("{a:.99}", 0, ".99"),
        ] {
            let wrong = Template::parse(text).unwrap_err();
            assert!(wrong.at == at && wrong.what.contains(word), "{text}: {wrong:?}");
        }
    }
}
