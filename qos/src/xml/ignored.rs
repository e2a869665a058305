//! Settings in a profile file that Tidewire does not have, such as a vendor's transport options.
//! They do not stop the file from loading, but a warning lists them.

use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IgnoredSetting {
    /// The setting as the warning shows it, such as `<participant_name>`.
    pub what: String,
    pub line: u32,
}

impl fmt::Display for IgnoredSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (line {})", self.what, self.line)
    }
}

/// The warning names this many, and counts the rest.
const MAX_NAMED: usize = 6;

/// Lists the settings on one line, each name once. `None` if there are none.
pub(crate) fn list_ignored(settings: &[&IgnoredSetting]) -> Option<String> {
    let mut unique: Vec<&IgnoredSetting> = Vec::new();
    for setting in settings {
        if !unique.iter().any(|known| known.what == setting.what) {
            unique.push(setting);
        }
    }

    let named: Vec<String> = unique.iter().take(MAX_NAMED).map(ToString::to_string).collect();
    match unique.len() {
        0 => None,
        1..=MAX_NAMED => Some(named.join(", ")),
        count => Some(format!("{} and {} more", named.join(", "), count - MAX_NAMED)),
    }
}
