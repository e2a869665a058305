//! Repairs iceoryx2's shared-memory segments whose creator was killed before it sized them.
//!
//! A process that opens such a segment waits for ever for it to be sized, because iceoryx2 0.10
//! checks its timeout only afterwards (`dynamic_storage/posix_shared_memory.rs`). This affects only
//! root: the file's mode keeps other users out, so their timeout works. iceoryx2 treats a page of
//! zeros as an uninitialised segment, and removes it.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::{FallocateFlags, OFlags, fallocate};

use crate::directory::readable_entries;
use crate::map::MIN_PAGE_BYTES;

/// Everything that iceoryx2 reads before it checks its timeout is in the first page.
const REPAIRED_BYTES: u64 = MIN_PAGE_BYTES as u64;

/// Gives a page to each empty segment in `dir` whose name begins with `prefix`.
pub(crate) fn grow(dir: &Path, prefix: &[u8]) {
    for entry in readable_entries(dir) {
        if !entry.file_name().as_encoded_bytes().starts_with(prefix) {
            continue;
        }
        if entry.metadata().is_ok_and(|meta| !meta.is_file() || meta.len() > 0) {
            continue;
        }

        let opened = OpenOptions::new()
            .write(true)
            .custom_flags(OFlags::NOFOLLOW.bits().cast_signed())
            .open(entry.path());
        // The creator may be alive and size the segment at any moment. Unlike `ftruncate`,
        // `fallocate` never shrinks it.
        if let Ok(file) = opened {
            let _ = fallocate(file, FallocateFlags::empty(), 0, REPAIRED_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_empty_and_ours_grows() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, bytes: &[u8]| {
            std::fs::write(dir.path().join(name), bytes).unwrap();
        };
        file("ours_a", b"");
        file("ours_b", b"x");
        file("theirs", b"");
        std::os::unix::fs::symlink("theirs", dir.path().join("ours_c")).unwrap();
        std::fs::create_dir(dir.path().join("ours_d")).unwrap();
        grow(dir.path(), b"ours_");
        let len = |name: &str| std::fs::metadata(dir.path().join(name)).unwrap().len();
        assert_eq!([len("ours_a"), len("ours_b"), len("theirs")], [REPAIRED_BYTES, 1, 0]);
    }
}
