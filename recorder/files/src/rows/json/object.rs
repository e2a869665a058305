//! Flattens JSON objects into rows. A nested member has a name such as `engine.speed`.

use std::collections::HashMap;

use serde_json::Value as Json;

use super::JsonRowError;

/// Every member becomes a column, and each row has a cell for all of them.
pub const MAX_MEMBERS: usize = 10_000;

/// The members of all objects so far, and their values in the latest one. A member keeps its index.
#[derive(Default)]
pub struct FlatObject {
    pub names: Vec<String>,
    indices: HashMap<String, usize>,
    pub cells: Vec<Option<Json>>,
}

impl FlatObject {
    /// Replaces the values by those of the next object. Even if that fails, members may have been
    /// added.
    pub fn load(&mut self, value: Json) -> Result<(), JsonRowError> {
        self.cells.fill_with(|| None);
        match &value {
            Json::Object(members) if members.is_empty() => Err(JsonRowError::EmptyObject),
            Json::Object(_) => self.flatten(String::new(), value),
            _ => Err(JsonRowError::NotObject),
        }
    }

    pub fn get(&self, name: &str) -> Option<&Json> {
        let index = *self.indices.get(name)?;
        self.cells[index].as_ref()
    }

    /// Returns a member's value as the cell of a CSV file would have it.
    pub fn cell_text(&self, member: usize) -> String {
        match self.cells.get(member).and_then(Option::as_ref) {
            None | Some(Json::Null) => String::new(),
            Some(Json::String(text)) => text.clone(),
            Some(other) => other.to_string(),
        }
    }

    fn flatten(&mut self, name: String, value: Json) -> Result<(), JsonRowError> {
        let Json::Object(members) = value else {
            let index = self.find_or_add_member(name)?;
            self.cells[index] = Some(value);
            return Ok(());
        };
        for (member, value) in members {
            let nested_name = if name.is_empty() { member } else { format!("{name}.{member}") };
            self.flatten(nested_name, value)?;
        }
        Ok(())
    }

    fn find_or_add_member(&mut self, name: String) -> Result<usize, JsonRowError> {
        if let Some(index) = self.indices.get(&name) {
            return Ok(*index);
        }
        let index = self.names.len();
        if index >= MAX_MEMBERS {
            return Err(JsonRowError::TooManyMembers { name });
        }
        self.names.push(name.clone());
        self.indices.insert(name, index);
        self.cells.push(None);
        Ok(index)
    }
}
