//! Finds the stored table that a name in a statement means. The name may be qualified, be a topic's
//! name in ROS 2, or differ in case.

use datafusion::sql::sqlparser::ast::Ident;
use tidewire_qos::names::is_called;

use super::path::{alike, joined};
use super::schemas::{information_view, without_schema};

/// The table that a name means, with or without catalog and schema.
///
/// The whole name is tried first, since a database may be called as the schema is. No table hides a
/// view of `information_schema`, on which all listings depend: such a table needs quotes around its
/// whole name.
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
    // Quotes ask for the exact name, so the user is told that another one was taken.
    if name.iter().any(|part| part.quote_style.is_some()) {
        notes.push(format!("\"{written}\" is recorded as \"{table}\""));
    }
    Some(table)
}
