//! Verifies the small text files of a recording: their syntax, and their checksum if they have one.
//!
//! Many of them belong to other crates, so their contents are not interpreted.

use std::fs;
use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;

use crate::base::{EXPIRY, MANIFEST, Problem, json};
use crate::index::{late_rows, volumes};
use crate::maintenance::companion::released_remedy;

/// The recording's own folder, and those in it that have such files.
const FOLDERS: [&str; 3] = ["", "cluster", "tiers"];

pub fn verify(dir: &Path, problems: &mut Vec<Problem>) {
    let mut paths: Vec<PathBuf> = Vec::new();
    for folder in FOLDERS {
        let Ok(entries) = fs::read_dir(dir.join(folder)) else { continue };
        paths.extend(entries.flatten().map(|entry| entry.path()));
    }
    paths.sort();

    for path in paths {
        let name = path.strip_prefix(dir).unwrap_or(&path).to_string_lossy();
        let Some(remedy) = remedy_for(&name).or_else(|| released_remedy(&name)) else { continue };
        // A failure is no damage: a file that is gone was replaced, and `tokens.json` is private to
        // its owner.
        let Ok(bytes) = fs::read(&path) else { continue };
        if let Some(damage) = find_damage(&name, &bytes) {
            problems.push(Problem::new(&path, 0, damage.to_string(), remedy));
        }
    }
}

/// What the user should do if a file is damaged. Files without a remedy are not checked.
fn remedy_for(name: &str) -> Option<&'static str> {
    Some(match name {
        "rollups.json" => "remove it: the recorder builds the rollups again from the rows",
        late_rows::FILE => "remove it: rows that arrived late then expire by their own times",
        EXPIRY => "remove it: retention then believes the system's clock",
        MANIFEST | volumes::FILE => "restore the recording from a backup",
        "tiers/owner.json" => "if this folder is not a copy: `tidewire tier --adopt`",
        _ if !name.ends_with(".json") => return None,
        _ if name.starts_with("cluster/") => "join the cluster with an empty folder",
        _ if name.starts_with("tiers/") => "copy it from `_tidewire/` in the tier",
        _ => return None,
    })
}

/// Returns `None` if the file is intact.
fn find_damage(name: &str, bytes: &[u8]) -> Option<json::JsonError> {
    match name {
        "rollups.json" => json::decode_each::<IgnoredAny>(bytes).err(),
        MANIFEST => json::decode_pretty::<IgnoredAny>(bytes).err(),
        _ if name.ends_with(".json") => json::decode_compact::<IgnoredAny>(bytes).err(),
        _ => std::str::from_utf8(bytes).err().map(Into::into),
    }
}
