//! Makes one identifier of the table before a column: `"pump".flow` of `recording.topics.pump.flow`, and `"telegraf.cpu".*` of
//! `telegraf.cpu.*`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Expr, Ident, ObjectName, Select, SelectItem, SelectItemQualifiedWildcardKind,
    Statement, VisitMut, VisitorMut,
};

use super::path::Step;
use super::tables::find_table;
use super::{TableColumns, Tables, contains, idents, joined};

/// Each length of a qualifier costs a look-up. Catalog, schema, database and retention policy leave four parts for the table.
const MAX_QUALIFIER_PARTS: usize = 8;

/// `used` has the names of `tables`.
pub(super) fn shorten(statement: &mut Statement, tables: &Tables<'_>, used: &[String]) {
    let _ = statement.visit(&mut Qualifiers { tables, used });
}

struct Qualifiers<'a> {
    tables: &'a Tables<'a>,
    used: &'a [String],
}

/// The first parts of a path, which name a table.
struct Qualifier {
    parts: usize,
    table: Ident,
}

impl Qualifiers<'_> {
    fn table(&self, name: &[Ident]) -> Option<&String> {
        find_table(name, self.used, &mut Vec::new())
    }

    fn is_alias(&self, name: &Ident) -> bool {
        let scope = self.tables.scope;
        let name = Step::ident(name);
        contains(&scope.aliases, &name) || contains(&scope.common_tables, &name)
    }

    /// The qualifier of a path, if it has several parts.
    fn long_qualifier(&self, path: &[Ident]) -> Option<Qualifier> {
        let mut lengths = (2..path.len().min(MAX_QUALIFIER_PARTS + 1)).rev();
        let qualifier = lengths.find_map(|parts| {
            let table = self.table(&path[..parts])?;
            let is_meant = has_column(self.tables.named(table)?, &path[parts..]);
            is_meant.then(|| Qualifier { parts, table: Ident::with_quote('"', table) })
        })?;
        if self.is_column_as_written(path) { None } else { Some(qualifier) }
    }

    /// Whether a path is a column with dots in its name, alone or after a qualifier of one part.
    fn is_column_as_written(&self, path: &[Ident]) -> bool {
        let is_qualified = self.is_alias(&path[0]) || self.table(&path[..1]).is_some();
        self.tables.columns.iter().any(|(_, table)| {
            has_column(table, path) || is_qualified && has_column(table, &path[1..])
        })
    }

    fn shorten_wildcard(&self, qualifier: &mut ObjectName) {
        let name = idents(qualifier);
        if matches!(&name[..], [only] if self.is_alias(only)) {
            return;
        }
        if let Some(table) = self.table(&name) {
            *qualifier = ObjectName::from(vec![Ident::with_quote('"', table)]);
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

impl VisitorMut for Qualifiers<'_> {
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

fn names_before_subscript(first: &Ident, access_chain: &[AccessExpr]) -> Vec<Ident> {
    let rest = access_chain.iter().map_while(|access| match access {
        AccessExpr::Dot(Expr::Identifier(name)) => Some(name),
        _ => None,
    });
    std::iter::once(first).chain(rest).cloned().collect()
}
