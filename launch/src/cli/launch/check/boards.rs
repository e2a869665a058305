//! The part of `tidewire check` for *boards*: YAML files that each describe a page of charts in the
//! dashboard. It tells a board from other files, and checks the boards that a launch file names.

use std::collections::BTreeSet;
use std::path::Path;

use tidewire_edge::kinds;
use tidewire_edge::up::plan;
use tidewire_graph::{Deployment, LOCAL, Problem};
use tidewire_yaml::suggest::nearest;
use tidewire_yaml::{Content, Problems, Source, read};

/// The top-level keys of a board.
const BOARD_KEYS: [&str; 7] = ["title", "last", "from", "to", "zone", "variables", "charts"];

/// The top-level keys of launch files and rules.
const OTHER_KEYS: [&str; 15] = [
    "version",
    "args",
    "sites",
    "hosts",
    "nodes",
    "site",
    "domain",
    "namespace",
    "qos",
    "env",
    "include",
    "help",
    "alerts",
    "send",
    "rules",
];

/// Whether most of a file's keys are those of a board, however they are misspelled.
pub fn is_board(file: &Path) -> bool {
    Source::read(file).is_ok_and(|source| has_keys_of_board(&source))
}

fn has_keys_of_board(source: &std::sync::Arc<Source>) -> bool {
    let Ok(root) = read(source, Content::Value) else { return false };
    let Some(fields) = Problems::default().map(&root, "a file") else { return false };

    // Each key counts as the known key that is spelled most like it.
    let known = || BOARD_KEYS.into_iter().chain(OTHER_KEYS);
    let intended_keys = fields.entries.iter().filter_map(|(key, _)| nearest(&key.text, known()));
    let (board_keys, other_keys): (Vec<&str>, Vec<&str>) =
        intended_keys.partition(|key| BOARD_KEYS.contains(key));
    fields.get("nodes").is_none() && board_keys.len() > other_keys.len()
}

/// The number of boards in the folders that nodes name, and their problems.
pub fn check_folders(deployment: &Deployment) -> (u64, Vec<String>) {
    let mut files = BTreeSet::new();
    let mut problems = Vec::new();
    for node in &deployment.graph.nodes {
        let folder = kinds::of(node).and_then(|(_, params)| params.get("boards")?.as_str());
        let Some(folder) = folder else { continue };
        match std::fs::read_dir(folder) {
            Ok(entries) => files.extend(entries.flatten().map(|entry| entry.path())),
            Err(error) if plan::hosts(deployment, node) == [LOCAL] => {
                let what =
                    format!("cannot read the boards of `{}` in {folder}: {error}", node.name);
                let remedy = "create that folder; paths are relative to the launch file".to_owned();
                problems.push(Problem { span: node.origin.clone(), what, remedy }.to_string());
            }
            // The folder may exist on the node's host.
            Err(_) => {}
        }
    }

    files.retain(|file| {
        file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
    });
    problems.extend(files.iter().filter_map(|file| tidewire_server::check_board(file).err()));
    (files.len() as u64, problems)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_does_not_change_what_a_file_is() {
        let is_board = |text: &str| has_keys_of_board(&Source::new("a.yaml", text));
        for board in ["chrats: []", "titel: A\nchart: []", "title: A\npanels: []"] {
            assert!(is_board(board), "{board}");
        }
        for other in ["ndoes: {}", "title: A\nlast: 1\nnodes: {}", "title: A\nnode: {}", "[]"] {
            assert!(!is_board(other), "{other}");
        }
    }
}
