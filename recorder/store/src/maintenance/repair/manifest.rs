//! Recreates a damaged or missing manifest.

use std::path::Path;

use super::Damage;
use crate::base::{
    INDEX, JOURNAL, MANIFEST, Manifest, NEWEST_FORMAT, PARTS, StoreError, StoreOptions, now_ns,
};
use crate::catalog::CATALOG;

/// The manifest, and what was wrong with it.
pub fn read(dir: &Path) -> Result<(Manifest, Option<Damage>), StoreError> {
    let what = match Manifest::read(dir) {
        Ok(manifest) => return Ok((manifest, None)),
        Err(StoreError::Manifest { what, .. }) => what,
        // Nothing else has these names side by side.
        Err(StoreError::NotARecording { .. })
            if dir.join(CATALOG).is_file()
                && [JOURNAL, PARTS, INDEX].iter().any(|own| dir.join(own).is_dir()) =>
        {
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
