//! Descends through compression, archives and workbooks, and passes each file of data to a visitor.
//!
//! A member or a sheet ends in one of three ways: it becomes a [`Part`] with the visitor's result,
//! it becomes a part with an error, or it is skipped with a note because it is not data. An error
//! that a method here *returns* concerns the whole file or container that the method was given.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use tidewire_text::unpack;

use super::listing::ArchiveListing;
use super::scratch::ExtractedFile;
use super::zip::{self, ZipMember, ZipReader};
use super::{InputFile, Part, Report, Scratch, TempSpace, skip};
use crate::content::{DetectedFile, FileContent, detect};
use crate::messages::SQLITE_SIDECAR_SUFFIXES;
use crate::rows::xlsx::Workbook;
use crate::rows::{Kind, RowsError, Settings};
use crate::{ImportError, file_name};

/// This allows a workbook in an archive in an archive.
const MAX_NESTING: usize = 3;

/// Further skipped members are only counted.
const MAX_LISTED_SKIPPED: usize = 10;

const UNKNOWN_FORMAT: &str = "this is neither text in columns nor another format that Tidewire \
    imports: line protocol, JSON, Parquet, Arrow, Excel, MDF 4, Rerun, MCAP or a ROS 2 bag";

type InputVisitor<'a, T> = dyn FnMut(&InputFile<'_>) -> Result<T, ImportError> + 'a;

/// Passes each input in `file`, which the user knows as `name`, to the visitor. An error of one
/// input does not affect the others, unless the recording has failed or too much was extracted.
pub fn walk<T>(
    file: &Path,
    name: &Path,
    settings: &Settings,
    space: &TempSpace,
    visitor: &mut InputVisitor<'_, T>,
) -> Report<T> {
    let file_bytes = file.metadata().map_or(0, |metadata| metadata.len());
    let scratch = Scratch::new(space, file_bytes);
    let mut walker =
        FileWalker { settings, scratch, visitor, parts: Vec::new(), skipped: Vec::new() };
    let outcome = walker.walk_root(file, name);
    let FileWalker { mut parts, mut skipped, .. } = walker;

    if skipped.len() > MAX_LISTED_SKIPPED {
        let more = skipped.len() - MAX_LISTED_SKIPPED;
        skipped.truncate(MAX_LISTED_SKIPPED);
        skipped.push(format!("skipped {more} more"));
    }
    if let Err(mut error) = outcome {
        // The skipped members explain why there is nothing to import.
        if let ImportError::Nothing { what, .. } = &mut error {
            for note in skipped.drain(..) {
                *what = format!("{what}; {note}");
            }
        }
        parts.push(Part { name: name.to_owned(), result: Err(error) });
    }
    Report { parts, skipped }
}

struct FileWalker<'a, 'v, T> {
    settings: &'a Settings,
    scratch: Scratch<'a>,
    visitor: &'a mut InputVisitor<'v, T>,
    parts: Vec<Part<T>>,
    skipped: Vec<String>,
}

impl<T> FileWalker<'_, '_, T> {
    fn walk_root(&mut self, path: &Path, name: &Path) -> Result<(), ImportError> {
        let stem = file_name::stem(name);
        let input = InputFile { path, name: name.to_owned(), stem, kind: None, sheet: None };
        if path.is_dir() {
            // A folder can only be a ROS 2 bag.
            return self.visit(&input);
        }
        self.walk_file(input, &detect(path, name)?, 0)
    }

    /// `depth` counts the archives around the file, and layers of compression beyond the first.
    fn walk_file(
        &mut self,
        input: InputFile<'_>,
        detected: &DetectedFile,
        depth: usize,
    ) -> Result<(), ImportError> {
        let refuse = |what: &str| Err(RowsError::file(&input.name, what).into());
        match detected.content {
            FileContent::Unknown => refuse(UNKNOWN_FORMAT),
            FileContent::Archive | FileContent::Rows(Kind::Xlsx) if depth >= MAX_NESTING => {
                refuse("archives are nested more than 3 deep: unpack it first")
            }
            _ if must_decompress_first(detected, depth) => self.walk_decompressed(input, depth),
            FileContent::Archive => self.walk_archive(&input, depth + 1),
            FileContent::Rows(Kind::Xlsx) => self.walk_workbook(&input),
            _ if depth == 0 && self.settings.sheet.is_some() => {
                refuse("`--sheet` is for Excel workbooks, and this is none")
            }
            FileContent::Rows(kind) => self.visit(&InputFile { kind: Some(kind), ..input }),
            // SQLite opens a file by its real path, and a copy of standard input has none.
            FileContent::Sqlite if input.path.canonicalize().is_err() => {
                let copy = File::open(input.path)
                    .and_then(|file| self.scratch.extract(file))
                    .map_err(ImportError::unreadable(&input.name))?;
                self.visit(&InputFile { path: &copy.path, ..input })
            }
            FileContent::Mcap | FileContent::Sqlite => self.visit(&input),
        }
    }

    fn walk_decompressed(&mut self, input: InputFile<'_>, depth: usize) -> Result<(), ImportError> {
        let plain = File::open(input.path)
            .and_then(unpack)
            .and_then(|stream| self.scratch.extract(stream))
            .map_err(ImportError::unreadable(&input.name))?;
        let detected = detect(&plain.path, &input.name)?;
        let depth = depth + usize::from(detected.is_packed);
        self.walk_file(InputFile { path: &plain.path, ..input }, &detected, depth)
    }

    fn visit(&mut self, input: &InputFile<'_>) -> Result<(), ImportError> {
        let value = (self.visitor)(input)?;
        self.parts.push(Part { name: input.name.clone(), result: Ok(value) });
        Ok(())
    }

    fn walk_archive(&mut self, input: &InputFile<'_>, depth: usize) -> Result<(), ImportError> {
        let mut archive = zip::open(input.path, &input.name)?;
        if archive.has_duplicate_names() {
            let what = "several of its members have the same name: unzip it first";
            return Err(RowsError::file(&input.name, what).into());
        }
        let members = zip::members(&archive);
        let declared_bytes =
            members.iter().map(|member| member.declared_bytes).fold(0, u64::saturating_add);
        self.scratch.check_room(declared_bytes).map_err(ImportError::unreadable(&input.name))?;

        let listing = ArchiveListing::new(&members);
        let parts_before = self.parts.len();
        for member in &members {
            if skip::is_litter(&member.name) || listing.is_bag_metadata(member) {
                continue;
            }
            let name = PathBuf::from(format!("{}/{}", input.name.display(), member.name));
            if skip::is_documentation(&name) {
                self.note_skipped(&name, "it is documentation");
                continue;
            }
            match self.extract_member(&mut archive, &listing, member) {
                Ok(file) => {
                    self.walk_member(&file.path, name, listing.stem(member, &input.stem), depth)?
                }
                Err(error) => {
                    let error = ImportError::unreadable(&name)(error);
                    self.record_failure(name, error, None)?;
                }
            }
        }

        if self.parts.len() == parts_before {
            return Err(ImportError::nothing(&input.name, "this archive has no data"));
        }
        Ok(())
    }

    /// Extracts a member. A database comes with the files in which SQLite keeps its last changes.
    fn extract_member(
        &mut self,
        archive: &mut ZipReader,
        listing: &ArchiveListing<'_>,
        member: &ZipMember,
    ) -> io::Result<ExtractedFile> {
        let file = self.scratch.extract(zip::read(archive, member.index)?)?;
        if file.is_sqlite() {
            for suffix in SQLITE_SIDECAR_SUFFIXES {
                if let Some(sidecar) = listing.find(&format!("{}{suffix}", member.name)) {
                    self.scratch.extract_sidecar(
                        zip::read(archive, sidecar.index)?,
                        &file,
                        suffix,
                    )?;
                }
            }
        }
        Ok(file)
    }

    /// Walks a member that was extracted to `path`. It fails only if the whole archive has to stop.
    fn walk_member(
        &mut self,
        path: &Path,
        name: PathBuf,
        stem: String,
        depth: usize,
    ) -> Result<(), ImportError> {
        let detected = match detect(path, &name) {
            Ok(detected) => detected,
            Err(error) => return self.record_failure(name, error.into(), None),
        };
        let input = InputFile { path, name: name.clone(), stem, kind: None, sheet: None };
        if let Err(error) = self.walk_file(input, &detected, depth) {
            let skip_reason = skip::reason(&error, Some(&name), &detected);
            self.record_failure(name, error, skip_reason)?;
        }
        Ok(())
    }

    /// Visits each visible sheet, or the one that `--sheet` names, as a temporary CSV file.
    fn walk_workbook(&mut self, input: &InputFile<'_>) -> Result<(), ImportError> {
        let mut book = Workbook::open(input.path, &input.name, &mut self.scratch)?;
        let mut sheets = book.sheets_with_cells().map_err(ImportError::unreadable(&input.name))?;
        let visible_sheets = sheets.iter().filter(|sheet| !sheet.is_hidden).count();
        let is_chosen = self.settings.sheet.is_some();
        if let Some(wanted) = &self.settings.sheet {
            let exact_name = book.find_sheet(wanted, &input.name)?;
            sheets.retain(|sheet| sheet.name == exact_name);
        }

        let parts_before = self.parts.len();
        for sheet in &sheets {
            // The only visible sheet stands for the workbook, with its name and its errors.
            let is_only = visible_sheets == 1 && !sheet.is_hidden;
            let mut name = input.name.clone();
            let mut stem = input.stem.clone();
            if !is_only {
                let title = sheet.name.replace(char::is_control, "?");
                name = format!("{}[{title}]", name.display()).into();
                stem = format!("{stem}_{title}");
            }
            if sheet.is_hidden && !is_chosen {
                self.note_skipped(&name, "it is hidden, so only `--sheet` reads it");
                continue;
            }

            let options = &self.settings.reading;
            let written = self.scratch.write(|to| book.write_csv(&sheet.name, options, to));
            let (file, text) = written.map_err(ImportError::unreadable(&name))?;
            let csv = InputFile {
                path: &file.path,
                name,
                stem,
                kind: Some(Kind::Csv),
                sheet: Some(&text),
            };
            match self.visit(&csv) {
                Ok(()) => {}
                Err(error) if is_only || is_chosen => return Err(error),
                Err(error) => {
                    let skip_reason = skip::reason(&error, None, &detect(csv.path, &csv.name)?);
                    self.record_failure(csv.name, error, skip_reason)?;
                }
            }
        }

        if self.parts.len() == parts_before {
            let what = if is_chosen {
                "that sheet is empty"
            } else {
                "no sheet of this workbook has data"
            };
            return Err(ImportError::nothing(&input.name, what));
        }
        Ok(())
    }

    fn note_skipped(&mut self, name: &Path, reason: &str) {
        self.skipped.push(format!("skipped {}: {reason}", name.display()));
    }

    /// Records the error of a member or a sheet, or else the reason to skip it. Returns the error
    /// instead if the next one would fail, too.
    fn record_failure(
        &mut self,
        name: PathBuf,
        error: ImportError,
        skip_reason: Option<&str>,
    ) -> Result<(), ImportError> {
        if error.is_of_recording() || self.scratch.is_exceeded() {
            return Err(error);
        }
        match skip_reason {
            Some(reason) => self.note_skipped(&name, reason),
            None => self.parts.push(Part { name, result: Err(error) }),
        }
        Ok(())
    }
}

/// The readers of text and of MCAP decompress as they go. Inside an archive even their files are
/// extracted, so that all expansion counts against one limit.
fn must_decompress_first(detected: &DetectedFile, depth: usize) -> bool {
    let reader_decompresses = match detected.content {
        FileContent::Rows(kind) => kind.is_text(),
        content => content == FileContent::Mcap,
    };
    detected.is_packed && (depth > 0 || !reader_decompresses)
}
