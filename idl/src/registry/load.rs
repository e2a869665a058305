//! Loads files and folders of types, some of which may be invalid.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use super::TypeRegistry;
use crate::cdr::Codec;
use crate::error::{Diagnostic, Diagnostics, IdlError};
use crate::parse::ros::{self, InterfaceFile, Packages};
use crate::parse::{self, read};

/// Directories nested deeper than this are not searched for types.
const MAX_DIR_DEPTH: usize = 32;

/// The result of loading files.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Loaded {
    /// The types they define that can be topics, sorted.
    pub types: Vec<String>,
    /// Why a file, or a type in it, cannot be used: one error for each such file.
    pub unusable: Vec<IdlError>,
}

/// A file that was read.
struct Read {
    file: PathBuf,
    names: Vec<String>,
    /// Its derived types, which may refer to types that few installations have.
    derived: BTreeSet<String>,
}

impl TypeRegistry {
    /// Adds all type files of a folder and those below it: `*.idl`, `*.msg`, `*.srv` and
    /// `*.action`. An unusable file does not affect the others. The folder is also searched for
    /// includes, and messages may refer to each other in any order; the `share` folder of a ROS 2
    /// installation is such a folder. Of a single file, the messages of its package that it needs
    /// are read as well.
    ///
    /// ```
    /// # let dir = tempfile::tempdir()?;
    /// # let dir = dir.path();
    /// use tidewire_idl::TypeRegistry;
    ///
    /// std::fs::write(dir.join("pump.idl"), "module plant { struct Pump { double speed; }; };")?;
    /// std::fs::write(dir.join("draft.idl"), "struct Valve {")?;
    /// let mut types = TypeRegistry::new();
    /// let loaded = types.load(dir)?;
    /// assert_eq!(loaded.types, ["plant::Pump"]);
    /// assert!(loaded.unusable[0].brief().ends_with("struct `Valve` is not closed; add `};` where the struct ends"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// A path that cannot be read.
    pub fn load(&mut self, path: impl AsRef<Path>) -> Result<Loaded, IdlError> {
        let path = path.as_ref();
        let mut files = Files::default();
        let about = std::fs::metadata(path);
        let is_dir =
            about.map_err(|source| IdlError::Read { path: path.to_owned(), source })?.is_dir();
        let top = if is_dir {
            files.collect(path, 0)?;
            files.found.sort();
            if !self.include_dirs.iter().any(|dir| dir == path) {
                self.include_dirs.push(path.to_owned());
            }
            path
        } else {
            files.found.push(path.to_owned());
            path.parent().unwrap_or(path)
        };
        let Files { found, mut unusable, .. } = files;
        let (own, idl): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|file| ros::is_interface_file(file));
        let mut read = self.ros_files(own, &mut Packages::below(top), !is_dir, &mut unusable);
        self.idl_files(idl, &mut read, &mut unusable);
        // Messages may use types of packages that have IDL only.
        let known: BTreeSet<String> = self.types.keys().cloned().collect();
        for name in read.iter().flat_map(|read| &read.names) {
            if let Some(definition) = self.types.get_mut(name) {
                parse::resolve_ros_names(definition, false, &|name| known.contains(name));
            }
        }
        self.complete();
        unusable.extend(read.iter().filter_map(|read| self.broken(read)));
        // Report an error in an included file only once.
        let mut reported = HashSet::new();
        unusable.retain(|error| {
            let diagnostics = error.diagnostics();
            let mut unreported = diagnostics.iter().filter(|diagnostic| {
                let file = Path::new(&diagnostic.file);
                let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
                reported.insert((file, diagnostic.line, diagnostic.column))
            });
            diagnostics.is_empty() || unreported.by_ref().count() > 0
        });
        let names = read.into_iter().flat_map(|read| read.names);
        let types: BTreeSet<String> = names.filter(|name| self.is_topic(name)).collect();
        Ok(Loaded { types: types.into_iter().collect(), unusable })
    }

    /// Reads `.msg`, `.srv` and `.action` files, and those `beside` them that they need.
    fn ros_files(
        &mut self,
        mut files: Vec<PathBuf>,
        packages: &mut Packages,
        beside: bool,
        unusable: &mut Vec<IdlError>,
    ) -> Vec<Read> {
        let mut parsed = Vec::new();
        let mut names: HashSet<String> = HashSet::new();
        let mut next = 0;
        while let Some(file) = files.get(next).cloned() {
            next += 1;
            let place = packages.interface_file(&file);
            match read(&file).and_then(|text| ros::parse(&file, &place, text)) {
                Ok(new) => {
                    let parts = new.types.values().flat_map(parse::referenced_types);
                    for part in parts.filter(|part| beside && !self.types.contains_key(*part)) {
                        let other = neighbour(&file, &place, part).filter(|p| !files.contains(p));
                        files.extend(other);
                    }
                    names.extend(new.types.keys().cloned());
                    parsed.push((file, new));
                }
                Err(error) => unusable.push(error),
            }
        }
        let mut out = Vec::with_capacity(parsed.len());
        for (file, mut new) in parsed {
            new.resolve_ros_names(&|name| names.contains(name) || self.types.contains_key(name));
            let (names, derived) = (new.types.keys().cloned().collect(), new.derived.clone());
            match self.merge(new, &file) {
                Ok(()) => out.push(Read { file, names, derived }),
                Err(error) => unusable.push(error),
            }
        }
        out
    }

    /// Reads IDL, but not what rosidl made of a file that was read, nor what another file included.
    fn idl_files(
        &mut self,
        files: Vec<PathBuf>,
        read: &mut Vec<Read>,
        unusable: &mut Vec<IdlError>,
    ) {
        let made: HashSet<PathBuf> =
            read.iter().map(|read| read.file.with_extension("idl")).collect();
        let mut included: HashSet<PathBuf> = HashSet::new();
        for file in files.into_iter().filter(|file| !made.contains(file)) {
            if !included.is_empty()
                && file.canonicalize().is_ok_and(|file| included.contains(&file))
            {
                continue;
            }
            let place = InterfaceFile::of(&file);
            let parsed = parse::read(&file).and_then(|text| self.parse(&file, &place, text));
            let merged = parsed.and_then(|parsed| {
                let names = parsed.types.keys().cloned().collect();
                let more: Vec<PathBuf> = parsed.files.iter().skip(1).cloned().collect();
                self.merge(parsed, &file).map(|()| (names, more))
            });
            match merged {
                Ok((names, more)) => {
                    included.extend(more);
                    read.push(Read { file, names, derived: BTreeSet::new() });
                }
                Err(error) => unusable.push(error),
            }
        }
    }

    /// Why the types of a syntactically valid file cannot be used.
    fn broken(&mut self, read: &Read) -> Option<IdlError> {
        let file = &read.file;
        let mut problems: Vec<(String, String, Option<String>)> = Vec::new();
        for name in read.names.iter().filter(|name| !read.derived.contains(*name)) {
            // Detects recursive types; for IDL the parser reports them.
            let handle = self.handles.get(name).filter(|_| ros::is_interface_file(file));
            if let Some(error) = handle.and_then(|handle| Codec::new(handle).err()) {
                problems.push((name.clone(), error.to_string(), None));
                self.types.remove(name);
                self.handles.remove(name);
            }
            if !self.incomplete.contains(name) {
                continue;
            }
            for part in self.types.get(name).map_or(Vec::new(), parse::referenced_types) {
                let short = ros::display_name(part);
                if !self.types.contains_key(part) {
                    let help = match short.split('/').collect::<Vec<_>>().as_slice() {
                        [package, name] => Some(format!("add `{package}/msg/{name}.msg`")),
                        _ => None,
                    };
                    problems.push((short.clone(), format!("message `{short}` is not here"), help));
                } else if self.incomplete.contains(part) {
                    let message = format!("message `{short}` cannot be used, as it lacks others");
                    problems.push((short, message, None));
                }
            }
        }
        if problems.is_empty() {
            return None;
        }
        // The parts of a service or an action may lack the same.
        let mut reported = HashSet::new();
        problems.retain(|(_, message, _)| reported.insert(message.clone()));
        let text = parse::read(file).map_or(String::new(), |text| text.text.into_owned());
        let place = |(word, message, help): (String, String, Option<String>)| {
            let word = word.rsplit(['/', ':']).next().unwrap_or_default();
            let code = |line: &str| line.split('#').next().is_some_and(|code| code.contains(word));
            let found = text.lines().enumerate().find(|(_, line)| code(line));
            let (line, source_line) = found.unwrap_or((0, text.lines().next().unwrap_or_default()));
            Diagnostic {
                file: file.display().to_string(),
                line: line + 1,
                column: 1,
                length: source_line
                    .split_whitespace()
                    .next()
                    .map_or(1, |word| word.chars().count()),
                message,
                source_line: source_line.to_owned(),
                help,
            }
        };
        let problems = problems.into_iter().take(Diagnostics::MAX).map(place).collect();
        Some(IdlError::Source(Diagnostics(problems)))
    }
}

/// The file of the same package that defines a message, if there is one.
fn neighbour(file: &Path, place: &InterfaceFile, name: &str) -> Option<PathBuf> {
    let name = ros::display_name(name);
    let name = name.strip_prefix(&place.package)?.strip_prefix('/')?;
    let beside = file.with_file_name(format!("{name}.msg"));
    let folder = ros::package_dir(file)?.join("msg").join(format!("{name}.msg"));
    [beside, folder].into_iter().find(|path| path.is_file())
}

/// The type files of a folder.
#[derive(Default)]
struct Files {
    found: Vec<PathBuf>,
    /// Visited folders, since links may form cycles.
    seen: HashSet<PathBuf>,
    unusable: Vec<IdlError>,
}

impl Files {
    fn collect(&mut self, dir: &Path, depth: usize) -> Result<(), IdlError> {
        let fail = |source| IdlError::Read { path: dir.to_owned(), source };
        if depth > MAX_DIR_DEPTH || !self.seen.insert(dir.canonicalize().map_err(fail)?) {
            return Ok(());
        }
        for entry in std::fs::read_dir(dir).map_err(fail)? {
            let entry = entry.map_err(fail)?;
            let (path, ty) = (entry.path(), entry.file_type().map_err(fail)?);
            let is_type =
                ros::is_interface_file(&path) || path.extension().is_some_and(|end| end == "idl");
            if ty.is_dir() || (ty.is_symlink() && path.is_dir()) {
                if let Err(error) = self.collect(&path, depth + 1) {
                    self.unusable.push(error);
                }
            } else if is_type {
                self.found.push(path);
            }
        }
        Ok(())
    }
}
