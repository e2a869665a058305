//! Shortens the table before a column, its *qualifier*, to one quoted identifier.
//!
//! `recording.topics.pump.flow` becomes `"pump".flow`, and `telegraf.cpu.*` becomes
//! `"telegraf.cpu".*`. Both tables and columns may have dots in their names, so each way to split a
//! path is tried.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, Select, SelectItem, SelectItemQualifiedWildcardKind, Statement,
    VisitorMut,
};

use super::path::{PathStep, idents, joined, names_before_subscript, quoted};
use super::scope::{TableColumns, UsedTables};
use super::tables::find_table;
use crate::sql::walk;

/// Each length of a qualifier costs a look-up. Catalog, schema, database and retention policy leave
/// four parts for the table.
const MAX_QUALIFIER_PARTS: usize = 8;

/// `used` has the names of `tables`.
pub(super) fn shorten(statement: &mut Statement, tables: &UsedTables<'_>, used: &[String]) {
    let _ = walk::visit_mut(statement, &mut QualifierShortener { tables, used });
}

struct QualifierShortener<'a> {
    tables: &'a UsedTables<'a>,
    used: &'a [String],
}

/// The first parts of a path, which name a table.
struct Qualifier {
    parts: usize,
    table: Ident,
}

impl QualifierShortener<'_> {
    fn table(&self, name: &[Ident]) -> Option<&String> {
        find_table(name, self.used, &mut Vec::new())
    }

    fn is_alias(&self, name: &Ident) -> bool {
        self.tables.declared.has_relation(&PathStep::ident(name))
    }

    /// The longest qualifier of several parts whose table has the rest of the path as a column.
    /// `None` also if the path is a column without it.
    fn long_qualifier(&self, path: &[Ident]) -> Option<Qualifier> {
        let mut lengths = (2..path.len().min(MAX_QUALIFIER_PARTS + 1)).rev();
        let qualifier = lengths.find_map(|parts| {
            let table = self.table(&path[..parts])?;
            let is_meant = has_column(self.tables.named(table)?, &path[parts..]);
            is_meant.then(|| Qualifier { parts, table: quoted(table) })
        })?;
        if self.is_column_as_written(path) { None } else { Some(qualifier) }
    }

    /// Whether a path is a column with dots in its name, alone or after a qualifier of one part.
    fn is_column_as_written(&self, path: &[Ident]) -> bool {
        let is_qualified = self.is_alias(&path[0]) || self.table(&path[..1]).is_some();
        let mut tables = self.tables.stored.iter().map(|table| &table.columns);
        tables
            .any(|table| has_column(table, path) || (is_qualified && has_column(table, &path[1..])))
    }

    fn shorten_wildcard(&self, qualifier: &mut ObjectName) {
        let name = idents(qualifier);
        if matches!(&name[..], [only] if self.is_alias(only)) {
            return;
        }
        if let Some(table) = self.table(&name) {
            *qualifier = ObjectName::from(vec![quoted(table)]);
        }
    }
}

/// Whether a path is a column, or a struct or array that is spread over columns.
fn has_column(table: &TableColumns, path: &[Ident]) -> bool {
    let wanted = joined(path).to_lowercase();
    table.all.fields().iter().any(|field| {
        let name = field.name().to_lowercase();
        let rest = name.strip_prefix(&wanted);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
    })
}

impl VisitorMut for QualifierShortener<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        for item in &mut select.projection {
            if let SelectItem::QualifiedWildcard(kind, _) = item
                && let SelectItemQualifiedWildcardKind::ObjectName(qualifier) = kind
            {
                self.shorten_wildcard(qualifier);
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::CompoundIdentifier(path) => {
                if let Some(Qualifier { parts, table }) = self.long_qualifier(path) {
                    path.drain(1..parts);
                    path[0] = table;
                }
            }
            // The parser gives a path with a subscript this form.
            Expr::CompoundFieldAccess { root, access_chain } => {
                if let Expr::Identifier(first) = &mut **root
                    && let Some(Qualifier { parts, table }) =
                        self.long_qualifier(&names_before_subscript(first, access_chain))
                {
                    access_chain.drain(..parts - 1);
                    *first = table;
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
