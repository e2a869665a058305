//! Chooses the columns of wide tables that the planner sees as *bundles*, one struct for many.
//!
//! Two kinds of column qualify: those of a `*` that the statement never names, and those that it
//! names only in long select lists.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast;

use super::aliases::Aliases;
use super::bundle::Bundle;
use super::select_lists::bundle_listed;
use super::usage::{ColumnUsage, MIN_MEMBERS, MIN_WIDE_COLUMNS, can_be_member};
use crate::source::TableSource;
use crate::sql::names;

/// The bundles of a statement, by the name of their table.
#[derive(Default)]
pub(crate) struct Bundles(HashMap<String, Vec<Bundle>>);

impl Bundles {
    pub fn of(&self, table: &dyn TableSource) -> Vec<Bundle> {
        self.0.get(table.name()).cloned().unwrap_or_default()
    }
}

/// Returns the bundles, the statement to plan with them, and the aliases that it lacks. `None` if
/// there are no bundles. The statement's names must be resolved.
pub(crate) fn choose_bundles(
    statement: &Statement,
    tables: &[Arc<dyn TableSource>],
) -> Option<(Bundles, Statement, Aliases)> {
    if !tables.iter().any(|table| is_wide(&**table)) {
        return None;
    }
    let mut statement = statement.clone();
    let ast::Statement::Query(query) = names::syntax_tree(&mut statement)? else { return None };
    let with_aliases = ColumnUsage::of(query)?;
    let aliases = Aliases::take(query, &with_aliases);
    // Removing the aliases has changed how often each name is mentioned.
    let usage = ColumnUsage::of(query)?;

    let mut by_table = HashMap::new();
    for (table, mut bundles) in tables.iter().zip(bundle_listed(query, tables, &usage)) {
        if usage.has_wildcard && is_wide(&**table) {
            bundles.extend(bundle_unnamed(&**table, &usage));
        }
        if !bundles.is_empty() {
            by_table.insert(table.name().to_owned(), bundles);
        }
    }
    (!by_table.is_empty()).then_some((Bundles(by_table), statement, aliases))
}

fn is_wide(table: &dyn TableSource) -> bool {
    table.schema().fields().len() >= MIN_WIDE_COLUMNS
}

/// Bundles the runs of columns that only a `*` can select.
fn bundle_unnamed(table: &dyn TableSource, usage: &ColumnUsage) -> Vec<Bundle> {
    let schema = table.schema();
    let unnamed = (0..schema.fields().len()).filter(|index| {
        let field = schema.field(*index);
        can_be_member(field, table.role_at(*index)) && usage.mentions_of(field.name()) == 0
    });
    // `ORDER BY 3` counts columns, so that many stay single before the first bundle.
    let members: Vec<usize> = unnamed.skip(usage.last_position).collect();
    let runs = members.chunk_by(|one, next| one + 1 == *next);
    runs.filter(|run| run.len() >= MIN_MEMBERS).map(|run| Bundle::of(&schema, run)).collect()
}
