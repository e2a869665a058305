//! Keeps the hidden columns that a statement names out of its `*`.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ExcludeSelectItem, Ident, ObjectName, Select, SelectItem, SelectItemQualifiedWildcardKind,
    Statement, TableFactor, VisitMut, VisitorMut, WildcardAdditionalOptions,
};

use super::{Tables, alike, relations};

pub(super) fn exclude(statement: &mut Statement, tables: &Tables<'_>, hidden: &HashSet<String>) {
    if !hidden.is_empty() {
        let _ = statement.visit(&mut Wildcards { tables, hidden });
    }
}

struct Wildcards<'a> {
    tables: &'a Tables<'a>,
    hidden: &'a HashSet<String>,
}

impl VisitorMut for Wildcards<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let relations = relations(&select.from).into_iter();
        let relations: Vec<_> = relations.map(|it| (name(it), self.hidden_of(it))).collect();
        let with_hidden = || relations.iter().filter(|(_, hidden)| !hidden.is_empty());
        let mut items = Vec::new();
        for mut item in std::mem::take(&mut select.projection) {
            match &mut item {
                // EXCLUDE cannot name a column that two tables have.
                SelectItem::Wildcard(options)
                    if with_hidden().count() > 1 && relations.iter().all(|it| it.0.is_some()) =>
                {
                    items.extend(relations.iter().map(|(name, hidden)| {
                        let (name, mut options) = (Vec::from_iter(name.clone()), options.clone());
                        add(&mut options, hidden);
                        let name = SelectItemQualifiedWildcardKind::ObjectName(name.into());
                        SelectItem::QualifiedWildcard(name, options)
                    }));
                    continue;
                }
                SelectItem::Wildcard(options) => with_hidden().for_each(|it| add(options, &it.1)),
                SelectItem::QualifiedWildcard(
                    SelectItemQualifiedWildcardKind::ObjectName(table),
                    options,
                ) => {
                    let table = table.0.last().and_then(|part| part.as_ident());
                    let is_meant = |name: &Option<Ident>| {
                        name.as_ref().zip(table).is_some_and(|(a, b)| alike(&a.value, &b.value))
                    };
                    with_hidden().filter(|it| is_meant(&it.0)).for_each(|it| add(options, &it.1));
                }
                _ => {}
            }
            items.push(item);
        }
        select.projection = items;
        ControlFlow::Continue(())
    }
}

impl Wildcards<'_> {
    fn hidden_of(&self, relation: &TableFactor) -> Vec<String> {
        let Some(table) = self.tables.of(relation) else { return Vec::new() };
        let own = table.all.fields()[table.visible.fields().len()..].iter().map(|it| it.name());
        own.filter(|name| self.hidden.contains(*name)).cloned().collect()
    }
}

/// What qualifies the columns of a relation.
fn name(relation: &TableFactor) -> Option<Ident> {
    match relation {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(alias.name.clone()),
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

fn add(options: &mut WildcardAdditionalOptions, columns: &[String]) {
    let mut all = match options.opt_exclude.take() {
        Some(ExcludeSelectItem::Single(name)) => vec![name],
        Some(ExcludeSelectItem::Multiple(names)) => names,
        None => Vec::new(),
    };
    for column in columns {
        let name = ObjectName::from(vec![Ident::new(column)]);
        if !all.contains(&name) {
            all.push(name);
        }
    }
    options.opt_exclude = (!all.is_empty()).then_some(ExcludeSelectItem::Multiple(all));
}
