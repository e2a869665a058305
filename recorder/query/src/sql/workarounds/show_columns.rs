//! DataFusion makes a query of `SHOW COLUMNS FROM t`, and pastes the table's name into its text. An apostrophe in the name ends the
//! string there.

use datafusion::sql::sqlparser::ast::{
    ObjectNamePart, ShowStatementIn, ShowStatementOptions, Statement,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;

const COLUMNS: &str =
    "table_catalog, table_schema, table_name, column_name, data_type, is_nullable";

/// Replaces `SHOW COLUMNS` by that query if the name has an apostrophe. The name is resolved, and its table exists.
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
