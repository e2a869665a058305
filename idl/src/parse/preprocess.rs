//! The preprocessor, which stands between lexer and parser. It follows includes, drops the inactive
//! branches of conditionals and expands macros, and so makes one list of tokens of many files.
//!
//! Every file is read once, with or without include guards. Pragmas that mark keys become tokens
//! for the parser; other pragmas are ignored.

use std::path::{Path, PathBuf};

use super::lexer::{Token, TokenKind, lex};
use super::macros::MacroExpander;
use super::read::read;
use super::source::{Problems, Sources, Span};
use super::{condition, pragma, ros};

/// The preprocessor recurses for each include, so this bounds its stack.
const MAX_INCLUDE_DEPTH: usize = 64;

struct Preprocessor<'a, 's> {
    sources: &'a mut Sources<'s>,
    include_dirs: &'a [PathBuf],
    /// Whether a ROS 2 type of this name is known without its file.
    is_known_ros_type: &'a dyn Fn(&str) -> bool,
    problems: &'a mut Problems,
    macros: MacroExpander,
    output: Vec<Token>,
}

/// An `#if` whose `#endif` has not come yet.
struct Conditional {
    span: Span,
    /// Whether the tokens of the current branch are kept.
    is_active: bool,
    /// Whether a later branch may be taken: none was so far, and the `#if` is in active text.
    awaits_branch: bool,
}

impl Conditional {
    fn open(span: Span, in_active_text: bool, holds: bool) -> Self {
        let mut conditional = Self { span, is_active: false, awaits_branch: in_active_text };
        conditional.enter_branch(holds);
        conditional
    }

    fn enter_branch(&mut self, holds: bool) {
        self.is_active = self.awaits_branch && holds;
        if self.is_active {
            self.awaits_branch = false;
        }
    }
}

/// Whether the text inside these open conditionals is kept.
fn is_active(conditionals: &[Conditional]) -> bool {
    conditionals.last().is_none_or(|innermost| innermost.is_active)
}

/// The file that an `#include` names.
struct IncludeTarget {
    name: String,
    /// Whether it is `"name"`, and not `<name>`.
    is_quoted: bool,
    span: Span,
}

/// Preprocesses a text and everything it includes; ends with [`TokenKind::End`].
pub(crate) fn run(
    sources: &mut Sources<'_>,
    main: u32,
    include_dirs: &[PathBuf],
    is_known_ros_type: &dyn Fn(&str) -> bool,
    problems: &mut Problems,
) -> Vec<Token> {
    let mut preprocessor = Preprocessor {
        sources,
        include_dirs,
        is_known_ros_type,
        problems,
        macros: MacroExpander::default(),
        output: Vec::new(),
    };
    preprocessor.process_file(main, 0);

    let mut tokens = preprocessor.output;
    let end = sources.text(main).trim_end().len() as u32;
    tokens.push(Token::synthetic(TokenKind::End, Span { file: main, start: end, end }));
    tokens
}

impl Preprocessor<'_, '_> {
    /// Appends a file's tokens to the output. `depth` counts the includes that led to it.
    fn process_file(&mut self, file: u32, depth: usize) {
        let tokens = lex(file, &self.sources.get(file));
        let mut conditionals = Vec::new();
        let mut position = 0;
        while position < tokens.len() && !self.problems.is_full() {
            let token = &tokens[position];
            if token.starts_line && token.is_punct("#") {
                let end = line_end(&tokens, position + 1);
                self.directive(&tokens[position..end], &mut conditionals, depth);
                position = end;
            } else if is_active(&conditionals) {
                position =
                    self.macros.expand_one(&tokens, position, &mut self.output, self.problems, 0);
            } else {
                position += 1;
            }
        }

        if let Some(open) = conditionals.last() {
            let help = Some("add `#endif`".to_owned());
            self.problems.add(open.span, "this condition is not closed", help);
        }
    }

    /// Carries out a line that begins with `#`.
    fn directive(&mut self, line: &[Token], conditionals: &mut Vec<Conditional>, depth: usize) {
        // The empty directive and the `# 1 "file"` lines of other preprocessors have no name.
        let Some(name) = line.get(1).and_then(Token::ident) else { return };
        let span = line[1].span;
        let rest = &line[2..];
        match &**name {
            // Conditionals count in inactive text too, so that each `#endif` finds its `#if`.
            "if" | "ifdef" | "ifndef" => {
                let conditional = self.open_conditional(name, rest, span, is_active(conditionals));
                conditionals.push(conditional);
            }
            "elif" => match conditionals.last_mut() {
                Some(conditional) => {
                    let holds = conditional.awaits_branch && self.condition_holds(rest, span);
                    conditional.enter_branch(holds);
                }
                None => self.problems.add(span, "`#elif` without `#if`", None),
            },
            "else" => match conditionals.last_mut() {
                Some(conditional) => conditional.enter_branch(true),
                None => self.problems.add(span, "`#else` without `#if`", None),
            },
            "endif" => {
                if conditionals.pop().is_none() {
                    self.problems.add(span, "`#endif` without `#if`", None);
                }
            }
            _ if !is_active(conditionals) => {}

            "define" => self.macros.define(rest, span, self.problems),
            "undef" => match rest.first().and_then(Token::ident) {
                Some(name) => self.macros.undefine(name),
                None => self.problems.add(span, "`#undef` needs a name", None),
            },
            "include" => self.include(rest, span, depth),
            "pragma" => {
                if let Some(keys) = pragma::key_list(rest) {
                    self.output.push(Token::synthetic(TokenKind::KeyList(keys), span));
                }
            }
            "error" => {
                let message = line_text(self.sources, span).unwrap_or("`#error`");
                self.problems.add(span, message, None);
            }
            "warning" | "line" | "ident" => {}
            other => self.report_unknown_directive(other, line[0].span.to(span)),
        }
    }

    fn report_unknown_directive(&mut self, name: &str, span: Span) {
        let directives =
            ["include", "define", "undef", "ifdef", "ifndef", "elif", "endif", "pragma"];
        let help = crate::nearest(name, directives).map(|near| format!("did you mean `#{near}`?"));
        self.problems.add(span, format!("unknown directive `#{name}`"), help);
    }

    fn open_conditional(
        &mut self,
        directive: &str,
        rest: &[Token],
        span: Span,
        in_active_text: bool,
    ) -> Conditional {
        if directive == "if" {
            // An expression in inactive text is not evaluated, and so causes no errors.
            let holds = in_active_text && self.condition_holds(rest, span);
            return Conditional::open(span, in_active_text, holds);
        }

        let name = rest.first().and_then(Token::ident);
        if name.is_none() {
            self.problems.add(span, format!("`#{directive}` needs a name"), None);
        }
        let is_defined = name.is_some_and(|name| self.macros.is_defined(name));
        let holds = if directive == "ifdef" { is_defined } else { !is_defined };
        Conditional::open(span, in_active_text, holds)
    }

    fn include(&mut self, rest: &[Token], span: Span, depth: usize) {
        let Some(target) = self.include_target(rest, span) else { return };
        if depth >= MAX_INCLUDE_DEPTH {
            self.problems.add(target.span, "includes nest too deeply", None);
            return;
        }

        let Some(path) = self.find_include(&target) else { return };
        if self.was_read(&path) {
            return;
        }
        match read(&path) {
            Ok(text) => {
                let file = self.sources.add(path, text);
                self.process_file(file, depth + 1);
            }
            Err(error) => self.problems.add(target.span, error.to_string(), None),
        }
    }

    /// Parses what follows `#include`. `None` after reporting an error.
    fn include_target(&mut self, rest: &[Token], span: Span) -> Option<IncludeTarget> {
        // A macro may name the file. Expansion is also what reports a lexical error.
        let mut expanded = Vec::new();
        if let Some(TokenKind::Ident(_) | TokenKind::LexError(_)) =
            rest.first().map(|token| &token.kind)
        {
            self.macros.expand_all(rest, &mut expanded, self.problems, 0);
        }
        let Some(first) = expanded.first().or(rest.first()) else {
            self.problems.add(span, "`#include` needs a file", None);
            return None;
        };

        let span = rest.last().map_or(first.span, |last| first.span.to(last.span));
        match &first.kind {
            TokenKind::Text(name) => {
                Some(IncludeTarget { name: name.to_string(), is_quoted: true, span })
            }
            TokenKind::Punct("<") => {
                // The lexer has cut the path into tokens, so it is taken from the source text.
                let tail = line_text(self.sources, first.span).unwrap_or_default();
                let Some((name, _)) = tail.get(1..).unwrap_or_default().split_once('>') else {
                    self.problems.add(first.span, "`>` missing", None);
                    return None;
                };
                Some(IncludeTarget { name: name.trim().to_owned(), is_quoted: false, span })
            }
            _ => {
                let help = Some("write `#include \"file.idl\"`".to_owned());
                self.problems.add(first.span, "expected a file in quotes or `<>`", help);
                None
            }
        }
    }

    /// The canonical path of an included file. A missing file is reported if it is needed.
    fn find_include(&mut self, target: &IncludeTarget) -> Option<PathBuf> {
        let name = &target.name;
        let dirs = self.search_dirs(target);
        if let Some(path) = dirs.iter().map(|dir| dir.join(name)).find(|path| path.is_file()) {
            return Some(path.canonicalize().unwrap_or(path));
        }

        // A ROS 2 type needs no IDL if it is shipped, or was read from its `.msg` file.
        if ros::included_type(name).is_some_and(|ty| (self.is_known_ros_type)(&ty)) {
            return None;
        }

        let searched: Vec<_> = dirs
            .iter()
            .map(|dir| if dir.as_os_str().is_empty() { Path::new(".") } else { dir })
            .map(|dir| format!("`{}`", dir.display()))
            .collect();
        let help = format!("searched in {}; name the folder it is in, too", searched.join(", "));
        self.problems.add(target.span, format!("cannot find include file `{name}`"), Some(help));
        None
    }

    /// The folders in which an included file is looked for, in order.
    fn search_dirs(&self, target: &IncludeTarget) -> Vec<&Path> {
        let including = self.sources.path(target.span.file);
        let including_dir = including.parent().unwrap_or(Path::new(""));
        let mut dirs: Vec<&Path> = self.include_dirs.iter().map(PathBuf::as_path).collect();
        if target.is_quoted {
            dirs.insert(0, including_dir);
        } else {
            dirs.push(including_dir);
        }

        // A ROS 2 file names others relative to the folder of all packages.
        if let Some(dir) = ros::packages_dir(including)
            && !dirs.contains(&dir)
        {
            dirs.push(dir);
        }
        dirs
    }

    fn was_read(&self, canonical_path: &Path) -> bool {
        // Only the main file, number 0, is kept under its path as given.
        let main = self.sources.path(0).canonicalize();
        self.sources.has(canonical_path) || main.is_ok_and(|main| main == canonical_path)
    }

    /// Evaluates an `#if` line.
    fn condition_holds(&mut self, line: &[Token], span: Span) -> bool {
        // `defined X` is replaced here, because its `X` must not be expanded.
        let mut tokens = Vec::new();
        let mut position = 0;
        while position < line.len() {
            if matches!(&line[position].kind, TokenKind::Ident(word) if &**word == "defined") {
                let has_brackets = line.get(position + 1).is_some_and(|token| token.is_punct("("));
                let name_position = position + 1 + usize::from(has_brackets);
                let Some(name) = line.get(name_position).and_then(Token::ident) else {
                    self.problems.add(line[position].span, "`defined` needs a name", None);
                    return false;
                };
                let value = i128::from(self.macros.is_defined(name));
                tokens.push(Token { kind: TokenKind::Int(value), ..line[position].clone() });
                position = name_position + 1 + usize::from(has_brackets);
            } else {
                position = self.macros.expand_one(line, position, &mut tokens, self.problems, 0);
            }
        }

        match condition::evaluate(&tokens) {
            Ok(value) => value,
            Err(failed_at) => {
                let place = tokens.get(failed_at).map_or(span, |token| token.span);
                let help = "use integers, `defined(NAME)`, and the operators of C";
                self.problems.add(place, "not a condition", Some(help.into()));
                false
            }
        }
    }
}

/// The index of the first token from `from` on that starts a line.
fn line_end(tokens: &[Token], from: usize) -> usize {
    tokens[from..]
        .iter()
        .position(|token| token.starts_line)
        .map_or(tokens.len(), |distance| from + distance)
}

/// The source text from the start of a span to the end of its line.
fn line_text<'a>(sources: &'a Sources<'_>, span: Span) -> Option<&'a str> {
    sources.text(span.file).get(span.start as usize..)?.lines().next()
}
