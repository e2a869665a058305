//! Finds the table that a name means.

use datafusion::sql::sqlparser::ast::Ident;
use tidewire_qos::names::is_called;

use super::schemas::{information_view, without_schema};
use super::{alike, joined};

/// The table that a name means, with or without catalog and schema.
///
/// The whole name is tried first, since a database may be called as the schema is. No table hides a view of `information_schema`,
/// on which all listings depend: such a table needs quotes around its whole name.
pub(super) fn find_table<'a>(
    name: &[Ident],
    tables: &'a [String],
    notes: &mut Vec<String>,
) -> Option<&'a String> {
    if information_view(name).is_some() {
        return None;
    }
    find_unqualified(name, tables, notes)
        .or_else(|| find_unqualified(without_schema(name)?, tables, notes))
}

/// The table that is called so, here or in ROS 2, or else the only one that differs in case alone.
fn find_unqualified<'a>(
    name: &[Ident],
    tables: &'a [String],
    notes: &mut Vec<String>,
) -> Option<&'a String> {
    let written = joined(name);
    let exact = tables.iter().find(|table| **table == written);
    if let Some(table) = exact.or_else(|| tables.iter().find(|table| is_called(table, &written))) {
        return Some(table);
    }
    let mut similar = tables.iter().filter(|table| alike(table, &written));
    let table = similar.next()?;
    if similar.next().is_some() {
        return None;
    }
    if name.iter().any(|part| part.quote_style.is_some()) {
        notes.push(format!("\"{written}\" is recorded as \"{table}\""));
    }
    Some(table)
}
