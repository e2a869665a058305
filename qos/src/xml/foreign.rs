//! Settings that Tidewire ignores, and lists in a warning.

use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Foreign {
    /// As the warning shows it: `<participant_name>`.
    pub what: String,
    pub line: u32,
}

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (line {})", self.what, self.line)
    }
}

/// The warning names this many, and counts the rest.
const MAX_NAMED: usize = 6;

/// One line about all of them, each name once.
pub(crate) fn list<'a>(all: impl IntoIterator<Item = &'a Foreign>) -> Option<String> {
    let mut unique: Vec<&Foreign> = Vec::new();
    for foreign in all {
        if !unique.iter().any(|known| known.what == foreign.what) {
            unique.push(foreign);
        }
    }
    let named: Vec<String> = unique.iter().take(MAX_NAMED).map(ToString::to_string).collect();
    match unique.len() {
        0 => None,
        n if n <= MAX_NAMED => Some(named.join(", ")),
        n => Some(format!("{} and {} more", named.join(", "), n - MAX_NAMED)),
    }
}
