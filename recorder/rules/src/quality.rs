//! The fields `x_bad` and `x_quality` belong to the field `x`. They follow its name and unit, and are not checked.

use std::collections::HashSet;

use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_table::Kind;

use crate::rows::Rows;

/// The fields for which some rows have a status. Without one, `parts_bad` is a field like any other.
pub(crate) struct QualifiedFields(HashSet<String>);

impl QualifiedFields {
    pub fn of(rows: &Rows) -> Self {
        let texts = rows.columns.iter().filter(|(column, _)| column.kind == Kind::Text);
        let owners = texts.filter_map(|(column, _)| column.name.strip_suffix(QUALITY_SUFFIX));
        Self(owners.map(str::to_owned).collect())
    }

    /// The field whose bad values or statuses a column has.
    pub fn owner<'a>(&self, column: &'a str) -> Option<&'a str> {
        let owner = column.strip_suffix(BAD_SUFFIX).or(column.strip_suffix(QUALITY_SUFFIX))?;
        self.0.contains(owner).then_some(owner)
    }

    /// The old and new names of the columns that go with renamed fields.
    pub fn renamed(&self, fields: &[(String, String)]) -> Vec<(String, String)> {
        let mut names = Vec::new();
        for (old, new) in fields.iter().filter(|(old, _)| self.0.contains(old)) {
            for suffix in [BAD_SUFFIX, QUALITY_SUFFIX] {
                names.push((format!("{old}{suffix}"), format!("{new}{suffix}")));
            }
        }
        names
    }
}
