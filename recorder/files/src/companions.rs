//! The files that imports keep in a recording's folder.

use tidewire_store::checkpoint::Companion;

/// The log by which a repeated import of rows is recognised.
pub const LOG_FILE: &str = "imports.jsonl";

/// The files that were imported while unfinished. Each line has a length and an identity.
pub const UNFINISHED_LIST: &str = "unfinished.txt";

/// The attachments and metadata of all imported files.
pub const EXTRAS_FOLDER: &str = "extras";

/// The files of this crate that belong into a backup.
pub const COMPANIONS: &[Companion] = &[
    Companion::File(LOG_FILE),
    Companion::File(UNFINISHED_LIST),
    Companion::Folder { name: EXTRAS_FOLDER, ending: ".mcap" },
];
