//! Checks a workbook before calamine reads it: calamine holds all shared strings and styles in memory, and a whole cell.

use std::collections::HashSet;
use std::io::{self, BufReader, ErrorKind, Read};

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};

use super::damaged;
use crate::archive::Scratch;
use crate::archive::zip::{self, Archive};

/// For all parts but the sheets.
const MAX_HELD_BYTES: u64 = 256 << 20;

/// The XML of a cell or a shared string. Excel allows 32,767 characters.
const MAX_CELL_BYTES: u64 = 1 << 20;

const MAX_DEPTH: usize = 64;
const MAX_SHEETS: usize = 10_000;
const MAX_PART_NAME_BYTES: usize = 1024;

/// The memory for a shared string beside its text, and for any other element.
const STRING_BYTES: u64 = 64;
const ELEMENT_BYTES: u64 = 512;

const STRINGS: &str = "sharedstrings.xml";

/// Reads each part that calamine will read. Returns whether the workbook asks to be calculated when it is opened.
pub fn check(archive: &mut Archive, scratch: &mut Scratch<'_>) -> io::Result<bool> {
    let parts = zip::members(archive);
    let mut scan = Scan {
        scratch,
        held: 0,
        sheets: HashSet::new(),
        others: HashSet::new(),
        needs_calculation: false,
    };
    scan.others.extend([STRINGS, "styles.xml", "theme1.xml", "workbook.xml"].map(str::to_owned));
    // Relationships name the other parts.
    let (lists, parts): (Vec<_>, Vec<_>) =
        parts.iter().partition(|part| base(&part.name).ends_with(".rels"));
    for part in lists.into_iter().chain(parts) {
        let name = base(&part.name);
        let is_held = name.ends_with(".rels") || scan.others.contains(&name);
        if is_held && part.bytes > MAX_HELD_BYTES {
            return Err(too_much_held());
        }
        if is_held || scan.sheets.contains(&name) {
            scan.scratch.check(part.bytes)?;
            scan.part(zip::read(archive, part.index)?, &name, is_held)?;
        }
    }
    Ok(scan.needs_calculation)
}

struct Scan<'s, 'a> {
    scratch: &'s mut Scratch<'a>,
    held: u64,
    needs_calculation: bool,
    /// Parts, by [`base`].
    sheets: HashSet<String>,
    others: HashSet<String>,
}

impl Scan<'_, '_> {
    fn part(&mut self, xml: impl Read, name: &str, is_held: bool) -> io::Result<()> {
        let mut xml = Reader::from_reader(BufReader::new(xml).take(MAX_CELL_BYTES));
        xml.config_mut().expand_empty_elements = true;
        let (mut buffer, mut depth, mut longest) = (Vec::new(), 0, 0);
        // The depth of the cell that is being read, and its size so far.
        let mut cell: Option<(usize, u64)> = None;
        loop {
            buffer.clear();
            xml.get_mut().set_limit(MAX_CELL_BYTES);
            let event = xml.read_event_into(&mut buffer);
            let bytes = MAX_CELL_BYTES - xml.get_mut().limit();
            let cell_bytes = cell.as_mut().map_or(bytes, |(_, size)| {
                *size += bytes;
                *size
            });
            if cell_bytes >= MAX_CELL_BYTES {
                return Err(too_large("a cell of it exceeds 1 MiB"));
            }
            self.scratch.charge(bytes)?;
            let mut held = bytes;
            match event.map_err(damaged)? {
                Event::Start(tag) => {
                    depth += 1;
                    let local = tag.local_name();
                    let local: &str = local.as_ref();
                    if cell.is_none() && matches!(local, "c" | "si") {
                        cell = Some((depth, bytes));
                    }
                    if local == "Relationship" {
                        self.relationship(&tag)?;
                    }
                    if local == "calcPr" {
                        let flag = tag.try_get_attribute("fullCalcOnLoad").map_err(damaged)?;
                        self.needs_calculation =
                            flag.is_some_and(|it| matches!(&*it.value, "1" | "true"));
                    }
                    // A style has a copy of its font's name and its number format.
                    longest = if depth > 1 { longest.max(bytes) } else { longest };
                    held += match local {
                        "si" => STRING_BYTES,
                        _ if name == STRINGS => 0,
                        "xf" | "sheet" => ELEMENT_BYTES + 2 * longest,
                        _ => ELEMENT_BYTES / 4,
                    };
                }
                Event::End(_) => {
                    cell = cell.filter(|(own, _)| *own != depth);
                    depth = depth.saturating_sub(1);
                }
                Event::Eof => return Ok(()),
                _ => {}
            }
            self.held += if is_held { held } else { 0 };
            if self.held > MAX_HELD_BYTES {
                return Err(too_much_held());
            }
            if depth > MAX_DEPTH {
                return Err(damaged("its XML is nested too deeply"));
            }
        }
    }

    fn relationship(&mut self, tag: &BytesStart<'_>) -> io::Result<()> {
        let value = |name| tag.try_get_attribute(name).map_err(damaged);
        let (Some(kind), Some(target)) = (value("Type")?, value("Target")?) else { return Ok(()) };
        let parts = match kind.value.rsplit('/').next() {
            Some("worksheet") => &mut self.sheets,
            Some("officeDocument") => &mut self.others,
            _ => return Ok(()),
        };
        if target.value.len() > MAX_PART_NAME_BYTES || parts.len() >= MAX_SHEETS {
            return Err(too_large("it has more than 10,000 sheets, or one with an overlong name"));
        }
        parts.insert(base(&unescape(&target.value).map_err(damaged)?));
        Ok(())
    }
}

/// A part's name without its folders, in lower case.
fn base(name: &str) -> String {
    name.rsplit(['/', '\\']).next().unwrap_or_default().to_ascii_lowercase()
}

fn too_much_held() -> io::Error {
    too_large("its shared strings and styles need more than 256 MiB of memory")
}

fn too_large(what: &str) -> io::Error {
    io::Error::new(ErrorKind::FileTooLarge, format!("{what}: save its sheet as CSV"))
}
