//! Retention limits, and the patterns that select tables and topics.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_qos::names::{matches, ros_topic};

/// Limits by age and size. Retention removes whole files, the oldest first. The default keeps
/// everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// Limits by age. The first rule that matches a table applies.
    pub rules: Vec<Rule>,
    /// The limit for all data files, without the journal.
    pub max_bytes: Option<u64>,
    /// The free space to keep on the disk.
    pub min_free: Option<Free>,
}

/// The retention of some tables and topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Names of topics and tables, as a shell pattern.
    pub tables: String,
    /// Older rows may be removed.
    pub age: Duration,
}

/// An amount of free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Free {
    Bytes(u64),
    /// A percentage of the file system's size.
    Percent(u8),
}

impl Retention {
    /// The retention of a table. `None` is unlimited.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidewire_store::tables::{Retention, Rule};
    ///
    /// let days = |days: u64| Duration::from_secs(days * 86_400);
    /// let rules = vec![
    ///     Rule { tables: "plant/*".into(), age: days(7) },
    ///     Rule { tables: "*".into(), age: days(30) },
    /// ];
    /// let retention = Retention { rules, ..Retention::default() };
    /// assert_eq!(retention.age("plant/pump"), Some(days(7)));
    /// assert_eq!(retention.age("weather"), Some(days(30)));
    /// ```
    pub fn age(&self, table: &str) -> Option<Duration> {
        self.rule(table).map(|rule| rule.age)
    }

    /// The retention of a table by its short name, `title`. If only a rule for `*` matches that,
    /// the longest retention under any of the table's names applies.
    ///
    /// Changing the default retention policy changes a table's short name, which must not expose it
    /// to a shorter rule for `*`.
    pub(crate) fn age_by_any(
        &self,
        title: &str,
        other_names: impl FnOnce() -> [String; 2],
    ) -> Option<Duration> {
        let rule = self.rule(title)?;
        if rule.tables != "*" || self.rules.len() == 1 {
            return Some(rule.age);
        }
        other_names().iter().filter_map(|name| self.age(name)).chain([rule.age]).max()
    }

    fn rule(&self, table: &str) -> Option<&Rule> {
        self.rules.iter().find(|rule| selects(&rule.tables, table))
    }
}

/// Whether a name, or a shell pattern as `tidewire record` takes it, selects a topic or table.
pub(crate) fn selects(pattern: &str, name: &str) -> bool {
    pattern == "*" || matches(pattern, name)
}

/// Whether a table pattern names a database: it is `*`, or its part before a dot matches.
///
/// ```
/// use tidewire_store::tables::names_database;
///
/// assert!(names_database("*", "plant") && names_database("plant.cpu*", "plant"));
/// assert!(!names_database("pl*", "plant"));
/// ```
pub fn names_database(pattern: &str, database: &str) -> bool {
    pattern == "*"
        || pattern.match_indices('.').any(|(dot, _)| matches_pattern(&pattern[..dot], database))
}

/// Whether a pattern with `*` matches the name of a topic or table. A pattern that starts with `/`
/// is compared with the topic's name in ROS 2, if it has one.
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    let name = match ros_topic(name) {
        Some(ros_name) if pattern.starts_with('/') => ros_name,
        _ => name,
    };
    tidewire_text::pattern::star_match(pattern, name)
}

/// The oldest time that a retention of `age` keeps at the time `now`, in ns since the Unix epoch.
pub fn cutoff(age: Option<Duration>, now: i64) -> i64 {
    let Some(age) = age else { return i64::MIN };
    now.saturating_sub(i64::try_from(age.as_nanos()).unwrap_or(i64::MAX))
}
