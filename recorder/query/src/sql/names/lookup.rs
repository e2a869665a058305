//! Finds what a *path*, such as `v.pose.position.x` or `ranges[0]`, refers to.
//!
//! A table has flat columns with dots and brackets in their names. So a path may be a column, or a
//! whole *member* (a struct or short array) that is spread over several columns. In an outer query
//! it may also be a select item of a subquery, or a part of one. Each may have a table before it.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::{AccessExpr, Expr, Ident, Select, Visit};
use tidewire_qos::names::is_called;

use super::members;
use super::path::{PathStep, alike, path, quoted, written};
use super::scope::{UsedTable, UsedTables};
use crate::source::lists::list_type;
use crate::sql::walk::visit_expressions;

/// Longer paths are not searched for a member that a subquery has selected.
const MAX_PATH_STEPS: usize = 32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnKind {
    Plain,
    /// JSON text that can be a list.
    List,
    /// A column that a table has only if the statement names it.
    Hidden,
}

/// Where in the statement a path stands.
#[derive(Clone, Copy, Default)]
pub(super) struct PathContext {
    /// The `SELECT` reads no subquery.
    pub reads_only_tables: bool,
    /// Aliases of columns are in scope, and hide members of the same name.
    pub sees_aliases: bool,
    /// The path can refer to the items of each `SELECT` with a lower number.
    pub select_number: usize,
}

pub(super) struct ResolvedPath<'a> {
    pub qualifier: Option<Ident>,
    pub target: PathTarget<'a>,
}

pub(super) enum PathTarget<'a> {
    Column(String),
    /// A struct or array that is spread over columns of `table`.
    Member {
        name: &'a str,
        table: &'a Schema,
    },
    /// A part of a whole member that a subquery has selected as `column`.
    Part {
        column: String,
        access_chain: Vec<AccessExpr>,
    },
}

pub(super) struct PathLookup<'a> {
    tables: &'a UsedTables<'a>,
    /// The columns of all tables that the statement reads.
    columns: HashMap<&'a str, ColumnKind>,
    /// The exact names of their members, by the same names in lower case.
    members: HashMap<String, &'a str>,
    /// The select items that are named as they were written, so that outer queries find them by the
    /// same path. Each has the number of the first `SELECT` that has it.
    named_items: HashMap<String, usize>,
    /// The number of each `SELECT`. The addresses are only compared.
    select_numbers: HashMap<*const Select, usize>,
}

impl<'a> PathLookup<'a> {
    pub fn new(tables: &'a UsedTables<'a>) -> Self {
        let mut columns = HashMap::new();
        let mut members = HashMap::new();
        for table in &tables.stored {
            for field in table.columns.hidden() {
                columns.entry(field.name().as_str()).or_insert(ColumnKind::Hidden);
            }
            for field in table.columns.visible.fields() {
                let name = field.name().as_str();
                let kind = columns.entry(name).or_insert(ColumnKind::Plain);
                if list_type(field).is_some() {
                    *kind = ColumnKind::List;
                }
                // The column `a.b[0]` belongs to the members `a` and `a.b`.
                let enclosing = name.match_indices(['.', '[']).map(|(end, _)| &name[..end]);
                members.extend(enclosing.map(|member| (member.to_lowercase(), member)));
            }
        }
        Self {
            tables,
            columns,
            members,
            named_items: HashMap::new(),
            select_numbers: HashMap::new(),
        }
    }

    /// Gives a `SELECT` the next number. Its subqueries must have been added before it.
    pub fn add_select(&mut self, select: &Select) {
        let number = self.select_numbers.len();
        self.select_numbers.insert(select, number);
    }

    pub fn add_named_item(&mut self, name: String, select_number: usize) {
        self.named_items.entry(name).or_insert(select_number);
    }

    pub fn context_of(&self, select: &Select) -> PathContext {
        let reads_only_tables = self.tables.reads_only_tables(select);
        let number = self.select_numbers.get(&std::ptr::from_ref(select));
        let select_number = number.copied().unwrap_or(usize::MAX);
        PathContext { reads_only_tables, sees_aliases: !reads_only_tables, select_number }
    }

    pub fn kind_of(&self, column: &str) -> Option<ColumnKind> {
        self.columns.get(column).copied()
    }

    /// `None` if the expression is no path, or refers to nothing that is known here.
    pub fn resolve(&self, expr: &Expr, context: PathContext) -> Option<ResolvedPath<'a>> {
        let path = path(expr)?;
        let (first, rest) = path.split_first()?;
        let declared = self.tables.declared;

        // The alias of a relation is always a qualifier.
        if !rest.is_empty() && declared.has_relation(first) {
            let qualifier =
                if first.quoted { quoted(&first.text) } else { Ident::new(&first.text) };
            let table_name = declared.aliased.get(&first.text.to_lowercase());
            let table = table_name.and_then(|name| self.table(name));
            let target = self.target(rest, table, context)?;
            return Some(ResolvedPath { qualifier: Some(qualifier), target });
        }

        // The name of a table may also begin a column, as `pose` does in `pose.position.x`.
        if !rest.is_empty()
            && let Some(table) = self.table(&first.text)
            && let Some(target) = self.target(rest, Some(table), context)
        {
            return Some(ResolvedPath { qualifier: Some(quoted(&table.name)), target });
        }
        Some(ResolvedPath { qualifier: None, target: self.target(&path, None, context)? })
    }

    /// Looks up a path without its qualifier. A member is searched for in `table` first.
    fn target(
        &self,
        path: &[PathStep],
        table: Option<&'a UsedTable>,
        context: PathContext,
    ) -> Option<PathTarget<'a>> {
        let name = written(path);
        let is_exact = path.iter().any(|step| step.quoted);
        let is_item = self.is_item_of_subquery(&name, context);
        if !is_item && let Some(part) = self.part_of_item(path, context) {
            return Some(part);
        }
        if let Some(column) = self.column(&name, is_exact) {
            return Some(PathTarget::Column(column.to_owned()));
        }
        if is_item {
            return Some(PathTarget::Column(name));
        }

        let folded = name.to_lowercase();
        if context.sees_aliases && self.tables.declared.column_aliases.contains(&folded) {
            return None;
        }
        let member = *self.members.get(&folded)?;
        if is_exact && member != name {
            return None;
        }
        let mut candidates = table.into_iter().chain(&self.tables.stored);
        let table = candidates.find(|table| members::has(&table.columns.visible, member))?;
        Some(PathTarget::Member { name: member, table: &table.columns.visible })
    }

    fn is_item_of_subquery(&self, name: &str, context: PathContext) -> bool {
        !context.reads_only_tables
            && self.named_items.get(name).is_some_and(|number| *number < context.select_number)
    }

    /// Splits a path after its longest beginning that a subquery has selected.
    fn part_of_item(&self, path: &[PathStep], context: PathContext) -> Option<PathTarget<'a>> {
        for end in (1..path.len().min(MAX_PATH_STEPS)).rev() {
            let column = written(&path[..end]);
            if self.is_item_of_subquery(&column, context) {
                let access_chain = path[end..].iter().map(PathStep::access).collect();
                return Some(PathTarget::Part { column, access_chain });
            }
        }
        None
    }

    /// The table of exactly this name, or else of this name in ROS 2, or else in another case.
    fn table(&self, name: &str) -> Option<&'a UsedTable> {
        let tables = &self.tables.stored;
        let exact = tables.iter().find(|table| table.name == name);
        exact
            .or_else(|| tables.iter().find(|table| is_called(&table.name, name)))
            .or_else(|| tables.iter().find(|table| alike(&table.name, name)))
    }

    /// The column of this name, or else the only one that differs in case alone.
    fn column(&self, name: &str, is_exact: bool) -> Option<&'a str> {
        if let Some((column, _)) = self.columns.get_key_value(name) {
            return Some(column);
        }
        if is_exact {
            return None;
        }
        let mut similar = self.columns.keys().filter(|column| alike(column, name));
        let column = similar.next()?;
        let is_ambiguous = similar.next().is_some();
        if is_ambiguous { None } else { Some(column) }
    }
}

/// The addresses of all expressions in a node. A visitor is not told where an expression stands, so
/// it recognises them by these. They are never dereferenced.
pub(super) fn addresses(node: &impl Visit) -> Vec<*const Expr> {
    let mut addresses = Vec::new();
    let _: ControlFlow<()> = visit_expressions(node, |expr| {
        addresses.push(std::ptr::from_ref(expr));
        ControlFlow::Continue(())
    });
    addresses
}
