//! Templates with `{name}` placeholders, for the `text` and the `annotations` of a rule.

use serde_json::Value;

/// A longer value is cut, and ends with an ellipsis.
const MAX_VALUE_CHARS: usize = 1_000;

/// An `f64` has no more significant digits than this.
const MAX_DECIMALS: u8 = 17;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Template(Vec<TemplatePart>);

#[derive(Clone, Debug, PartialEq)]
enum TemplatePart {
    Literal(String),
    Value { name: String, decimals: Option<usize> },
}

/// An invalid placeholder: its position, the error and the remedy.
#[derive(Debug, PartialEq)]
pub(crate) struct TemplateError {
    /// Byte offset in the template.
    pub offset: usize,
    pub what: String,
    pub remedy: String,
}

impl TemplateError {
    fn new(offset: usize, what: &str, remedy: &str) -> Self {
        Self { offset, what: what.to_owned(), remedy: remedy.to_owned() }
    }
}

impl Template {
    /// `{name}` is a value, `{name:.1}` a value with one decimal, `{{` and `}}` are braces.
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        let mut parts = Vec::new();
        let mut literal = String::new();
        let mut rest = text;
        while let Some(index) = rest.find(['{', '}']) {
            literal.push_str(&rest[..index]);
            let (brace, after) = rest[index..].split_at(1);

            // A doubled brace stands for one, and so does a single `}`.
            if brace == "}" || after.starts_with('{') {
                literal.push_str(brace);
                rest = after.strip_prefix(brace).unwrap_or(after);
                continue;
            }

            let offset = text.len() - rest.len() + index;
            let Some((inside, after)) = after.split_once('}') else {
                let remedy = "close it, or write `{{` for a brace";
                return Err(TemplateError::new(offset, "`{` without its `}`", remedy));
            };
            if !literal.is_empty() {
                parts.push(TemplatePart::Literal(std::mem::take(&mut literal)));
            }
            parts.push(parse_placeholder(inside.trim(), offset)?);
            rest = after;
        }

        literal.push_str(rest);
        if !literal.is_empty() {
            parts.push(TemplatePart::Literal(literal));
        }
        Ok(Self(parts))
    }

    /// The names of its placeholders.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|part| match part {
            TemplatePart::Value { name, .. } => Some(name.as_str()),
            TemplatePart::Literal(_) => None,
        })
    }

    /// Renders the template. Values are not expanded again; unknown placeholders stay.
    pub fn fill(&self, look_up: impl Fn(&str) -> Option<Value>) -> String {
        let render = |part: &TemplatePart| match part {
            TemplatePart::Literal(literal) => literal.clone(),
            TemplatePart::Value { name, decimals } => match look_up(name) {
                Some(value) => format_value(&value, *decimals),
                None => format!("{{{name}}}"),
            },
        };
        self.0.iter().map(render).collect()
    }
}

/// Parses what stands between two braces, the first of which is at `offset`.
fn parse_placeholder(inside: &str, offset: usize) -> Result<TemplatePart, TemplateError> {
    let (name, format) = inside.rsplit_once(':').unwrap_or((inside, ""));
    let decimals = match format.strip_prefix('.').map(str::parse::<u8>) {
        None if format.is_empty() => None,
        Some(Ok(decimals)) if decimals <= MAX_DECIMALS => Some(decimals.into()),
        _ => {
            let what = format!("`:{format}` is not a valid number format");
            return Err(TemplateError::new(offset, &what, "write `{name:.1}` for one decimal"));
        }
    };

    if name.is_empty() {
        let remedy = "write its name in between, or `{{}}` for braces";
        return Err(TemplateError::new(offset, "`{}` names no column", remedy));
    }
    Ok(TemplatePart::Value { name: name.trim().to_owned(), decimals })
}

/// Formats a value on one line.
pub(crate) fn format_value(value: &Value, decimals: Option<usize>) -> String {
    let text = match (value, value.as_f64(), decimals) {
        (Value::Null, ..) => "nothing".to_owned(),
        (_, Some(number), Some(decimals)) => format!("{number:.decimals$}"),
        // This gives `99` where JSON would have `99.0`.
        (Value::Number(number), Some(float), None) if number.is_f64() => float.to_string(),
        (Value::String(text), ..) => text.clone(),
        _ => value.to_string(),
    };

    let printable = |c: char| if c.is_control() { ' ' } else { c };
    let mut short: String = text.chars().take(MAX_VALUE_CHARS).map(printable).collect();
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
        for (text, offset, word) in [
            ("a {b", 2, "without"),
            ("ü {}", 3, "no column"),
            ("{a:x}", 0, ":x"),
            ("{a:.99}", 0, ".99"),
        ] {
            let wrong = Template::parse(text).unwrap_err();
            assert!(wrong.offset == offset && wrong.what.contains(word), "{text}: {wrong:?}");
        }
    }
}
