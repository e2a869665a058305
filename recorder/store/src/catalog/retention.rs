//! How long and how much a recording keeps.

use std::time::Duration;

use tidewire_qos::names::{matches, ros_topic};

/// What may go, and when: whole files, the oldest first. By default everything stays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keep {
    /// By age. The first rule whose pattern fits a table counts.
    pub rules: Vec<Rule>,
    /// The recording's files of blocks take no more bytes than this; its journal comes on top.
    pub max_bytes: Option<u64>,
    /// The disk has at least so much room.
    pub min_free: Option<Free>,
}

/// How long some tables are kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Names of topics and tables, as a shell pattern.
    pub tables: String,
    /// Rows older than this may go.
    pub age: Duration,
}

/// Room on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Free {
    /// So many bytes.
    Bytes(u64),
    /// So many hundredths of the file system.
    Percent(u8),
}

impl Keep {
    /// How long a table is kept; `None` is for ever.
    ///
    /// ```
    /// use std::time::Duration;
    /// use tidewire_store::tables::{Keep, Rule};
    ///
    /// let days = |days: u64| Duration::from_secs(days * 86_400);
    /// let rules = vec![
    ///     Rule { tables: "plant/*".into(), age: days(7) },
    ///     Rule { tables: "*".into(), age: days(30) },
    /// ];
    /// let keep = Keep { rules, ..Keep::default() };
    /// assert_eq!(keep.age("plant/pump"), Some(days(7)));
    /// assert_eq!(keep.age("weather"), Some(days(30)));
    /// ```
    pub fn age(&self, table: &str) -> Option<Duration> {
        self.rule(table).map(|rule| rule.age)
    }

    /// The same for a table that has other names, too. A change of the default retention policy changes the name that it goes by,
    /// and must not leave it to a shorter rule for all tables.
    pub(crate) fn age_by_any(
        &self,
        title: &str,
        others: impl FnOnce() -> [String; 2],
    ) -> Option<Duration> {
        let own = self.rule(title)?;
        if own.tables != "*" || self.rules.len() == 1 {
            return Some(own.age);
        }
        others().iter().filter_map(|name| self.age(name)).chain([own.age]).max()
    }

    fn rule(&self, table: &str) -> Option<&Rule> {
        self.rules.iter().find(|rule| selects(&rule.tables, table))
    }
}

/// Whether a name, or a shell pattern as `tidewire record` takes it, selects a topic or table.
pub(crate) fn selects(pattern: &str, name: &str) -> bool {
    pattern == "*" || matches(pattern, name)
}

/// Whether a pattern for tables names a database: it is `*`, or its part before a dot fits.
///
/// ```
/// use tidewire_store::tables::names_database;
///
/// assert!(names_database("*", "plant") && names_database("plant.cpu*", "plant"));
/// assert!(!names_database("pl*", "plant"));
/// ```
pub fn names_database(pattern: &str, database: &str) -> bool {
    pattern == "*" || pattern.match_indices('.').any(|(at, _)| fits(&pattern[..at], database))
}

/// Whether a pattern with `*` fits the name of a topic or table, or what ROS 2 calls it.
pub fn fits(pattern: &str, name: &str) -> bool {
    let name = ros_topic(name).filter(|_| pattern.starts_with('/')).unwrap_or(name);
    tidewire_text::pattern::star_match(pattern, name)
}

/// The first time that is still kept.
pub fn cutoff(age: Option<Duration>, now: i64) -> i64 {
    let age = age.map(|age| i64::try_from(age.as_nanos()).unwrap_or(i64::MAX));
    age.map_or(i64::MIN, |age| now.saturating_sub(age))
}
