//! Finds the files of a ROS 2 bag, which is a folder with numbered MCAP or SQLite files.
//!
//! The folder's listing decides what is imported. The bag's `metadata.yaml` serves only to report
//! missing files, so a bag without one can be imported, too.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use tidewire_yaml::{Content, Node, Source, Value, read};

use crate::{FilesError, LeftOut};

const EXTENSIONS: [&str; 4] = [".mcap", ".mcap.zstd", ".db3", ".db3.zstd"];

pub struct BagFiles {
    /// The files in the order in which they were recorded.
    pub files: Vec<PathBuf>,
    /// Files that the bag's metadata lists, but that are missing.
    pub missing: Vec<LeftOut>,
}

/// Lists the files of a bag's folder. Any other path counts as a bag of one file.
pub fn find_files(path: &Path) -> Result<BagFiles, FilesError> {
    if !path.is_dir() {
        return Ok(BagFiles { files: vec![path.to_owned()], missing: Vec::new() });
    }

    let mut files = list_message_files(path).map_err(FilesError::io("list", path))?;
    let present: BTreeSet<String> = files.iter().map(|file| base_name(file)).collect();
    // A recorder that dies while it compresses a file leaves both. The plain one is complete.
    files.retain(|file| {
        !base_name(file).strip_suffix(".zstd").is_some_and(|plain| present.contains(plain))
    });
    files.sort_by_cached_key(|file| natural_sort_key(&base_name(file)));

    let missing = missing_files(path, &present);
    if files.is_empty() {
        let what = "there is no MCAP file in this folder, and no .db3 file of a ROS 2 bag";
        return Err(FilesError::unknown(path, what));
    }
    Ok(BagFiles { files, missing })
}

/// Whether a folder has files of messages, as a bag of ROS 2 has.
pub fn is_bag(path: &Path) -> bool {
    path.is_dir() && find_files(path).is_ok()
}

pub fn base_name(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn list_message_files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let file = entry?.path();
        let name = base_name(&file);
        if EXTENSIONS.iter().any(|extension| name.ends_with(extension)) && file.is_file() {
            files.push(file);
        }
    }
    Ok(files)
}

/// With this key, `bag_10` comes after `bag_9`.
fn natural_sort_key(name: &str) -> (String, u64, String) {
    let stem = name.split('.').next().unwrap_or_default();
    let prefix = stem.trim_end_matches(|c: char| c.is_ascii_digit());
    let number = stem[prefix.len()..].parse().unwrap_or_default();
    (prefix.to_owned(), number, name.to_owned())
}

/// Reports the files that the metadata lists, but that are `present` neither plain nor compressed.
fn missing_files(folder: &Path, present: &BTreeSet<String>) -> Vec<LeftOut> {
    let mut missing = Vec::new();
    for listed in listed_files(&folder.join("metadata.yaml")).unwrap_or_default() {
        let plain = listed.trim_end_matches(".zstd");
        if !present.contains(plain) && !present.contains(&format!("{plain}.zstd")) {
            let why = format!("{} names {listed}, which does not exist", folder.display());
            missing.push(LeftOut::remark(why));
        }
    }
    missing
}

/// Returns the file names in a bag's metadata, or `None` if that is unreadable.
fn listed_files(metadata: &Path) -> Option<Vec<String>> {
    let source = Source::read(metadata).ok()?;
    let root = read(&source, Content::Settings("")).ok()?;
    let bag = yaml_member(&root, "rosbag2_bagfile_information")?;

    let mut names = Vec::new();
    for file in yaml_member(bag, "relative_file_paths")?.list().iter() {
        if let Value::Scalar(file) = &file.value {
            // Older bags prefix the folder.
            names.push(base_name(Path::new(&file.text)));
        }
    }
    Some(names)
}

fn yaml_member<'a>(node: &'a Node, name: &str) -> Option<&'a std::rc::Rc<Node>> {
    let Value::Map(members) = &node.value else { return None };
    members.iter().find(|(key, _)| key.text == name).map(|(_, value)| value)
}
