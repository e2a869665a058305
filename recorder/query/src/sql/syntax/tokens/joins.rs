//! Translates or refuses the kinds of join that the parser does not know.
//!
//! Its only as-of join is `ASOF JOIN b MATCH_CONDITION (…)`. So the tokens of DuckDB's
//! `ASOF LEFT JOIN b ON …` become `ASOF JOIN b MATCH_CONDITION (mark) ON …`, where the *mark* is a
//! placeholder that tells `syntax::asof` the kind of join.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::words::{keyword, precedes_name, syntax_error};
use crate::sql::syntax::asof::{INNER_MARK, LEFT_MARK};
use crate::sql::syntax::refusal::Checked;

/// The most words between the first one of a join and `JOIN`, as in `LEFT OUTER ASOF JOIN`.
const MAX_JOIN_WORDS: usize = 3;

/// An as-of join whose condition is still to come.
struct OpenJoin {
    /// How many brackets are open at the join. Its condition is at the same depth.
    brackets: usize,
    kind: AsOfKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AsOfKind {
    /// The form of the condition decides.
    Plain,
    Inner,
    Left,
}

/// Makes each as-of join a plain `ASOF JOIN`, and gives it a `MATCH_CONDITION` with a mark of its
/// kind if it has none.
pub(super) fn translate(tokens: Vec<TokenWithSpan>) -> Checked<Vec<TokenWithSpan>> {
    let mut translated = Vec::with_capacity(tokens.len());
    let mut open: Vec<OpenJoin> = Vec::new();
    let mut brackets = 0_usize;
    let mut rest = tokens.into_iter();
    loop {
        let is_name = precedes_name(translated.last());
        if !is_name
            && let Some(words) = join_words(rest.as_slice())
            && let Some(kind) = as_of_kind(words)?
        {
            open.push(OpenJoin { brackets, kind });
            // One `ASOF` takes the place of all words before `JOIN`.
            translated.push(TokenWithSpan::new(Token::make_keyword("ASOF"), words[0].span));
            for _ in 0..words.len() {
                rest.next();
            }
        }

        let Some(token) = rest.next() else { return Ok(translated) };
        match token.token {
            Token::LParen => brackets += 1,
            Token::RParen => brackets = brackets.saturating_sub(1),
            _ => {}
        }

        let word = keyword(Some(&token));
        if matches!(word, Keyword::ON | Keyword::USING | Keyword::MATCH_CONDITION)
            && !is_name
            && let Some(join) = open.pop_if(|join| join.brackets == brackets)
        {
            if word != Keyword::MATCH_CONDITION {
                let marked = match_condition(join.kind);
                translated.extend(marked.map(|inserted| TokenWithSpan::new(inserted, token.span)));
            } else if join.kind == AsOfKind::Inner {
                let message = "ASOF INNER JOIN takes no MATCH_CONDITION".to_owned();
                return syntax_error(token.span, message, "compare the times in ON");
            }
        }
        translated.push(token);
    }
}

/// The words before `JOIN`, if the tokens begin with some.
fn join_words(tokens: &[TokenWithSpan]) -> Option<&[TokenWithSpan]> {
    let count = tokens.iter().take(MAX_JOIN_WORDS).take_while(|word| is_join_word(word)).count();
    (count > 0 && keyword(tokens.get(count)) == Keyword::JOIN).then(|| &tokens[..count])
}

fn is_join_word(token: &TokenWithSpan) -> bool {
    is_positional(token)
        || matches!(
            keyword(Some(token)),
            Keyword::ASOF
                | Keyword::LEFT
                | Keyword::RIGHT
                | Keyword::FULL
                | Keyword::INNER
                | Keyword::OUTER
                | Keyword::SEMI
                | Keyword::ANTI
                | Keyword::ANY
        )
}

fn is_positional(token: &TokenWithSpan) -> bool {
    let Token::Word(word) = &token.token else { return false };
    word.quote_style.is_none() && word.value.eq_ignore_ascii_case("positional")
}

/// The kind of as-of join that the words before `JOIN` ask for. `None` for the other joins that the
/// parser knows.
fn as_of_kind(words: &[TokenWithSpan]) -> Checked<Option<AsOfKind>> {
    let refuse = |hint: &str| {
        let written: Vec<String> =
            words.iter().map(|word| word.to_string().to_uppercase()).collect();
        syntax_error(words[0].span, format!("{} JOIN is not supported", written.join(" ")), hint)
    };
    let mut keywords: Vec<Keyword> = words.iter().map(|word| keyword(Some(word))).collect();
    // The parser would take these two for the alias of the left table.
    if words.iter().any(is_positional) {
        return refuse("number the rows of both sides with row_number, and join on that");
    }
    if keywords.contains(&Keyword::ANY) {
        return refuse("keep one row for each key with DISTINCT ON, and join with those");
    }

    let Some(position) = keywords.iter().position(|word| *word == Keyword::ASOF) else {
        return Ok(None);
    };
    keywords.remove(position);
    match keywords[..] {
        [] => Ok(Some(AsOfKind::Plain)),
        [Keyword::INNER] => Ok(Some(AsOfKind::Inner)),
        [Keyword::LEFT] | [Keyword::LEFT, Keyword::OUTER] => Ok(Some(AsOfKind::Left)),
        _ => refuse("write ASOF JOIN, or ASOF LEFT JOIN to keep the rows without a match"),
    }
}

fn match_condition(kind: AsOfKind) -> [Token; 4] {
    let mark = match kind {
        AsOfKind::Plain | AsOfKind::Inner => INNER_MARK,
        AsOfKind::Left => LEFT_MARK,
    };
    [
        Token::make_keyword("MATCH_CONDITION"),
        Token::LParen,
        Token::Placeholder(mark.to_owned()),
        Token::RParen,
    ]
}
