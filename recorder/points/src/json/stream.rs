//! Reads JSON points from chunks that may end anywhere. The points follow each other, or stand in
//! arrays.
//!
//! This file handles what lies between points. Each point is first offered to the fast path. If
//! that gives up, serde parses it, and `point` adds it or explains its error. After a syntax error
//! the rest of the point is skipped, so an invalid point does not affect the others.

use parking_lot::RwLockReadGuard;
use tidewire_table::Batch;

use super::cursor::{JsonCursor, unescape};
use super::recovery::{MAX_WORD_BYTES, Recovery, Resume, explain_syntax_error};
use super::unique::UniqueJson;
use super::{JsonError, fast, point};
use crate::heads::{HeadCache, WireFormat};
use crate::position::{Position, UTF8_BOM};
use crate::retry::RetryBudget;
use crate::row_builder::RowBuilder;
use crate::{Heads, PointError, Report, Target};

#[derive(Debug)]
pub struct JsonReader<'a> {
    pub builder: RowBuilder<'a>,
    expecting: Expecting,
    /// The index of the next point in the open array, or `None` outside an array.
    array_index: Option<u64>,
    /// The position of the current chunk's first byte in the stream.
    chunk_position: Position,
    retries: RetryBudget,
    is_past_bom: bool,
}

/// What may come next in the stream.
#[derive(Debug)]
enum Expecting {
    /// A point, the start of an array, or the end of an empty one.
    PointOrBracket,
    Point,
    CommaOrArrayEnd,
    EndOfMalformedPoint(Recovery),
}

impl<'a> JsonReader<'a> {
    pub fn new(heads: &'a Heads, batch: Batch, target: Target<'a>) -> Self {
        Self {
            builder: RowBuilder::new(heads, WireFormat::Json, batch, target),
            expecting: Expecting::PointOrBracket,
            array_index: None,
            chunk_position: Position::default(),
            retries: RetryBudget::default(),
            is_past_bom: false,
        }
    }

    /// Reads complete points and returns the number of bytes consumed. The caller passes the rest
    /// again.
    pub fn read(&mut self, bytes: &[u8], is_last: bool) -> usize {
        if !self.retries.should_retry(bytes, b'}', is_last) {
            return 0;
        }

        let mut offset = 0;
        if !self.is_past_bom {
            if bytes.starts_with(UTF8_BOM) {
                offset = UTF8_BOM.len();
            } else if UTF8_BOM.starts_with(bytes) && !is_last {
                // The next chunk may complete a byte order mark.
                return 0;
            }
            self.is_past_bom = true;
        }

        while !self.is_full() {
            offset = self.read_fast(bytes, offset);
            if self.is_full() {
                break;
            }
            match self.read_slow(bytes, offset, is_last) {
                Some(next) => offset = next,
                None => break,
            }
        }
        self.chunk_position = self.chunk_position.after(&bytes[..offset]);
        offset
    }

    pub fn is_full(&self) -> bool {
        self.builder.is_full()
    }

    pub fn take(&mut self, next: Batch) -> Batch {
        self.builder.take(next)
    }

    pub fn end(mut self) -> (Batch, Report) {
        if self.array_index.is_some() {
            let reason = match self.expecting {
                Expecting::EndOfMalformedPoint(_) => {
                    "nothing after this could be read: the array is not closed"
                }
                _ => "the array is not closed: a part of it may be missing",
            };
            self.refuse(&[], 0, None, reason.into());
        }
        (self.builder.batch, self.builder.report)
    }

    /// Reads points from `offset` on until one needs the slow path, and returns its offset.
    fn read_fast(&mut self, bytes: &[u8], mut offset: usize) -> usize {
        let heads = self.builder.heads;
        loop {
            let mut cache = heads.cache.read();
            let mut needs_slow_path = false;
            while !self.is_full() && !self.builder.should_flush_heads() {
                let Some(end) = self.read_fast_point(&cache, JsonCursor { bytes, offset }) else {
                    needs_slow_path = true;
                    break;
                };
                offset = end;
                self.finish_point();
                // Another reader may be waiting to add to the series cache.
                RwLockReadGuard::bump(&mut cache);
            }

            // Flushing takes the write lock.
            drop(cache);
            self.builder.flush_heads();
            if needs_slow_path || self.is_full() {
                return offset;
            }
        }
    }

    /// Reads a point and any comma before it, and returns its end.
    #[inline(always)]
    fn read_fast_point(&mut self, cache: &HeadCache, mut cursor: JsonCursor<'_>) -> Option<usize> {
        match self.expecting {
            Expecting::PointOrBracket | Expecting::Point => {}
            Expecting::CommaOrArrayEnd => cursor.eat(b',')?,
            Expecting::EndOfMalformedPoint(_) => return None,
        }
        if cursor.peek()? != b'{' {
            return None;
        }
        fast::read_point(&mut self.builder, cache, cursor)
    }

    /// Advances the state after a point, whether it was accepted or not.
    fn finish_point(&mut self) {
        self.retries.reset();
        if let Some(index) = &mut self.array_index {
            *index += 1;
            self.expecting = Expecting::CommaOrArrayEnd;
        } else {
            self.expecting = Expecting::PointOrBracket;
        }
    }

    /// Takes one step from `offset`, over white space, punctuation or a point. Returns where to
    /// continue, or `None` if more input is needed.
    fn read_slow(&mut self, bytes: &[u8], offset: usize, is_last: bool) -> Option<usize> {
        let is_in_array = self.array_index.is_some();
        if let Expecting::EndOfMalformedPoint(recovery) = &mut self.expecting {
            return match recovery.skip(bytes, offset, is_in_array) {
                Some(resume) => Some(self.end_recovery(resume)),
                None if offset < bytes.len() => Some(bytes.len()),
                None => None,
            };
        }

        let mut cursor = JsonCursor { bytes, offset };
        let next_byte = cursor.peek();
        let has_skipped_blanks = cursor.offset > offset;
        if has_skipped_blanks {
            return Some(cursor.offset);
        }

        match (&self.expecting, next_byte?) {
            (Expecting::PointOrBracket, b'[') if !is_in_array => self.array_index = Some(0),
            (Expecting::PointOrBracket | Expecting::CommaOrArrayEnd, b']') if is_in_array => {
                self.array_index = None;
                self.expecting = Expecting::PointOrBracket;
            }
            (Expecting::CommaOrArrayEnd, b',') => self.expecting = Expecting::Point,
            (Expecting::CommaOrArrayEnd, _) => {
                let reason = "expected `,` and another point, or `]`";
                self.refuse(bytes, offset, None, reason.into());
                self.begin_recovery();
                return Some(offset);
            }
            _ => return self.read_slow_point(bytes, offset, is_last),
        }
        Some(offset + 1)
    }

    fn read_slow_point(&mut self, bytes: &[u8], start: usize, is_last: bool) -> Option<usize> {
        let rest = &bytes[start..];
        let mut points = serde_json::Deserializer::from_slice(rest).into_iter::<UniqueJson>();
        match points.next()? {
            Ok(point) => {
                let end = start + points.byte_offset();
                if end == bytes.len() && !is_last && !matches!(bytes[end - 1], b'}' | b']' | b'"') {
                    // A number may continue in the next chunk.
                    self.retries.record_incomplete(rest.len());
                    return None;
                }
                self.add_point(&bytes[..end], start, &point);
                self.finish_point();
                Some(end)
            }
            Err(error) if error.is_eof() && !is_last => {
                self.retries.record_incomplete(rest.len());
                None
            }
            Err(error) => {
                let (error_offset, reason) = explain_syntax_error(rest, &error);
                if error_offset + MAX_WORD_BYTES > rest.len() && !is_last {
                    // The error message may need the rest of a word.
                    self.retries.record_incomplete(rest.len());
                    return None;
                }
                self.refuse(bytes, start + error_offset, None, reason);
                // Skipping begins at the start of the point, in order to count its brackets.
                self.begin_recovery();
                Some(start)
            }
        }
    }

    /// Adds the point that was parsed at `start`, or reports its error.
    fn add_point(&mut self, bytes: &[u8], start: usize, point: &UniqueJson) {
        let target = Target { now: self.builder.now(), ..self.builder.target };
        match point::add(&mut self.builder.batch, &target, "", point) {
            Ok(cells) => self.builder.count_row_without_shape(cells),
            Err(JsonError::Member { member, expected, found }) => {
                let cursor = JsonCursor { bytes, offset: start };
                let offset = locate_member(cursor, &member).unwrap_or(start);
                let member = if member.is_empty() { None } else { Some(member) };
                self.refuse(bytes, offset, member, format!("expected {expected}, found {found}"));
            }
            Err(other) => self.refuse(bytes, start, None, other.to_string()),
        }
    }

    /// Reports an error at an offset in the current chunk.
    fn refuse(&mut self, bytes: &[u8], offset: usize, member: Option<String>, reason: String) {
        self.builder.report.refuse_point(|| {
            let Position { line, column } = self.chunk_position.after(&bytes[..offset]);
            PointError {
                line: Some(line),
                column: Some(column),
                index: self.array_index,
                member,
                reason,
            }
        });
    }

    /// Starts skipping a malformed point.
    fn begin_recovery(&mut self) {
        self.retries.reset();
        self.array_index = self.array_index.map(|index| index + 1);
        self.expecting = Expecting::EndOfMalformedPoint(Recovery::default());
    }

    /// Stops skipping, and returns the offset at which to continue.
    fn end_recovery(&mut self, resume: Resume) -> usize {
        let (offset, expecting_in_array) = match resume {
            Resume::AfterPoint(offset) => (offset, Expecting::CommaOrArrayEnd),
            Resume::AtNextPoint(offset) => (offset, Expecting::Point),
        };
        self.expecting =
            if self.array_index.is_some() { expecting_in_array } else { Expecting::PointOrBracket };
        offset
    }
}

/// Returns the offset of the value with a path such as `fields.flow`, or else that of its parent.
fn locate_member(point: JsonCursor<'_>, path: &str) -> Option<usize> {
    if let Some(value) = member_named(point, path) {
        return Some(value.offset);
    }
    let (parent_name, name) = path.split_once('.')?;
    let parent = member_named(point, parent_name)?;
    Some(member_named(parent, name).unwrap_or(parent).offset)
}

fn member_named<'t>(object: JsonCursor<'t>, name: &str) -> Option<JsonCursor<'t>> {
    object.find_member(|written| unescape(written).as_deref() == Some(name))
}
