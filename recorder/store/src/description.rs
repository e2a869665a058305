//! What users have declared of a table or topic, beyond its rows.
//!
//! A description is one of the recording's [documents](crate::documents). It applies to the tables
//! of one name in all retention policies, and so to their rollups too.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::documents::{Collection, Documents, DocumentsError};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TableDescription {
    /// The columns that identify a [machine](crate::machine). An empty list makes all rows one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine: Option<Vec<String>>,
    /// The unit of each field that has one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub units: BTreeMap<String, String>,
}

impl TableDescription {
    /// Follows a field to its new name. If that field exists, it keeps its own unit.
    pub fn rename_field(&mut self, from: &str, to: &str) {
        if let Some(unit) = self.units.remove(from) {
            self.units.entry(to.to_owned()).or_insert(unit);
        }
        for column in self.machine.iter_mut().flatten().filter(|column| *column == from) {
            to.clone_into(column);
        }
    }

    pub fn drop_field(&mut self, name: &str) {
        self.units.remove(name);
        if let Some(columns) = &mut self.machine {
            columns.retain(|column| column != name);
        }
    }
}

/// The descriptions of all tables of a recording, as they were when it was read.
#[derive(Clone, Debug, Default)]
pub struct Descriptions(BTreeMap<String, String>);

impl Descriptions {
    pub fn read(dir: &Path) -> Result<Self, DocumentsError> {
        Documents::of(dir).all(Collection::Tables).map(Self)
    }

    /// It is empty if nothing has been declared.
    pub fn of(&self, database: &str, table: &str) -> TableDescription {
        let text = self.0.get(&document_name(database, table));
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// The described tables of a database.
    pub fn tables_of(&self, database: &str) -> Vec<String> {
        let names = self.0.keys().filter_map(|name| serde_json::from_str(name).ok());
        let in_database = names.filter(|[own_database, _]: &[String; 2]| own_database == database);
        in_database.map(|[_, table]| table).collect()
    }
}

/// Changes the description of a table. Only the process that has the recording open may do so.
pub fn change(
    dir: &Path,
    database: &str,
    table: &str,
    edit: impl FnOnce(&mut TableDescription),
) -> Result<(), DocumentsError> {
    let before = Descriptions::read(dir)?.of(database, table);
    let mut after = before.clone();
    edit(&mut after);
    if after == before {
        return Ok(());
    }

    let documents = Documents::of(dir);
    let name = document_name(database, table);
    if after == TableDescription::default() {
        return documents.delete(Collection::Tables, &name).map(drop);
    }
    documents.save(Collection::Tables, &name, &serde_json::json!(after).to_string())
}

/// Removes the description of a table.
pub fn forget(dir: &Path, database: &str, table: &str) -> Result<(), DocumentsError> {
    change(dir, database, table, |description| *description = TableDescription::default())
}

/// Both names may have any character, so they are joined as a JSON list.
fn document_name(database: &str, table: &str) -> String {
    serde_json::json!([database, table]).to_string()
}
