//! Turns `ALTER TABLE`, `UPDATE` and a `DELETE` that tests fields into *corrections*: changes for
//! which the store rewrites a table's files (docs/decisions/0045-corrections.md).
//!
//! This module checks a statement against its *target*, the tags and fields of the table that it
//! names. The caller passes the correction to the store.

mod condition;
mod target;

use std::collections::BTreeSet;

use tidewire_influxql::statement::{Alteration, Delete, Expr, Measurement, Statement, Which};
use tidewire_influxql::{FieldType, Options, QueryError};
use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_store::DATABASE;
use tidewire_store::correction::{Action, Correction};

use crate::source::{Catalog, TableSource};
use condition::selection;
use target::CorrectionTarget;

/// Values of another type than their field's first one are shown as a field with one of these
/// endings.
const TYPE_SUFFIXES: [&str; 3] = ["_number", "_string", "_boolean"];

/// A new name is limited in length, because every file of the table repeats it.
const MAX_NAME_BYTES: usize = 1024;

/// Resolves the names of a statement in one database.
pub(super) struct Corrector<'a> {
    pub catalog: &'a Catalog,
    pub database: &'a str,
    /// The retention policy that applies unless the statement names one. `None` stands for all.
    pub policy: Option<&'a str>,
    pub now: i64,
}

impl Corrector<'_> {
    /// Returns `None` for a `DELETE` by tags and time alone, and if `IF EXISTS` leaves nothing to
    /// do.
    pub fn correction(&self, statement: &Statement) -> Result<Option<Correction>, QueryError> {
        match statement {
            Statement::Delete(Delete { from, condition: Some(condition) }) if from.len() == 1 => {
                delete_rows(&self.target(&from[0])?, condition, self.now)
            }
            Statement::Update { table, tag, value, condition } => {
                self.update(&self.target(table)?, tag, value, condition.as_ref()).map(Some)
            }
            Statement::AlterTable { table, if_exists, alteration } => {
                let target = self.target(table)?;
                if *if_exists && target.ids.is_empty() {
                    return Ok(None);
                }
                target.require_existing()?;
                let Some(action) = self.alter(&target, alteration)? else { return Ok(None) };
                target.correction(action).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// A regular expression has no target, so a `DELETE` from one never becomes a correction.
    fn target(&self, table: &Measurement) -> Result<CorrectionTarget, QueryError> {
        let Which::Name(name) = &table.which else { return Ok(CorrectionTarget::default()) };
        CorrectionTarget::find(
            self.catalog,
            self.database,
            table.policy.as_deref().or(self.policy),
            name,
        )
    }

    fn update(
        &self,
        target: &CorrectionTarget,
        tag: &str,
        value: &str,
        condition: Option<&Expr>,
    ) -> Result<Correction, QueryError> {
        target.require_existing()?;
        if !target.tags.contains(tag) {
            if !target.fields.contains_key(tag) {
                return Err(target.unknown_name("tag", tag));
            }
            return Err(QueryError::new(
                format!("`{tag}` is a field, and UPDATE sets only tags"),
                "write its rows again, with the same tags and time",
            ));
        }
        if condition.is_some_and(|condition| target.has_field_in(condition)) {
            let message = "UPDATE selects rows only by tags and time";
            return Err(QueryError::new(message, "leave the fields out of WHERE"));
        }

        // An empty value is allowed: it removes the tag.
        if !value.is_empty() {
            require_valid_name(value)?;
        }
        let rows = selection(target, condition, self.now)?;
        target.correction(Action::SetTag { rows, tag: tag.to_owned(), value: value.to_owned() })
    }

    fn alter(
        &self,
        target: &CorrectionTarget,
        alteration: &Alteration,
    ) -> Result<Option<Action>, QueryError> {
        match alteration {
            Alteration::DropColumns(columns) => self.drop_fields(target, columns),
            Alteration::RenameColumn { from, to } => self.rename_field(target, from, to).map(Some),
            Alteration::RenameTo(to) => {
                require_valid_name(to)?;
                // Topics share their names with the tables of the default database.
                if *to == target.name || (self.database == DATABASE && self.catalog.has_topic(to)) {
                    return Err(name_in_use(to));
                }
                Ok(Some(Action::RenameTable { to: to.clone() }))
            }
            _ => Err(QueryError::new("this ALTER TABLE is not supported", "use DROP or RENAME")),
        }
    }

    fn drop_fields(
        &self,
        target: &CorrectionTarget,
        columns: &[(String, bool)],
    ) -> Result<Option<Action>, QueryError> {
        let mut names = BTreeSet::new();
        for (name, if_exists) in columns {
            if !if_exists || target.fields.contains_key(name) || target.tags.contains(name) {
                self.require_field(target, name)?;
                names.insert(name.clone());
            }
        }

        if names.is_empty() {
            return Ok(None);
        }
        if names.len() == target.fields.len() {
            return Err(QueryError::new(
                format!("`{}` would have no field left", target.name),
                "remove the table with DROP MEASUREMENT",
            ));
        }
        Ok(Some(Action::DropFields(names.into_iter().collect())))
    }

    fn rename_field(
        &self,
        target: &CorrectionTarget,
        from: &str,
        to: &str,
    ) -> Result<Action, QueryError> {
        self.require_field(target, from)?;
        require_valid_name(to)?;
        if to.eq_ignore_ascii_case("time") || target.tags.contains(to) {
            return Err(name_in_use(to));
        }

        // The fields that record the quality of this one's values are renamed with it.
        let mut suffixes = Vec::new();
        if target.fields.get(&format!("{from}{QUALITY_SUFFIX}")) == Some(&FieldType::String) {
            suffixes.extend([QUALITY_SUFFIX, BAD_SUFFIX].map(str::to_owned));
        }
        Ok(Action::RenameField { from: from.to_owned(), to: to.to_owned(), suffixes })
    }

    /// Fails unless `name` is a field that can be dropped or renamed.
    fn require_field(&self, target: &CorrectionTarget, name: &str) -> Result<(), QueryError> {
        if !target.fields.contains_key(name) {
            if !target.tags.contains(name) {
                return Err(target.unknown_name("field", name));
            }
            return Err(QueryError::new(
                format!("`{name}` is a tag, and only fields can be dropped or renamed"),
                "change or empty its values with UPDATE",
            ));
        }

        // Which type has the plain name depends on which came first, and that may differ between
        // groups.
        let has_several_types = TYPE_SUFFIXES.iter().any(|suffix| {
            target.fields.contains_key(&format!("{name}{suffix}"))
                || name.strip_suffix(suffix).is_some_and(|plain| target.fields.contains_key(plain))
        });
        let is_sharded = self.catalog.session().is_some();
        if has_several_types && is_sharded {
            return Err(QueryError::new(
                format!("`{name}` may stand for values of another type in some groups"),
                "export the table, drop it, and import the columns that you want",
            ));
        }
        Ok(())
    }
}

/// Applies the `WHERE` of a `DELETE` to one table. `None` if it names no field.
pub(crate) fn deletion_by_value(
    table: &dyn TableSource,
    statement: &Statement,
) -> Result<Option<Correction>, QueryError> {
    let Statement::Delete(Delete { condition: Some(condition), .. }) = statement else {
        return Ok(None);
    };
    let mut target =
        CorrectionTarget { name: table.name().to_owned(), ..CorrectionTarget::default() };
    target.add(table)?;
    delete_rows(&target, condition, Options::default().now)
}

fn delete_rows(
    target: &CorrectionTarget,
    condition: &Expr,
    now: i64,
) -> Result<Option<Correction>, QueryError> {
    if !target.has_field_in(condition) {
        return Ok(None);
    }
    let rows = selection(target, Some(condition), now)?;
    target.correction(Action::DeleteRows(rows)).map(Some)
}

fn require_valid_name(name: &str) -> Result<(), QueryError> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
        return Err(QueryError::new(
            "the new name is not valid",
            format!("write 1 to {MAX_NAME_BYTES} bytes without control characters"),
        ));
    }
    Ok(())
}

fn name_in_use(name: &str) -> QueryError {
    QueryError::new(format!("the name `{name}` is in use"), "choose another one")
}
