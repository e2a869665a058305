//! Makes `SHOW COLUMNS FROM t` work for a table with an apostrophe in its name.
//!
//! DataFusion turns the statement into a query on `information_schema`, and pastes the name into
//! its text, where the apostrophe ends the string. This file writes the same query with the name
//! escaped.

use datafusion::sql::sqlparser::ast::{
    ObjectNamePart, ShowStatementIn, ShowStatementOptions, Statement,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;

const COLUMNS: &str =
    "table_catalog, table_schema, table_name, column_name, data_type, is_nullable";

/// Replaces `SHOW COLUMNS` by that query if the name has an apostrophe. The caller has resolved the
/// name, so its table exists.
pub(crate) fn escape_table(statement: &mut Statement) {
    // DataFusion refuses all other options.
    let Statement::ShowColumns {
        extended,
        full,
        show_options:
            ShowStatementOptions {
                show_in: Some(ShowStatementIn { parent_type: None, parent_name: Some(name), .. }),
                starts_with: None,
                limit: None,
                limit_from: None,
                filter_position: None,
            },
    } = &*statement
    else {
        return;
    };
    let [ObjectNamePart::Identifier(table)] = &name.0[..] else { return };
    if !table.value.contains('\'') {
        return;
    }

    let columns = if *extended || *full { "*" } else { COLUMNS };
    let table = table.value.replace('\'', "''");
    let sql =
        format!("SELECT {columns} FROM information_schema.columns WHERE table_name = '{table}'");
    let parser = Parser::new(&GenericDialect).try_with_sql(&sql);
    if let Ok(query) = parser.and_then(|mut parser| parser.parse_statement()) {
        *statement = query;
    }
}
