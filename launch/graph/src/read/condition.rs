//! Evaluates the keys `if` and `unless` of a node or an include.
//!
//! ```text
//! or         = and {("or" | "||") and}
//! and        = not {("and" | "&&") not}
//! not        = {"not" | "!"} comparison
//! comparison = "(" or ")" | operand [("==" | "!=") operand]
//! operand    = word | quoted text | "${" name "}"
//! ```
//!
//! `${name}` is always one operand, whatever blanks or operators its value holds. A method that
//! returns `None` has reported a problem.

use tidewire_yaml::{Fields, Node, Scalar, Span, typed};

use super::reader::{FileScope, LaunchReader, Spanned};
use super::substitute::span_within;

/// The parser recurses once per bracket, so unlimited nesting could overflow the stack.
const MAX_BRACKET_DEPTH: usize = 64;

#[derive(Clone, Debug, PartialEq)]
enum ConditionToken {
    Open,
    Close,
    Equal,
    Unequal,
    And,
    Or,
    Not,
    Operand(Operand),
}

#[derive(Clone, Debug, PartialEq)]
struct Operand {
    text: String,
    /// The operand has neither quotes nor `${…}` around it.
    is_bare_word: bool,
}

impl LaunchReader<'_> {
    /// Whether `if` holds and `unless` does not. Either key may be missing.
    pub(super) fn is_enabled(&mut self, fields: &Fields, scope: &FileScope) -> Option<bool> {
        let mut enabled = true;
        if let Some(node) = fields.get("if") {
            enabled &= self.evaluate(node, scope)?;
        }
        if let Some(node) = fields.get("unless") {
            enabled &= !self.evaluate(node, scope)?;
        }
        Some(enabled)
    }

    fn evaluate(&mut self, node: &Node, scope: &FileScope) -> Option<bool> {
        let scalar = self.problems.scalar(node, "a condition")?;
        let mut lexer = ConditionLexer { reader: self, scope, scalar, span: &node.span, offset: 0 };
        let tokens = lexer.tokenize()?;
        let end = lexer.span_ahead(1);
        ConditionParser { reader: self, scope, tokens, position: 0, end }.whole_condition()
    }
}

/// Splits a condition into tokens. Offsets and widths count characters, as spans do.
struct ConditionLexer<'a, 'r> {
    reader: &'a mut LaunchReader<'r>,
    scope: &'a FileScope,
    scalar: &'a Scalar,
    span: &'a Span,
    offset: usize,
}

impl ConditionLexer<'_, '_> {
    fn tokenize(&mut self) -> Option<Vec<Spanned<ConditionToken>>> {
        let chars: Vec<char> = self.scalar.text.chars().collect();
        let mut tokens = Vec::new();
        while self.offset < chars.len() {
            if chars[self.offset].is_whitespace() {
                self.offset += 1;
                continue;
            }
            let (token, width) = self.first_token(&chars[self.offset..])?;
            tokens.push(Spanned { value: token, span: self.span_ahead(width) });
            self.offset += width;
        }
        Some(tokens)
    }

    /// Returns the token at the start of `rest`, and its width.
    fn first_token(&mut self, rest: &[char]) -> Option<(ConditionToken, usize)> {
        match rest {
            ['=', '=', ..] => Some((ConditionToken::Equal, 2)),
            ['!', '=', ..] => Some((ConditionToken::Unequal, 2)),
            ['&', '&', ..] => Some((ConditionToken::And, 2)),
            ['|', '|', ..] => Some((ConditionToken::Or, 2)),
            ['!', ..] => Some((ConditionToken::Not, 1)),
            ['(', ..] => Some((ConditionToken::Open, 1)),
            [')', ..] => Some((ConditionToken::Close, 1)),
            [quote @ ('\'' | '"'), after_quote @ ..] => self.quoted(*quote, after_quote),
            ['$', '{', after_brace @ ..] => self.reference(after_brace),
            _ => Some(first_word(rest)),
        }
    }

    fn quoted(&mut self, quote: char, after_quote: &[char]) -> Option<(ConditionToken, usize)> {
        let Some(length) = after_quote.iter().position(|c| *c == quote) else {
            self.reader.report(&self.span_ahead(1), "a quote that is not closed", "close it");
            return None;
        };
        let text = after_quote[..length].iter().collect();
        Some((ConditionToken::Operand(Operand { text, is_bare_word: false }), length + "''".len()))
    }

    fn reference(&mut self, after_brace: &[char]) -> Option<(ConditionToken, usize)> {
        let Some(length) = after_brace.iter().position(|c| *c == '}') else {
            self.reader.report(&self.span_ahead(2), "`${` without its `}`", "close it");
            return None;
        };
        let name: String = after_brace[..length].iter().collect();
        let width = length + "${}".len();
        let value = self.reader.lookup(name.trim(), &self.span_ahead(width), self.scope)?;
        Some((ConditionToken::Operand(Operand { text: value.text, is_bare_word: false }), width))
    }

    fn span_ahead(&self, width: usize) -> Span {
        span_within(self.scalar, self.span, self.offset, width)
    }
}

/// Returns the keyword or bare operand at the start of `rest`, and its width.
fn first_word(rest: &[char]) -> (ConditionToken, usize) {
    let end = rest.iter().position(|c| c.is_whitespace() || "()=!&|'\"".contains(*c));
    // A lone `=`, `&` or `|` becomes a word, so that the lexer always advances.
    let width = end.unwrap_or(rest.len()).max(1);
    let word: String = rest[..width].iter().collect();
    let token = match word.as_str() {
        "and" => ConditionToken::And,
        "or" => ConditionToken::Or,
        "not" => ConditionToken::Not,
        _ => ConditionToken::Operand(Operand { text: word, is_bare_word: true }),
    };
    (token, width)
}

/// Evaluates while it parses, with a method per rule. `depth` counts the open brackets.
struct ConditionParser<'a, 'r> {
    reader: &'a mut LaunchReader<'r>,
    scope: &'a FileScope,
    tokens: Vec<Spanned<ConditionToken>>,
    /// The index of the next token.
    position: usize,
    /// The location just past the condition.
    end: Span,
}

impl ConditionParser<'_, '_> {
    fn whole_condition(&mut self) -> Option<bool> {
        let value = self.or(0)?;
        if self.position < self.tokens.len() {
            let remedy = "join the two sides with `and`, `or`, `==` or `!=`";
            self.report_here("the condition should have ended here", remedy);
            return None;
        }
        Some(value)
    }

    fn or(&mut self, depth: usize) -> Option<bool> {
        let mut value = self.and(depth)?;
        while self.accept(&ConditionToken::Or) {
            // Both sides are evaluated, so that an error in either is reported.
            value |= self.and(depth)?;
        }
        Some(value)
    }

    fn and(&mut self, depth: usize) -> Option<bool> {
        let mut value = self.not(depth)?;
        while self.accept(&ConditionToken::And) {
            value &= self.not(depth)?;
        }
        Some(value)
    }

    fn not(&mut self, depth: usize) -> Option<bool> {
        let mut negated = false;
        while self.accept(&ConditionToken::Not) {
            negated = !negated;
        }
        let value = self.comparison(depth)?;
        Some(if negated { !value } else { value })
    }

    fn comparison(&mut self, depth: usize) -> Option<bool> {
        if self.accept(&ConditionToken::Open) {
            return self.rest_of_bracket(depth);
        }

        let left = self.operand()?;
        if self.accept(&ConditionToken::Equal) {
            Some(are_equal(&left.value, &self.operand()?.value))
        } else if self.accept(&ConditionToken::Unequal) {
            Some(!are_equal(&left.value, &self.operand()?.value))
        } else {
            self.truth_value(&left)
        }
    }

    fn rest_of_bracket(&mut self, depth: usize) -> Option<bool> {
        if depth == MAX_BRACKET_DEPTH {
            self.reader.report(&self.end, "brackets nest too deep", "simplify the condition");
            return None;
        }
        let value = self.or(depth + 1)?;
        if !self.accept(&ConditionToken::Close) {
            self.report_here("a `)` is missing here", "close the bracket");
            return None;
        }
        Some(value)
    }

    fn operand(&mut self) -> Option<Spanned<Operand>> {
        let next = self.tokens.get(self.position).cloned();
        let Some(Spanned { value: ConditionToken::Operand(value), span }) = next else {
            let remedy = "put `${name}`, a word or a quoted text here";
            self.report_here("a value is missing here", remedy);
            return None;
        };
        self.position += 1;
        Some(Spanned { value, span })
    }

    /// Interprets an operand that is not compared with anything.
    fn truth_value(&mut self, operand: &Spanned<Operand>) -> Option<bool> {
        let Operand { text, is_bare_word } = &operand.value;
        match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Some(true),
            "false" | "no" | "off" | "0" | "" => Some(false),
            _ => {
                let remedy = if *is_bare_word && self.scope.args.contains_key(text) {
                    format!("write `${{{text}}}` for the argument")
                } else {
                    "compare it: `${name} == value`; alone it must be true or false".to_owned()
                };
                let what = format!("`{text}` is neither true nor false");
                self.reader.report(&operand.span, what, remedy);
                None
            }
        }
    }

    /// Consumes the next token if it is `token`.
    fn accept(&mut self, token: &ConditionToken) -> bool {
        let is_next = self.tokens.get(self.position).is_some_and(|next| next.value == *token);
        if is_next {
            self.position += 1;
        }
        is_next
    }

    /// Reports a problem at the next token, or at the end if there is none.
    fn report_here(&mut self, what: &str, remedy: &str) {
        let span = self.tokens.get(self.position).map_or(&self.end, |next| &next.span);
        self.reader.report(span, what, remedy);
    }
}

/// Whether the operands are equal as text or as numbers: `1.0` equals `1`.
fn are_equal(left: &Operand, right: &Operand) -> bool {
    if left.text == right.text {
        return true;
    }
    match (typed(&left.text).as_f64(), typed(&right.text).as_f64()) {
        (Some(left), Some(right)) => left == right,
        _ => false,
    }
}
