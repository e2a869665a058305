//! The first step of a repair: recreates the manifest, `tidewire.json`, if it is damaged or
//! missing.

use std::path::Path;

use super::Damage;
use crate::base::{
    INDEX, JOURNAL, MANIFEST, Manifest, NEWEST_FORMAT, PARTS, StoreError, StoreOptions, now_ns,
};
use crate::catalog::CATALOG;

/// Reads the manifest. If that fails, it returns the damage and a new one for the caller to write.
pub fn read(dir: &Path) -> Result<(Manifest, Option<Damage>), StoreError> {
    let what = match Manifest::read(dir) {
        Ok(manifest) => return Ok((manifest, None)),
        Err(StoreError::Manifest { what, .. }) => what,
        Err(StoreError::NotARecording { .. }) if looks_like_recording(dir) => {
            "it is missing".to_owned()
        }
        Err(other) => return Err(other),
    };

    let mut manifest = Manifest::new(&StoreOptions::default(), now_ns());
    // The features that the files use are unknown, and older releases might take some for damage.
    manifest.format = NEWEST_FORMAT;
    let what = format!("{what}; it is recreated with the defaults of `tidewire record`");
    Ok((manifest, Some(Damage::new(&dir.join(MANIFEST), 0, what))))
}

/// Only a recording has these names side by side.
fn looks_like_recording(dir: &Path) -> bool {
    dir.join(CATALOG).is_file()
        && [JOURNAL, PARTS, INDEX].iter().any(|folder| dir.join(folder).is_dir())
}
