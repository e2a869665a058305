//! Macro substitution, with stringification (`#`) and token pasting (`##`).

use std::rc::Rc;

use super::lexer::{Tok, Token, lex, spell};

/// The arguments of a call.
pub(crate) struct Call<'a> {
    pub parameters: &'a [Rc<str>],
    /// As written: what `#` and `##` take.
    pub written: &'a [&'a [Token]],
    /// With macros expanded.
    pub values: &'a [Vec<Token>],
}

impl Call<'_> {
    /// Which parameter a token of the body names.
    fn parameter(&self, token: Option<&Token>) -> Option<usize> {
        let Tok::Ident(name) = &token?.tok else { return None };
        self.parameters.iter().position(|p| p == name)
    }

    fn written(&self, token: &Token) -> Vec<Token> {
        match self.parameter(Some(token)) {
            Some(i) => self.written.get(i).map_or(Vec::new(), |written| written.to_vec()),
            None => vec![token.clone()],
        }
    }
}

/// Substitutes the arguments. Pasted characters count in `made`; beyond `limit` substitution stops.
pub(crate) fn substitute(
    body: &[Token],
    call: &Call<'_>,
    limit: usize,
    made: &mut usize,
) -> Vec<Token> {
    let is = |at: usize, punct| body.get(at).is_some_and(|t| t.tok == Tok::Punct(punct));
    let mut out: Vec<Token> = Vec::with_capacity(body.len());
    let mut i = 0;
    while let Some(token) = body.get(i) {
        if out.len() > limit || *made > limit {
            break;
        }
        if is(i, "#")
            && let Some(written) = call.parameter(body.get(i + 1)).and_then(|i| call.written.get(i))
        {
            let text = text(written);
            *made += text.len();
            out.push(Token { tok: Tok::Text(text.into()), ..token.clone() });
            i += 2;
        } else if is(i + 1, "##") && i + 2 < body.len() {
            let mut joined = call.written(token);
            while is(i + 1, "##")
                && let Some(next) = body.get(i + 2)
                && *made <= limit
            {
                join(&mut joined, call.written(next), made);
                i += 2;
            }
            out.append(&mut joined);
            i += 1;
        } else {
            match call.parameter(Some(token)).and_then(|i| call.values.get(i)) {
                Some(value) => out.extend_from_slice(value),
                None => out.push(token.clone()),
            }
            i += 1;
        }
    }
    out
}

/// Pastes the last token on the left to the first on the right.
fn join(left: &mut Vec<Token>, mut right: Vec<Token>, made: &mut usize) {
    if right.is_empty() {
        return;
    }
    if let Some(last) = left.pop() {
        let text = spell(&last.tok) + &spell(&right[0].tok);
        *made += text.len();
        let tokens = lex(last.span.file, &text.as_str().into());
        let span = last.span;
        right.splice(..1, tokens.into_iter().map(|token| Token { span, ..token }));
    }
    left.append(&mut right);
}

/// Stringifies an argument: its text, with a space where there was any.
fn text(tokens: &[Token]) -> String {
    let mut out = String::new();
    for (i, token) in tokens.iter().enumerate() {
        if i > 0 && tokens[i - 1].span.end != token.span.start {
            out.push(' ');
        }
        out.push_str(&spell(&token.tok));
    }
    out
}
