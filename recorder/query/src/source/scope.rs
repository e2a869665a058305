//! Read scopes: the part of a recording that a client may query.
//!
//! A scope also carries the client's settings that affect what a query sees, such as the current
//! database. Row tables are matched by their *title*, which is their full name in SQL.

use std::collections::HashSet;
use std::sync::Arc;

use tidewire_store::tables::{Catalog, Named, matches_pattern, names_database};
use tidewire_store::{DATABASE, TableName, Tables, TopicSummary};

/// The topics and tables that a query may read. All others appear not to exist.
///
/// ```
/// use tidewire_query::ReadScope;
///
/// let plant = ReadScope::only(["plant/*".into(), "weather".into()]);
/// assert!(plant.sees("plant/pump") && plant.sees("weather"));
/// assert!(!plant.sees("prices") && ReadScope::all().sees("prices"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadScope {
    /// The patterns of the visible names. `None` makes everything visible.
    only: Option<Arc<[String]>>,
    /// The current database.
    database: Option<Arc<str>>,
    /// The retention policy for a `DELETE` that names none.
    policy: Option<Arc<str>>,
    time_range: Option<Arc<TimeRange>>,
    /// Rows from this time on are left out, in ns since the Unix epoch.
    end: Option<i64>,
    is_partial: bool,
    has_influxdb_schema: bool,
}

/// The time range that one evaluation of a continuous query reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeRange {
    /// First time, in ns since the Unix epoch.
    pub from: i64,
    /// The exclusive end.
    pub until: i64,
    /// How far before `from` the other tables are read, in ns.
    pub back: i64,
    /// The table that `from` applies to.
    pub table: String,
}

impl ReadScope {
    /// A scope in which everything is visible.
    pub fn all() -> Self {
        Self::default()
    }

    /// The tables whose names match a pattern, in which `*` matches anything.
    pub fn only(patterns: impl IntoIterator<Item = String>) -> Self {
        Self { only: Some(patterns.into_iter().collect()), ..Self::default() }
    }

    /// Sets the current database. Its tables have short names, which hide all others.
    pub fn within(self, database: &str) -> Self {
        Self { database: Some(database.into()), ..self }
    }

    /// Sets the retention policy for a `DELETE` that names none.
    pub fn deleting_in(self, policy: Option<&str>) -> Self {
        Self { policy: policy.map(Arc::from), ..self }
    }

    pub(crate) fn policy(&self) -> Option<&str> {
        self.policy.as_deref()
    }

    /// Allows results without the groups of a sharded cluster that are unavailable. They are
    /// reported as damage.
    pub fn partial(self, allowed: bool) -> Self {
        Self { is_partial: allowed, ..self }
    }

    /// See [`Self::partial`].
    pub fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Makes `information_schema` list the tables in the schema `iox`, as InfluxDB 3 does.
    #[doc(hidden)]
    pub fn with_influxdb_schema(self) -> Self {
        Self { has_influxdb_schema: true, ..self }
    }

    pub(crate) fn has_influxdb_schema(&self) -> bool {
        self.has_influxdb_schema
    }

    /// Restricts SQL queries to a time range.
    pub fn during(self, time_range: TimeRange) -> Self {
        Self { time_range: Some(time_range.into()), ..self }
    }

    pub(crate) fn time_range(&self) -> Option<&TimeRange> {
        self.time_range.as_deref()
    }

    /// Leaves out the rows from a time on, in SQL and in the InfluxQL of an [`Engine`](crate::Engine).
    #[doc(hidden)]
    pub fn before(self, end: i64) -> Self {
        Self { end: Some(end), ..self }
    }

    pub(crate) fn end(&self) -> Option<i64> {
        self.end
    }

    /// Whether a topic or table of this name is visible.
    pub fn sees(&self, name: &str) -> bool {
        self.allows(|pattern| matches_pattern(pattern, name))
    }

    /// Whether a database is visible: the default one, one that a pattern names, or one with a
    /// visible table.
    pub fn sees_database(&self, catalog: &Catalog, name: &str) -> bool {
        let has_table = || catalog.tables_of(name).any(|table| self.sees(&catalog.title(table)));
        catalog.databases.contains_key(name) && (self.grants_database(name) || has_table())
    }

    /// Whether a database is visible even if none of its tables is.
    fn grants_database(&self, name: &str) -> bool {
        name == DATABASE || self.allows(|pattern| names_database(pattern, name))
    }

    /// Whether the scope is unrestricted, or one of its patterns matches.
    fn allows(&self, matches: impl Fn(&String) -> bool) -> bool {
        self.only.as_ref().is_none_or(|patterns| patterns.iter().any(matches))
    }

    pub(crate) fn database(&self) -> Option<&str> {
        self.database.as_deref()
    }

    /// Keeps the visible topics.
    pub(crate) fn topics(&self, mut topics: Vec<TopicSummary>) -> Vec<TopicSummary> {
        topics.retain(|topic| self.sees(&topic.meta.name));
        topics
    }

    /// Keeps the visible row tables and databases.
    pub(crate) fn tables(&self, tables: Tables) -> Tables {
        match self.only {
            None => tables,
            Some(_) => tables
                .seen_by(|catalog: &Catalog, table: &TableName| self.sees(&catalog.title(table)))
                .with_databases(|name| self.grants_database(name)),
        }
    }

    /// Gives the tables of the current database their short names, and removes the topics and other
    /// tables that those names hide.
    pub(crate) fn shorten_names(&self, topics: &mut Vec<TopicSummary>, tables: &mut Vec<Named>) {
        let Some(database) = self.database.as_deref().filter(|name| *name != DATABASE) else {
            return;
        };
        let taken: HashSet<String> =
            tables.iter().filter_map(|table| short_name(table, database)).collect();
        topics.retain(|topic| !taken.contains(&topic.meta.name));
        tables
            .retain(|table| short_name(table, database).is_some() || !taken.contains(&table.title));

        for table in tables {
            if let Some(name) = short_name(table, database) {
                table.title = name;
            }
        }
    }
}

/// A table's title without the leading `database.`. `None` if it is in another database.
fn short_name(table: &Named, database: &str) -> Option<String> {
    let name = table.title.strip_prefix(database)?.strip_prefix('.')?;
    (table.name.database == database).then(|| name.to_owned())
}
