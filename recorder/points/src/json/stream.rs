//! A chunked stream of points, in sequence or in an array. An invalid point does not affect the others.

use parking_lot::RwLockReadGuard;
use tidewire_table::Batch;

use super::cursor::{Text, plain};
use super::unique::UniqueJson;
use super::{JsonError, fast, point};
use crate::heads::WireFormat;
use crate::position::{Position, RetryBudget};
use crate::row_builder::RowBuilder;
use crate::{Heads, PointError, Report, Target};

/// Editors on Windows write it.
const BOM: &[u8] = b"\xef\xbb\xbf";

/// With its sign.
const MAX_WORD_BYTES: usize = "-Infinity".len();

#[derive(Debug)]
pub struct Json<'a> {
    pub into: RowBuilder<'a>,
    state: State,
    /// The index of the next point in the open array.
    array: Option<u64>,
    /// The position of the next bytes.
    position: Position,
    waiting: RetryBudget,
    is_begun: bool,
}

#[derive(Debug)]
enum State {
    /// A point, or an array begins or ends.
    Any,
    Point,
    /// A comma, or the end of the array.
    Comma,
    /// The end of a malformed point.
    End(Recovery),
}

/// The state of skipping a malformed point.
#[derive(Debug, Default)]
struct Recovery {
    /// Objects and arrays that are open.
    depth: usize,
    is_string: bool,
    is_escaped: bool,
    is_new_line: bool,
}

impl<'a> Json<'a> {
    pub fn new(heads: &'a Heads, batch: Batch, target: Target<'a>) -> Self {
        Self {
            into: RowBuilder::new(heads, WireFormat::Json, batch, target),
            state: State::Any,
            array: None,
            position: Position::default(),
            waiting: RetryBudget::default(),
            is_begun: false,
        }
    }

    pub fn read(&mut self, bytes: &[u8], last: bool) -> usize {
        if !self.waiting.should_retry(bytes, b'}', last) {
            return 0;
        }
        let mut at = 0;
        if !self.is_begun {
            if bytes.len() < BOM.len() && BOM.starts_with(bytes) && !last {
                return 0;
            }
            at = if bytes.starts_with(BOM) { BOM.len() } else { 0 };
            self.is_begun = true;
        }
        while !self.is_full() {
            at = self.read_fast(bytes, at);
            if self.is_full() {
                break;
            }
            match self.read_slow(bytes, at, last) {
                Some(next) => at = next,
                None => break,
            }
        }
        self.position = self.position.after(&bytes[..at]);
        at
    }

    pub fn is_full(&self) -> bool {
        self.into.is_full()
    }

    pub fn take(&mut self, next: Batch) -> Batch {
        self.into.take(next)
    }

    pub fn end(mut self) -> (Batch, Report) {
        if self.array.is_some() {
            let reason = match self.state {
                State::End(_) => "nothing after this could be read: the array is not closed",
                _ => "the array is not closed: a part of it may be missing",
            };
            self.refuse(&[], 0, None, reason.into());
        }
        (self.into.batch, self.into.report)
    }

    /// Reads points from `at` on until one needs the slow path, and returns its offset.
    fn read_fast(&mut self, bytes: &[u8], mut at: usize) -> usize {
        let heads = self.into.heads;
        loop {
            let mut known = heads.known.read();
            let is_usual = loop {
                if self.is_full() || self.into.should_flush_heads() {
                    break true;
                }
                let mut text = Text { bytes, at };
                let begins = match self.state {
                    State::Any | State::Point => text.peek(),
                    State::Comma => text.eat(b',').and_then(|()| text.peek()),
                    State::End(_) => None,
                };
                let read = begins.filter(|byte| *byte == b'{');
                match read.and_then(|_| fast::read(&mut self.into, &known, bytes, text.at)) {
                    Some(end) => at = end,
                    None => break false,
                }
                self.pass();
                RwLockReadGuard::bump(&mut known);
            };
            drop(known);
            self.into.flush_heads();
            if !is_usual || self.is_full() {
                return at;
            }
        }
    }

    /// Advances the state after a point.
    fn pass(&mut self) {
        self.waiting.forget();
        self.state = match &mut self.array {
            Some(next) => {
                *next += 1;
                State::Comma
            }
            None => State::Any,
        };
    }

    /// Reads whatever begins at `at` and returns its end; `None` if it is incomplete.
    fn read_slow(&mut self, bytes: &[u8], at: usize, last: bool) -> Option<usize> {
        if let State::End(broken) = &mut self.state {
            let (end, next) = broken.skip_malformed(bytes, at, self.array.is_some());
            let is_further = end > at || next.is_some();
            if let Some(next) = next {
                self.state = next;
            }
            return is_further.then_some(end);
        }
        let mut text = Text { bytes, at };
        let next = text.peek();
        if text.at > at {
            return Some(text.at);
        }
        let (byte, after) = (next?, Some(at + 1));
        match (&self.state, self.array, byte) {
            (State::Any, None, b'[') => {
                self.array = Some(0);
                after
            }
            (State::Any | State::Comma, Some(_), b']') => {
                (self.array, self.state) = (None, State::Any);
                after
            }
            (State::Comma, _, b',') => {
                self.state = State::Point;
                after
            }
            (State::Comma, ..) => {
                let reason = "expected `,` and another point, or `]`";
                self.refuse(bytes, at, None, reason.into());
                self.begin_recovery();
                Some(at)
            }
            _ => self.read_point(bytes, at, last),
        }
    }

    fn read_point(&mut self, bytes: &[u8], at: usize, last: bool) -> Option<usize> {
        let mut points =
            serde_json::Deserializer::from_slice(&bytes[at..]).into_iter::<UniqueJson>();
        match points.next()? {
            Ok(point) => {
                let end = at + points.byte_offset();
                if end == bytes.len() && !last && !matches!(bytes[end - 1], b'}' | b']' | b'"') {
                    // A number may continue in the next chunk.
                    self.waiting.wait(bytes.len() - at);
                    return None;
                }
                self.put(&bytes[..end], at, &point);
                self.pass();
                Some(end)
            }
            Err(error) if error.is_eof() && !last => {
                self.waiting.wait(bytes.len() - at);
                None
            }
            Err(error) => {
                let (offset, reason) = explain(&bytes[at..], &error);
                if at + offset + MAX_WORD_BYTES > bytes.len() && !last {
                    // The error message may need the rest of a word.
                    self.waiting.wait(bytes.len() - at);
                    return None;
                }
                self.refuse(bytes, at + offset, None, reason);
                self.begin_recovery();
                Some(at)
            }
        }
    }

    /// Adds the point that begins at `at`, or reports its error.
    fn put(&mut self, bytes: &[u8], at: usize, point: &UniqueJson) {
        let target = Target { now: self.into.now(), ..self.into.target };
        match point::add(&mut self.into.batch, &target, "", point) {
            Ok(cells) => self.into.count(cells),
            Err(JsonError::Member { member, expected, found }) => {
                let begin = Text { bytes, at };
                let offset = find(begin, &member).unwrap_or(at);
                let member = Some(member).filter(|member| !member.is_empty());
                self.refuse(bytes, offset, member, format!("expected {expected}, found {found}"));
            }
            Err(other) => self.refuse(bytes, at, None, other.to_string()),
        }
    }

    fn refuse(&mut self, bytes: &[u8], at: usize, member: Option<String>, reason: String) {
        let (position, index) = (self.position, self.array);
        self.into.report.point_error(|| {
            let position = position.after(&bytes[..at]);
            let (line, column) = (Some(position.line), Some(position.column));
            PointError { line, column, index, member, reason }
        });
    }

    /// Starts skipping a malformed point.
    fn begin_recovery(&mut self) {
        self.waiting.forget();
        self.array = self.array.map(|next| next + 1);
        self.state = State::End(Recovery::default());
    }
}

impl Recovery {
    /// Skips from `at` on to where the brackets are closed, or a line begins like a point. Returns offset and next
    /// state.
    fn skip_malformed(
        &mut self,
        bytes: &[u8],
        at: usize,
        is_array: bool,
    ) -> (usize, Option<State>) {
        let after = || if is_array { State::Comma } else { State::Any };
        for (here, byte) in bytes.iter().enumerate().skip(at) {
            let is_new_line = std::mem::replace(&mut self.is_new_line, *byte == b'\n');
            if is_new_line && *byte == b'{' {
                return (here, Some(if is_array { State::Point } else { State::Any }));
            }
            if self.is_string {
                // No string contains a line feed.
                let is_end = *byte == b'"' && !self.is_escaped || *byte == b'\n';
                self.is_escaped = *byte == b'\\' && !self.is_escaped;
                self.is_string = !is_end;
                continue;
            }
            match byte {
                b'"' => (self.is_string, self.is_escaped) = (true, false),
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' if self.depth > 0 => {
                    self.depth -= 1;
                    if self.depth == 0 {
                        return (here + 1, Some(after()));
                    }
                }
                b',' | b']' if is_array && self.depth == 0 => return (here, Some(after())),
                b'\n' if !is_array && self.depth == 0 => return (here + 1, Some(after())),
                _ => {}
            }
        }
        (bytes.len(), None)
    }
}

/// The offset and the reason of a syntax error.
fn explain(text: &[u8], error: &serde_json::Error) -> (usize, String) {
    let mut feeds = memchr::memchr_iter(b'\n', text);
    let line = error.line().checked_sub(2).and_then(|before| feeds.nth(before));
    let begin = line.map_or(0, |feed| feed + 1);
    // serde_json attributes a line feed inside a string to the next line.
    let at = (begin + error.column()).saturating_sub(1).min(text.len());
    let is_letter = |byte: &&u8| byte.is_ascii_alphabetic();
    let before = text[..at].iter().rev().take_while(is_letter).count();
    let word = &text[at - before..];
    let word = &word[..word.iter().take_while(is_letter).count()];
    if [&b"nan"[..], b"infinity", b"inf"].iter().any(|other| word.eq_ignore_ascii_case(other)) {
        let reason = "NaN and Infinity are not JSON: leave the field out, or write null";
        return (at - before, reason.into());
    }
    let words = error.to_string();
    let words = words.rsplit_once(" at line ").map_or(words.as_str(), |(words, _)| words);
    (at, format!("this is not JSON: {words}"))
}

/// The offset of the value of a member with this path, such as `fields.flow`.
fn find(point: Text<'_>, path: &str) -> Option<usize> {
    let value = |of: Text<'_>, name: &str| {
        let is_it = |written: &[u8]| plain(written).is_some_and(|plain| plain == name);
        of.members(|written, at| is_it(written).then_some(at.at))
    };
    value(point, path).or_else(|| {
        let (outer, inner) = path.split_once('.')?;
        let at = value(point, outer)?;
        value(Text { at, ..point }, inner).or(Some(at))
    })
}
