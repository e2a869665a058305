//! Recognises the *companions* of a field with quality information.
//!
//! A reading of `x` that its source marks as bad arrives in `x_bad`, and its status in `x_quality`.
//! These two follow the name and the unit of `x`, and are not checked.

use std::collections::HashSet;

use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_table::Kind;

use crate::rows::RuleRows;

/// The fields for which some rows have a status. Without one, `parts_bad` is a field like any
/// other.
pub(crate) struct QualifiedFields(HashSet<String>);

impl QualifiedFields {
    pub fn find_in(rows: &RuleRows) -> Self {
        let texts = rows.columns.iter().filter(|column| column.kind() == Kind::Text);
        let owners = texts.filter_map(|column| column.name().strip_suffix(QUALITY_SUFFIX));
        Self(owners.map(str::to_owned).collect())
    }

    /// If a column is a companion, returns the field that it belongs to.
    pub fn owner<'a>(&self, column: &'a str) -> Option<&'a str> {
        let owner = column.strip_suffix(BAD_SUFFIX).or(column.strip_suffix(QUALITY_SUFFIX))?;
        self.0.contains(owner).then_some(owner)
    }

    /// Takes pairs of old and new names of fields, and returns such pairs for their companions.
    pub fn companion_renames(&self, fields: &[(String, String)]) -> Vec<(String, String)> {
        let mut names = Vec::new();
        for (old, new) in fields.iter().filter(|(old, _)| self.0.contains(old)) {
            for suffix in [BAD_SUFFIX, QUALITY_SUFFIX] {
                names.push((format!("{old}{suffix}"), format!("{new}{suffix}")));
            }
        }
        names
    }
}
