//! Compares paths, so that no command overwrites its own input.

use std::path::Path;

/// Whether both paths exist, and are the same once symbolic links are resolved.
pub fn is_same_file(one: &Path, other: &Path) -> bool {
    matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}
