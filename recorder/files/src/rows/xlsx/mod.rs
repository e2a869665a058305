//! Excel workbooks. A sheet is written as CSV text, so that its header, times and types are detected as in a CSV file.
//! `limits` first checks that calamine can read the workbook in bounded memory, and `text` formats the cells.

mod limits;
mod text;

use std::fs::File;
use std::io::{self, BufReader, Write};
use std::path::Path;

use calamine::{DataRef, Reader, SheetType, SheetVisible, Xlsx};

pub use text::SheetText;

use super::RowsError;
use crate::archive::{Scratch, zip};
use crate::{ImportError, catch_panic};
use text::{Cell, Layout};

pub struct Workbook {
    book: Xlsx<BufReader<File>>,
    /// Its writer has not calculated the formulas, and may have saved 0 for each.
    needs_calculation: bool,
}

/// A worksheet that is not empty.
pub struct Sheet {
    pub name: String,
    pub is_hidden: bool,
}

/// Receives a cell that has a value or a formula, and returns whether to continue.
type Visit<'a> = dyn FnMut(&Cell<'_>) -> io::Result<bool> + 'a;

impl Workbook {
    /// Opens the workbook at `path`, which the user knows as `name`.
    pub fn open(path: &Path, name: &Path, scratch: &mut Scratch<'_>) -> Result<Self, ImportError> {
        let mut archive = zip::open(path, name)?;
        let book = limits::check(&mut archive, scratch).and_then(|needs_calculation| {
            let file = BufReader::new(File::open(path)?);
            Ok(Self { book: guarded(|| Xlsx::new(file).map_err(damaged))?, needs_calculation })
        });
        book.map_err(ImportError::unreadable(name))
    }

    pub fn sheets(&mut self) -> io::Result<Vec<Sheet>> {
        let mut all = Vec::new();
        for sheet in self.book.sheets_metadata().to_vec() {
            let mut is_empty = true;
            if sheet.typ == SheetType::WorkSheet {
                self.each(&sheet.name, &mut |_| {
                    is_empty = false;
                    Ok(false)
                })?;
            }
            let is_hidden = sheet.visible != SheetVisible::Visible;
            all.extend((!is_empty).then_some(Sheet { name: sheet.name, is_hidden }));
        }
        Ok(all)
    }

    /// The name of the sheet that the user means. As in Excel, case does not matter.
    pub fn find(&self, wanted: &str, book: &Path) -> Result<String, RowsError> {
        let names = self.book.sheet_names();
        let plain = |name: &str| name.trim().to_lowercase();
        let found = names.iter().find(|name| *name == wanted);
        let found = found.or_else(|| names.iter().find(|name| plain(name) == plain(wanted)));
        found.cloned().ok_or_else(|| {
            let names = names.join("`, `");
            let what = format!("there is no sheet `{wanted}` for `--sheet`; there are `{names}`");
            RowsError::file(book, what)
        })
    }

    /// Writes a sheet as CSV, with a line for each row.
    pub fn write(
        &mut self,
        sheet: &str,
        options: &tidewire_csv::Options,
        to: &mut dyn Write,
    ) -> io::Result<SheetText> {
        let mut layout = Layout::new(self.book.has_1904_epoch(), options);
        self.each(sheet, &mut |cell| {
            layout.look(cell);
            Ok(true)
        })?;
        layout.find_durations(&options.time);
        let mut writer = layout.writer(to);
        self.each(sheet, &mut |cell| writer.put(cell).map(|()| true))?;
        writer.end()?;
        Ok(layout.describe(sheet))
    }

    /// Streams the cells: the dimensions that a sheet declares are not used.
    fn each(&mut self, sheet: &str, visit: &mut Visit<'_>) -> io::Result<()> {
        guarded(|| {
            let mut cells = self.book.worksheet_cells_reader(sheet).map_err(damaged)?;
            while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(damaged)? {
                let is_blank = match &cell.value {
                    DataRef::Empty => cell.formula.is_none(),
                    DataRef::String(text) => text.trim().is_empty(),
                    DataRef::SharedString(text) => text.trim().is_empty(),
                    _ => false,
                };
                let is_uncalculated = self.needs_calculation && cell.formula.is_some();
                if !is_blank && !visit(&Cell { at: cell.pos, value: &cell.value, is_uncalculated })?
                {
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

fn guarded<T>(read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_panic(read).unwrap_or_else(|| Err(damaged("its XML is malformed")))
}
