//! What a *machine* is: the one definition that totals, detectors, alerts and the dashboard share.
//!
//! A machine is a series without the accidents of its identity: the tags that tell its software's
//! version or process, and the part of a collection point that changes with each start. A table may
//! instead declare the columns that identify a machine (`docs/decisions/0053-machines.md`).
//!
//! Names alone cannot prove that two series are one machine. So unless the table has declared it,
//! callers keep apart the series that turn out to report side by side.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;

/// The column of the collection point.
pub const POINT: &str = "point";

/// Matches a collection point that a new process or file would not have again. Its two groups
/// together are the part that lasts: the site or namespace, and the program.
///
/// Eight hexadecimal digits stand for a DDS participant without a name. The programs are those that
/// append their process id, or the time of a recording.
pub const PASSING_POINT: &str =
    r"^(.*/)?(?:[0-9a-f]{8}|(python[0-9.]*|tidewire[a-z-]*|_ros2cli|rosbag2)[-_][0-9][0-9_-]*)$";

/// A tag whose name ends with one of these words changes while its machine stays the same.
const PASSING_WORDS: [&str; 9] =
    ["firmware", "fw", "version", "ver", "revision", "rev", "build", "pid", "bootid"];

static PASSING_POINT_REGEX: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(PASSING_POINT).expect("the pattern is valid"));

/// The part of a writer's collection point that stays when the writer starts again. It borrows the
/// point if that is all of it.
pub fn lasting_point(point: &str) -> Cow<'_, str> {
    match PASSING_POINT_REGEX.replace(point, "${1}${2}") {
        Cow::Borrowed(whole) if whole.len() == point.len() => Cow::Borrowed(point),
        part => Cow::Owned(part.trim_end_matches('/').to_owned()),
    }
}

/// Whether a tag tells the version or the process of a machine, such as `firmware` or `swVersion`.
pub fn is_passing_tag(name: &str) -> bool {
    let is_separator = |character: char| !character.is_alphanumeric();
    let word_starts = name.char_indices().filter(|(at, character)| {
        let before = name[..*at].chars().next_back();
        before.is_none_or(|before| {
            is_separator(before) || (before.is_lowercase() && character.is_uppercase())
        })
    });
    let mut endings =
        word_starts.map(|(at, _)| name[at..].replace(is_separator, "").to_lowercase());
    endings.any(|ending| PASSING_WORDS.contains(&ending.as_str()))
}

/// Whether a column that identifies a table's series also identifies its machines. `declared` is
/// [`TableDescription::machine`](crate::description::TableDescription::machine).
pub fn identifies_machine(tag: &str, declared: Option<&[String]>) -> bool {
    match declared {
        Some(columns) => columns.iter().any(|column| column == tag),
        None => !is_passing_tag(tag),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_loses_only_what_a_restart_changes() {
        for (point, lasting) in [
            ("3fa2b1c4", ""),
            ("robot1/3fa2b1c4", "robot1"),
            ("python3.12-4711", "python3.12"),
            ("robot1/tidewire-edge-77", "robot1/tidewire-edge"),
            ("/_ros2cli_9021", "/_ros2cli"),
            ("rosbag2_2026_06_01-09_00_00", "rosbag2"),
            ("press-1001", "press-1001"),
            ("robot_2", "robot_2"),
            ("line/3fa2b1c4/oven", "line/3fa2b1c4/oven"),
            ("", ""),
        ] {
            assert_eq!(lasting_point(point), lasting, "{point}");
        }
    }

    #[test]
    fn a_tag_passes_by_its_last_word() {
        for name in ["firmware", "FW", "sw_version", "swVersion", "app.build", "boot_id", "PID"] {
            assert!(is_passing_tag(name), "{name}");
        }
        for name in ["server", "driver", "building", "rapid", "version_of", "machine", ""] {
            assert!(!is_passing_tag(name), "{name}");
        }
    }
}
