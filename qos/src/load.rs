//! Finds the profile that a user names, as in `--qos FILE[::PROFILE]`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

use crate::{Library, Profile, QosError};

const SEPARATOR: &str = "::";

/// Finds a profile by `FILE.xml`, `FILE.xml::Profile`, `FILE.xml::Library::Profile`, or, for a
/// shipped one, by `Profile` or `Library::Profile` alone.
///
/// ```
/// assert_eq!(tidewire_qos::load("ros2::SensorData")?.reader_qos("scan").history.to_string(), "KEEP_LAST(5)");
/// assert!(tidewire_qos::load("Senser").unwrap_err().to_string().contains("did you mean `Sensor`"));
/// # Ok::<(), tidewire_qos::QosError>(())
/// ```
///
/// Unsupported settings in the profile are logged as a warning ([`Profile::warning`]), once per
/// process.
///
/// # Errors
/// Any [`QosError`] except `Inconsistent`.
pub fn load(spec: &str) -> Result<Profile, QosError> {
    let profile = match split(spec) {
        (Some(file), Some(name)) => Library::load(file)?.profile(name)?,
        (Some(file), None) => Library::load(file)?.default_profile()?,
        (None, _) => Library::shipped().profile(spec)?,
    };
    if let Some(warning) = profile.warning() {
        warn_once(&warning);
    }
    Ok(profile)
}

fn warn_once(warning: &str) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut warned = WARNED.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    if warned.insert(warning.to_owned()) {
        tracing::warn!("{warning}");
    }
}

/// Splits a spec into its file and its profile. A file is what ends in `.xml`, exists, or has a
/// `/`.
fn split(spec: &str) -> (Option<&str>, Option<&str>) {
    // Both a path and the name of a profile may contain `::`, so each one is tried from the left.
    let separators = spec.match_indices(SEPARATOR).map(|(index, _)| index);
    for end in separators.chain([spec.len()]) {
        let file = &spec[..end];
        if file.ends_with(".xml") || Path::new(file).is_file() {
            return (Some(file), spec.get(end + SEPARATOR.len()..));
        }
    }

    if !spec.contains('/') {
        return (None, Some(spec));
    }
    // This file does not exist, and the error should say that rather than "unknown profile".
    match spec.split_once(SEPARATOR) {
        Some((file, profile)) => (Some(file), Some(profile)),
        None => (Some(spec), None),
    }
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn distinguishes_files_from_profiles() {
        assert_eq!(split("a.xml"), (Some("a.xml"), None));
        assert_eq!(split("a.xml::P"), (Some("a.xml"), Some("P")));
        assert_eq!(split("/x::y/a.xml::L::P"), (Some("/x::y/a.xml"), Some("L::P")));
        assert_eq!(split("no/such/file::P"), (Some("no/such/file"), Some("P")));
        assert_eq!(split("tidewire::Sensor"), (None, Some("tidewire::Sensor")));
    }
}
