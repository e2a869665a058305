//! Imports files of messages into a recording.

use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_idl::TypeRegistry;
use tidewire_store::Store;

use crate::{Access, FilesError, messages};

#[derive(Clone, Debug, Default)]
pub struct Import {
    /// Collection point of messages that name none; `None`: the name of the file or folder.
    pub point: Option<String>,
    /// Types of messages whose file does not define them; `None`: those we ship.
    pub types: Option<TypeRegistry>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Imported {
    /// Messages that are new in the recording.
    pub messages: u64,
    /// Those that an earlier import of this file had added.
    pub known: u64,
    /// The topics, as the recording calls them.
    pub topics: Vec<TopicCount>,
    /// What was not imported.
    pub left_out: Vec<LeftOut>,
}

/// A topic with the messages that a file has of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicCount {
    pub name: String,
    pub type_name: String,
    /// How many.
    pub messages: u64,
    /// Why its fields are not known, if so.
    pub opaque: Option<String>,
}

/// Messages that a recording cannot hold, or a rest of the file that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOut {
    /// The topic; empty if it concerns no particular one.
    pub topic: String,
    /// How many.
    pub messages: u64,
    pub why: String,
}

/// As [`import_with`]. `point` is the collection point of messages that name none; otherwise it is the name of the file or folder.
///
/// # Errors
/// As [`import_with`].
pub fn import(
    path: &Path,
    store: &Store,
    point: Option<&str>,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    import_with(path, store, &Import { point: point.map(Into::into), types: None }, progress)
}

/// Imports all messages of an MCAP file, of a file of a ROS 2 bag, or of all files in a bag's folder. Messages that
/// were imported before are skipped, so an interrupted import resumes. `progress` periodically receives the number of
/// messages read.
///
/// # Errors
/// A file cannot be read or has an unsupported format, or the store fails.
pub fn import_with(
    path: &Path,
    store: &Store,
    how: &Import,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    import_as(path, store, how, &Access::default(), progress)
}

/// As [`import_with`], for a user with limited access.
///
/// # Errors
/// As [`import_with`], or the file has a topic that the user may not write.
pub fn import_as(
    path: &Path,
    store: &Store,
    how: &Import,
    access: &Access,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    messages::import(path, store, how, access, progress)
}
