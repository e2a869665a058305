//! Databases, retention policies, tables, and the names under which users see tables.
//!
//! A table's full name has three parts, as in InfluxDB: database, retention policy and name. Its
//! *title* is a short name that leaves out the default policy, and then the default database too.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde::{Deserialize, Serialize};
use tidewire_table::{DATABASE, POLICY, TableName};

/// The database in which each replica group of a cluster has rows of its own. They are neither
/// routed nor moved to other groups.
pub const INTERNAL_DATABASE: &str = "_internal";

/// A table with its short name, as SQL, replay and listings use it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    /// The short name, such as `cpu`, `telegraf.cpu` or `telegraf.week.cpu`.
    pub title: String,
    pub name: TableName,
}

/// The databases and tables of a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalog {
    /// The databases by name. The default one is always there.
    pub databases: BTreeMap<String, Database>,
    pub tables: BTreeSet<TableName>,
}

impl Catalog {
    /// All tables under their shortest unique names. No table gets the name of one of `topics`.
    pub fn named<'a>(&self, topics: impl IntoIterator<Item = &'a str>) -> Vec<Named> {
        let mut taken: HashSet<String> = topics.into_iter().map(str::to_owned).collect();
        let mut named = Vec::with_capacity(self.tables.len());
        for table in &self.tables {
            let title = self.free_title(table, &taken);
            taken.insert(title.clone());
            named.push(Named { title, name: table.clone() });
        }
        named
    }

    /// The shortest name of a table that is not taken.
    fn free_title(&self, table: &TableName, taken: &HashSet<String>) -> String {
        let TableName { database, policy, name } = table;
        let shortest = self.title(table);
        if !taken.contains(&shortest) {
            return shortest;
        }

        let with_database = format!("{database}.{name}");
        if self.has_default_policy(table) && !taken.contains(&with_database) {
            return with_database;
        }

        // Names may contain dots, so even the full name can be taken.
        let mut full = format!("{database}.{policy}.{name}");
        while taken.contains(&full) {
            full.push('_');
        }
        full
    }

    /// The short name of a table. [`Self::named`] gives it a longer one if this one is taken.
    pub fn title(&self, table: &TableName) -> String {
        let TableName { database, policy, name } = table;
        if !self.has_default_policy(table) {
            format!("{database}.{policy}.{name}")
        } else if database != DATABASE {
            format!("{database}.{name}")
        } else {
            name.clone()
        }
    }

    fn has_default_policy(&self, table: &TableName) -> bool {
        let database = self.databases.get(&table.database);
        table.policy == database.map_or(POLICY, |database| &database.default)
    }

    /// Adds a table. If its database is new, that gets the default settings.
    pub(crate) fn add_table(&mut self, table: TableName) {
        self.databases.entry(table.database.clone()).or_default();
        self.tables.insert(table);
    }

    /// The tables of one database.
    pub fn tables_of<'a>(&'a self, database: &'a str) -> impl Iterator<Item = &'a TableName> {
        // Tables sort by their database first.
        let from_first = self.tables.range(TableName::of(database, "", "")..);
        from_first.take_while(move |table| table.database == database)
    }
}

/// A namespace for tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    pub policies: BTreeMap<String, Policy>,
    /// The default retention policy.
    pub default: String,
}

/// A retention policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// How long rows are kept, in ns. 0 is unlimited.
    pub duration: i64,
}

impl Default for Database {
    fn default() -> Self {
        Self { policies: [(POLICY.into(), Policy::default())].into(), default: POLICY.into() }
    }
}

impl Default for Catalog {
    fn default() -> Self {
        let databases = [(DATABASE.into(), Database::default())].into();
        Self { databases, tables: BTreeSet::new() }
    }
}

/// A [`TableName`] in the form that is serialised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct Table {
    pub database: String,
    pub policy: String,
    pub name: String,
}

impl From<&TableName> for Table {
    fn from(TableName { database, policy, name }: &TableName) -> Self {
        Self { database: database.clone(), policy: policy.clone(), name: name.clone() }
    }
}

impl From<Table> for TableName {
    fn from(Table { database, policy, name }: Table) -> Self {
        Self { database, policy, name }
    }
}

/// Adds or replaces a database, or removes it if `database` is `None`.
pub fn put_database(
    databases: &mut BTreeMap<String, Database>,
    name: &str,
    database: Option<Database>,
) {
    match database {
        Some(database) => databases.insert(name.to_owned(), database),
        None => databases.remove(name),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_different() {
        let mut catalog = Catalog::default();
        let mut plant = Database { default: "month".into(), ..Database::default() };
        plant.policies.insert("month".into(), Policy::default());
        catalog.databases.insert("plant".into(), plant);
        for (database, policy, name) in [
            (DATABASE, POLICY, "cpu"),
            (DATABASE, POLICY, "disk"),
            (DATABASE, "week", "cpu"),
            ("plant", "month", "cpu"),
            ("plant", POLICY, "cpu"),
            ("plant", "month", "autogen.cpu"),
            ("telegraf", POLICY, "cpu"),
        ] {
            catalog.tables.insert(TableName::of(database, policy, name));
        }
        let titles: Vec<String> =
            catalog.named(["disk"]).into_iter().map(|named| named.title).collect();
        assert_eq!(
            titles,
            [
                "plant.autogen.cpu",
                "plant.month.autogen.cpu",
                "plant.cpu",
                "telegraf.cpu",
                "cpu",
                "tidewire.disk",
                "tidewire.week.cpu",
            ]
        );
    }
}
