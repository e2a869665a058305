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
use tidewire_store::correction::{Action, Correction};
use tidewire_store::{DATABASE, Kind};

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

    /// Fails if a name is that of no table or topic. A regular expression may match nothing.
    pub fn require_table(&self, table: &Measurement) -> Result<(), QueryError> {
        match table.which {
            Which::Name(_) => self.target(table)?.require_existing(),
            Which::Pattern(_) => Ok(()),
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
            Alteration::ChangeType { name, to } => self.change_type(target, name, *to).map(Some),
            Alteration::MergeColumn { from, into } => {
                self.merge_field(target, from, into).map(Some)
            }
            // This changes only the table's description.
            Alteration::SetMachine(columns) => {
                let is_column = |name: &&String| {
                    target.tags.contains(*name) || target.fields.contains_key(*name)
                };
                match columns.iter().flatten().find(|name| !is_column(name)) {
                    Some(unknown) => Err(target.unknown_name("column", unknown)),
                    None => Ok(None),
                }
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

    /// The values of other types that were written to the field are converted with it.
    fn change_type(
        &self,
        target: &CorrectionTarget,
        name: &str,
        to: FieldType,
    ) -> Result<Action, QueryError> {
        self.require_field(target, name)?;
        require_plain_name(target, name)?;
        let mut from = vec![name.to_owned()];
        from.extend(TYPE_SUFFIXES.map(|suffix| format!("{name}{suffix}")));
        from.retain(|field| target.fields.contains_key(field));
        Ok(Action::ConvertFields { from, into: name.to_owned(), kind: stored_kind(to) })
    }

    fn merge_field(
        &self,
        target: &CorrectionTarget,
        from: &str,
        into: &str,
    ) -> Result<Action, QueryError> {
        self.require_field(target, from)?;
        self.require_field(target, into)?;
        require_plain_name(target, into)?;
        if from == into {
            return Err(QueryError::new("a field cannot be merged into itself", "name two fields"));
        }

        // As in a write, a float widens a field of whole numbers.
        let kind = match [from, into].map(|name| stored_kind(target.fields[name])) {
            [Kind::Float, into] if into.is_number() => Kind::Float,
            [_, into] => into,
        };
        Ok(Action::ConvertFields { from: vec![from.to_owned()], into: into.to_owned(), kind })
    }

    /// Fails unless `name` is a field that can be dropped or renamed.
    fn require_field(&self, target: &CorrectionTarget, name: &str) -> Result<(), QueryError> {
        if !target.fields.contains_key(name) {
            if !target.tags.contains(name) {
                return Err(target.unknown_name("field", name));
            }
            return Err(QueryError::new(
                format!(
                    "`{name}` is a tag, and only fields can be dropped or renamed, or change their type"
                ),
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

/// Fails for a name such as `level_string`, which shows the values of another type in `level`.
fn require_plain_name(target: &CorrectionTarget, name: &str) -> Result<(), QueryError> {
    let mut plain_names = TYPE_SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(suffix));
    match plain_names.find(|plain| target.fields.contains_key(*plain)) {
        Some(plain) => Err(QueryError::new(
            format!("`{name}` shows the values of another type in `{plain}`"),
            format!("change the type of `{plain}`, which converts both"),
        )),
        None => Ok(()),
    }
}

fn stored_kind(field_type: FieldType) -> Kind {
    match field_type {
        FieldType::Float => Kind::Float,
        FieldType::Integer => Kind::Integer,
        FieldType::Unsigned => Kind::Unsigned,
        FieldType::String => Kind::Text,
        FieldType::Boolean => Kind::Boolean,
    }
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
