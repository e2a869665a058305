//! The public functions that import files of messages, with their options and results. The work is
//! done in `messages`.

use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_idl::TypeRegistry;
use tidewire_store::Store;

use crate::{Access, FilesError, messages};

/// The options for importing messages.
#[derive(Clone, Debug, Default)]
pub struct Import {
    /// The collection point (the machine, robot or gateway) of messages that name none. It defaults
    /// to the name of the file or folder.
    pub point: Option<String>,
    /// The types for messages whose file does not define them. They default to the built-in types.
    pub types: Option<TypeRegistry>,
}

/// The result of importing messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Imported {
    /// Messages that are new in the recording.
    pub messages: u64,
    /// Messages that an earlier import of this file had added.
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
    /// This counts both the new messages and the known ones.
    pub messages: u64,
    /// Why its fields are not known, if so.
    pub opaque: Option<String>,
}

/// Messages that a recording cannot hold, or a rest of the file that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOut {
    /// The topic; empty if it concerns no particular one.
    pub topic: String,
    pub messages: u64,
    pub why: String,
}

impl LeftOut {
    /// Makes a remark that counts no messages of a particular topic.
    pub(crate) fn remark(why: String) -> Self {
        Self { topic: String::new(), messages: 0, why }
    }
}

/// Imports like [`import_with`], with the built-in types and the given [`Import::point`].
///
/// # Errors
/// It fails like [`import_with`].
pub fn import(
    path: &Path,
    store: &Store,
    point: Option<&str>,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    import_with(path, store, &Import { point: point.map(Into::into), types: None }, progress)
}

/// Imports all messages of an MCAP file, of a file of a ROS 2 bag, or of all files in a bag's
/// folder. Messages that were imported before are skipped, so an interrupted import resumes.
/// `progress` periodically receives the number of messages read.
///
/// # Errors
/// A file cannot be read or has an unsupported format, or the store fails.
pub fn import_with(
    path: &Path,
    store: &Store,
    options: &Import,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    import_as(path, store, options, &Access::default(), progress)
}

/// Imports like [`import_with`], for a user with limited access.
///
/// # Errors
/// It fails like [`import_with`], and also if the file has a topic that the user may not write.
pub fn import_as(
    path: &Path,
    store: &Store,
    options: &Import,
    access: &Access,
    progress: &mut dyn FnMut(u64),
) -> Result<Imported, FilesError> {
    messages::import(path, store, options, access, progress)
}
