//! Turns `ALTER TABLE`, `UPDATE` and a `DELETE` by value into corrections of the store.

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
use target::Target;

/// Values of another type than their field's first one are shown as a field with one of these endings.
const TYPE_SUFFIXES: [&str; 3] = ["_number", "_string", "_boolean"];

/// Every file of the table repeats a new name.
const MAX_NAME_BYTES: usize = 1024;

/// Resolves the names of a statement in one database.
pub(super) struct Corrector<'a> {
    pub catalog: &'a Catalog,
    pub database: &'a str,
    /// It applies unless the statement names a retention policy. `None` stands for all.
    pub policy: Option<&'a str>,
    pub now: i64,
}

impl Corrector<'_> {
    /// `None` for a `DELETE` by tags and time alone, and if `IF EXISTS` leaves nothing to do.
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
                self.alter(&target, alteration)?.map(|action| target.correction(action)).transpose()
            }
            _ => Ok(None),
        }
    }

    fn target(&self, table: &Measurement) -> Result<Target, QueryError> {
        let Which::Name(name) = &table.which else { return Ok(Target::default()) };
        Target::find(self.catalog, self.database, table.policy.as_deref().or(self.policy), name)
    }

    fn update(
        &self,
        target: &Target,
        tag: &str,
        value: &str,
        condition: Option<&Expr>,
    ) -> Result<Correction, QueryError> {
        target.require_existing()?;
        if !target.tags.contains(tag) {
            if !target.fields.contains_key(tag) {
                return Err(target.unknown("tag", tag));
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
        if !value.is_empty() {
            require_valid(value)?;
        }
        let rows = selection(target, condition, self.now)?;
        target.correction(Action::SetTag { rows, tag: tag.to_owned(), value: value.to_owned() })
    }

    fn alter(
        &self,
        target: &Target,
        alteration: &Alteration,
    ) -> Result<Option<Action>, QueryError> {
        match alteration {
            Alteration::DropColumns(columns) => self.drop_fields(target, columns),
            Alteration::RenameColumn { from, to } => self.rename_field(target, from, to).map(Some),
            Alteration::RenameTo(to) => {
                require_valid(to)?;
                if *to == target.name || self.database == DATABASE && self.catalog.has_topic(to) {
                    return Err(taken(to));
                }
                Ok(Some(Action::RenameTable { to: to.clone() }))
            }
            _ => Err(QueryError::new("this ALTER TABLE is not supported", "use DROP or RENAME")),
        }
    }

    fn drop_fields(
        &self,
        target: &Target,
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

    fn rename_field(&self, target: &Target, from: &str, to: &str) -> Result<Action, QueryError> {
        self.require_field(target, from)?;
        require_valid(to)?;
        if to.eq_ignore_ascii_case("time") || target.tags.contains(to) {
            return Err(taken(to));
        }
        let mut suffixes = Vec::new();
        if target.fields.get(&format!("{from}{QUALITY_SUFFIX}")) == Some(&FieldType::String) {
            suffixes.extend([QUALITY_SUFFIX, BAD_SUFFIX].map(str::to_owned));
        }
        Ok(Action::RenameField { from: from.to_owned(), to: to.to_owned(), suffixes })
    }

    fn require_field(&self, target: &Target, name: &str) -> Result<(), QueryError> {
        if !target.fields.contains_key(name) {
            if !target.tags.contains(name) {
                return Err(target.unknown("field", name));
            }
            return Err(QueryError::new(
                format!("`{name}` is a tag, and only fields can be dropped or renamed"),
                "change or empty its values with UPDATE",
            ));
        }
        // Which type has the plain name depends on which came first, and that may differ between groups.
        let has_several_types = TYPE_SUFFIXES.iter().any(|suffix| {
            target.fields.contains_key(&format!("{name}{suffix}"))
                || name.strip_suffix(suffix).is_some_and(|plain| target.fields.contains_key(plain))
        });
        if has_several_types && self.catalog.session().is_some() {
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
    let mut target = Target { name: table.name().to_owned(), ..Target::default() };
    target.add(table)?;
    delete_rows(&target, condition, Options::default().now)
}

fn delete_rows(
    target: &Target,
    condition: &Expr,
    now: i64,
) -> Result<Option<Correction>, QueryError> {
    if !target.has_field_in(condition) {
        return Ok(None);
    }
    let rows = selection(target, Some(condition), now)?;
    target.correction(Action::DeleteRows(rows)).map(Some)
}

fn require_valid(name: &str) -> Result<(), QueryError> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
        return Err(QueryError::new(
            "the new name is not valid",
            format!("write 1 to {MAX_NAME_BYTES} bytes without control characters"),
        ));
    }
    Ok(())
}

fn taken(name: &str) -> QueryError {
    QueryError::new(format!("the name `{name}` is in use"), "choose another one")
}
