//! Compiles and runs a script, and translates Rhai's errors.

use rhai::{AST, Engine, EvalAltResult, ParseError, ParseErrorType, Scope};

use super::engine::{MAX_CALL_DEPTH, MAX_COLLECTION_LEN, MAX_OPERATIONS, MAX_STRING_BYTES, engine};
use super::scan::Code;

#[derive(Debug)]
pub(crate) struct Program {
    engine: Engine,
    ast: AST,
    /// Its free variables: every name that it does not declare itself.
    pub names: Vec<String>,
    /// The line in the file of each of its lines.
    lines: Vec<usize>,
}

/// An error in a script, at a line and column counted from 1.
#[derive(Debug)]
pub(crate) struct CompileError {
    pub line: usize,
    pub column: usize,
    pub what: String,
    pub remedy: String,
}

/// Why a script did not run to completion.
#[derive(Debug, PartialEq)]
pub(crate) enum Stop {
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
    /// Compiles a script. `is_fixed` identifies read-only variables; `line_of` maps its lines to those of the file.
    pub fn new(
        text: &str,
        is_fixed: impl Fn(&str) -> bool,
        line_of: impl Fn(usize) -> usize,
    ) -> Result<Self, CompileError> {
        if text.len() > MAX_STRING_BYTES {
            let what = format!("the script has more than {} KiB", MAX_STRING_BYTES >> 10);
            return Err(CompileError {
                line: 1,
                column: 1,
                what,
                remedy: "split it into two rules".into(),
            });
        }
        let mut engine = engine();
        let names = names(&mut engine, text, is_fixed)?;
        let code = Code::of(text);
        if let Some((name, line, column, remedy)) = code.unknown() {
            let what = format!("there is no function {name}()");
            return Err(CompileError { line, column, what, remedy });
        }
        let ast =
            engine.compile(code.exact(text)).map_err(|error| compile_error(text, error, 0))?;
        let lines = (1..=text.lines().count()).map(line_of).collect();
        Ok(Self { engine, ast, names, lines })
    }

    /// Runs it once. `scope` has a value for each of its names.
    pub fn run(&self, scope: &mut Scope<'_>) -> Result<(), Stop> {
        self.engine.run_ast_with_scope(scope, &self.ast).map_err(|error| self.stop(*error))
    }

    fn stop(&self, mut error: EvalAltResult) -> Stop {
        while let EvalAltResult::ErrorInFunctionCall(_, _, inner, _) = error {
            error = *inner;
        }
        let line = error.take_position().line().and_then(|line| self.lines.get(line - 1));
        let at = |what: String| line.map_or(what.clone(), |line| format!("line {line}: {what}"));
        match error {
            EvalAltResult::ErrorTerminated(reason, _) if reason.is_unit() => Stop::Drop,
            EvalAltResult::ErrorTerminated(reason, _) | EvalAltResult::ErrorRuntime(reason, _) => {
                Stop::Fail(reason.to_string())
            }
            EvalAltResult::ErrorTooManyOperations(_) => {
                Stop::Limit(at(format!("the script takes more than {MAX_OPERATIONS} steps")))
            }
            EvalAltResult::ErrorStackOverflow(_) => Stop::Limit(at(format!(
                "functions call each other more than {MAX_CALL_DEPTH} deep"
            ))),
            EvalAltResult::ErrorDataTooLarge(..) | EvalAltResult::ErrorTooManyVariables(_) => {
                let what = format!(
                    "the script makes a string above {} KiB, or more than {MAX_COLLECTION_LEN} values",
                    MAX_STRING_BYTES >> 10
                );
                Stop::Limit(at(what))
            }
            EvalAltResult::ErrorFunctionNotFound(call, _) => {
                Stop::Broken(at(describe_bad_call(&call)))
            }
            error => Stop::Broken(at(plain(&error.to_string()))),
        }
    }
}

/// Finds the free variables: the compiler reports each as an error, and it is declared before the next attempt.
fn names(
    engine: &mut Engine,
    text: &str,
    is_fixed: impl Fn(&str) -> bool,
) -> Result<Vec<String>, CompileError> {
    let (mut names, mut head): (Vec<String>, _) = (Vec::new(), String::new());
    engine.set_strict_variables(true);
    loop {
        let Err(error) = engine.compile(format!("{head}\n{text}")) else { break };
        let is_new = |name: &String| !names.contains(name);
        match &*error.0 {
            ParseErrorType::VariableUndefined(name) if is_new(name) => {
                let word = if is_fixed(name) { "const" } else { "let" };
                head += &format!("{word} {name} = (); ");
                names.push(name.clone());
            }
            _ => return Err(compile_error(text, error, 1)),
        }
    }
    engine.set_strict_variables(false);
    Ok(names)
}

/// `above` lines were prepended to the text.
fn compile_error(text: &str, ParseError(kind, position): ParseError, above: usize) -> CompileError {
    let end = text.lines().count().max(1);
    let line = position.line().map_or(end, |line| line - above);
    let (what, remedy) = match *kind {
        ParseErrorType::VariableUndefined(name) => (
            format!("a function does not know `{name}`"),
            "functions see only their arguments: pass it as a parameter".to_owned(),
        ),
        ParseErrorType::AssignmentToConstant(name) => (
            format!("`{name}` cannot be changed here"),
            match &*name {
                "table" => "`rename: {table: new}` is a rule that does it",
                _ => "samples of topics are recorded as they were sent, so that a replay is exact: calculate in the query, such as SELECT level * 2 FROM pump",
            }
            .to_owned(),
        ),
        ParseErrorType::Reserved(word) => (
            format!("`{word}` is a reserved word"),
            format!("a field of that name is `fields[\"{word}\"]`, and a missing value is `()`"),
        ),
        ParseErrorType::UnknownOperator(symbol) if symbol == "/=" => {
            ("there is no `/=`".to_owned(), "write `level = level / 2`".to_owned())
        }
        ParseErrorType::MissingToken(token, _) if token == ";" => (
            "a `;` is missing before this".to_owned(),
            "end each statement with `;`".to_owned(),
        ),
        kind => (
            plain(&kind.to_string()),
            "write it as `if level > 9 && speed == 0 { fail(\"why\"); }`".to_owned(),
        ),
    };
    CompileError {
        line: line.clamp(1, end),
        column: position.position().unwrap_or(1),
        what,
        remedy,
    }
}

/// Simplifies the wording of one of Rhai's messages.
fn plain(text: &str) -> String {
    let mut text = text.replace("&str | ImmutableString | String", "text");
    for (theirs, ours) in
        [("f64", "number"), ("i64", "number"), ("string", "text"), ("()", "nothing")]
    {
        text = text.replace(theirs, ours);
    }
    let mut letters = text.chars();
    letters.next().map_or(String::new(), |first| first.to_lowercase().chain(letters).collect())
}

/// Explains a signature without a matching function, such as `* (&str | ImmutableString | String, i64)`.
fn describe_bad_call(call: &str) -> String {
    let (name, given) = call.split_once(" (").unwrap_or((call, ""));
    let given = plain(given.strip_suffix(')').unwrap_or(given));
    match name.starts_with(|first: char| first.is_alphabetic()) {
        true => format!("{name}() cannot be used with {given}"),
        false => format!("`{name}` cannot be used with {given}"),
    }
}
