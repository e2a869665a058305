//! Streams the JSON values of a file in bounded memory: one from each line, or the elements of one
//! array. Each comes with its text, which is needed for exact digits and for the rejects file.

use std::cell::RefCell;
use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::ops::ControlFlow;
use std::path::Path;

use serde::de::{Deserializer, Error, SeqAccess, Visitor};
use serde_json::Value as Json;
use tidewire_line::non_numbers::json_with_nulls;
use tidewire_text::{Stream, unpack};

use super::JsonRowError;
use super::wrapper::{self, WrappedList};
use crate::rows::error::ReadAbort;
use crate::rows::{Options, RowsError};

/// This limits a line, or an element of the array.
const MAX_TEXT_BYTES: u64 = 64 << 20;

/// A parsed value takes a hundred times the bytes of `1,`.
const MAX_VALUES: usize = 1_000_000;
const TOO_LARGE: &str = "an object may have at most 1,000,000 values and 64 MiB";

/// Receives the number of a line or an array element, its text, and its parse result.
type ValueVisitor<'a> =
    dyn FnMut(u64, &str, Result<Json, JsonRowError>) -> Result<ControlFlow<()>, ReadAbort> + 'a;

pub fn visit_values(
    path: &Path,
    options: &Options,
    visit: &mut ValueVisitor<'_>,
) -> Result<(), ReadAbort> {
    let mut text = open(path, options)?;
    if let Some(list) = wrapped_list(path, options)? {
        let skipped = std::io::copy(&mut text.by_ref().take(list.start), &mut std::io::sink());
        skipped.map_err(|error| RowsError::file(path, error))?;
    }

    let is_array = begins_with_array(&mut text).map_err(|error| RowsError::file(path, error))?;
    if is_array { visit_array(text, visit) } else { visit_lines(path, text, visit) }
}

/// The list of rows, if the file is one object that has them.
pub fn wrapped_list(path: &Path, options: &Options) -> Result<Option<WrappedList>, RowsError> {
    Ok(wrapper::find_list(open(path, options)?))
}

fn open(path: &Path, options: &Options) -> Result<impl BufRead + use<>, RowsError> {
    let file = File::open(path).and_then(unpack).map_err(RowsError::io("open", path))?;
    let encoding = &options.reading.encoding;
    let encoding = (!encoding.is_empty()).then_some(&**encoding);
    let decoded = Stream::new(file, encoding).map_err(|error| RowsError::file(path, error))?;
    Ok(BufReader::new(decoded))
}

/// Peeks at the first byte that is not white space.
fn begins_with_array(text: &mut impl BufRead) -> std::io::Result<bool> {
    loop {
        let buffered = text.fill_buf()?;
        if buffered.is_empty() {
            return Ok(false);
        }
        if let Some(first) = buffered.trim_ascii_start().first() {
            return Ok(*first == b'[');
        }
        let blank_bytes = buffered.len();
        text.consume(blank_bytes);
    }
}

/// Returns an upper bound of the values in a text, without parsing it.
fn count_values(text: &[u8]) -> usize {
    text.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count()
}

fn visit_lines(
    path: &Path,
    mut lines: impl BufRead,
    visit: &mut ValueVisitor<'_>,
) -> Result<(), ReadAbort> {
    for line in 1.. {
        let mut bytes = Vec::new();
        let read = lines.by_ref().take(MAX_TEXT_BYTES).read_until(b'\n', &mut bytes);
        let length = read.map_err(|error| RowsError::file(path, error))? as u64;
        if length == 0 {
            break;
        }
        if length == MAX_TEXT_BYTES {
            let what = format!(
                "line {line} has 64 MiB or more: give each object a line of its own, as `jq -c \
                 '.[]'` does"
            );
            return Err(RowsError::file(path, what).into());
        }

        let text = String::from_utf8_lossy(&bytes);
        let text = text.trim_end_matches(['\n', '\r']);
        if text.trim().is_empty() {
            continue;
        }
        if text.len() > MAX_VALUES && count_values(text.as_bytes()) > MAX_VALUES {
            return Err(RowsError::at_line(path, line, TOO_LARGE).into());
        }

        // Python writes a missing number as `NaN`, which is no JSON.
        let parsed = serde_json::from_str(text)
            .or_else(|error| {
                json_with_nulls(text).map_or(Err(error), |text| serde_json::from_str(&text))
            })
            .map_err(JsonRowError::InvalidLine);
        if visit(line, text, parsed)?.is_break() {
            break;
        }
    }
    Ok(())
}

fn visit_array(text: impl Read, visit: &mut ValueVisitor<'_>) -> Result<(), ReadAbort> {
    // The reader fills this, and the visitor empties it after each element.
    let element_text = RefCell::default();
    let reader = CapturingReader { source: text, captured: &element_text, values: 0 };
    let mut elements =
        ElementVisitor { visit, count: 0, element_text: &element_text, stopped: None };
    let parsed = serde_json::Deserializer::from_reader(reader).deserialize_seq(&mut elements);

    if let Some(outcome) = elements.stopped {
        return outcome;
    }
    if let Err(error) = parsed {
        // The earlier elements stay imported, and the rest counts as one invalid element.
        let number = elements.count + 1;
        return visit(number, "", Err(JsonRowError::InvalidArray(error))).map(drop);
    }
    Ok(())
}

/// Keeps a copy of what the parser reads, which is one byte at a time, and enforces the limits on
/// it.
struct CapturingReader<'a, R> {
    source: R,
    captured: &'a RefCell<Vec<u8>>,
    /// An upper bound of the values in the captured text.
    values: usize,
}

impl<R: Read> Read for CapturingReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let count = self.source.read(buffer)?;
        let mut captured = self.captured.borrow_mut();
        if captured.is_empty() {
            // A new element begins.
            self.values = 0;
        }
        self.values += count_values(&buffer[..count]);
        captured.extend_from_slice(&buffer[..count]);

        if captured.len() as u64 >= MAX_TEXT_BYTES || self.values > MAX_VALUES {
            return Err(std::io::Error::other(TOO_LARGE));
        }
        Ok(count)
    }
}

/// Passes on the elements of an array as they are read.
struct ElementVisitor<'a, 'v> {
    visit: &'a mut ValueVisitor<'v>,
    count: u64,
    /// The text since the last element.
    element_text: &'a RefCell<Vec<u8>>,
    /// Only an error of its own type stops the parser, so the real outcome of `visit` is kept here.
    stopped: Option<Result<(), ReadAbort>>,
}

impl<'de> Visitor<'de> for &mut ElementVisitor<'_, '_> {
    type Value = ();

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("a list of objects")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while let Some(element) = elements.next_element::<Json>()? {
            self.count += 1;
            let bytes = self.element_text.take();
            let captured = String::from_utf8_lossy(&bytes);
            let text = if element.is_object() {
                captured.trim_start().trim_start_matches(['[', ',']).trim_start()
            } else {
                // The parser reads past the end of anything but an object.
                &element.to_string()
            };

            let outcome = (self.visit)(self.count, text, Ok(element));
            if !matches!(outcome, Ok(ControlFlow::Continue(()))) {
                self.stopped = Some(outcome.map(drop));
                return Err(A::Error::custom("no more is wanted"));
            }
        }
        Ok(())
    }
}
