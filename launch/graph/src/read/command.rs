//! Reads what a node runs: a built-in `kind` with `params`, or a program with `run` and `cwd`.
//!
//! A method that returns `None` has reported a problem.

use std::rc::Rc;

use tidewire_yaml::{Fields, Node, Span, Value, suggest};

use super::reader::{FileScope, LaunchReader, NodeTopics};
use super::shell::ShellSyntax;
use super::topics::topics_of_kind;
use super::words;
use crate::graph::Command;

impl LaunchReader<'_> {
    /// Returns the command of a node, and the topics that it is known to use.
    pub(super) fn read_command(
        &mut self,
        name_span: &Span,
        fields: &Fields,
        scope: &FileScope,
    ) -> Option<(Command, NodeTopics)> {
        match (fields.get("kind"), fields.get("run")) {
            (Some(kind), None) => self.read_builtin(kind, fields, scope),
            (None, Some(run)) => {
                let command = self.read_executable(run, fields, scope)?;
                Some((command, NodeTopics::default()))
            }
            (Some(_), Some(run)) => {
                let remedy = "keep `kind` for a built-in node, or `run` for a program";
                self.report(&run.span, "a node has either `kind` or `run`, not both", remedy);
                None
            }
            (None, None) => {
                let kinds = self.kind_names().join(", ");
                let remedy = format!("add `kind: …` (known: {kinds}) or `run: [program, …]`");
                self.report(name_span, "the node has neither `kind` nor `run`", remedy);
                None
            }
        }
    }

    fn read_builtin(
        &mut self,
        kind: &Node,
        fields: &Fields,
        scope: &FileScope,
    ) -> Option<(Command, NodeTopics)> {
        if let Some((key, _)) = fields.entry("cwd") {
            let remedy = "remove it, or choose `run`";
            self.report(&key.span, "`cwd` is for programs that `run` starts", remedy);
        }

        let name = self.text(kind, "`kind`", scope)?;
        let Some(schema) = self.options.kinds.iter().find(|kind| kind.name == name.text) else {
            let what = format!("unknown node kind `{}`", name.text);
            self.report(&name.span, what, suggest::remedy(&name.text, &self.kind_names()));
            return None;
        };

        let params = self.read_params(schema, fields, &name.span, scope);
        let topics = topics_of_kind(schema, &params);
        Some((Command::Builtin { kind: name.text, params }, topics))
    }

    fn kind_names(&self) -> Vec<&'static str> {
        self.options.kinds.iter().map(|kind| kind.name).collect()
    }

    fn read_executable(
        &mut self,
        run: &Rc<Node>,
        fields: &Fields,
        scope: &FileScope,
    ) -> Option<Command> {
        if let Some((key, _)) = fields.entry("params") {
            let remedy = "give a program its parameters in `run`, or choose a `kind`";
            self.report(&key.span, "`params` are for built-in kinds", remedy);
        }

        let argv = match &run.value {
            Value::Scalar(_) => self.argv_from_line(run, scope)?,
            _ => self.argv_from_list(&run.list(), scope)?,
        };
        if argv.first().is_none_or(String::is_empty) {
            let remedy = "write `run: [program, argument, …]`";
            self.report(&run.span, "`run` names no program", remedy);
            return None;
        }

        let cwd = self.optional_string(fields, "cwd", scope).map(|cwd| scope.folder.join(cwd));
        Some(Command::Executable { argv, cwd })
    }

    fn argv_from_line(&mut self, run: &Node, scope: &FileScope) -> Option<Vec<String>> {
        let line = self.text(run, "`run`", scope)?;
        match words::split(&line.text) {
            Ok(argv) => {
                self.warn_of_shell_syntax(&line.span, ShellSyntax::in_line(&line.text, &argv));
                Some(argv)
            }
            Err(mistake) => {
                let remedy = "fix the quotes, or write a list: `run: [program, argument]`";
                self.report(&line.span, format!("`run` has {mistake}"), remedy);
                None
            }
        }
    }

    fn argv_from_list(&mut self, items: &[Rc<Node>], scope: &FileScope) -> Option<Vec<String>> {
        // All items are read before giving up, so that each wrong one is reported.
        let words: Vec<Option<String>> =
            items.iter().map(|item| self.string(item, "an argument", scope)).collect();
        let argv: Vec<String> = words.into_iter().collect::<Option<_>>()?;

        for (item, word) in items.iter().zip(&argv) {
            self.warn_of_shell_syntax(&item.span, ShellSyntax::in_item(word, &argv));
        }
        Some(argv)
    }

    /// Shell syntax is no error, because a program may expect the text as it is.
    fn warn_of_shell_syntax(&mut self, span: &Span, found: Option<ShellSyntax>) {
        if let Some(syntax) = found {
            self.warnings.add(span, syntax.describe(), syntax.remedy());
        }
    }
}
