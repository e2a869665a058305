//! The patterns of LIKE: `%` is any run of characters and `_` is one, unless they are escaped.

use crate::lex::Letter;

#[derive(Clone, Debug)]
pub(crate) struct Pattern(Vec<Piece>);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Piece {
    Char(char),
    AnyChar,
    AnyRun,
}

/// Where matching resumes after a mismatch.
struct Backtrack<'t> {
    /// The index of the piece after the last `%`.
    index: usize,
    /// The text after what that `%` has taken so far.
    rest: std::str::Chars<'t>,
}

impl Pattern {
    pub fn new(letters: &[Letter]) -> Self {
        let mut pieces = Vec::with_capacity(letters.len());
        for letter in letters {
            let piece = match letter {
                Letter { char: '%', escaped: false } => Piece::AnyRun,
                Letter { char: '_', escaped: false } => Piece::AnyChar,
                letter => Piece::Char(letter.char),
            };

            // Several `%` in a row mean the same as one.
            if piece != Piece::AnyRun || pieces.last() != Some(&Piece::AnyRun) {
                pieces.push(piece);
            }
        }
        Self(pieces)
    }

    /// Whether the whole string matches. It backtracks only to the last `%`, so the cost is at most
    /// the product of both lengths.
    pub fn matches(&self, text: &str) -> bool {
        let pieces = &self.0;
        let mut index = 0;
        let mut rest = text.chars();
        let mut backtrack = None;
        loop {
            let piece = pieces.get(index);
            if piece == Some(&Piece::AnyRun) {
                if index + 1 == pieces.len() {
                    return true;
                }
                // A `%` takes nothing at first.
                index += 1;
                backtrack = Some(Backtrack { index, rest: rest.clone() });
                continue;
            }

            let fits = match (piece, rest.next()) {
                (None, None) => return true,
                (Some(Piece::AnyChar), Some(_)) => true,
                (Some(Piece::Char(wanted)), Some(found)) => *wanted == found,
                // The text is used up: no other place for a `%` can help.
                (Some(_), None) => return false,
                _ => false,
            };
            if fits {
                index += 1;
                continue;
            }

            // The last `%` takes one more character, and matching resumes after it.
            let Some(resume) = &mut backtrack else { return false };
            if resume.rest.next().is_none() {
                return false;
            }
            index = resume.index;
            rest = resume.rest.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lex::unescape;

    fn like(text: &str, pattern: &str) -> bool {
        Pattern::new(&unescape(pattern).unwrap()).matches(text)
    }

    #[test]
    fn patterns() {
        for (text, pattern, fits) in [
            ("", "", true),
            ("", "%", true),
            ("", "_", false),
            ("a", "", false),
            ("pump1", "pump_", true),
            ("pump12", "pump_", false),
            ("pump12", "pump%", true),
            ("pump", "pump%", true),
            ("pumpe", "%mp%", true),
            ("abcabd", "%abd", true),
            ("abcabd", "%abc", false),
            ("ababab", "%ab%ab", true),
            ("aXbXc", "a%b%c", true),
            ("aXbX", "a%b%c", false),
            ("grün", "gr_n", true),
            ("€", "_", true),
            ("50%", r"50\%", true),
            ("505", r"50\%", false),
            ("a_b", r"a\_b", true),
            ("axb", r"a\_b", false),
            ("it's", "it''s", true),
            ("it's", r"%\'%", true),
            ("ABC", "abc", false),
            ("a\nb", "a%b", true),
        ] {
            assert_eq!(like(text, pattern), fits, "{text:?} LIKE {pattern:?}");
        }
    }

    #[test]
    fn a_hostile_pattern_takes_no_exponential_time() {
        let text = "a".repeat(3000);
        assert!(!like(&text, &format!("{}b", "%a".repeat(500))));
    }
}
