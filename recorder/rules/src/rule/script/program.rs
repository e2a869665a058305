//! Compiles and runs the Rhai script of a rule, and words Rhai's errors for its author.
//!
//! A script uses fields and tags without declaring them. Compilation finds these *free variables*,
//! so that only they have to be filled for each row.

use rhai::{AST, Engine, EvalAltResult, ParseError, ParseErrorType, Scope};

use super::engine::{
    MAX_CALL_DEPTH, MAX_COLLECTION_LEN, MAX_OPERATIONS, MAX_STRING_BYTES, sandboxed_engine,
};
use super::scan::ScannedScript;

#[derive(Debug)]
pub(crate) struct Program {
    engine: Engine,
    ast: AST,
    /// The free variables: every name that the script does not declare itself.
    pub variables: Vec<String>,
    /// For each line of the script, its number in the file. They differ for a script within YAML.
    file_lines: Vec<usize>,
}

/// An error in a script, at a line and column counted from 1.
#[derive(Debug)]
pub(crate) struct CompileError {
    pub line: usize,
    pub column: usize,
    pub message: String,
    pub remedy: String,
}

/// Why a script did not run to completion.
#[derive(Debug, PartialEq)]
pub(crate) enum ScriptStop {
    /// It has called `drop`.
    Drop,
    /// It has called `fail`.
    Fail(String),
    /// A run-time error in the script, or a row that it does not expect.
    Broken(String),
    /// It has exceeded a limit of time or memory.
    Limit(String),
}

impl Program {
    /// Compiles a script. `is_read_only` identifies read-only variables; `line_of` maps its lines
    /// to those of the file.
    pub fn compile(
        text: &str,
        is_read_only: impl Fn(&str) -> bool,
        line_of: impl Fn(usize) -> usize,
    ) -> Result<Self, CompileError> {
        if text.len() > MAX_STRING_BYTES {
            let message = format!("the script has more than {} KiB", MAX_STRING_BYTES >> 10);
            return Err(CompileError {
                line: 1,
                column: 1,
                message,
                remedy: "split it into two rules".into(),
            });
        }

        let mut engine = sandboxed_engine();
        let variables = find_free_variables(&mut engine, text, is_read_only)?;
        let scanned = ScannedScript::new(text);
        if let Some(call) = scanned.first_unknown_call() {
            return Err(CompileError {
                line: call.line,
                column: call.column,
                message: format!("there is no function {}()", call.name),
                remedy: call.remedy(),
            });
        }

        let rewritten = scanned.with_float_divisions(text);
        let ast = engine.compile(rewritten).map_err(|error| compile_error(text, error, 0))?;
        let file_lines = (1..=text.lines().count()).map(line_of).collect();
        Ok(Self { engine, ast, variables, file_lines })
    }

    /// Runs the script once. `scope` has exactly its free variables, before and after.
    pub fn run(&self, scope: &mut Scope<'_>) -> Result<(), ScriptStop> {
        let result = self.engine.run_ast_with_scope(scope, &self.ast);
        // The script's own declarations are removed, since they may shadow the free variables.
        scope.rewind(self.variables.len());
        result.map_err(|error| self.explain_stop(*error))
    }

    fn explain_stop(&self, mut error: EvalAltResult) -> ScriptStop {
        // Rhai wraps an error once for each function that it passes through.
        while let EvalAltResult::ErrorInFunctionCall(_, _, inner, _) = error {
            error = *inner;
        }
        let line = error.take_position().line().and_then(|line| self.file_lines.get(line - 1));
        let with_line = |message: String| match line {
            Some(line) => format!("line {line}: {message}"),
            None => message,
        };

        match error {
            // `drop()` terminates a script without a reason, and `fail()` with one. A `throw`
            // counts as `fail()`.
            EvalAltResult::ErrorTerminated(reason, _) if reason.is_unit() => ScriptStop::Drop,
            EvalAltResult::ErrorTerminated(reason, _) | EvalAltResult::ErrorRuntime(reason, _) => {
                ScriptStop::Fail(reason.to_string())
            }
            EvalAltResult::ErrorTooManyOperations(_) => ScriptStop::Limit(with_line(format!(
                "the script takes more than {MAX_OPERATIONS} steps"
            ))),
            EvalAltResult::ErrorStackOverflow(_) => ScriptStop::Limit(with_line(format!(
                "functions call each other more than {MAX_CALL_DEPTH} deep"
            ))),
            EvalAltResult::ErrorDataTooLarge(..) | EvalAltResult::ErrorTooManyVariables(_) => {
                let message = format!(
                    "the script makes a string above {} KiB, or more than {MAX_COLLECTION_LEN} values",
                    MAX_STRING_BYTES >> 10
                );
                ScriptStop::Limit(with_line(message))
            }
            EvalAltResult::ErrorFunctionNotFound(call, _) => {
                ScriptStop::Broken(with_line(describe_bad_call(&call)))
            }
            error => ScriptStop::Broken(with_line(simplify_wording(&error.to_string()))),
        }
    }
}

/// Finds the free variables: the compiler reports each as an error, and it is declared before the
/// next attempt.
fn find_free_variables(
    engine: &mut Engine,
    text: &str,
    is_read_only: impl Fn(&str) -> bool,
) -> Result<Vec<String>, CompileError> {
    let mut variables: Vec<String> = Vec::new();
    // These all share one line above the script.
    let mut declarations = String::new();
    engine.set_strict_variables(true);
    while let Err(error) = engine.compile(format!("{declarations}\n{text}")) {
        match error.err_type() {
            // A name that stays undefined after its declaration is used inside a function.
            ParseErrorType::VariableUndefined(name) if !variables.contains(name) => {
                let keyword = if is_read_only(name) { "const" } else { "let" };
                declarations += &format!("{keyword} {name} = (); ");
                variables.push(name.clone());
            }
            _ => return Err(compile_error(text, error, 1)),
        }
    }
    engine.set_strict_variables(false);
    Ok(variables)
}

/// Locates an error in the script `text`, which was compiled with `prepended_lines` above it.
fn compile_error(text: &str, error: ParseError, prepended_lines: usize) -> CompileError {
    let ParseError(kind, position) = error;
    let last_line = text.lines().count().max(1);
    let line = position.line().map_or(last_line, |line| line - prepended_lines);
    let column = position.position().unwrap_or(1);
    let (message, remedy) = message_and_remedy(*kind);
    CompileError { line: line.clamp(1, last_line), column, message, remedy }
}

fn message_and_remedy(kind: ParseErrorType) -> (String, String) {
    match kind {
        ParseErrorType::VariableUndefined(name) => (
            format!("a function does not know `{name}`"),
            "functions see only their arguments: pass it as a parameter".to_owned(),
        ),
        ParseErrorType::AssignmentToConstant(name) => {
            let remedy = if name == super::TABLE {
                "`rename: {table: new}` is a rule that does it"
            } else {
                "samples of topics are recorded as they were sent, so that a replay is exact: \
                 calculate in the query, such as SELECT level * 2 FROM pump"
            };
            (format!("`{name}` cannot be changed here"), remedy.to_owned())
        }
        ParseErrorType::Reserved(keyword) => (
            format!("`{keyword}` is a reserved word"),
            format!("a field of that name is `fields[\"{keyword}\"]`, and a missing value is `()`"),
        ),
        ParseErrorType::UnknownOperator(symbol) if symbol == "/=" => {
            ("there is no `/=`".to_owned(), "write `level = level / 2`".to_owned())
        }
        ParseErrorType::MissingToken(token, _) if token == ";" => {
            ("a `;` is missing before this".to_owned(), "end each statement with `;`".to_owned())
        }
        kind => (
            simplify_wording(&kind.to_string()),
            "write it as `if level > 9 && speed == 0 { fail(\"why\"); }`".to_owned(),
        ),
    }
}

/// Simplifies the wording of one of Rhai's messages.
fn simplify_wording(text: &str) -> String {
    let mut text = text.replace("&str | ImmutableString | String", "text");
    for (rhai_term, plain_term) in
        [("f64", "number"), ("i64", "number"), ("string", "text"), ("()", "nothing")]
    {
        text = text.replace(rhai_term, plain_term);
    }
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_lowercase().chain(letters).collect())
}

/// Explains a signature without a matching function, such as
/// `* (&str | ImmutableString | String, i64)`.
fn describe_bad_call(call: &str) -> String {
    let (name, argument_types) = call.split_once(" (").unwrap_or((call, ""));
    let argument_types =
        simplify_wording(argument_types.strip_suffix(')').unwrap_or(argument_types));
    let is_operator = !name.starts_with(char::is_alphabetic);
    if is_operator {
        format!("`{name}` cannot be used with {argument_types}")
    } else {
        format!("{name}() cannot be used with {argument_types}")
    }
}
