//! The files of a ROS 2 bag.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tidewire_yaml::{Content, Node, Source, Value, read};

use crate::{FilesError, LeftOut};

const EXTENSIONS: [&str; 4] = [".mcap", ".mcap.zstd", ".db3", ".db3.zstd"];

pub struct Bag {
    pub files: Vec<PathBuf>,
    /// Files that the bag's metadata lists, but that are missing.
    pub missing: Vec<LeftOut>,
}

/// A file itself, or those of a bag's folder.
pub fn find(path: &Path) -> Result<Bag, FilesError> {
    if !path.is_dir() {
        return Ok(Bag { files: vec![path.to_owned()], missing: Vec::new() });
    }
    let entries = std::fs::read_dir(path).map_err(FilesError::io("list", path))?;
    let mut files = Vec::new();
    for entry in entries {
        files.push(entry.map_err(FilesError::io("list", path))?.path());
    }
    files.retain(|file| EXTENSIONS.iter().any(|end| name(file).ends_with(end)) && file.is_file());
    let there: BTreeSet<String> = files.iter().map(|file| name(file)).collect();
    // A recorder that dies while it compresses a file leaves both.
    files.retain(|file| !name(file).strip_suffix(".zstd").is_some_and(|own| there.contains(own)));
    files.sort_by_cached_key(|file| order(&name(file)));
    let missing = named(&path.join("metadata.yaml")).into_iter().filter(|own| {
        let own = own.trim_end_matches(".zstd");
        !there.contains(own) && !there.contains(&format!("{own}.zstd"))
    });
    let missing: Vec<LeftOut> = missing
        .map(|own| {
            let why = format!("{} names {own}, which does not exist", path.display());
            LeftOut { topic: String::new(), messages: 0, why }
        })
        .collect();
    if files.is_empty() {
        let what = "there is no MCAP file in this folder, and no .db3 file of a ROS 2 bag";
        return Err(FilesError::Unknown { path: path.to_owned(), what: what.to_owned() });
    }
    Ok(Bag { files, missing })
}

/// Whether a folder has files of messages, as a bag of ROS 2 has.
pub fn is_bag(path: &Path) -> bool {
    path.is_dir() && find(path).is_ok()
}

pub fn name(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// `bag_10` comes after `bag_9`.
fn order(name: &str) -> (String, u64, String) {
    let stem = name.split('.').next().unwrap_or_default();
    let text = stem.trim_end_matches(|char: char| char.is_ascii_digit());
    (text.to_owned(), stem[text.len()..].parse().unwrap_or_default(), name.to_owned())
}

/// The files that a bag's metadata lists; none if it has no readable metadata, which nothing else depends on. Older
/// bags prefix the folder.
fn named(metadata: &Path) -> Vec<String> {
    let Ok(source) = Source::read(metadata) else { return Vec::new() };
    let Ok(root) = read(&source, Content::Settings("")) else { return Vec::new() };
    let files = member(&root, "rosbag2_bagfile_information")
        .and_then(|bag| member(bag, "relative_file_paths"))
        .map(|files| files.list());
    let files = files.unwrap_or_default();
    let text = files.iter().filter_map(|file| match &file.value {
        Value::Scalar(file) => Some(name(Path::new(&file.text))),
        _ => None,
    });
    text.collect()
}

fn member<'a>(node: &'a Node, name: &str) -> Option<&'a std::rc::Rc<Node>> {
    let Value::Map(members) = &node.value else { return None };
    members.iter().find(|(key, _)| key.text == name).map(|(_, value)| value)
}
