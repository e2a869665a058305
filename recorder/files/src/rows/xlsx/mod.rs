//! Reads Excel workbooks. A sheet is written as CSV text, so that its header, times and types are
//! detected as in a CSV file.
//!
//! `limits` first checks that the library calamine can read the workbook in bounded memory. Each
//! sheet is then streamed twice: to `profile` its columns, and to `write` its cells.

mod cell;
mod limits;
mod profile;
mod text;
mod write;

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::ops::ControlFlow;
use std::path::Path;

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx};

pub use text::SheetText;

use super::RowsError;
use crate::archive::{Scratch, zip};
use crate::{ImportError, catch_panic};
use cell::{CellPosition, SheetCell};
use profile::SheetProfile;
use write::SheetWriter;

pub struct Workbook {
    book: Xlsx<BufReader<File>>,
    /// The program that wrote it has not calculated the formulas, and may have saved 0 for each.
    needs_calculation: bool,
}

pub struct SheetInfo {
    pub name: String,
    pub is_hidden: bool,
}

type CellVisitor<'a> = dyn FnMut(&SheetCell<'_>) -> io::Result<ControlFlow<()>> + 'a;

impl Workbook {
    /// Opens the workbook at `path`, which the user knows as `name`.
    pub fn open(path: &Path, name: &Path, scratch: &mut Scratch<'_>) -> Result<Self, ImportError> {
        let mut archive = zip::open(path, name)?;
        let needs_calculation =
            limits::check(&mut archive, scratch).map_err(ImportError::unreadable(name))?;
        let file = File::open(path).map_err(ImportError::unreadable(name))?;
        let book = guarded(|| Xlsx::new(BufReader::new(file)).map_err(damaged))
            .map_err(ImportError::unreadable(name))?;
        Ok(Self { book, needs_calculation })
    }

    /// Lists the worksheets that are not empty.
    pub fn sheets_with_cells(&mut self) -> io::Result<Vec<SheetInfo>> {
        let mut sheets = Vec::new();
        for sheet in self.book.sheets_metadata().to_vec() {
            if sheet.typ == SheetType::WorkSheet && self.has_cells(&sheet.name)? {
                let is_hidden = sheet.visible != SheetVisible::Visible;
                sheets.push(SheetInfo { name: sheet.name, is_hidden });
            }
        }
        Ok(sheets)
    }

    /// Returns the exact name of the sheet that the user means. Case does not matter, as in Excel.
    pub fn find_sheet(&self, wanted: &str, book_name: &Path) -> Result<String, RowsError> {
        let names = self.book.sheet_names();
        let normalize = |name: &str| name.trim().to_lowercase();
        let exact = names.iter().find(|name| *name == wanted);
        let similar = names.iter().find(|name| normalize(name) == normalize(wanted));
        if let Some(name) = exact.or(similar) {
            return Ok(name.clone());
        }

        let names = names.join("`, `");
        let what = format!("there is no sheet `{wanted}` for `--sheet`; there are `{names}`");
        Err(RowsError::file(book_name, what))
    }

    /// Writes a sheet as CSV, with a line for each row.
    pub fn write_csv(
        &mut self,
        sheet: &str,
        options: &tidewire_csv::Options,
        out: &mut dyn Write,
    ) -> io::Result<SheetText> {
        let mut profile = SheetProfile::default();
        self.visit_cells(sheet, &mut |cell| {
            profile.observe(cell);
            Ok(ControlFlow::Continue(()))
        })?;
        profile.find_durations(&options.time);

        let mut writer = SheetWriter::new(&profile, self.book.has_1904_epoch(), options, out);
        self.visit_cells(sheet, &mut |cell| writer.write_cell(cell).map(ControlFlow::Continue))?;
        writer.end_row()?;
        Ok(profile.describe(sheet))
    }

    fn has_cells(&mut self, sheet: &str) -> io::Result<bool> {
        let mut has_cells = false;
        self.visit_cells(sheet, &mut |_| {
            has_cells = true;
            Ok(ControlFlow::Break(()))
        })?;
        Ok(has_cells)
    }

    /// Streams the cells that have a value or a formula. The dimensions that a sheet declares are
    /// not used.
    fn visit_cells(&mut self, sheet: &str, visit: &mut CellVisitor<'_>) -> io::Result<()> {
        guarded(|| {
            let mut cells = self.book.worksheet_cells_reader(sheet).map_err(damaged)?;
            while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(damaged)? {
                let is_blank = match &cell.value {
                    DataRef::Empty => cell.formula.is_none(),
                    DataRef::String(text) => text.trim().is_empty(),
                    DataRef::SharedString(text) => text.trim().is_empty(),
                    _ => false,
                };
                if is_blank {
                    continue;
                }

                let (row, column) = cell.pos;
                let flow = visit(&SheetCell {
                    position: CellPosition { row, column },
                    value: &cell.value,
                    is_uncalculated: self.needs_calculation && cell.formula.is_some(),
                })?;
                if flow.is_break() {
                    break;
                }
            }
            Ok(())
        })
    }
}

fn damaged(error: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("this workbook is damaged: {error}"))
}

/// Turns a panic of calamine into an error.
fn guarded<T>(read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_panic(read).unwrap_or_else(|| Err(damaged("its XML is malformed")))
}
