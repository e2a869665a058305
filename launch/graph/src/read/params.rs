//! Checks the `params` of a built-in node against the schema of its kind, and converts them to the
//! JSON that the node is started with.
//!
//! A method that returns `None` has reported a problem.

use serde_json::{Map, Value as Json};
use tidewire_yaml::{Fields, Key, Node, Span, Value, is_null, parse_duration, suggest, typed};

use super::fields::ScalarText;
use super::reader::{FileScope, LaunchReader};
use crate::schema::{KindSchema, ParamSpec, ParamType};

/// This is just under 2^53, up to which an `f64` holds every integer exactly.
const MAX_EXACT_INTEGER: f64 = 9e15;

impl LaunchReader<'_> {
    /// Reads the `params` of a node. A missing parameter is reported at `kind_span`.
    pub(super) fn read_params(
        &mut self,
        kind: &KindSchema,
        node: &Fields,
        kind_span: &Span,
        scope: &FileScope,
    ) -> Map<String, Json> {
        if kind.is_unchecked() {
            return Map::new();
        }
        let entries = self.map_entries(node, "params", &format!("the params of `{}`", kind.name));

        let mut params = Map::new();
        for (key, value) in &entries {
            let Some(spec) = kind.param(&key.text) else {
                self.report_unknown_param(kind, key);
                continue;
            };
            if !is_unset(value)
                && let Some(json) = self.convert(value, spec.ty, spec, scope)
            {
                params.insert(key.text.clone(), json);
            }
        }

        for spec in kind.params.iter().filter(|spec| spec.required) {
            let is_given =
                entries.iter().any(|(key, value)| key.text == spec.name && !is_unset(value));
            if !is_given {
                self.report_missing_param(kind, spec, kind_span);
            }
        }
        params
    }

    fn report_unknown_param(&mut self, kind: &KindSchema, key: &Key) {
        let known: Vec<&str> = kind.params.iter().map(|param| param.name).collect();
        let what = format!("`{}` has no parameter `{}`", kind.name, key.text);
        let remedy = if known.is_empty() {
            "it takes none".to_owned()
        } else {
            suggest::remedy(&key.text, &known)
        };
        self.report(&key.span, what, remedy);
    }

    fn report_missing_param(&mut self, kind: &KindSchema, spec: &ParamSpec, span: &Span) {
        let what = format!("`{}` needs the parameter `{}`", kind.name, spec.name);
        let remedy =
            format!("add `params: {{{}: …}}` ({}; {})", spec.name, spec.ty.expected(), spec.help);
        self.report(span, what, remedy);
    }

    fn report_wrong_scalar(&mut self, given: &ScalarText, ty: ParamType, spec: &ParamSpec) {
        let ParamSpec { name, help, .. } = spec;
        let text = &given.text;
        let what = format!("`{name}` is {}, and `{text}` is not", ty.expected());
        let remedy = match ty {
            ParamType::Choice(words) => suggest::remedy(text, words),
            ParamType::Duration if text.parse::<f64>().is_ok() => {
                format!("add the unit: `{text}s` or `{text}ms`")
            }
            _ => format!("`{name}` means: {help}"),
        };
        self.report(&given.span, what, remedy);
    }

    /// Converts the value of the parameter `spec`, or an item of it, which must have the type `ty`.
    fn convert(
        &mut self,
        node: &Node,
        ty: ParamType,
        spec: &ParamSpec,
        scope: &FileScope,
    ) -> Option<Json> {
        let ParamSpec { name, help, .. } = spec;
        match (&node.value, ty) {
            // One value alone is a list of one.
            (Value::Scalar(scalar), ParamType::List(item_type)) if !is_null(scalar) => {
                Some(Json::Array(vec![self.convert(node, *item_type, spec, scope)?]))
            }
            (Value::Map(_), ParamType::List(ParamType::Any)) => {
                Some(Json::Array(vec![self.convert_any(node, scope)?]))
            }
            (Value::List(items), ParamType::List(item_type)) => {
                // All items are converted before giving up, so that each wrong one is reported.
                let converted: Vec<_> =
                    items.iter().map(|node| self.convert(node, *item_type, spec, scope)).collect();
                converted.into_iter().collect::<Option<Vec<_>>>().map(Json::Array)
            }
            (Value::Map(_), ParamType::Map(value_type)) => {
                let fields = self.problems.map(node, name)?;
                let mut map = Map::new();
                for (key, node) in &fields.entries {
                    map.insert(key.text.clone(), self.convert(node, *value_type, spec, scope)?);
                }
                Some(Json::Object(map))
            }
            (_, ParamType::Any) => self.convert_any(node, scope),
            (Value::Scalar(scalar), _) => {
                let text = self.substitute(scalar, &node.span, scope)?;
                let converted = convert_scalar(&text.text, ty, scope);
                if converted.is_none() {
                    self.report_wrong_scalar(&text, ty, spec);
                }
                converted
            }
            (other, _) => {
                let what = format!("`{name}` is {}, and here is {}", ty.expected(), other.sort());
                self.report(&node.span, what, format!("`{name}` means: {help}"));
                None
            }
        }
    }

    /// Converts any YAML value to JSON.
    fn convert_any(&mut self, node: &Node, scope: &FileScope) -> Option<Json> {
        match &node.value {
            Value::Scalar(scalar) => {
                let text = self.substitute(scalar, &node.span, scope)?;
                Some(text.into_value().to_json())
            }
            Value::List(items) => items
                .iter()
                .map(|item| self.convert_any(item, scope))
                .collect::<Option<_>>()
                .map(Json::Array),
            Value::Map(_) => {
                let fields = self.problems.map(node, "this")?;
                let mut map = Map::new();
                for (key, value) in &fields.entries {
                    map.insert(key.text.clone(), self.convert_any(value, scope)?);
                }
                Some(Json::Object(map))
            }
        }
    }
}

/// Whether nothing stands behind the key, which leaves the parameter at its default.
fn is_unset(node: &Node) -> bool {
    matches!(&node.value, Value::Scalar(scalar) if is_null(scalar))
}

/// Converts a text that is valid for `ty`. A number or a boolean may have been in quotes, since
/// inside `{…}` YAML requires quotes around `${…}`.
fn convert_scalar(text: &str, ty: ParamType, scope: &FileScope) -> Option<Json> {
    match ty {
        ParamType::Bool => typed(text).as_bool().map(Json::Bool),
        ParamType::Int => parse_integer(text).map(Json::from),
        ParamType::Float => typed(text).as_f64().map(Json::from),
        ParamType::String | ParamType::Path => Some(text.into()),
        ParamType::Duration => parse_duration(text).is_some().then(|| text.into()),
        ParamType::InputFile => {
            let beside_launch_file = scope.folder.join(text);
            if beside_launch_file.exists() {
                Some(beside_launch_file.display().to_string().into())
            } else {
                Some(text.into())
            }
        }
        ParamType::Choice(words) => words.contains(&text).then(|| text.into()),
        ParamType::List(_) | ParamType::Map(_) | ParamType::Any => None,
    }
}

/// Parses an integer, which may also be written as a float without a fraction, such as `2.0`.
fn parse_integer(text: &str) -> Option<i64> {
    let number = typed(text);
    if let Some(integer) = number.as_i64() {
        return Some(integer);
    }
    let float = number.as_f64()?;
    let is_exact = float.fract() == 0.0 && float.abs() < MAX_EXACT_INTEGER;
    is_exact.then_some(float as i64)
}
