//! Fuzzes the import of compressed files, ZIP archives and Excel workbooks. A workbook is a ZIP
//! archive of XML files, its *parts*.

use std::io::{Cursor, Read, Write};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use crate::files;

const WORKBOOK: &[u8] = include_bytes!("../archives/shared.xlsx");

/// The parts that an input may replace, by its first byte.
const PARTS: [&str; 5] = [
    "xl/worksheets/sheet1.xml",
    "xl/sharedStrings.xml",
    "xl/styles.xml",
    "xl/workbook.xml",
    "xl/_rels/workbook.xml.rels",
];

pub const WORDS: &[&str] = &[
    " t=\"s\"",
    " t=\"e\"",
    " t=\"d\"",
    " t=\"inlineStr\"",
    " r=\"XFD1048576\"",
    " s=\"1\"",
    " date1904=\"1\"",
    "<c><v>1e308</v></c>",
    "<is><t>a</t></is>",
    "<f>A1</f>",
    "<![CDATA[",
    "</row><row>",
];

pub fn seeds() -> Vec<Vec<u8>> {
    files::read_all("archives")
}

/// Imports a workbook with one part replaced. Its checksums are valid, so that the XML is reached.
pub fn sheet(data: &[u8]) {
    let Some((selector, xml)) = data.split_first() else { return };
    let replaced = PARTS[usize::from(*selector) % PARTS.len()];

    let options = SimpleFileOptions::default().compression_method(CompressionMethod::STORE);
    let mut book = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, original) in parts() {
        book.start_file(&name, options).expect("it is in memory");
        book.write_all(if name == replaced { xml } else { &original }).expect("it is in memory");
    }
    files::run(book.finish().expect("it is in memory").get_ref());
}

/// Returns each replaceable part as it is, behind the byte that selects it.
pub fn sheets() -> Vec<Vec<u8>> {
    let seed = |(name, xml): (String, Vec<u8>)| {
        let selector = PARTS.iter().position(|part| *part == name)? as u8;
        Some([vec![selector], xml].concat())
    };
    parts().into_iter().filter_map(seed).collect()
}

fn parts() -> Vec<(String, Vec<u8>)> {
    let mut book = ZipArchive::new(Cursor::new(WORKBOOK)).expect("it is valid");
    let part = |index| {
        let mut part = book.by_index(index).ok()?;
        let mut xml = Vec::new();
        part.read_to_end(&mut xml).ok()?;
        Some((part.name().ok()?.into_owned(), xml))
    };
    (0..).map_while(part).collect()
}
