//! `rename: {table: …, tags: {old: new}, fields: {old: new}}`

use tidewire_table::{Column, TIME};
use tidewire_yaml::Problems;

use super::{Action, RuleSource, Step, other, pairs, text};
use crate::quality::QualifiedFields;
use crate::rows::{Rows, RuleRef, SeriesCache, Tags};

type Names = Vec<(String, String)>;

#[derive(Clone, Debug)]
struct Rename {
    table: Option<String>,
    tags: Names,
    fields: Names,
    known: SeriesCache,
}

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let parts = problems.fields(given.node, "`rename`", &["table", "tags", "fields"])?;
    if parts.entries.is_empty() {
        let remedy = "write `{fields: {old: new}}`, and the same with `tags`; or `{table: new}`";
        problems.add(&given.node.span, "`rename` names nothing", remedy);
    }
    let mut names = |name: &str| -> Names {
        let Some(node) = parts.get(name) else { return Vec::new() };
        let mut names = Vec::new();
        for (old, node) in pairs(node, &format!("`{name}`"), problems) {
            let Some(new) = text(&node, "a name", problems) else { continue };
            if new.is_empty() || new == TIME {
                let what = format!("`{new}` is not a valid tag or field name");
                problems.add(&node.span, what, "give it another name");
            }
            names.push((old, new));
        }
        names
    };
    let (tags, fields) = (names("tags"), names("fields"));
    let table = parts.get("table").and_then(|node| text(node, "`table`", problems));
    other(Rename { table, tags, fields, known: SeriesCache::new() })
}

impl Step for Rename {
    fn apply(&mut self, at: RuleRef, rows: &mut Rows) -> usize {
        let mut changed = if self.table.is_some() { rows.len() } else { 0 };
        if !self.tags.is_empty() {
            let names = &self.tags;
            changed = changed.max(rows.retag(at, &mut self.known, |tags| rename(tags, names)));
        }
        let companions = QualifiedFields::of(rows).renamed(&self.fields);
        for (old, new) in self.fields.iter().chain(&companions).filter(|(old, new)| old != new) {
            let is_old = |(column, _): &(Column, _)| *column.name == **old;
            while let Some(index) = rows.columns.iter().position(is_old) {
                let (column, cells) = rows.columns[index].clone();
                let is_new = |(column, _): &&(Column, _)| *column.name == **new;
                let there: Vec<_> =
                    rows.columns.iter().filter(is_new).map(|(_, cells)| cells.clone()).collect();
                let has = |row: &usize| cells.has(*row);
                for row in (0..rows.len()).filter(has) {
                    if there.iter().any(|there| there.has(row)) {
                        rows.fail(at, row, None, format!("it has both `{old}` and `{new}`"));
                    }
                }
                changed = changed.max((0..rows.len()).filter(has).count());
                rows.replace(index, Column { name: new.as_str().into(), ..column }, cells);
            }
        }
        changed
    }

    fn fresh_copy(&self) -> Box<dyn Step> {
        Box::new(self.clone())
    }

    fn renamed(&self) -> Option<&str> {
        self.table.as_deref()
    }

    fn earlier_names(&self, field: &str) -> Vec<String> {
        self.fields.iter().filter(|(_, new)| new == field).map(|(old, _)| old.clone()).collect()
    }
}

fn rename(tags: &mut Tags, names: &Names) -> Result<(), String> {
    for (old, new) in names {
        let Some(index) = tags.iter().position(|(name, _)| name == old) else { continue };
        if tags.iter().any(|(name, _)| name == new) {
            return Err(format!("it has both tags `{old}` and `{new}`"));
        }
        tags[index].0.clone_from(new);
    }
    Ok(())
}
