//! Substitutes the references in the values of a launch file.
//!
//! | reference | value |
//! |---|---|
//! | `${name}`, `${args.name}` | an argument of the file |
//! | `${env:NAME}`, `${env:NAME:-default}` | an environment variable |
//! | `${launch_dir}` | the folder of the file |
//!
//! `$${` stands for a literal `${`. A method that returns `None` has reported a problem.

use tidewire_yaml::{Scalar, Span, suggest};

use super::fields::ScalarText;
use super::reader::{ArgValue, FileScope, LaunchReader};

impl LaunchReader<'_> {
    /// Replaces each reference in a scalar, which is at `span`, by its value.
    pub(super) fn substitute(
        &mut self,
        scalar: &Scalar,
        span: &Span,
        scope: &FileScope,
    ) -> Option<ScalarText> {
        let mut result =
            ScalarText { text: String::new(), plain: scalar.plain, span: span.clone() };
        let mut rest = scalar.text.as_str();
        while let Some(dollar) = rest.find('$') {
            result.text.push_str(&rest[..dollar]);
            rest = &rest[dollar..];

            if let Some(after_escape) = rest.strip_prefix("$${") {
                result.text.push_str("${");
                rest = after_escape;
            } else if rest.starts_with("${") {
                let start = scalar.text.len() - rest.len();
                let (value, length) = self.read_reference(scalar, span, start, scope)?;
                // A scalar that is one reference and nothing else has the type of the value, so
                // that a number stays one even where YAML wants quotes around `${…}`.
                if length == scalar.text.len() {
                    result.plain = value.plain;
                }
                result.text.push_str(&value.text);
                rest = &rest[length..];
            } else {
                result.text.push('$');
                rest = &rest[1..];
            }
        }
        result.text.push_str(rest);
        Some(result)
    }

    /// Reads the reference at byte `start` of a scalar. Returns its value and its length in bytes.
    fn read_reference(
        &mut self,
        scalar: &Scalar,
        span: &Span,
        start: usize,
        scope: &FileScope,
    ) -> Option<(ArgValue, usize)> {
        let offset = scalar.text[..start].chars().count();
        let after_brace = &scalar.text[start + "${".len()..];
        let Some((name, _)) = after_brace.split_once('}') else {
            let opening = span_within(scalar, span, offset, "${".len());
            let remedy = "close it, or write `$${` for a literal `${`";
            self.report(&opening, "`${` without its `}`", remedy);
            return None;
        };

        let length = name.len() + "${}".len();
        let value = self.lookup(name.trim(), &span_within(scalar, span, offset, length), scope)?;
        Some((value, length))
    }

    /// Returns the value of what stands between `${` and `}`.
    pub(super) fn lookup(
        &mut self,
        name: &str,
        span: &Span,
        scope: &FileScope,
    ) -> Option<ArgValue> {
        if let Some(variable) = name.strip_prefix("env:") {
            return self.lookup_env(variable, span);
        }
        if name == "launch_dir" {
            let folder = match scope.folder.to_str() {
                None | Some("") => ".",
                Some(folder) => folder,
            };
            return Some(ArgValue { text: folder.to_owned(), plain: false });
        }
        self.lookup_arg(name.strip_prefix("args.").unwrap_or(name), span, scope)
    }

    /// Looks up `NAME` or `NAME:-default` in the environment.
    fn lookup_env(&mut self, reference: &str, span: &Span) -> Option<ArgValue> {
        let (variable, default) = match reference.split_once(":-") {
            Some((variable, default)) => (variable, Some(default)),
            None => (reference, None),
        };
        let text = match (std::env::var(variable), default) {
            (Ok(value), _) => value,
            (Err(_), Some(default)) => default.to_owned(),
            (Err(_), None) => {
                let what = format!("the environment has no variable `{variable}`");
                let remedy = format!("set it, or give a default: `${{env:{variable}:-…}}`");
                self.report(span, what, remedy);
                return None;
            }
        };
        Some(ArgValue { text, plain: true })
    }

    fn lookup_arg(&mut self, name: &str, span: &Span, scope: &FileScope) -> Option<ArgValue> {
        if let Some(value) = scope.args.get(name) {
            return Some(value.clone());
        }

        let known: Vec<&str> = scope.args.keys().map(String::as_str).collect();
        let remedy = if known.is_empty() {
            "declare it under `args:` at the top of the file".to_owned()
        } else {
            format!("{}; or declare it under `args:`", suggest::remedy(name, &known))
        };
        self.report(span, format!("no argument `{name}`"), remedy);
        None
    }
}

/// Returns the location of `width` characters from `offset` on in a scalar's text. If escapes or
/// folding make that text differ from the file's, this is the location of the `whole` scalar.
pub(super) fn span_within(scalar: &Scalar, whole: &Span, offset: usize, width: usize) -> Span {
    match &scalar.verbatim {
        Some(start) => start.part(offset, width),
        None => whole.clone(),
    }
}
