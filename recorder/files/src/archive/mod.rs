//! Finds the data in a file: the file itself, what it decompresses to, the members of a ZIP archive, or the sheets of a
//! workbook. `scratch` holds one of them at a time, `zip` reads archives, and `beside` decides what is no data.

mod beside;
mod scratch;
pub mod zip;

use std::collections::HashSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use tidewire_text::unpack;

pub use scratch::{Scratch, TempSpace};

use crate::ImportError;
use crate::content::{self, Content, Detected, detect};
use crate::rows::xlsx::{SheetText, Workbook};
use crate::rows::{Kind, RowsError, Settings};

/// A workbook in an archive in an archive.
const MAX_NESTING: usize = 3;

const MAX_LISTED_SKIPPED: usize = 10;

const UNKNOWN: &str = "this is neither text in columns nor another format that Tidewire imports: line protocol, JSON, \
                       Parquet, Arrow, Excel, MDF 4, Rerun, MCAP or a ROS 2 bag";

/// A file of rows or messages.
#[derive(Clone)]
pub struct Input<'a> {
    /// Where it can be read.
    pub path: &'a Path,
    /// As the user knows it: `logs.zip/tank.csv`.
    pub name: PathBuf,
    /// The default name of its table or collection point.
    pub stem: String,
    /// `None`: messages.
    pub kind: Option<Kind>,
    /// It is the CSV text of this sheet.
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

type Visit<'a, T> = dyn FnMut(&Input<'_>) -> Result<T, ImportError> + 'a;

/// Passes each input in a file to `visit`. An error of one does not affect the others, unless it is the recording's.
/// The user knows the file as `name`.
pub fn walk<T>(
    file: &Path,
    name: &Path,
    settings: &Settings,
    space: &TempSpace,
    visit: &mut Visit<'_, T>,
) -> Report<T> {
    let scratch = Scratch::new(space, file.metadata().map_or(0, |about| about.len()));
    let mut walk = Walk { settings, scratch, visit, parts: Vec::new(), skipped: Vec::new() };
    let stem = content::stem(name);
    let input = Input { path: file, name: name.to_owned(), stem, kind: None, sheet: None };
    let done = match file.is_dir() {
        true => walk.leaf(&input),
        false => detect(file, name).map_err(Into::into).and_then(|it| walk.file(input, &it, 0)),
    };
    let Walk { mut parts, mut skipped, .. } = walk;
    let more = skipped.len().saturating_sub(MAX_LISTED_SKIPPED);
    skipped.truncate(MAX_LISTED_SKIPPED);
    skipped.extend((more > 0).then(|| format!("skipped {more} more")));
    if let Err(mut error) = done {
        if let ImportError::Nothing { what, .. } = &mut error {
            skipped.drain(..).for_each(|note| *what = format!("{what}; {note}"));
        }
        parts.push(Part { name: name.to_owned(), result: Err(error) });
    }
    Report { parts, skipped }
}

struct Walk<'a, 'v, T> {
    settings: &'a Settings,
    scratch: Scratch<'a>,
    visit: &'a mut Visit<'v, T>,
    parts: Vec<Part<T>>,
    skipped: Vec<String>,
}

impl<T> Walk<'_, '_, T> {
    fn file(
        &mut self,
        input: Input<'_>,
        detected: &Detected,
        depth: usize,
    ) -> Result<(), ImportError> {
        let refuse = |what: &str| Err(RowsError::file(&input.name, what).into());
        let is_streamed = match detected.content {
            Content::Rows(kind) => kind.is_text(),
            content => content == Content::Mcap,
        };
        match detected.content {
            Content::Unknown => refuse(UNKNOWN),
            Content::Archive | Content::Rows(Kind::Xlsx) if depth >= MAX_NESTING => {
                refuse("archives are nested more than 3 deep: unpack it first")
            }
            // In an archive all expansion counts against one limit.
            _ if detected.is_packed && (depth > 0 || !is_streamed) => {
                let plain = File::open(input.path).and_then(unpack);
                let plain = plain.and_then(|plain| self.scratch.extract(plain));
                let plain = plain.map_err(ImportError::unreadable(&input.name))?;
                let inner = detect(&plain.path, &input.name)?;
                let depth = depth + usize::from(inner.is_packed);
                self.file(Input { path: &plain.path, ..input }, &inner, depth)
            }
            Content::Archive => self.archive(&input, depth + 1),
            Content::Rows(Kind::Xlsx) => self.workbook(&input),
            _ if depth == 0 && self.settings.sheet.is_some() => {
                refuse("`--sheet` is for Excel workbooks, and this is none")
            }
            Content::Rows(kind) => self.leaf(&Input { kind: Some(kind), ..input }),
            // SQLite opens a file by its real path, and a copy of standard input has none.
            Content::Sqlite if input.path.canonicalize().is_err() => {
                let copy = File::open(input.path).and_then(|file| self.scratch.extract(file));
                let copy = copy.map_err(ImportError::unreadable(&input.name))?;
                self.leaf(&Input { path: &copy.path, ..input })
            }
            Content::Mcap | Content::Sqlite => self.leaf(&input),
        }
    }

    fn leaf(&mut self, input: &Input<'_>) -> Result<(), ImportError> {
        let result = Ok((self.visit)(input)?);
        self.parts.push(Part { name: input.name.clone(), result });
        Ok(())
    }

    fn archive(&mut self, input: &Input<'_>, depth: usize) -> Result<(), ImportError> {
        let mut archive = zip::open(input.path, &input.name)?;
        if archive.has_duplicate_names() {
            let what = "several of its members have the same name: unzip it first";
            return Err(RowsError::file(&input.name, what).into());
        }
        let members = zip::members(&archive);
        let declared = members.iter().fold(0, |sum, member| member.bytes.saturating_add(sum));
        self.scratch.check(declared).map_err(ImportError::unreadable(&input.name))?;
        let is_messages =
            |name: &str| matches!(&*content::extension(name.as_ref()), "mcap" | "db3");
        let folders = members.iter().filter(|member| is_messages(&member.name));
        let folders: HashSet<&str> = folders.map(|member| split(&member.name).0).collect();
        let find = |name: &str| members.binary_search_by(|it| (*it.name).cmp(name)).ok();
        let before = self.parts.len();
        for member in members.iter().filter(|member| !beside::is_litter(&member.name)) {
            let (folder, base) = split(&member.name);
            let is_bag =
                folders.contains(folder) && find(&format!("{folder}metadata.yaml")).is_some();
            let name = PathBuf::from(format!("{}/{}", input.name.display(), member.name));
            if is_bag && base == "metadata.yaml" {
                continue;
            }
            if beside::is_documentation(&name) {
                self.skip(&name, "it is documentation");
                continue;
            }
            let stem = match split(folder.trim_end_matches('/')).1 {
                _ if !is_bag || !is_messages(base) => content::stem(base.as_ref()),
                "" => input.stem.clone(),
                bag => bag.to_owned(),
            };
            let mut extract = || -> std::io::Result<_> {
                let file = self.scratch.extract(zip::read(&mut archive, member.index)?)?;
                for end in ["-wal", "-journal"].into_iter().filter(|_| file.is_sqlite()) {
                    if let Some(at) = find(&format!("{}{end}", member.name)) {
                        let log = zip::read(&mut archive, members[at].index)?;
                        self.scratch.extract_beside(log, &file, end)?;
                    }
                }
                Ok(file)
            };
            let opened = extract().map_err(ImportError::unreadable(&name));
            let opened = opened.and_then(|file| Ok((detect(&file.path, &name)?, file)));
            let (detected, file) = match opened {
                Ok(opened) => opened,
                Err(error) => {
                    self.fail(name, error, None)?;
                    continue;
                }
            };
            let input =
                Input { path: &file.path, name: name.clone(), stem, kind: None, sheet: None };
            if let Err(error) = self.file(input, &detected, depth) {
                let reason = beside::reason(&error, Some(&name), &detected);
                self.fail(name, error, reason)?;
            }
        }
        self.check_found(before, input, "this archive has no data")
    }

    fn workbook(&mut self, input: &Input<'_>) -> Result<(), ImportError> {
        let mut book = Workbook::open(input.path, &input.name, &mut self.scratch)?;
        let sheets = book.sheets().map_err(ImportError::unreadable(&input.name))?;
        let wanted = self.settings.sheet.as_deref();
        let wanted = wanted.map(|wanted| book.find(wanted, &input.name)).transpose()?;
        let visible = sheets.iter().filter(|sheet| !sheet.is_hidden).count();
        let before = self.parts.len();
        for sheet in sheets.iter().filter(|it| wanted.as_ref().is_none_or(|own| it.name == *own)) {
            let is_only = visible == 1 && !sheet.is_hidden;
            let title = sheet.name.replace(char::is_control, "?");
            let (name, stem) = match is_only {
                true => (input.name.clone(), input.stem.clone()),
                false => (
                    format!("{}[{title}]", input.name.display()).into(),
                    format!("{}_{title}", input.stem),
                ),
            };
            if sheet.is_hidden && wanted.is_none() {
                self.skip(&name, "it is hidden, so only `--sheet` reads it");
                continue;
            }
            let options = &self.settings.reading;
            let written = self.scratch.write(|to| book.write(&sheet.name, options, to));
            let (file, text) = written.map_err(ImportError::unreadable(&name))?;
            let (path, kind) = (&*file.path, Some(Kind::Csv));
            match self.leaf(&Input { path, name: name.clone(), stem, kind, sheet: Some(&text) }) {
                Ok(()) => {}
                Err(error) if is_only || wanted.is_some() => return Err(error),
                Err(error) => {
                    let reason = beside::reason(&error, None, &detect(path, &name)?);
                    self.fail(name, error, reason)?;
                }
            }
        }
        let what = match wanted {
            Some(_) => "that sheet is empty",
            None => "no sheet of this workbook has data",
        };
        self.check_found(before, input, what)
    }

    fn skip(&mut self, name: &Path, reason: &str) {
        self.skipped.push(format!("skipped {}: {reason}", name.display()));
    }

    /// Reports the error of a member or a sheet, or the `reason` to skip it. Fails if the next one would fail, too.
    fn fail(
        &mut self,
        name: PathBuf,
        error: ImportError,
        reason: Option<&str>,
    ) -> Result<(), ImportError> {
        match reason {
            _ if error.is_of_recording() || self.scratch.check(0).is_err() => return Err(error),
            Some(reason) => self.skip(&name, reason),
            None => self.parts.push(Part { name, result: Err(error) }),
        }
        Ok(())
    }

    fn check_found(&self, before: usize, input: &Input<'_>, what: &str) -> Result<(), ImportError> {
        match self.parts.len() > before {
            true => Ok(()),
            false => Err(ImportError::Nothing { path: input.name.clone(), what: what.to_owned() }),
        }
    }
}

/// A member's folder with its last slash, and its own name.
fn split(member: &str) -> (&str, &str) {
    member.split_at(member.rfind('/').map_or(0, |at| at + 1))
}
