//! Gives the arguments of a launch file their values.
//!
//! A file *declares* arguments under `args:`. Their values are *given* by the command line for the
//! top file, and by the include for any other file. The results go into the file's scope, where
//! `${name}` finds them. A method that returns `None` has reported a problem.

use std::sync::Arc;

use tidewire_yaml::{Fields, Key, Node, Source, Span, Value, suggest};

use super::reader::{ArgValue, FileScope, LaunchReader};
use crate::graph::Arg;

/// Separates the name from the value on the command line.
const ASSIGN: &str = ":=";

/// A value that the command line or an include gives to an argument.
pub(super) struct GivenArg {
    pub name: String,
    pub value: ArgValue,
    pub name_span: Span,
    pub value_span: Span,
}

#[derive(Default)]
struct ArgDeclaration {
    default: Option<ArgValue>,
    help: String,
    /// The allowed values. If there are none, any value is allowed.
    choices: Vec<String>,
}

impl ArgDeclaration {
    fn allows(&self, value: &ArgValue) -> bool {
        self.choices.is_empty() || self.choices.contains(&value.text)
    }
}

impl LaunchReader<'_> {
    /// Parses each `name:=value` of the command line.
    pub(super) fn read_command_line(&mut self) -> Vec<GivenArg> {
        let mut given_args: Vec<GivenArg> = Vec::new();
        for argument in self.options.args {
            // Each argument is a source of its own, so that a problem can point into it.
            let source = Arc::new(Source { name: "argument".to_owned(), text: argument.clone() });
            let span = Span::new(&source, 1, 1, argument.chars().count());

            let Some((name, value)) = argument.split_once(ASSIGN) else {
                let remedy = "write name:=value without blanks around `:=`";
                self.report(&span, format!("`{argument}` is not an argument"), remedy);
                continue;
            };
            if given_args.iter().any(|other| other.name == name) {
                self.report(&span, format!("`{name}` is given twice"), "give it once");
                continue;
            }

            let name_width = name.chars().count();
            given_args.push(GivenArg {
                name: name.to_owned(),
                value: ArgValue { text: value.to_owned(), plain: true },
                name_span: span.part(0, name_width),
                value_span: span.part(name_width + ASSIGN.len(), value.chars().count()),
            });
        }
        given_args
    }

    /// Puts the arguments of `file` into `scope`, and reports given ones that it does not declare.
    /// `included_at` is the location of the file's include, or `None` for the top file.
    pub(super) fn resolve_args(
        &mut self,
        file: &Fields,
        given_args: Vec<GivenArg>,
        included_at: Option<&Span>,
        scope: &mut FileScope,
    ) {
        let is_top_file = included_at.is_none();
        let entries = self.map_entries(file, "args", "`args`");
        for (key, node) in &entries {
            let Some(declaration) = self.read_declaration(key, node, scope) else { continue };
            let given = given_args.iter().find(|given| given.name == key.text);
            let Some(value) = self.choose_value(key, &declaration, given, included_at) else {
                continue;
            };

            if is_top_file {
                self.args.push(Arg {
                    name: key.text.clone(),
                    value: value.to_json(),
                    help: declaration.help,
                    given: given.is_some(),
                });
            }
            // The scope grows entry by entry, so a default may use the arguments above it.
            scope.args.insert(key.text.clone(), value);
        }

        let declared: Vec<&str> = entries.iter().map(|(key, _)| key.text.as_str()).collect();
        for given in &given_args {
            if !declared.contains(&given.name.as_str()) {
                self.report_undeclared(given, &declared, is_top_file);
            }
        }
    }

    /// Reads `name: VALUE` or `name: {default: …, help: …, choices: …}`.
    fn read_declaration(
        &mut self,
        key: &Key,
        node: &Node,
        scope: &FileScope,
    ) -> Option<ArgDeclaration> {
        if !is_valid_arg_name(&key.text) {
            let what = format!("`{}` is not a valid argument name", key.text);
            self.report(&key.span, what, "use letters, digits, `_` and `-`");
            return None;
        }
        if !matches!(node.value, Value::Map(_)) {
            let default = self.read_default(node, scope)?;
            return Some(ArgDeclaration { default: Some(default), ..ArgDeclaration::default() });
        }

        let what = format!("the argument `{}`", key.text);
        let fields = self.problems.fields(node, &what, &["default", "help", "choices"])?;
        let help = self.optional_string(&fields, "help", scope).unwrap_or_default();
        let default = match fields.get("default") {
            Some(node) => Some(self.read_default(node, scope)?),
            None => None,
        };
        let choices = self.strings(&fields, "choices", "a choice", scope);
        let declaration = ArgDeclaration { default, help, choices };

        if let Some(default) = &declaration.default
            && !declaration.allows(default)
            && let Some(node) = fields.get("default")
        {
            let what = format!("the default `{}` is not one of the choices", default.text);
            let remedy = format!("choose one of {}", declaration.choices.join(", "));
            self.report(&node.span, what, remedy);
        }
        Some(declaration)
    }

    fn read_default(&mut self, node: &Node, scope: &FileScope) -> Option<ArgValue> {
        let Value::Scalar(scalar) = &node.value else {
            let found = node.value.sort();
            let what = format!("an argument's default must be a single value, found {found}");
            self.report(&node.span, what, "write `default: VALUE`");
            return None;
        };
        Some(self.substitute(scalar, &node.span, scope)?.into_value())
    }

    /// Returns the given value if it is valid, or else the default.
    fn choose_value(
        &mut self,
        key: &Key,
        declaration: &ArgDeclaration,
        given: Option<&GivenArg>,
        included_at: Option<&Span>,
    ) -> Option<ArgValue> {
        if let Some(given) = given {
            if self.check_given(given, declaration) {
                return Some(given.value.clone());
            }
        } else if declaration.default.is_none() {
            self.report_missing_value(key, included_at);
            // With a placeholder, the uses of the argument cause no further problems.
            return Some(ArgValue { text: String::new(), plain: false });
        }
        declaration.default.clone()
    }

    /// Checks that a given value is one of the choices and has the type of the default.
    fn check_given(&mut self, given: &GivenArg, declaration: &ArgDeclaration) -> bool {
        let GivenArg { name, value, value_span, .. } = given;
        if !declaration.allows(value) {
            let choices: Vec<&str> = declaration.choices.iter().map(String::as_str).collect();
            let what = format!("`{}` is not a choice of `{name}`", value.text);
            self.report(value_span, what, suggest::remedy(&value.text, &choices));
            return false;
        }

        let Some(default) = &declaration.default else { return true };
        let expected = match default.to_json() {
            serde_json::Value::Number(_) if !value.to_json().is_number() => "a number",
            serde_json::Value::Bool(_) if !value.to_json().is_boolean() => "true or false",
            _ => return true,
        };
        let what = format!("`{name}` must be {expected}, not `{}`", value.text);
        self.report(value_span, what, format!("its default is `{}`", default.text));
        false
    }

    fn report_missing_value(&mut self, key: &Key, included_at: Option<&Span>) {
        let what = format!("the argument `{}` has no value", key.text);
        if let Some(include) = included_at {
            self.report(include, what, format!("give it here: `args: {{{}: …}}`", key.text));
        } else {
            let remedy = format!("give {}:=… on the command line, or a default here", key.text);
            self.report(&key.span, what, remedy);
        }
    }

    fn report_undeclared(&mut self, given: &GivenArg, declared: &[&str], is_top_file: bool) {
        let what = format!("the launch file has no argument `{}`", given.name);
        let remedy = if !declared.is_empty() {
            suggest::remedy(&given.name, declared)
        } else if is_top_file {
            "leave it out: the file has no `args:`".to_owned()
        } else {
            "leave it out: the included file has no `args:`".to_owned()
        };
        self.report(&given.name_span, what, remedy);
    }
}

/// `launch_dir` is not valid, because `${launch_dir}` already stands for the file's folder.
fn is_valid_arg_name(name: &str) -> bool {
    let has_valid_chars = name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    has_valid_chars && !name.is_empty() && name != "launch_dir"
}
