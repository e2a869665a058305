//! Handles a syntax error in a stream of JSON points: explains it, and finds where reading can
//! resume.

/// The longest word that [`explain_syntax_error`] looks for.
pub const MAX_WORD_BYTES: usize = "-Infinity".len();

/// The state of skipping a malformed point, which may span several chunks.
#[derive(Debug, Default)]
pub struct Recovery {
    /// How many objects and arrays are open.
    depth: usize,
    is_in_string: bool,
    /// Whether the previous byte began an escape in a string.
    is_escaped: bool,
    is_line_start: bool,
}

/// The offset at which reading resumes.
pub enum Resume {
    /// The malformed point has ended here.
    AfterPoint(usize),
    /// A line begins with `{` here. That is taken for the next point, even if brackets are open.
    AtNextPoint(usize),
}

impl Recovery {
    /// Skips bytes from `start` on. Returns `None` if they all belong to the malformed point.
    pub fn skip(&mut self, bytes: &[u8], start: usize, is_in_array: bool) -> Option<Resume> {
        for (offset, &byte) in bytes.iter().enumerate().skip(start) {
            if self.is_line_start && byte == b'{' {
                return Some(Resume::AtNextPoint(offset));
            }
            self.is_line_start = byte == b'\n';

            if self.is_in_string {
                // No valid string contains a line feed, so one ends a string that lacks its quote.
                let ends_string = (byte == b'"' && !self.is_escaped) || byte == b'\n';
                self.is_escaped = byte == b'\\' && !self.is_escaped;
                self.is_in_string = !ends_string;
                continue;
            }

            match byte {
                b'"' => {
                    self.is_in_string = true;
                    self.is_escaped = false;
                }
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' if self.depth > 0 => {
                    self.depth -= 1;
                    if self.depth == 0 {
                        return Some(Resume::AfterPoint(offset + 1));
                    }
                }
                b',' | b']' if is_in_array && self.depth == 0 => {
                    return Some(Resume::AfterPoint(offset));
                }
                b'\n' if !is_in_array && self.depth == 0 => {
                    return Some(Resume::AfterPoint(offset + 1));
                }
                _ => {}
            }
        }
        None
    }
}

/// Returns the offset in `text` of an error from parsing it, and a reason for the user.
pub fn explain_syntax_error(text: &[u8], error: &serde_json::Error) -> (usize, String) {
    let offset = error_offset(text, error);
    if let Some(word_start) = find_non_finite_word(text, offset) {
        let reason = "NaN and Infinity are not JSON: leave the field out, or write null";
        return (word_start, reason.into());
    }

    // The position in serde's message counts from this point, not from the start of the stream.
    let message = error.to_string();
    let words = message.rsplit_once(" at line ").map_or(message.as_str(), |(words, _)| words);
    (offset, format!("this is not JSON: {words}"))
}

fn error_offset(text: &[u8], error: &serde_json::Error) -> usize {
    let line_start = match error.line() {
        0 | 1 => 0,
        line => memchr::memchr_iter(b'\n', text).nth(line - 2).map_or(0, |line_feed| line_feed + 1),
    };
    // Columns count from 1, but serde_json attributes a line feed inside a string to column 0 of
    // the next line.
    (line_start + error.column()).saturating_sub(1).min(text.len())
}

/// Returns the start of the word around `offset`, if it spells NaN or infinity.
fn find_non_finite_word(text: &[u8], offset: usize) -> Option<usize> {
    const WORDS: [&[u8]; 3] = [b"nan", b"infinity", b"inf"];

    let is_letter = |byte: &&u8| byte.is_ascii_alphabetic();
    let start = offset - text[..offset].iter().rev().take_while(is_letter).count();
    let end = offset + text[offset..].iter().take_while(is_letter).count();
    let is_non_finite = WORDS.iter().any(|word| text[start..end].eq_ignore_ascii_case(word));
    is_non_finite.then_some(start)
}
