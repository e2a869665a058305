//! Checks without a recording that a statement is well formed and only reads.

use datafusion::execution::context::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, SelectFlavor, SelectItem, SetExpr, Statement as SqlStatement,
};

use crate::error::{QueryError, verb};
use crate::sql::limits;

/// Checks the syntax of one SQL SELECT, but not whether its tables and columns exist. Returns the result's column names, if the
/// statement determines them all.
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

/// The parser recurses deeper than the caller's stack may allow.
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
            Ok(columns(&query.body))
        }
        _ => Err(QueryError::Plan(format!("SELECT gives rows, {} does not", verb(sql)))),
    }
}

fn columns(body: &SetExpr) -> Option<Vec<String>> {
    let select = match body {
        SetExpr::Select(select) if select.flavor == SelectFlavor::FromFirstNoSelect => return None,
        SetExpr::Select(select) => select,
        SetExpr::Query(query) => return columns(&query.body),
        SetExpr::SetOperation { left, .. } => return columns(left),
        _ => return None,
    };
    // The case of an unquoted name depends on the table.
    let name = |ident: &Ident| {
        let sure = ident.quote_style.is_some() || !ident.value.contains(char::is_uppercase);
        sure.then(|| ident.value.clone())
    };
    let column = |item: &SelectItem| match item {
        SelectItem::ExprWithAlias { alias, .. } => name(alias),
        SelectItem::UnnamedExpr(Expr::Identifier(column)) => name(column),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => name(parts.last()?),
        SelectItem::UnnamedExpr(call @ Expr::Function(_)) => Some(call.to_string()),
        _ => None,
    };
    select.projection.iter().map(column).collect()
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
