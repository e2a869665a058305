//! Substitutes the arguments of a macro call into the macro's body, as C's preprocessor does: `#x`
//! makes a string of an argument, and `a ## b` pastes two tokens into one.

use std::rc::Rc;

use super::lexer::{Token, TokenKind, lex, spell};

/// The arguments of a call.
pub(crate) struct MacroCall<'a> {
    pub parameters: &'a [Rc<str>],
    /// The arguments as written, which `#` and `##` take.
    pub written: &'a [&'a [Token]],
    /// The arguments with their macros expanded, which all other uses take.
    pub expanded: &'a [Vec<Token>],
}

impl MacroCall<'_> {
    /// Which parameter a token of the body names.
    fn parameter_index(&self, token: Option<&Token>) -> Option<usize> {
        let TokenKind::Ident(name) = &token?.kind else { return None };
        self.parameters.iter().position(|parameter| parameter == name)
    }

    /// What a token beside `##` stands for: its argument if it is a parameter, else itself.
    fn paste_operand(&self, token: &Token) -> Vec<Token> {
        match self.parameter_index(Some(token)) {
            Some(i) => self.written.get(i).map_or(Vec::new(), |written| written.to_vec()),
            None => vec![token.clone()],
        }
    }
}

/// Returns the body with the arguments in place. The characters that `#` and `##` make are added to
/// `produced`. It stops early once those or the tokens exceed `limit`, which the caller reports.
pub(crate) fn substitute(
    body: &[Token],
    call: &MacroCall<'_>,
    limit: usize,
    produced: &mut usize,
) -> Vec<Token> {
    let mut out: Vec<Token> = Vec::with_capacity(body.len());
    let mut position = 0;
    while let Some(token) = body.get(position) {
        if out.len() > limit || *produced > limit {
            break;
        }
        if is_punct_at(body, position, "#")
            && let Some(written) = call
                .parameter_index(body.get(position + 1))
                .and_then(|index| call.written.get(index))
        {
            let text = stringify(written);
            *produced += text.len();
            out.push(Token { kind: TokenKind::Text(text.into()), ..token.clone() });
            position += 2;
        } else if is_punct_at(body, position + 1, "##") && position + 2 < body.len() {
            let mut joined = call.paste_operand(token);
            while is_punct_at(body, position + 1, "##")
                && let Some(next) = body.get(position + 2)
                && *produced <= limit
            {
                paste(&mut joined, call.paste_operand(next), produced);
                position += 2;
            }
            out.append(&mut joined);
            position += 1;
        } else {
            match call.parameter_index(Some(token)).and_then(|index| call.expanded.get(index)) {
                Some(value) => out.extend_from_slice(value),
                None => out.push(token.clone()),
            }
            position += 1;
        }
    }
    out
}

fn is_punct_at(tokens: &[Token], index: usize, punct: &str) -> bool {
    tokens.get(index).is_some_and(|token| token.is_punct(punct))
}

/// Pastes the last token on the left to the first on the right.
fn paste(left: &mut Vec<Token>, mut right: Vec<Token>, produced: &mut usize) {
    if right.is_empty() {
        return;
    }
    if let Some(last) = left.pop() {
        let text = spell(&last.kind) + &spell(&right[0].kind);
        *produced += text.len();
        let tokens = lex(last.span.file, &text.as_str().into());
        let span = last.span;
        right.splice(..1, tokens.into_iter().map(|token| Token { span, ..token }));
    }
    left.append(&mut right);
}

/// Stringifies an argument: its text, with a space where there was any.
fn stringify(tokens: &[Token]) -> String {
    let mut out = String::new();
    for (i, token) in tokens.iter().enumerate() {
        if i > 0 && tokens[i - 1].span.end != token.span.start {
            out.push(' ');
        }
        out.push_str(&spell(&token.kind));
    }
    out
}
