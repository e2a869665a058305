//! Keeps the hidden columns that a statement names out of its `*`.
//!
//! A table gets a hidden column once the statement names it anywhere. To the planner it is then a
//! column like any other, so each `*` over that table gets an `EXCLUDE` for it.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Ident, ObjectName, Select, SelectItem, SelectItemQualifiedWildcardKind,
    Statement, TableFactor, VisitorMut, WildcardAdditionalOptions,
};

use super::path::alike;
use super::scope::{UsedTables, relations};
use crate::sql::walk;

pub(super) fn exclude(
    statement: &mut Statement,
    tables: &UsedTables<'_>,
    hidden: &HashSet<String>,
) {
    if !hidden.is_empty() {
        let _ = walk::visit_mut(statement, &mut HiddenExcluder { tables, hidden });
    }
}

struct HiddenExcluder<'a> {
    tables: &'a UsedTables<'a>,
    hidden: &'a HashSet<String>,
}

/// A relation in `FROM`, with those of its hidden columns that the statement names.
struct WildcardSource {
    qualifier: Option<Ident>,
    hidden: Vec<String>,
}

impl WildcardSource {
    fn is_named(&self, table: &ObjectName) -> bool {
        let Some(qualifier) = &self.qualifier else { return false };
        let table = table.0.last().and_then(|part| part.as_ident());
        table.is_some_and(|table| alike(&qualifier.value, &table.value))
    }

    /// `qualifier.*` without the hidden columns.
    fn wildcard(&self, mut options: WildcardAdditionalOptions) -> SelectItem {
        add_exclusions(&mut options, &self.hidden);
        let table = ObjectName::from(Vec::from_iter(self.qualifier.clone()));
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(table), options)
    }
}

impl VisitorMut for HiddenExcluder<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let mut sources = Vec::new();
        for relation in relations(&select.from) {
            sources.push(WildcardSource {
                qualifier: qualifier_of(relation),
                hidden: self.hidden_of(relation),
            });
        }
        let with_hidden: Vec<_> =
            sources.iter().filter(|source| !source.hidden.is_empty()).collect();
        // EXCLUDE cannot name a column that two tables have, so `*` then becomes `a.*, b.*`.
        let splits_wildcard =
            with_hidden.len() > 1 && sources.iter().all(|source| source.qualifier.is_some());

        let mut items = Vec::new();
        for mut item in std::mem::take(&mut select.projection) {
            match &mut item {
                SelectItem::Wildcard(options) if splits_wildcard => {
                    items.extend(sources.iter().map(|source| source.wildcard(options.clone())));
                    continue;
                }
                SelectItem::Wildcard(options) => {
                    for source in &with_hidden {
                        add_exclusions(options, &source.hidden);
                    }
                }
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(table),
                    options,
                ) => {
                    for source in with_hidden.iter().filter(|source| source.is_named(table)) {
                        add_exclusions(options, &source.hidden);
                    }
                }
                _ => {}
            }
            items.push(item);
        }
        select.projection = items;
        ControlFlow::Continue(())
    }
}

impl HiddenExcluder<'_> {
    fn hidden_of(&self, relation: &TableFactor) -> Vec<String> {
        let Some(table) = self.tables.of(relation) else { return Vec::new() };
        let names = table.hidden().iter().map(|field| field.name());
        names.filter(|name| self.hidden.contains(*name)).cloned().collect()
    }
}

/// What qualifies the columns of a relation.
fn qualifier_of(relation: &TableFactor) -> Option<Ident> {
    match relation {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(alias.name.clone()),
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

fn add_exclusions(options: &mut WildcardAdditionalOptions, columns: &[String]) {
    let mut excluded = match options.opt_exclude.take() {
        Some(ExcludeSelectItem::Single(name)) => vec![name],
        Some(ExcludeSelectItem::Multiple(names)) => names,
        None => Vec::new(),
    };
    for column in columns {
        let name = ObjectName::from(vec![Ident::new(column)]);
        if !excluded.contains(&name) {
            excluded.push(name);
        }
    }
    options.opt_exclude = (!excluded.is_empty()).then_some(ExcludeSelectItem::Multiple(excluded));
}
