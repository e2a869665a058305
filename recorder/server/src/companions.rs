//! The files that the server keeps in a recording's folder.

use tidewire_store::checkpoint::Companion;
use tidewire_store::documents::DOCUMENTS_FILE;

/// The access tokens, each with only a hash of its secret.
pub const TOKENS_FILE: &str = "tokens.json";

/// The files of this crate that belong into a backup.
pub const COMPANIONS: &[Companion] =
    &[Companion::File(TOKENS_FILE), Companion::File(DOCUMENTS_FILE)];
