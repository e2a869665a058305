//! Finds the rows in a file that wraps them in an object, as the response of a web service does:
//! `{"meta": {…}, "data": [{…}, {…}]}`.
//!
//! The rows are the longest list of objects that have a time. The file may be larger than the
//! memory, so this only follows its brackets and strings, and parses nothing.

use std::io::BufRead;

use tidewire_csv::mentions_time;

/// A longer string is no name that matters here.
const MAX_NAME_BYTES: usize = 256;

/// A list that is a member of the file's object, or of an object in that.
#[derive(Default)]
pub struct WrappedList {
    pub name: String,
    /// The position of its opening bracket in the text.
    pub start: u64,
    bytes: u64,
    /// Whether a member of its elements is named like a time.
    has_times: bool,
}

/// `None` unless the text is a single object with such a list.
pub fn find_list(text: impl BufRead) -> Option<WrappedList> {
    let mut scanner = BracketScanner::default();
    let mut has_ended = false;
    for (position, byte) in (0..).zip(text.bytes()) {
        let byte = byte.ok()?;
        if scanner.depth == 0 {
            if byte.is_ascii_whitespace() {
                continue;
            }
            // JSON lines have further objects.
            if has_ended || byte != b'{' {
                return None;
            }
        }
        scanner.read(byte, position)?;
        has_ended = scanner.depth == 0;
    }
    // In a file that was cut off, the rows so far are imported, and the rest is reported.
    scanner.end_list(u64::MAX);
    scanner.longest
}

#[derive(Default)]
struct BracketScanner {
    /// How many objects and lists are open.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// The beginning of the current or the latest string.
    string: Vec<u8>,
    /// The outermost list that is open, and the depth around it.
    open: Option<(WrappedList, usize)>,
    longest: Option<WrappedList>,
}

impl BracketScanner {
    /// `None` if the text cannot be one JSON value.
    fn read(&mut self, byte: u8, position: u64) -> Option<()> {
        if self.is_in_string {
            self.is_in_string = self.is_escaped || byte != b'"';
            self.is_escaped = !self.is_escaped && byte == b'\\';
            if self.is_in_string && self.string.len() < MAX_NAME_BYTES {
                self.string.push(byte);
            }
            return (byte != b'\n').then_some(());
        }

        match byte {
            b'"' => {
                self.is_in_string = true;
                self.string.clear();
            }
            b':' => self.note_name(),
            b'[' | b'{' => {
                if byte == b'[' && self.open.is_none() {
                    let name = String::from_utf8_lossy(&self.string).into_owned();
                    let list = WrappedList { name, start: position, ..WrappedList::default() };
                    self.open = Some((list, self.depth));
                }
                self.depth += 1;
            }
            b']' | b'}' => {
                self.depth = self.depth.checked_sub(1)?;
                if self.open.as_ref().is_some_and(|(_, depth)| *depth == self.depth) {
                    self.end_list(position);
                }
            }
            _ => {}
        }
        Some(())
    }

    /// The latest string has turned out to be the name of a member.
    fn note_name(&mut self) {
        if let Some((list, _)) = &mut self.open
            && !list.has_times
        {
            let name = String::from_utf8_lossy(&self.string);
            list.has_times = name == "t" || mentions_time(&name);
        }
    }

    fn end_list(&mut self, position: u64) {
        let Some((mut list, _)) = self.open.take() else { return };
        list.bytes = position - list.start;
        if list.has_times && self.longest.as_ref().is_none_or(|longest| longest.bytes < list.bytes)
        {
            self.longest = Some(list);
        }
    }
}
