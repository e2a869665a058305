//! Lets a reader declare the types of its columns, and checks them against the sink's current
//! table.
//!
//! A column that the recording already has keeps its type, and its role as a tag or a field. A
//! different type gives a note, and a different role an error.

use tidewire_store::{DecimalType, Kind, LogicalType};
use tidewire_table::SeriesRefusal;

use super::{FileColumn, RowSink};
use crate::rows::RowsError;
use crate::rows::typed::DeclaredType;

impl RowSink<'_> {
    /// Rejects tags that would exceed the table's limit.
    pub fn check_tags(&mut self, columns: &[FileColumn]) -> Result<(), RowsError> {
        let tags = columns.iter().filter(|column| column.is_tag).map(|column| &*column.name);
        let has_room = self.batch.rows(&self.table).table().takes(tags);
        if has_room { Ok(()) } else { Err(self.file_error(SeriesRefusal::TooManyTags)) }
    }

    /// Fixes the type of a column in advance, since its first value may be of another one.
    pub fn declare_kind(&mut self, column: &FileColumn, kind: Kind) {
        if !self.is_decimal(&column.name) {
            self.batch.rows(&self.table).column(&column.name, kind);
        }
    }

    /// Declares a field of the current table as an exact decimal. Its cells may then be numbers or
    /// their text. The scale grows with the values.
    pub fn declare_decimal(&mut self, column: &FileColumn, ty: DecimalType) {
        let is_new = self.declared_decimals.insert(column.name.clone(), ty).is_none();
        self.batch_columns.clear();
        if is_new && self.is_stored_field(&column.name) && !self.is_stored_decimal(&column.name) {
            let title = self.title(&self.table);
            self.notes.push(format!(
                "`{}` is not a decimal in table `{title}`, so queries do not show it as one. {}",
                column.name,
                self.reimport_hint(&title)
            ));
        }
    }

    /// Declares a field of the current table as a timestamp or a list. Returns `false` if it has
    /// another type in the recording: a field keeps its type, so its values must then be given as
    /// they always were.
    pub fn declare_type(&mut self, column: &FileColumn, ty: DeclaredType) -> bool {
        let fits = self.stored_type(&column.name).is_some_and(|stored| ty.fits(&stored));
        if self.is_stored_field(&column.name) && !fits {
            let title = self.title(&self.table);
            self.notes.push(format!(
                "`{}` is not a {} in table `{title}`, so it is imported as text. {}",
                column.name,
                ty.name(),
                self.reimport_hint(&title)
            ));
            return false;
        }
        self.typed.declare(&column.name, ty);
        self.batch_columns.clear();
        true
    }

    /// Whether a field was declared as a decimal, or is one in the recording.
    pub fn is_decimal(&self, name: &str) -> bool {
        self.declared_decimals.contains_key(name) || self.is_stored_decimal(name)
    }

    fn is_stored_decimal(&self, name: &str) -> bool {
        self.store
            .tables()
            .table(&self.table)
            .is_some_and(|table| table.schema.read().decimal(name).is_some())
    }

    /// The logical type of a field in the current table of the recording.
    pub fn stored_type(&self, name: &str) -> Option<LogicalType> {
        self.store.tables().table(&self.table)?.schema.read().logical_type(name)
    }

    /// Whether the current table of the recording has a field of this name.
    pub fn is_stored_field(&self, name: &str) -> bool {
        self.store
            .tables()
            .table(&self.table)
            .is_some_and(|table| table.schema.read().kind(name).is_some())
    }

    /// Rejects a column that is a tag in the file and a field in the recording, or vice versa: the
    /// table would then have two columns of that name.
    pub(super) fn check_roles(&self, columns: &[FileColumn]) -> Result<(), RowsError> {
        let tables = self.store.tables();
        let view = tables.view_past_damage(&self.table, &(i64::MIN..=i64::MAX), &mut |_| {})?;
        let Some(view) = view.filter(|view| !view.is_empty()) else { return Ok(()) };

        let has_tag = |name: &str| view.all_series().tag(name).is_some();
        let has_field = |name: &str| view.fields().iter().any(|field| *field.name == *name);
        let conflict = columns.iter().find(|FileColumn { name, is_tag }| {
            if *is_tag {
                has_field(name) && !has_tag(name)
            } else {
                has_tag(name) && !has_field(name)
            }
        });
        let Some(FileColumn { name, is_tag }) = conflict else { return Ok(()) };

        let (role, stored_role) = if *is_tag { ("a tag", "none") } else { ("no tag", "one") };
        let remedy =
            if *is_tag { "leave out that `--tag`" } else { &format!("add `--tag {name}`") };
        let title = tables.catalog().title(&self.table);
        Err(self.file_error(format!(
            "`{name}` would be {role}, and in table `{title}` of the recording it is \
             {stored_role}: {remedy}, or use `--table` for another table. {}",
            self.reimport_hint(&title)
        )))
    }
}
