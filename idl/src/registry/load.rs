//! Loads a file or a folder of types into the registry. An invalid file is reported as *unusable*,
//! and does not stop the others.
//!
//! ROS 2's interface files go first, and are all parsed before any is added, because they refer to
//! each other in any order. IDL files follow, and can use their types.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use super::TypeRegistry;
use super::files::TypeFiles;
use super::unusable::drop_repeated_errors;
use crate::error::IdlError;
use crate::parse::ros::{self, InterfaceFile, Packages};
use crate::parse::{self, ParsedSource, read};

/// The result of loading files.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Loaded {
    /// The types they define that can be topics, sorted.
    pub types: Vec<String>,
    /// Why a file, or a type in it, cannot be used: one error for each such file.
    pub unusable: Vec<IdlError>,
}

/// A file whose definitions were added.
pub(super) struct AddedFile {
    pub path: PathBuf,
    pub type_names: Vec<String>,
    /// The types that ROS 2 derives from a service or action. They may refer to types that few
    /// installations have.
    pub derived: BTreeSet<String>,
}

/// What became of the files so far.
struct LoadProgress {
    added: Vec<AddedFile>,
    unusable: Vec<IdlError>,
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
        let metadata = std::fs::metadata(path)
            .map_err(|source| IdlError::Read { path: path.to_owned(), source })?;
        let is_dir = metadata.is_dir();
        let files = if is_dir { TypeFiles::below(path)? } else { TypeFiles::single(path) };
        if is_dir && !self.include_dirs.iter().any(|dir| dir == path) {
            self.include_dirs.push(path.to_owned());
        }

        let mut progress = LoadProgress { added: Vec::new(), unusable: files.unusable };
        let (ros_files, idl_files): (Vec<_>, Vec<_>) =
            files.found.into_iter().partition(|file| ros::is_interface_file(file));
        let top = if is_dir { path } else { path.parent().unwrap_or(path) };
        let parsed = self.parse_ros_files(ros_files, top, !is_dir, &mut progress);
        self.add_ros_files(parsed, &mut progress);
        self.add_idl_files(idl_files, &mut progress);

        let LoadProgress { added, mut unusable } = progress;
        self.link_messages_to_idl(&added);
        self.build_handles();
        let mut refused = Vec::new();
        for file in &added {
            unusable.extend(self.report_unusable_types(file, &mut refused));
        }
        for name in refused {
            self.types.remove(&name);
            self.handles.remove(&name);
        }
        drop_repeated_errors(&mut unusable);

        let names = added.into_iter().flat_map(|file| file.type_names);
        let types: BTreeSet<String> = names.filter(|name| self.is_topic(name)).collect();
        Ok(Loaded { types: types.into_iter().collect(), unusable })
    }

    /// Parses `.msg`, `.srv` and `.action` files below `top`. `with_neighbours` adds the files of
    /// the same package that they need.
    fn parse_ros_files(
        &self,
        mut files: Vec<PathBuf>,
        top: &Path,
        with_neighbours: bool,
        progress: &mut LoadProgress,
    ) -> Vec<(PathBuf, ParsedSource)> {
        let mut packages = Packages::below(top);
        let mut parsed_files = Vec::new();
        // The list grows while it is worked through.
        let mut next = 0;
        while let Some(file) = files.get(next).cloned() {
            next += 1;
            let interface = packages.interface_file(&file);
            match read(&file).and_then(|text| ros::parse(&file, &interface, text)) {
                Ok(parsed) => {
                    if with_neighbours {
                        self.queue_neighbours(&file, &interface, &parsed, &mut files);
                    }
                    parsed_files.push((file, parsed));
                }
                Err(error) => progress.unusable.push(error),
            }
        }
        parsed_files
    }

    fn queue_neighbours(
        &self,
        file: &Path,
        interface: &InterfaceFile,
        parsed: &ParsedSource,
        queue: &mut Vec<PathBuf>,
    ) {
        for name in parsed.types.values().flat_map(parse::referenced_types) {
            if !self.types.contains_key(name)
                && let Some(path) = neighbour(file, interface, name)
                && !queue.contains(&path)
            {
                queue.push(path);
            }
        }
    }

    fn add_ros_files(&mut self, files: Vec<(PathBuf, ParsedSource)>, progress: &mut LoadProgress) {
        let new_names: HashSet<String> =
            files.iter().flat_map(|(_, parsed)| parsed.types.keys().cloned()).collect();
        for (path, mut parsed) in files {
            parsed.resolve_ros_names(&|name| {
                new_names.contains(name) || self.types.contains_key(name)
            });
            match self.add_parsed(path, parsed) {
                Ok(file) => progress.added.push(file),
                Err(error) => progress.unusable.push(error),
            }
        }
    }

    /// Adds IDL files, except those that rosidl generated from a file that was added, and those
    /// that another file has included.
    fn add_idl_files(&mut self, files: Vec<PathBuf>, progress: &mut LoadProgress) {
        let generated: HashSet<PathBuf> =
            progress.added.iter().map(|file| file.path.with_extension("idl")).collect();
        let mut included = HashSet::new();
        for path in files.into_iter().filter(|path| !generated.contains(path)) {
            let was_included = !included.is_empty()
                && path.canonicalize().is_ok_and(|canonical| included.contains(&canonical));
            if was_included {
                continue;
            }
            match self.add_idl_file(path, &mut included) {
                Ok(file) => progress.added.push(file),
                Err(error) => progress.unusable.push(error),
            }
        }
    }

    /// On success, the canonical paths of the file's includes are added to `included`.
    fn add_idl_file(
        &mut self,
        path: PathBuf,
        included: &mut HashSet<PathBuf>,
    ) -> Result<AddedFile, IdlError> {
        let parsed = self.parse(&path, &InterfaceFile::of(&path), read(&path)?)?;
        // The first entry is the file itself.
        let includes: Vec<PathBuf> = parsed.files.iter().skip(1).cloned().collect();
        let file = self.add_parsed(path, parsed)?;
        included.extend(includes);
        Ok(file)
    }

    fn add_parsed(&mut self, path: PathBuf, parsed: ParsedSource) -> Result<AddedFile, IdlError> {
        let type_names = parsed.types.keys().cloned().collect();
        let derived = parsed.derived.clone();
        self.merge(parsed, &path)?;
        Ok(AddedFile { path, type_names, derived })
    }

    /// Messages may use types of packages that have IDL only, which were added after them.
    fn link_messages_to_idl(&mut self, added: &[AddedFile]) {
        let known: BTreeSet<String> = self.types.keys().cloned().collect();
        for name in added.iter().flat_map(|file| &file.type_names) {
            if let Some(definition) = self.types.get_mut(name) {
                parse::resolve_ros_names(definition, false, &|name| known.contains(name));
            }
        }
    }
}

/// The file of the same package that defines a message, if there is one.
fn neighbour(file: &Path, interface: &InterfaceFile, name: &str) -> Option<PathBuf> {
    let name = ros::display_name(name);
    let name = name.strip_prefix(&interface.package)?.strip_prefix('/')?;
    let beside = file.with_file_name(format!("{name}.msg"));
    let in_msg_folder = ros::package_dir(file)?.join("msg").join(format!("{name}.msg"));
    [beside, in_msg_folder].into_iter().find(|path| path.is_file())
}
