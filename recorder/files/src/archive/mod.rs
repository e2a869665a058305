//! Finds the data in a file: the file itself, what it decompresses to, the members of a ZIP
//! archive, or the sheets of a workbook. Each of these is a *part*.
//!
//! [`walk()`] passes the parts to a visitor and collects its results. `scratch` holds one extracted
//! part at a time, `zip` reads archives, `listing` finds the ROS 2 bags among their members, and
//! `skip` decides which members are not data.

mod listing;
mod scratch;
mod skip;
mod walk;
pub mod zip;

use std::path::{Path, PathBuf};

pub use scratch::{Scratch, TempSpace};
pub use walk::walk;

use crate::ImportError;
use crate::rows::Kind;
use crate::rows::xlsx::SheetText;

/// A part as a file that an importer can read.
#[derive(Clone)]
pub struct InputFile<'a> {
    /// Where it can be read, which may be a temporary file.
    pub path: &'a Path,
    /// The name that the user knows, such as `logs.zip/tank.csv`.
    pub name: PathBuf,
    /// The default name of its table or collection point.
    pub stem: String,
    /// The tabular format, or `None` if the file holds messages.
    pub kind: Option<Kind>,
    /// This is set if the file is the CSV text of a sheet.
    pub sheet: Option<&'a SheetText>,
}

/// The results for a file.
#[derive(Debug)]
pub struct Report<T> {
    /// One for the file, or one for each member or sheet with data. It is never empty.
    pub parts: Vec<Part<T>>,
    /// Notes on members and sheets without data.
    pub skipped: Vec<String>,
}

/// The result for a file, a member of an archive, or a sheet.
#[derive(Debug)]
pub struct Part<T> {
    /// The file's path, followed by `/member` or `[sheet]`.
    pub name: PathBuf,
    pub result: Result<T, ImportError>,
}
