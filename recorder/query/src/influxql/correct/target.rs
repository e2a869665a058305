//! The table that an `ALTER TABLE`, `UPDATE` or `DELETE` corrects, with the tags and fields against
//! which the statement is checked.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_influxql::statement::{Expr, Name, Type};
use tidewire_influxql::{FieldType, QueryError};
use tidewire_store::correction::{Action, Correction};
use tidewire_store::replication::shards::INTERNAL_DATABASE;
use tidewire_store::{Rollup, TableName};

use crate::influxql::errors::read_error;
use crate::source::{Catalog, TableId, TableSource};

/// An error lists no more names than this.
const MAX_LISTED_NAMES: usize = 30;

/// The tables of one name, in one or all retention policies.
#[derive(Default)]
pub(super) struct CorrectionTarget {
    pub name: String,
    pub ids: Vec<TableId>,
    pub tags: BTreeSet<String>,
    pub fields: BTreeMap<String, FieldType>,
}

impl CorrectionTarget {
    /// Looks a name up in one retention policy, or else in all that hold no rollups. The target has
    /// no `ids` if there is no such table.
    pub fn find(
        catalog: &Catalog,
        database: &str,
        policy: Option<&str>,
        name: &str,
    ) -> Result<Self, QueryError> {
        let definition = catalog.databases().databases.get(database);
        let definition = definition.ok_or_else(|| QueryError::NoDatabase(database.to_owned()))?;
        let is_raw = |policy: &&str| !Rollup::is_one(&TableName::of(database, *policy, name));
        let policies: Vec<&str> = match policy {
            Some(policy) => vec![policy],
            None => definition.policies.keys().map(String::as_str).filter(is_raw).collect(),
        };

        let mut target = Self { name: name.to_owned(), ..Self::default() };
        for table in
            policies.iter().filter_map(|policy| catalog.measurement(database, policy, name))
        {
            target.add(&*table)?;
        }
        Ok(target)
    }

    /// Adds a table with its tags and fields, unless it has been dropped meanwhile.
    pub fn add(&mut self, table: &dyn TableSource) -> Result<(), QueryError> {
        if let Some(series) = table.series(0).map_err(read_error)? {
            self.ids.push(table.id());
            self.tags.extend(series.tags().iter().cloned());
            self.fields
                .extend(series.fields().iter().map(|field| (field.name.clone(), field.kind)));
        }
        Ok(())
    }

    pub fn require_existing(&self) -> Result<(), QueryError> {
        if self.ids.is_empty() {
            let message = format!("there is no table `{}`", self.name);
            return Err(QueryError::new(message, "SHOW MEASUREMENTS lists those of the database"));
        }
        Ok(())
    }

    /// The correction that applies an action to all of the tables. Topics, rollups and the server's
    /// own tables cannot be corrected.
    pub fn correction(&self, action: Action) -> Result<Correction, QueryError> {
        let name = &self.name;
        let mut tables = Vec::new();
        for id in &self.ids {
            let TableId::Rows(table) = id else {
                return Err(QueryError::new(
                    format!("`{name}` is a topic, whose samples are stored as they were sent"),
                    "delete samples by time and tags, or export them and import the rows as a table",
                ));
            };
            if Rollup::is_one(table) {
                return Err(QueryError::new(
                    format!("`{}` has rollups, which follow their table", table.policy),
                    "leave out the retention policy",
                ));
            }
            if table.database == INTERNAL_DATABASE {
                let message = format!("{INTERNAL_DATABASE} is the server's own database");
                return Err(QueryError::new(message, "name another one"));
            }
            tables.push(table.clone());
        }
        Ok(Correction::new(&tables, action))
    }

    /// The type of the field that a name means. As in every `DELETE`, a tag of the same name comes
    /// first.
    pub fn field_type(&self, name: &Name) -> Option<FieldType> {
        match name.kind {
            Some(Type::Tag) => None,
            None if self.tags.contains(&name.name) => None,
            _ => self.fields.get(&name.name).copied(),
        }
    }

    pub fn has_field_in(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Name(name) => self.field_type(name).is_some(),
            Expr::Binary(_, left, right) => self.has_field_in(left) || self.has_field_in(right),
            Expr::Call(_, arguments) => {
                arguments.iter().any(|argument| self.has_field_in(argument))
            }
            _ => false,
        }
    }

    /// The error for a name that the table lacks. `kind` says what was expected, such as "tag".
    pub fn unknown_name(&self, kind: &str, name: &str) -> QueryError {
        QueryError::new(
            format!("`{}` has no {kind} `{name}`, so nothing is changed", self.name),
            format!(
                "its tags are: {}; its fields are: {}",
                listed(self.tags.iter()),
                listed(self.fields.keys())
            ),
        )
    }
}

fn listed<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let ending = match names.len() {
        0 => "none",
        1..=MAX_LISTED_NAMES => "",
        _ => ", …",
    };
    names.take(MAX_LISTED_NAMES).map(String::as_str).collect::<Vec<_>>().join(", ") + ending
}
