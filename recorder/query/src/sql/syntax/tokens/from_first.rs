//! Makes `FROM t WHERE …` parse, by turning its tokens into `FROM t SELECT * WHERE …`.
//!
//! The parser takes `FROM t` alone and `FROM t SELECT …`, but no other clause without `SELECT`.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::words::{keyword, precedes_name};

/// How far the query in a pair of brackets, or outside all, has got.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QueryProgress {
    /// Nothing has been read, or only a set operator.
    Start,
    /// The tokens are in `WITH` or after `EXPLAIN`, where the query is still to come.
    Preamble,
    /// The query began with `FROM`, and has no `SELECT` so far.
    AwaitsSelect,
    /// It is another kind of query, or none.
    Other,
}

/// Inserts `SELECT *` before the first clause that follows such a `FROM`.
pub(super) fn add_select(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut translated = Vec::with_capacity(tokens.len());
    // For each open bracket, this has the progress with which to go on after it.
    let mut outer = Vec::new();
    let mut progress = QueryProgress::Start;
    for token in tokens {
        let word = keyword(Some(&token));
        let is_name = precedes_name(translated.last());
        if progress == QueryProgress::AwaitsSelect && needs_select(word) && !is_name {
            let select = [Token::make_keyword("SELECT"), Token::Mul];
            translated.extend(select.map(|inserted| TokenWithSpan::new(inserted, token.span)));
            progress = QueryProgress::Other;
        }
        progress = match token.token {
            Token::LParen => {
                outer.push(if progress == QueryProgress::Start {
                    QueryProgress::Other
                } else {
                    progress
                });
                QueryProgress::Start
            }
            Token::RParen => outer.pop().unwrap_or(QueryProgress::Other),
            Token::SemiColon => QueryProgress::Start,
            Token::VerticalBarRightAngleBracket => QueryProgress::Other,
            _ => progress.after(word, is_name),
        };
        translated.push(token);
    }
    translated
}

impl QueryProgress {
    /// The progress after one more token. `is_name` says that a keyword there would be a name.
    fn after(self, word: Keyword, is_name: bool) -> Self {
        match (self, word) {
            (_, Keyword::UNION | Keyword::INTERSECT | Keyword::EXCEPT) if !is_name => Self::Start,
            // These still belong to the set operator, as in `UNION ALL BY NAME`.
            (Self::Start, Keyword::ALL | Keyword::DISTINCT | Keyword::BY | Keyword::NAME) => self,
            (Self::Start, Keyword::WITH | Keyword::EXPLAIN | Keyword::DESCRIBE | Keyword::DESC) => {
                Self::Preamble
            }
            (Self::Start | Self::Preamble, Keyword::FROM) => Self::AwaitsSelect,
            (Self::Start, _)
            | (_, Keyword::SELECT)
            | (Self::Preamble, Keyword::DELETE | Keyword::UPDATE | Keyword::SHOW) => Self::Other,
            _ => self,
        }
    }
}

fn needs_select(word: Keyword) -> bool {
    matches!(
        word,
        Keyword::PREWHERE
            | Keyword::WHERE
            | Keyword::GROUP
            | Keyword::HAVING
            | Keyword::WINDOW
            | Keyword::QUALIFY
    )
}
