//! Explains why the types of a file that parsed well cannot be used.
//!
//! A ROS 2 file has no includes, so a missing or recursive message shows only after all files are
//! loaded. Positions are gone by then: the line for a diagnostic is found by searching the file.

use std::collections::HashSet;
use std::path::Path;

use super::TypeRegistry;
use super::load::AddedFile;
use crate::cdr::Codec;
use crate::error::{Diagnostic, Diagnostics, IdlError};
use crate::parse::nesting::NestingCheck;
use crate::parse::{self, ros};

struct TypeProblem {
    /// The type to look for in the file.
    type_name: String,
    message: String,
    help: Option<String>,
}

impl TypeRegistry {
    /// Returns one error for all unusable types of a file. Those beyond a limit are added to
    /// `refused`; those that lack others are not, as a later file may complete them.
    pub(super) fn report_unusable_types(
        &self,
        file: &AddedFile,
        refused: &mut Vec<String>,
    ) -> Option<IdlError> {
        let mut problems = Vec::new();
        for name in file.type_names.iter().filter(|name| !file.derived.contains(*name)) {
            // For IDL the parser has made these checks.
            if ros::is_interface_file(&file.path)
                && let Some(problem) = self.limit_problem(name)
            {
                problems.push(problem);
                refused.push(name.clone());
            }
            if self.incomplete.contains(name)
                && let Some(definition) = self.types.get(name)
            {
                for used in parse::referenced_types(definition) {
                    problems.extend(self.reference_problem(used));
                }
            }
        }
        if problems.is_empty() {
            return None;
        }

        // The parts of a service or an action may lack the same message.
        let mut reported = HashSet::new();
        problems.retain(|problem| reported.insert(problem.message.clone()));
        problems.truncate(Diagnostics::MAX);

        let text = parse::read(&file.path).map_or(String::new(), |source| source.text.into_owned());
        let diagnostics = problems.into_iter().map(|problem| problem.locate(&file.path, &text));
        Some(IdlError::Source(Diagnostics(diagnostics.collect())))
    }

    /// The problem with a type that contains itself, nests too deeply, or is too large.
    fn limit_problem(&self, name: &str) -> Option<TypeProblem> {
        let type_name = name.to_owned();
        if let Some(handle) = self.handles.get(name) {
            let message = Codec::new(handle).err()?.to_string();
            return Some(TypeProblem { type_name, message, help: None });
        }
        let error = NestingCheck::new(&self.types).check(name).err()?;
        let message = format!("unusable type description: {error}");
        Some(TypeProblem { type_name, message, help: Some(error.help().into()) })
    }

    /// The problem with using a type, if it is missing or itself lacks others.
    fn reference_problem(&self, used: &str) -> Option<TypeProblem> {
        let type_name = ros::display_name(used);
        if !self.types.contains_key(used) {
            let help = match type_name.split('/').collect::<Vec<_>>().as_slice() {
                [package, name] => Some(format!("add `{package}/msg/{name}.msg`")),
                _ => None,
            };
            let message = format!("message `{type_name}` is not here");
            return Some(TypeProblem { type_name, message, help });
        }
        if self.incomplete.contains(used) {
            let message = format!("message `{type_name}` cannot be used, as it lacks others");
            return Some(TypeProblem { type_name, message, help: None });
        }
        None
    }
}

impl TypeProblem {
    /// Points at the first line that names the type outside a comment, or else at the first of all.
    fn locate(self, path: &Path, text: &str) -> Diagnostic {
        let short_name = self.type_name.rsplit(['/', ':']).next().unwrap_or_default();
        let mut code_lines = text.lines().map(|line| line.split('#').next().unwrap_or_default());
        let index = code_lines.position(|code| code.contains(short_name)).unwrap_or(0);
        let source_line = text.lines().nth(index).unwrap_or_default();
        let first_word = source_line.split_whitespace().next();
        Diagnostic {
            file: path.display().to_string(),
            line: index + 1,
            column: 1,
            length: first_word.map_or(1, |word| word.chars().count()),
            message: self.message,
            source_line: source_line.to_owned(),
            help: self.help,
        }
    }
}

/// Drops the errors that name no new position, as when several files include the same broken one.
pub(super) fn drop_repeated_errors(errors: &mut Vec<IdlError>) {
    let mut reported = HashSet::new();
    errors.retain(|error| {
        let count_before = reported.len();
        for diagnostic in error.diagnostics() {
            let file = Path::new(&diagnostic.file);
            let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
            reported.insert((file, diagnostic.line, diagnostic.column));
        }
        error.diagnostics().is_empty() || reported.len() > count_before
    });
}
