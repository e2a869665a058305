//! Defines and expands the preprocessor's macros, with or without parameters.
//!
//! A call's arguments are expanded and put into the macro's body, and the result is expanded again.
//! Meanwhile the macro's own name is left alone, as in C, so that it cannot recurse.

use std::collections::HashMap;
use std::rc::Rc;

use super::lexer::{Token, TokenKind};
use super::paste::{MacroCall, substitute};
use super::source::{Problems, Span};

/// Expansion recurses for each macro in a body or an argument, so this bounds its stack.
const MAX_MACRO_DEPTH: usize = 64;

/// Tokens and pasted characters that macros may produce in one run: a few lines could otherwise
/// expand to billions.
const MAX_EXPANDED: usize = 1 << 20;

/// What a macro calls the arguments that `...` takes.
const VARIADIC: &str = "__VA_ARGS__";

#[derive(Clone)]
struct MacroDefinition {
    /// `None` for a macro that is used without brackets.
    parameters: Option<Vec<Rc<str>>>,
    body: Vec<Token>,
}

#[derive(Default)]
pub(super) struct MacroExpander {
    definitions: HashMap<Rc<str>, MacroDefinition>,
    /// The macros whose bodies are being expanded now.
    in_progress: Vec<Rc<str>>,
    /// How much of [`MAX_EXPANDED`] is used.
    produced: usize,
}

impl MacroExpander {
    pub fn is_defined(&self, name: &str) -> bool {
        self.definitions.contains_key(name)
    }

    pub fn undefine(&mut self, name: &str) {
        self.definitions.remove(name);
    }

    /// Defines a macro by the tokens after `#define`. `span` is that of the directive.
    pub fn define(&mut self, rest: &[Token], span: Span, problems: &mut Problems) {
        let Some(name) = rest.first().and_then(Token::ident) else {
            problems.add(span, "`#define` needs a name", None);
            return;
        };
        let mut body = &rest[1..];
        let mut parameters = None;

        // Only a bracket that touches the name opens parameters.
        if let Some(open) = body.first()
            && open.is_punct("(")
            && open.span.start == rest[0].span.end
        {
            let Some(close) = body.iter().position(|token| token.is_punct(")")) else {
                problems.add(open.span, "the parameters are not closed", None);
                return;
            };
            let Some(names) = parameter_names(&body[1..close], problems) else { return };
            parameters = Some(names);
            body = &body[close + 1..];
        }
        self.definitions.insert(name.clone(), MacroDefinition { parameters, body: body.to_vec() });
    }

    /// Appends the expansion of `tokens` to `out`. `depth` counts the enclosing macros and calls.
    pub fn expand_all(
        &mut self,
        tokens: &[Token],
        out: &mut Vec<Token>,
        problems: &mut Problems,
        depth: usize,
    ) {
        if depth > MAX_MACRO_DEPTH {
            if let Some(token) = tokens.first() {
                problems.add(token.span, "macro calls nest too deeply", None);
            }
            return;
        }
        let mut position = 0;
        while position < tokens.len() && self.produced <= MAX_EXPANDED {
            position = self.expand_one(tokens, position, out, problems, depth);
        }
    }

    /// Appends the token at `position` to `out`, or its expansion if it uses a macro. Returns the
    /// position at which to continue. Lexical errors are reported here, as only active text comes
    /// by.
    pub fn expand_one(
        &mut self,
        tokens: &[Token],
        position: usize,
        out: &mut Vec<Token>,
        problems: &mut Problems,
        depth: usize,
    ) -> usize {
        let token = &tokens[position];
        let mut next = position + 1;
        if let TokenKind::LexError(error) = &token.kind {
            problems.add(token.span, error.message.clone(), error.help.clone());
            return next;
        }
        let Some((name, definition)) = self.used_macro(token, tokens.get(next)) else {
            out.push(token.clone());
            return next;
        };

        let mut body = definition.body;
        if let Some(parameters) = &definition.parameters {
            let Some((written, after_call)) = call_arguments(tokens, next, parameters) else {
                problems.add(token.span, format!("`{name}(` is not closed"), None);
                return tokens.len();
            };
            next = after_call;
            if !has_right_count(&written, parameters) {
                let message = format!(
                    "macro `{name}` takes {} arguments, {} given",
                    parameters.len(),
                    written.len()
                );
                problems.add(token.span, message, None);
                return next;
            }

            let mut expanded = vec![Vec::new(); written.len()];
            for (argument, expansion) in written.iter().zip(&mut expanded) {
                self.expand_all(argument, expansion, problems, depth + 1);
            }
            let call = MacroCall { parameters, written: &written, expanded: &expanded };
            body = substitute(&body, &call, MAX_EXPANDED, &mut self.produced);
        } else if body.iter().any(|token| token.is_punct("##")) {
            let call = MacroCall { parameters: &[], written: &[], expanded: &[] };
            body = substitute(&body, &call, MAX_EXPANDED, &mut self.produced);
        }

        self.produced = self.produced.saturating_add(body.len());
        if depth >= MAX_MACRO_DEPTH || self.produced > MAX_EXPANDED {
            let help = Some("simplify the macros".to_owned());
            problems.add(token.span, format!("macro `{name}` expands without end"), help);
            return next;
        }

        move_to_use(&mut body, token);
        self.in_progress.push(name);
        self.expand_all(&body, out, problems, depth + 1);
        self.in_progress.pop();
        next
    }

    /// The macro that a token uses, if any. One with parameters is used only if `(` follows.
    fn used_macro(
        &self,
        token: &Token,
        following: Option<&Token>,
    ) -> Option<(Rc<str>, MacroDefinition)> {
        let name = token.ident()?;
        let definition = self.definitions.get(name)?;
        let is_called = following.is_some_and(|following| following.is_punct("("));
        if self.in_progress.contains(name) || (definition.parameters.is_some() && !is_called) {
            return None;
        }
        Some((name.clone(), definition.clone()))
    }
}

/// Gives a body the span and documentation of the macro's use, so that errors are shown there.
fn move_to_use(body: &mut [Token], used_at: &Token) {
    for token in body.iter_mut() {
        token.span = used_at.span;
        token.starts_line = false;
    }
    if let Some(first) = body.first_mut()
        && used_at.doc.is_some()
    {
        first.doc = used_at.doc.clone();
    }
}

/// `None` after reporting a token that is no name.
fn parameter_names(tokens: &[Token], problems: &mut Problems) -> Option<Vec<Rc<str>>> {
    let mut names = Vec::new();
    for token in tokens {
        match &token.kind {
            TokenKind::Ident(name) => names.push(name.clone()),
            TokenKind::Punct("...") => names.push(VARIADIC.into()),
            TokenKind::Punct(",") => {}
            _ => {
                problems.add(token.span, "a macro parameter must be a name", None);
                return None;
            }
        }
    }
    Some(names)
}

fn has_right_count(arguments: &[&[Token]], parameters: &[Rc<str>]) -> bool {
    // `NAME()` splits into one empty argument, which is right for a macro that takes none.
    arguments.len() == parameters.len()
        || (parameters.is_empty() && arguments.iter().all(|argument| argument.is_empty()))
}

/// The arguments of a call whose bracket is at `open`, and the position after the call. `None` if
/// the bracket is not closed. `...` takes all that remains, or nothing, as one argument.
fn call_arguments<'t>(
    tokens: &'t [Token],
    open: usize,
    parameters: &[Rc<str>],
) -> Option<(Vec<&'t [Token]>, usize)> {
    let is_variadic = parameters.last().is_some_and(|last| &**last == VARIADIC);
    let max_count = if is_variadic { parameters.len() } else { usize::MAX };
    let (mut arguments, after_call) = split_at_commas(tokens, open, max_count)?;
    if is_variadic && arguments.len() + 1 == parameters.len() {
        arguments.push(&[]);
    }
    Some((arguments, after_call))
}

/// Splits the bracket at `open` into at most `max_count` parts, at commas outside inner brackets.
fn split_at_commas(
    tokens: &[Token],
    open: usize,
    max_count: usize,
) -> Option<(Vec<&[Token]>, usize)> {
    let mut depth = 0usize;
    let mut start = open + 1;
    let mut out = Vec::new();
    for (i, token) in tokens.iter().enumerate().skip(open) {
        match token.kind {
            TokenKind::Punct("(") => depth += 1,
            TokenKind::Punct(")") => {
                depth -= 1;
                if depth == 0 {
                    out.push(&tokens[start..i]);
                    return Some((out, i + 1));
                }
            }
            TokenKind::Punct(",") if depth == 1 && out.len() + 1 < max_count => {
                out.push(&tokens[start..i]);
                start = i + 1;
            }
            _ => {}
        }
    }
    None
}
