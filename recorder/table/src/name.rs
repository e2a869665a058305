//! Table names. As in InfluxDB, a table belongs to a retention policy of a database.

use std::fmt;

/// The default database.
pub const DATABASE: &str = "tidewire";

/// The default retention policy, named as in InfluxDB.
pub const POLICY: &str = "autogen";

/// The name of the time column. No tag or field may have it.
pub const TIME: &str = "time";

/// A table's full name. Measurements of one name in two databases or retention policies are two
/// tables.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TableName {
    pub database: String,
    pub policy: String,
    /// The measurement or topic.
    pub name: String,
}

impl TableName {
    /// A table of the default database.
    ///
    /// ```
    /// assert_eq!(tidewire_table::TableName::new("cpu").to_string(), "cpu");
    /// ```
    pub fn new(name: impl Into<String>) -> Self {
        Self::of(DATABASE, POLICY, name)
    }

    pub fn of(
        database: impl Into<String>,
        policy: impl Into<String>,
        name: impl Into<String>,
    ) -> Self {
        Self { database: database.into(), policy: policy.into(), name: name.into() }
    }
}

impl fmt::Display for TableName {
    /// Writes the shortest of `name`, `database.name` and `database.policy.name` that leaves out
    /// only defaults.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.policy != POLICY {
            write!(f, "{}.{}.{}", self.database, self.policy, self.name)
        } else if self.database != DATABASE {
            write!(f, "{}.{}", self.database, self.name)
        } else {
            f.write_str(&self.name)
        }
    }
}
