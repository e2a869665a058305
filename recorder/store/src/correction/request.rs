//! What a correction is to do. It uses only names, so that it means the same on every replica.

use std::fmt;

use serde::{Deserialize, Serialize};
use tidewire_table::{Kind, TableName};

use super::condition::{Matcher, Selection};
use crate::base::StoreError;
use crate::catalog::Table;

/// A change to the stored rows of a table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Correction {
    /// The tables of one name in several retention policies. Their rollups follow them.
    tables: Vec<Table>,
    pub(crate) action: Action,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Action {
    DeleteRows(Selection),
    /// Gives some rows a tag. The selection may not test fields. An empty value removes the tag.
    SetTag {
        rows: Selection,
        tag: String,
        value: String,
    },
    /// Removes fields. The rows stay, even if they have no other value.
    DropFields(Vec<String>),
    /// Renames a field, and likewise those that are named `from` plus one of the suffixes.
    RenameField {
        from: String,
        to: String,
        suffixes: Vec<String>,
    },
    RenameTable {
        to: String,
    },
    /// Moves the values of some fields into the field `into`, which may be one of them, and converts
    /// them to a kind.
    #[doc(hidden)]
    ConvertFields {
        from: Vec<String>,
        into: String,
        #[serde(with = "kind_number")]
        kind: Kind,
    },
}

/// A kind is serialised as the number that files use for it.
mod kind_number {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};
    use tidewire_table::Kind;

    pub fn serialize<S: Serializer>(kind: &Kind, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(*kind as u8)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Kind, D::Error> {
        Kind::from_u8(u8::deserialize(deserializer)?)
            .ok_or_else(|| D::Error::custom("unknown kind"))
    }
}

impl Correction {
    pub fn new(tables: &[TableName], action: Action) -> Self {
        Self { tables: tables.iter().map(Table::from).collect(), action }
    }

    /// Refuses a condition that other replicas could not read.
    pub(crate) fn validate(&self) -> Result<(), StoreError> {
        match &self.action {
            Action::DeleteRows(rows) | Action::SetTag { rows, .. } => Matcher::new(rows).map(drop),
            _ => Ok(()),
        }
    }

    /// Whether it selects rows from before a time by the values of their fields.
    #[doc(hidden)]
    pub fn tests_values_before(&self, time: i64) -> bool {
        matches!(&self.action, Action::DeleteRows(rows) if *rows.times.start() < time)
    }

    /// If this sets a tag, the deletion of the same rows, whose dry run counts them.
    #[doc(hidden)]
    pub fn deletion_of_retagged_rows(&self) -> Option<Self> {
        let Action::SetTag { rows, .. } = &self.action else { return None };
        Some(Self { tables: self.tables.clone(), action: Action::DeleteRows(rows.clone()) })
    }

    pub(crate) fn tables(&self) -> impl Iterator<Item = TableName> {
        self.tables.iter().cloned().map(TableName::from)
    }
}

impl Action {
    /// Whether it changes names or columns, and so concerns every row.
    pub(super) fn changes_schema(&self) -> bool {
        !matches!(self, Self::DeleteRows(_) | Self::SetTag { .. })
    }

    /// Each field that changes, with its new name unless it is dropped.
    pub(super) fn field_names(&self) -> Vec<(String, Option<String>)> {
        match self {
            // What a rollup has of converted fields is dropped, and built again.
            Self::DropFields(names) | Self::ConvertFields { from: names, .. } => {
                names.iter().map(|name| (name.clone(), None)).collect()
            }
            Self::RenameField { from, to, suffixes } => {
                let suffixes = suffixes.iter().map(String::as_str).chain([""]);
                suffixes
                    .map(|suffix| (format!("{from}{suffix}"), Some(format!("{to}{suffix}"))))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// The name that a table, or one of its rollups, has afterwards.
    pub(super) fn name_of(&self, table: &TableName) -> TableName {
        match self {
            Self::RenameTable { to } => TableName { name: to.clone(), ..table.clone() },
            _ => table.clone(),
        }
    }
}

/// The index stores this text, and a repeated correction is recognised by it.
impl fmt::Display for Correction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(table) = self.tables.first() {
            write!(f, "{:?}.{:?}: ", table.database, table.name)?;
        }
        match &self.action {
            Action::DeleteRows(_) => write!(f, "delete rows by value"),
            Action::SetTag { tag, value, .. } => write!(f, "set {tag:?} to {value:?}"),
            Action::DropFields(names) => write!(f, "drop {names:?}"),
            Action::RenameField { from, to, .. } => write!(f, "rename {from:?} to {to:?}"),
            Action::RenameTable { to } => write!(f, "rename to {to:?}"),
            Action::ConvertFields { from, into, kind } => {
                write!(f, "convert {from:?} into {into:?} of type {}", kind.name())
            }
        }
    }
}
