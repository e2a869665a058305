//! The rule `rename: {table: new, tags: {old: new}, fields: {old: new}}`.
//!
//! The renames apply one after the other, and later rules see the new names. A row that has both an
//! old and its new name fails.

use tidewire_table::{Column, TIME};
use tidewire_yaml::{Fields, Problems};

use super::yaml::{parse_pairs, parse_text};
use super::{RowStep, RuleAction, RuleRef, RuleSource};
use crate::cells::rows_with_value;
use crate::quality::QualifiedFields;
use crate::rows::{RuleColumn, RuleRows};
use crate::series::{RetagCache, TagError, Tags};

/// Pairs of an old and a new name.
type Renames = Vec<(String, String)>;

#[derive(Clone, Debug)]
struct RenameRule {
    table: Option<String>,
    tags: Renames,
    fields: Renames,
    retagged: RetagCache,
}

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    let keys = problems.fields(source.node, "`rename`", &["table", "tags", "fields"])?;
    if keys.entries.is_empty() {
        let remedy = "write `{fields: {old: new}}`, and the same with `tags`; or `{table: new}`";
        problems.add(&source.node.span, "`rename` names nothing", remedy);
    }

    let rule = RenameRule {
        tags: parse_renames(&keys, "tags", problems),
        fields: parse_renames(&keys, "fields", problems),
        table: keys.get("table").and_then(|node| parse_text(node, "`table`", problems)),
        retagged: RetagCache::default(),
    };
    Some(RuleAction::Rows(Box::new(rule)))
}

fn parse_renames(keys: &Fields, key: &str, problems: &mut Problems) -> Renames {
    let Some(map) = keys.get(key) else { return Renames::new() };
    let mut renames = Renames::new();
    for (old, node) in parse_pairs(map, &format!("`{key}`"), problems) {
        let Some(new) = parse_text(&node, "a name", problems) else { continue };
        if new.is_empty() || new == TIME {
            let message = format!("`{new}` is not a valid tag or field name");
            problems.add(&node.span, message, "give it another name");
        }
        renames.push((old, new));
    }
    renames
}

impl RowStep for RenameRule {
    /// The count of changed rows is that of the rename that affects the most.
    fn apply(&mut self, rule: RuleRef, rows: &mut RuleRows) -> usize {
        // The caller renames the table, going by `new_table_name`.
        let mut changed = if self.table.is_some() { rows.len() } else { 0 };
        if !self.tags.is_empty() {
            let retagged =
                rows.retag(rule, &mut self.retagged, |tags| rename_tags(tags, &self.tags));
            changed = changed.max(retagged);
        }

        // The fields `x_bad` and `x_quality` are renamed with `x`.
        let companions = QualifiedFields::find_in(rows).companion_renames(&self.fields);
        for (old, new) in self.fields.iter().chain(&companions).filter(|(old, new)| old != new) {
            // A field has a column for each of its types.
            while let Some(index) = rows.columns.iter().position(|column| column.name() == old) {
                let renamed = rename_column(rule, rows, index, new);
                changed = changed.max(renamed);
            }
        }
        changed
    }

    fn fresh_copy(&self) -> Box<dyn RowStep> {
        Box::new(self.clone())
    }

    fn new_table_name(&self) -> Option<&str> {
        self.table.as_deref()
    }

    fn earlier_names(&self, field: &str) -> Vec<String> {
        self.fields.iter().filter(|(_, new)| new == field).map(|(old, _)| old.clone()).collect()
    }
}

/// Renames a column, and returns how many rows have a value in it.
fn rename_column(rule: RuleRef, rows: &mut RuleRows, index: usize, new: &str) -> usize {
    let RuleColumn { header, cells } = rows.columns[index].clone();
    let old = &header.name;
    let existing = rows.cells_of(new);
    let mut value_count = 0;
    for row in rows_with_value(&cells) {
        value_count += 1;
        if existing.iter().any(|cells| cells.has(row)) {
            rows.fail(rule, row, None, format!("it has both `{old}` and `{new}`"));
        }
    }

    rows.replace_column(index, Column { name: new.into(), ..header }, cells);
    value_count
}

fn rename_tags(tags: &mut Tags, renames: &Renames) -> Result<(), TagError> {
    for (old, new) in renames.iter().filter(|(old, new)| old != new) {
        let Some(index) = tags.iter().position(|(name, _)| name == old) else { continue };
        if tags.iter().any(|(name, _)| name == new) {
            return Err(TagError::RenameConflict { old: old.clone(), new: new.clone() });
        }
        let (name, _) = &mut tags[index];
        name.clone_from(new);
    }
    Ok(())
}
