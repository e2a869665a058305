//! Verifies the small text files of a recording.

use std::fs;
use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;

use crate::base::{EXPIRY, MANIFEST, Problem, json};
use crate::index::{late_rows, volumes};

const FOLDERS: [&str; 3] = ["", "cluster", "tiers"];

/// Checks that each is well-formed, and its checksum if it has one.
pub fn verify(dir: &Path, problems: &mut Vec<Problem>) {
    let folders = FOLDERS.iter().flat_map(|folder| fs::read_dir(dir.join(folder)));
    let mut paths: Vec<PathBuf> = folders.flatten().flatten().map(|file| file.path()).collect();
    paths.sort();
    for path in paths {
        let name = path.strip_prefix(dir).unwrap_or(&path).to_string_lossy();
        let (remedy, is_json) = match &*name {
            "rollups.json" => {
                ("remove it: the recorder builds the rollups again from the rows", true)
            }
            late_rows::FILE => {
                ("remove it: rows that arrived late then expire by their own times", true)
            }
            EXPIRY => ("remove it: retention then believes the system's clock", true),
            "tokens.json" => {
                ("restore it from a backup, or remove it and add the tokens again", true)
            }
            "boards.json" => {
                ("restore it from a backup, or remove it and save the boards again", true)
            }
            "imports.jsonl" | "unfinished.txt" => {
                ("remove the damaged line: it only helps to recognise a repeated import", false)
            }
            MANIFEST | volumes::FILE => ("restore the recording from a backup", true),
            "tiers/owner.json" => ("if this folder is not a copy: `tidewire tier --adopt`", true),
            _ if !name.ends_with(".json") => continue,
            _ if name.starts_with("cluster/") => ("join the cluster with an empty folder", true),
            _ if name.starts_with("tiers/") => ("copy it from `_tidewire/` in the tier", true),
            _ => continue,
        };
        // A file that is gone was replaced. `tokens.json` is private to its owner.
        let Ok(bytes) = fs::read(&path) else { continue };
        let checked = match is_json {
            true if name == "rollups.json" => json::decode_each::<IgnoredAny>(&bytes).map(drop),
            true if name == MANIFEST => json::decode_pretty::<IgnoredAny>(&bytes).map(drop),
            true => json::decode::<IgnoredAny>(&bytes).map(drop),
            false => std::str::from_utf8(&bytes).map(drop).map_err(|error| error.to_string()),
        };
        problems.extend(checked.err().map(|what| Problem::new(&path, 0, what, remedy)));
    }
}
