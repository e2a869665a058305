//! *Companions*: the files that other crates keep in a recording's folder, and that belong into its
//! backups.
//!
//! Each crate declares its own, and the program that takes a checkpoint passes them all in. They
//! cannot register with a running store, since another process may take the checkpoint.

/// A file or a folder of another crate, by its path within the recording. It need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Companion {
    /// A file that is only replaced atomically or appended to.
    File(&'static str),
    /// All such files below a folder whose names have this ending.
    Folder { name: &'static str, ending: &'static str },
}

/// The companions of version 0.1, whose programs pass none in and still get these. New ones are
/// not added here.
#[doc(hidden)]
pub const RELEASED_COMPANIONS: &[Companion] = &[
    Companion::File("tokens.json"),
    Companion::File("boards.json"),
    Companion::File("imports.jsonl"),
    Companion::File("unfinished.txt"),
    Companion::File("snapshots.jsonl"),
    Companion::Folder { name: "extras", ending: ".mcap" },
];

/// What to do if one of the [`RELEASED_COMPANIONS`] is damaged. Verification has checked these
/// since version 0.1.
pub fn released_remedy(name: &str) -> Option<&'static str> {
    Some(match name {
        "tokens.json" => "restore it from a backup, or remove it and add the tokens again",
        "boards.json" => "restore it from a backup, or remove it and save the boards again",
        "imports.jsonl" | "unfinished.txt" => {
            "remove the damaged line: it only helps to recognise a repeated import"
        }
        _ => return None,
    })
}
