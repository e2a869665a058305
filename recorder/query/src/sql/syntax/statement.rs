//! Refuses the options of `SHOW`, `DESCRIBE` and `EXPLAIN` that would be ignored.
//!
//! The patterns name every field of these statements, so that a new one fails to compile.

use datafusion::sql::parser::{ExplainStatement, Statement};
use datafusion::sql::sqlparser::ast::{
    ShowStatementFilter, ShowStatementOptions, Statement as SqlStatement,
};

use super::refusal::{Checked, LEAVE_OUT, refuse, refuse_if};

/// Checks the statement's own options. The engine refuses the kinds of statement that are not named
/// here, since they write.
pub(crate) fn check(statement: &mut Statement) -> Checked {
    match statement {
        Statement::Statement(statement) => check_options(statement),
        Statement::Explain(ExplainStatement { analyze: _, verbose: _, format: _, statement }) => {
            check(statement)
        }
        Statement::CreateExternalTable(_) | Statement::CopyTo(_) | Statement::Reset(_) => Ok(()),
    }
}

fn check_options(statement: &mut SqlStatement) -> Checked {
    check_show(statement)?;
    check_describe(statement)
}

fn check_show(statement: &mut SqlStatement) -> Checked {
    // All that is known of a table is always shown, as FULL and EXTENDED ask.
    if let SqlStatement::ShowTables {
        terse,
        history,
        extended: _,
        full: _,
        external,
        show_options,
    } = statement
    {
        refuse_if(*terse, "SHOW TERSE TABLES", "write SHOW TABLES")?;
        refuse_if(*history, "SHOW TABLES HISTORY", "write SHOW TABLES")?;
        refuse_if(*external, "SHOW EXTERNAL TABLES", "write SHOW TABLES")?;
        let remedy = "select from information_schema.tables, with WHERE and LIMIT";
        refuse_if(show_options.show_in.is_some(), "SHOW TABLES with FROM or IN", remedy)?;
        return refuse_selection(show_options, "SHOW TABLES", remedy);
    }
    if let SqlStatement::ShowDatabases { terse, history, show_options } = statement {
        let has_option = *terse || *history || show_options.show_in.is_some();
        refuse_if(has_option, "an option of SHOW DATABASES", LEAVE_OUT)?;
        return refuse_selection(show_options, "SHOW DATABASES", LEAVE_OUT);
    }
    if let SqlStatement::ShowColumns { extended: _, full: _, show_options } = statement {
        let remedy = "select from information_schema.columns, with WHERE and LIMIT";
        return refuse_selection(show_options, "SHOW COLUMNS", remedy);
    }
    if let SqlStatement::ShowFunctions { filter: Some(filter) } = statement {
        return check_function_filter(filter);
    }
    Ok(())
}

fn check_describe(statement: &SqlStatement) -> Checked {
    if let SqlStatement::ExplainTable {
        describe_alias: _,
        hive_format: Some(format),
        has_table_keyword: _,
        table_name: _,
    } = statement
    {
        return refuse(format_args!("DESCRIBE {format}"), "write DESCRIBE and the table's name");
    }
    // DataFusion parses EXPLAIN itself, so this is `DESCRIBE SELECT …`.
    if let SqlStatement::Explain {
        describe_alias: _,
        analyze,
        verbose,
        query_plan,
        estimate,
        statement: _,
        format,
        options,
    } = statement
    {
        let remedy = "EXPLAIN takes it";
        refuse_if(*analyze, "DESCRIBE ANALYZE", remedy)?;
        refuse_if(*verbose, "DESCRIBE VERBOSE", remedy)?;
        refuse_if(format.is_some(), "DESCRIBE FORMAT", remedy)?;
        refuse_if(*query_plan, "DESCRIBE QUERY PLAN", "write EXPLAIN")?;
        refuse_if(*estimate, "DESCRIBE ESTIMATE", "write EXPLAIN")?;
        refuse_if(options.is_some(), "a list of options after DESCRIBE", LEAVE_OUT)?;
    }
    Ok(())
}

/// Refuses the clauses that would select among the rows of a `SHOW`.
fn refuse_selection(options: &ShowStatementOptions, verb: &str, remedy: &str) -> Checked {
    let ShowStatementOptions { show_in: _, starts_with, limit, limit_from, filter_position } =
        options;
    let clauses = [
        (filter_position.is_some(), "LIKE or WHERE"),
        (starts_with.is_some(), "STARTS WITH"),
        (limit.is_some(), "LIMIT"),
        (limit_from.is_some(), "FROM"),
    ];
    match clauses.iter().find(|(is_present, _)| *is_present) {
        Some((_, clause)) => refuse(format_args!("{verb} with {clause}"), remedy),
        None => Ok(()),
    }
}

fn check_function_filter(filter: &mut ShowStatementFilter) -> Checked {
    match filter {
        // The planner pastes the pattern into the text of another statement, so its quotes must be
        // escaped.
        ShowStatementFilter::Like(pattern) => {
            *pattern = pattern.replace('\'', "''");
            Ok(())
        }
        ShowStatementFilter::ILike(_)
        | ShowStatementFilter::Where(_)
        | ShowStatementFilter::NoKeyword(_) => refuse(
            "SHOW FUNCTIONS with a filter other than LIKE",
            "write SHOW FUNCTIONS LIKE 'date%'",
        ),
    }
}
