//! Replaces the columns that long select lists name by *bundles*: struct columns that the planner
//! sees in place of many.
//!
//! Two columns can share a bundle if one follows the other wherever the statement has either. One
//! pass counts how often each pair is listed, and a second replaces each *run* of such inseparable
//! neighbours by the name of its bundle.

use std::collections::{BTreeSet, HashMap};
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, Query, Select, SelectItem, Visitor, VisitorMut,
};

use super::bundle::{Bundle, bundle_name};
use super::usage::{ColumnUsage, MIN_MEMBERS, MIN_WIDE_COLUMNS, can_be_member};
use crate::source::TableSource;
use crate::sql::syntax::nodes::folded;
use crate::sql::walk;

/// Puts bundles into the select lists of a query, and returns those of each table.
pub fn bundle_listed(
    query: &mut Query,
    tables: &[Arc<dyn TableSource>],
    usage: &ColumnUsage,
) -> Vec<Vec<Bundle>> {
    let mut counter = NeighbourCounter { usage, counts: HashMap::new() };
    let _ = walk::visit(&*query, &mut counter);
    // A position within a `*` would move with each bundle before it.
    if counter.counts.is_empty() || (usage.has_wildcard && usage.last_position > 0) {
        return vec![Vec::new(); tables.len()];
    }

    let tables: Vec<IndexedTable<'_>> =
        tables.iter().map(|table| IndexedTable::of(&**table)).collect();
    let mut bundler = ListBundler::default();
    for ((one, next), count) in counter.counts {
        let are_inseparable = usage.mentions_of(&one) == count && usage.mentions_of(&next) == count;
        if are_inseparable
            && tables.iter().any(|table| table.columns.contains_key(&one))
            && tables.iter().all(|table| table.allows_pair(&one, &next, usage))
        {
            bundler.successors.insert(one, next);
        }
    }

    let _ = walk::visit_mut(query, &mut bundler);
    tables.iter().map(|table| table.bundles_of(&bundler.runs)).collect()
}

/// A table with the index of each column by its name.
struct IndexedTable<'a> {
    table: &'a dyn TableSource,
    columns: HashMap<String, usize>,
}

impl<'a> IndexedTable<'a> {
    fn of(table: &'a dyn TableSource) -> Self {
        Self { table, columns: table.columns().into_iter().zip(0..).collect() }
    }

    /// A table has to have both columns or neither, so that the planner finds a bundle wherever it
    /// would find its members.
    fn allows_pair(&self, one: &str, next: &str, usage: &ColumnUsage) -> bool {
        match (self.columns.get(one), self.columns.get(next)) {
            (Some(&one), Some(&next)) => {
                // A `*` selects the members in the order of their bundle.
                let keeps_order = !usage.has_wildcard || one + 1 == next;
                keeps_order && self.can_bundle(one) && self.can_bundle(next)
            }
            (None, None) => true,
            _ => false,
        }
    }

    fn can_bundle(&self, column: usize) -> bool {
        can_be_member(self.table.schema().field(column), self.table.role_at(column))
    }

    /// A bundle for each run whose columns this table has.
    fn bundles_of(&self, runs: &BTreeSet<Vec<String>>) -> Vec<Bundle> {
        let bundles = runs.iter().filter_map(|run| {
            let members = run.iter().map(|name| self.columns.get(name).copied());
            let members: Vec<usize> = members.collect::<Option<_>>()?;
            Some(Bundle::of(&self.table.schema(), &members))
        });
        bundles.collect()
    }
}

/// An item of a select list that is a column without an alias.
struct ListedColumn<'a> {
    qualifier: &'a [Ident],
    name: String,
}

impl<'a> ListedColumn<'a> {
    fn of(item: &'a SelectItem) -> Option<Self> {
        let parts = match item {
            SelectItem::UnnamedExpr(Expr::Identifier(name)) => std::slice::from_ref(name),
            SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.as_slice(),
            _ => return None,
        };
        let (name, qualifier) = parts.split_last()?;
        Some(Self { qualifier, name: folded(name) })
    }
}

/// Counts how often one column is listed right before another.
struct NeighbourCounter<'a> {
    usage: &'a ColumnUsage,
    counts: HashMap<(String, String), usize>,
}

impl Visitor for NeighbourCounter<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        // The keys of `DISTINCT ON` may be positions too.
        if select.projection.len() < MIN_WIDE_COLUMNS
            || matches!(select.distinct, Some(Distinct::On(_)))
        {
            return ControlFlow::Continue(());
        }
        for pair in select.projection.windows(2).skip(self.usage.last_position) {
            if let Some((one, next)) = ListedColumn::of(&pair[0]).zip(ListedColumn::of(&pair[1]))
                && one.qualifier == next.qualifier
            {
                *self.counts.entry((one.name, next.name)).or_default() += 1;
            }
        }
        ControlFlow::Continue(())
    }
}

/// Replaces runs of columns by the names of their bundles.
#[derive(Default)]
struct ListBundler {
    /// The column that follows each in its bundle.
    successors: HashMap<String, String>,
    /// The names of the members of each bundle that has been put into a list.
    runs: BTreeSet<Vec<String>>,
}

impl VisitorMut for ListBundler {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let items = std::mem::take(&mut select.projection);
        let runs = items.chunk_by(|one, next| {
            let pair = ListedColumn::of(one).zip(ListedColumn::of(next));
            pair.is_some_and(|(one, next)| self.successors.get(&one.name) == Some(&next.name))
        });
        for run in runs {
            let columns: Vec<ListedColumn<'_>> = run.iter().filter_map(ListedColumn::of).collect();
            if columns.len() < MIN_MEMBERS {
                select.projection.extend_from_slice(run);
                continue;
            }
            let names: Vec<String> = columns.iter().map(|column| column.name.clone()).collect();
            select.projection.push(column_item(columns[0].qualifier, bundle_name(names.iter())));
            self.runs.insert(names);
        }
        ControlFlow::Continue(())
    }
}

fn column_item(qualifier: &[Ident], name: String) -> SelectItem {
    let name = Ident::with_quote('"', name);
    if qualifier.is_empty() {
        return SelectItem::UnnamedExpr(Expr::Identifier(name));
    }
    SelectItem::UnnamedExpr(Expr::CompoundIdentifier([qualifier, &[name]].concat()))
}
