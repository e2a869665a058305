//! Checks that a statement is well formed and only reads. This needs no recording, so a configured
//! statement can be checked before its tables exist.

use datafusion::execution::context::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, SelectFlavor, SelectItem, SetExpr, Statement as SqlStatement,
};

use crate::error::{QueryError, verb};
use crate::sql::limits;

/// Checks the syntax of one SQL SELECT, but not whether its tables and columns exist. Returns the
/// result's column names, if the statement determines them all.
///
/// ```
/// let columns = tidewire_query::check_sql("SELECT point, max(celsius) AS top FROM temperature")?;
/// assert_eq!(columns, Some(vec!["point".into(), "top".into()]));
/// assert_eq!(tidewire_query::check_sql("SELECT * FROM temperature")?, None);
/// let error = tidewire_query::check_sql("SELECT max(celsius FROM temperature").unwrap_err();
/// assert!(error.to_string().starts_with("SQL syntax error at line 1, column 20"), "{error}");
/// # Ok::<(), tidewire_query::QueryError>(())
/// ```
pub fn check_sql(sql: &str) -> Result<Option<Vec<String>>, QueryError> {
    on_parser_stack(|| select_columns(sql))?
}

/// Runs `work` on a thread with a large stack and waits for it, because the SQL parser recurses
/// deeper than the caller's stack may allow.
pub(super) fn on_parser_stack<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, QueryError> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(limits::STACK_BYTES);
        let thread = thread.spawn_scoped(scope, work).map_err(QueryError::Runtime)?;
        thread.join().map_err(|_| QueryError::task_died())
    })
}

fn select_columns(sql: &str) -> Result<Option<Vec<String>>, QueryError> {
    let statement = limits::parse(&SessionContext::new().state(), sql)
        .map_err(|error| QueryError::from_datafusion(error, sql, &[], 0))?;
    match &statement {
        Statement::Statement(ast) if let SqlStatement::Query(query) = &**ast => {
            Ok(column_names(&query.body))
        }
        _ => Err(QueryError::Plan(format!("SELECT gives rows, {} does not", verb(sql)))),
    }
}

/// The names of a query's columns, if its text determines all of them.
fn column_names(body: &SetExpr) -> Option<Vec<String>> {
    match body {
        // `FROM table` without SELECT returns all columns.
        SetExpr::Select(select) if select.flavor == SelectFlavor::FromFirstNoSelect => None,
        SetExpr::Select(select) => select.projection.iter().map(column_name).collect(),
        SetExpr::Query(query) => column_names(&query.body),
        SetExpr::SetOperation { left, .. } => column_names(left),
        _ => None,
    }
}

fn column_name(item: &SelectItem) -> Option<String> {
    let name: &Ident = match item {
        SelectItem::ExprWithAlias { alias, .. } => alias,
        SelectItem::UnnamedExpr(Expr::Identifier(column)) => column,
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.last()?,
        SelectItem::UnnamedExpr(call @ Expr::Function(_)) => return Some(call.to_string()),
        _ => return None,
    };
    // The case of an unquoted name depends on the table.
    let is_case_known = name.quote_style.is_some() || !name.value.contains(char::is_uppercase);
    is_case_known.then(|| name.value.clone())
}

/// Checks the syntax of one InfluxQL statement, and that it only reads.
pub fn check_influxql(text: &str) -> Result<(), QueryError> {
    let statements = tidewire_influxql::parse(text).map_err(QueryError::InfluxQl)?;
    match &statements[..] {
        [statement] if statement.is_change() => Err(QueryError::ReadOnly(verb(text))),
        [_] => Ok(()),
        _ => Err(QueryError::Plan(format!(
            "these are {} statements, one is needed",
            statements.len()
        ))),
    }
}
