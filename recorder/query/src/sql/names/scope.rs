//! What the names in a statement can refer to: the stored tables that it reads, and the aliases
//! that it declares.
//!
//! Both are collected for the statement as a whole, without regard to which subquery sees them.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::{FieldRef, SchemaRef};
use datafusion::sql::sqlparser::ast::{
    ObjectName, Query, Select, SelectItem, TableFactor, TableWithJoins, VisitorMut,
};

use super::path::{PathStep, alike, idents, joined};
use super::schemas;

/// The columns of a table.
pub(crate) struct TableColumns {
    pub visible: SchemaRef,
    /// The visible ones, then the hidden ones.
    pub all: SchemaRef,
}

impl TableColumns {
    /// The columns that a statement can name, but that `*` does not select.
    pub(super) fn hidden(&self) -> &[FieldRef] {
        &self.all.fields()[self.visible.fields().len()..]
    }
}

pub(super) struct UsedTable {
    pub name: String,
    pub columns: TableColumns,
}

/// The tables that a statement reads.
pub(super) struct UsedTables<'a> {
    pub stored: Vec<UsedTable>,
    pub declared: &'a DeclaredNames,
}

impl UsedTables<'_> {
    /// The columns of a relation in `FROM`, if it is a table.
    pub fn of(&self, relation: &TableFactor) -> Option<&TableColumns> {
        let TableFactor::Table { name, args: None, .. } = relation else { return None };
        match &idents(name)[..] {
            [table] if !self.declared.is_common_table(name) => self.named(&table.value),
            [schema, table] if schemas::is_schema(&schema.value) => self.named(&table.value),
            _ => None,
        }
    }

    pub fn named(&self, name: &str) -> Option<&TableColumns> {
        self.stored.iter().find(|table| table.name == name).map(|table| &table.columns)
    }

    /// Whether a `SELECT` reads tables, and no subquery.
    pub fn reads_only_tables(&self, select: &Select) -> bool {
        !select.from.is_empty()
            && relations(&select.from).iter().all(|relation| self.of(relation).is_some())
    }
}

/// The relations of a `FROM`, also those in brackets.
pub(super) fn relations(from: &[TableWithJoins]) -> Vec<&TableFactor> {
    let outermost = from.iter().flat_map(|table| {
        std::iter::once(&table.relation).chain(table.joins.iter().map(|join| &join.relation))
    });
    let flattened = outermost.flat_map(|relation| match relation {
        TableFactor::NestedJoin { table_with_joins, alias: None } => {
            relations(std::slice::from_ref(table_with_joins))
        }
        other => vec![other],
    });
    flattened.collect()
}

/// The names that the statement itself gives: aliases and common table expressions. Visiting the
/// statement collects them.
#[derive(Default)]
pub(super) struct DeclaredNames {
    /// The aliases of tables and subqueries.
    aliases: HashSet<String>,
    pub common_tables: HashSet<String>,
    /// What each alias of a table stands for, as it was written. The keys are in lower case.
    pub aliased: HashMap<String, String>,
    /// The aliases of columns, in lower case.
    pub column_aliases: HashSet<String>,
}

impl DeclaredNames {
    pub fn is_common_table(&self, name: &ObjectName) -> bool {
        let [part] = name.0.as_slice() else {
            return false;
        };
        part.as_ident().is_some_and(|ident| contains(&self.common_tables, &PathStep::ident(ident)))
    }

    /// Whether a name is the alias of a relation, or that of a common table expression.
    pub fn has_relation(&self, name: &PathStep) -> bool {
        contains(&self.aliases, name) || contains(&self.common_tables, name)
    }
}

/// Whether a name given in the statement is meant, with SQL's folding of case.
fn contains(names: &HashSet<String>, step: &PathStep) -> bool {
    if step.quoted {
        names.contains(&step.text)
    } else {
        names.iter().any(|name| alike(name, &step.text))
    }
}

impl VisitorMut for DeclaredNames {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
            self.common_tables.insert(cte.alias.name.value.clone());
            self.column_aliases
                .extend(cte.alias.columns.iter().map(|column| column.name.value.to_lowercase()));
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { alias, .. } = item {
                self.column_aliases.insert(alias.value.to_lowercase());
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::TableFunction { alias: Some(alias), .. }
        | TableFactor::NestedJoin { alias: Some(alias), .. } = factor
        {
            self.aliases.insert(alias.name.value.clone());
        }
        if let TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::UNNEST { alias: Some(alias), .. } = factor
        {
            self.column_aliases
                .extend(alias.columns.iter().map(|column| column.name.value.to_lowercase()));
        }
        if let TableFactor::Table { name, alias: Some(alias), .. } = factor {
            self.aliased.insert(alias.name.value.to_lowercase(), joined(&idents(name)));
        }
        ControlFlow::Continue(())
    }
}
