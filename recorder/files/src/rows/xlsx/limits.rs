//! Checks that the library calamine can read a workbook in bounded memory.
//!
//! A workbook is a ZIP archive of XML *parts*. calamine streams the sheets a cell at a time, but
//! *holds* the other parts in memory, above all the shared strings and the styles. So this scans
//! each part first, limits the size of cells, and estimates what will be held.

use std::collections::HashSet;
use std::io::{self, BufReader, ErrorKind, Read};

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

use super::damaged;
use crate::archive::Scratch;
use crate::archive::zip::{self, ZipReader};

/// This limits all held parts together.
const MAX_HELD_BYTES: u64 = 256 << 20;

/// This limits the XML of a cell or a shared string. Excel allows 32,767 characters.
const MAX_CELL_BYTES: u64 = 1 << 20;

const MAX_XML_DEPTH: usize = 64;
const MAX_SHEETS: usize = 10_000;
const MAX_PART_NAME_BYTES: usize = 1024;

// These estimate the memory for an element, beside its text.
const SHARED_STRING_BYTES: u64 = 64;
const STYLE_OR_SHEET_BYTES: u64 = 512;
const OTHER_ELEMENT_BYTES: u64 = 128;

const SHARED_STRINGS: &str = "sharedstrings.xml";
const ALWAYS_HELD: [&str; 4] = [SHARED_STRINGS, "styles.xml", "theme1.xml", "workbook.xml"];

/// Reads each part that calamine will read, and charges its bytes to `scratch`. Returns whether the
/// workbook asks to be calculated when it is opened.
pub fn check(archive: &mut ZipReader, scratch: &mut Scratch<'_>) -> io::Result<bool> {
    let mut scan = WorkbookScan {
        scratch,
        held_bytes: 0,
        sheet_parts: HashSet::new(),
        held_parts: ALWAYS_HELD.map(str::to_owned).into(),
        needs_calculation: false,
    };

    // Relationships come first, since they name the other parts.
    let (relationships, others): (Vec<_>, Vec<_>) = zip::members(archive)
        .into_iter()
        .partition(|part| base_name(&part.name).ends_with(".rels"));
    for part in relationships.into_iter().chain(others) {
        let name = base_name(&part.name);
        let is_held = name.ends_with(".rels") || scan.held_parts.contains(&name);
        if is_held && part.declared_bytes > MAX_HELD_BYTES {
            return Err(too_much_held());
        }
        if is_held || scan.sheet_parts.contains(&name) {
            scan.scratch.check_room(part.declared_bytes)?;
            scan.scan_part(zip::read(archive, part.index)?, &name, is_held)?;
        }
    }
    Ok(scan.needs_calculation)
}

struct WorkbookScan<'s, 'a> {
    scratch: &'s mut Scratch<'a>,
    held_bytes: u64,
    needs_calculation: bool,
    /// Both sets have the [`base_name`] of parts.
    sheet_parts: HashSet<String>,
    held_parts: HashSet<String>,
}

impl WorkbookScan<'_, '_> {
    fn scan_part(&mut self, xml: impl Read, part_name: &str, is_held: bool) -> io::Result<()> {
        let mut xml = Reader::from_reader(BufReader::new(xml).take(MAX_CELL_BYTES));
        xml.config_mut().expand_empty_elements = true;
        let mut buffer = Vec::new();
        let mut position = XmlPosition::default();
        loop {
            // The limit bounds this scan's own memory, and what is left of it measures the event.
            buffer.clear();
            xml.get_mut().set_limit(MAX_CELL_BYTES);
            let event = xml.read_event_into(&mut buffer);
            let event_bytes = MAX_CELL_BYTES - xml.get_mut().limit();
            // This comes before the event's own error, since reaching the limit looks like damage.
            position.advance(event_bytes)?;
            self.scratch.charge(event_bytes)?;

            let mut memory = event_bytes;
            match event.map_err(damaged)? {
                Event::Start(tag) => {
                    let element = tag.local_name();
                    let element: &str = element.as_ref();
                    position.enter(element, event_bytes);
                    match element {
                        "Relationship" => self.add_relationship(&tag)?,
                        "calcPr" => self.needs_calculation = asks_for_calculation(&tag)?,
                        _ => {}
                    }
                    memory += element_overhead(element, part_name, position.longest_tag_bytes);
                }
                Event::End(_) => position.leave(),
                Event::Eof => return Ok(()),
                _ => {}
            }

            if is_held {
                self.held_bytes += memory;
            }
            if self.held_bytes > MAX_HELD_BYTES {
                return Err(too_much_held());
            }
            if position.depth > MAX_XML_DEPTH {
                return Err(damaged("its XML is nested too deeply"));
            }
        }
    }

    fn add_relationship(&mut self, tag: &BytesStart<'_>) -> io::Result<()> {
        let kind = tag.try_get_attribute("Type").map_err(damaged)?;
        let target = tag.try_get_attribute("Target").map_err(damaged)?;
        let (Some(kind), Some(target)) = (kind, target) else { return Ok(()) };

        let parts = match kind.value.rsplit('/').next() {
            Some("worksheet") => &mut self.sheet_parts,
            Some("officeDocument") => &mut self.held_parts,
            _ => return Ok(()),
        };
        if target.value.len() > MAX_PART_NAME_BYTES || parts.len() >= MAX_SHEETS {
            return Err(too_large("it has more than 10,000 sheets, or one with an overlong name"));
        }
        parts.insert(base_name(&unescape(&target.value).map_err(damaged)?));
        Ok(())
    }
}

/// Where the scan is within one part.
#[derive(Default)]
struct XmlPosition {
    depth: usize,
    open_cell: Option<OpenCell>,
    /// The longest start tag so far, other than the root's.
    longest_tag_bytes: u64,
}

/// The cell (`c`) or the shared string (`si`) that is being read.
struct OpenCell {
    depth: usize,
    bytes: u64,
}

impl XmlPosition {
    /// Fails if an event, or the cell that it belongs to, is too large.
    fn advance(&mut self, event_bytes: u64) -> io::Result<()> {
        let mut bytes = event_bytes;
        if let Some(cell) = &mut self.open_cell {
            cell.bytes += event_bytes;
            bytes = cell.bytes;
        }
        if bytes >= MAX_CELL_BYTES {
            return Err(too_large("a cell of it exceeds 1 MiB"));
        }
        Ok(())
    }

    fn enter(&mut self, element: &str, tag_bytes: u64) {
        self.depth += 1;
        if self.open_cell.is_none() && matches!(element, "c" | "si") {
            self.open_cell = Some(OpenCell { depth: self.depth, bytes: tag_bytes });
        }
        if self.depth > 1 {
            self.longest_tag_bytes = self.longest_tag_bytes.max(tag_bytes);
        }
    }

    fn leave(&mut self) {
        if self.open_cell.as_ref().is_some_and(|cell| cell.depth == self.depth) {
            self.open_cell = None;
        }
        self.depth = self.depth.saturating_sub(1);
    }
}

fn element_overhead(element: &str, part_name: &str, longest_tag_bytes: u64) -> u64 {
    match element {
        "si" => SHARED_STRING_BYTES,
        _ if part_name == SHARED_STRINGS => 0,
        // A style (`xf`) has a copy of its font's name and its number format, from earlier tags.
        "xf" | "sheet" => STYLE_OR_SHEET_BYTES + 2 * longest_tag_bytes,
        _ => OTHER_ELEMENT_BYTES,
    }
}

fn asks_for_calculation(tag: &BytesStart<'_>) -> io::Result<bool> {
    let flag = tag.try_get_attribute("fullCalcOnLoad").map_err(damaged)?;
    Ok(flag.is_some_and(|flag| matches!(&*flag.value, "1" | "true")))
}

/// A part's name without its folders, in lower case.
fn base_name(name: &str) -> String {
    name.rsplit(['/', '\\']).next().unwrap_or_default().to_ascii_lowercase()
}

fn too_much_held() -> io::Error {
    too_large("its shared strings and styles need more than 256 MiB of memory")
}

fn too_large(what: &str) -> io::Error {
    io::Error::new(ErrorKind::FileTooLarge, format!("{what}: save its sheet as CSV"))
}
