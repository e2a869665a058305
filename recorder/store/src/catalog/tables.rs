//! Databases, retention policies, tables, and the names under which users see tables.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt::Debug;

use serde::{Deserialize, Serialize};
use tidewire_table::{DATABASE, POLICY, TableName};

/// The database in which each group has rows of its own. They are neither routed nor moved.
pub const INTERNAL_DATABASE: &str = "_internal";

/// A table with its short name, as SQL, replay and listings use it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    /// `cpu`, `telegraf.cpu` or `telegraf.week.cpu`
    pub title: String,
    pub name: TableName,
}

impl Catalog {
    /// All tables under their shortest unique names. Topics keep theirs.
    pub fn named<'a>(&self, topics: impl IntoIterator<Item = &'a str>) -> Vec<Named> {
        named(self, topics.into_iter().map(str::to_owned).collect())
    }

    /// The short name of a table, unless a topic has that name.
    pub fn title(&self, table: &TableName) -> String {
        let TableName { database, policy, name } = table;
        match (self.is_default(table), database == DATABASE) {
            (true, true) => name.clone(),
            (true, false) => format!("{database}.{name}"),
            (false, _) => format!("{database}.{policy}.{name}"),
        }
    }

    fn is_default(&self, table: &TableName) -> bool {
        let database = self.databases.get(&table.database);
        table.policy == database.map_or(POLICY, |database| &database.default)
    }

    pub fn tables_of<'a>(&'a self, database: &'a str) -> impl Iterator<Item = &'a TableName> {
        let from = self.tables.range(TableName::of(database, "", "")..);
        from.take_while(move |table| table.database == database)
    }
}

fn named(catalog: &Catalog, mut taken: HashSet<String>) -> Vec<Named> {
    let tables = catalog.tables.iter().map(|table| {
        let TableName { database, policy, name } = table;
        let (medium, long) = (format!("{database}.{name}"), format!("{database}.{policy}.{name}"));
        let mut free = vec![catalog.title(table)];
        free.extend(catalog.is_default(table).then_some(medium));
        let mut title = free.into_iter().find(|title| !taken.contains(title)).unwrap_or(long);
        while !taken.insert(title.clone()) {
            title.push('_');
        }
        Named { title, name: table.clone() }
    });
    tables.collect()
}

/// The databases and tables of a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Catalog {
    /// By name; the default one is always there.
    pub databases: BTreeMap<String, Database>,
    pub tables: BTreeSet<TableName>,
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
    /// In ns. 0 is unlimited.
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

pub fn put_database(all: &mut BTreeMap<String, Database>, name: &str, database: Option<Database>) {
    match database {
        Some(database) => all.insert(name.to_owned(), database),
        None => all.remove(name),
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
