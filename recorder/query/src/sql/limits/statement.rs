//! Parses a statement, with limits on its length and on the depth and size of its tree.
//!
//! Each stage is checked before the next one can spend time or stack on it: the text, the tokens,
//! the steps of the parser, and the syntax tree.

use datafusion::common::{not_impl_err, plan_err};
use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use datafusion::sql::parser::{DFParserBuilder, Statement};
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::{TokenWithSpan, Tokenizer};

use super::dialect::BoundedDialect;
use super::nesting::{MAX_NESTING, is_too_deep};
use super::tree_size;
use crate::error::QueryError;
use crate::sql::{names, syntax};

const MAX_STATEMENT_BYTES: usize = 1 << 20;

/// The most `[]` after one type, or `[1]` after one value.
const MAX_SUBSCRIPTS: usize = 32;

/// Parses exactly one statement. It must be called on a thread with
/// [`STACK_BYTES`](super::STACK_BYTES).
pub(crate) fn parse(state: &SessionState, sql: &str) -> Result<Statement, DataFusionError> {
    check_text(sql)?;
    let dialect = BoundedDialect::for_statement(sql);
    let tokens = tokenize(sql, &dialect)?;
    let mut statement = parse_tokens(tokens, &dialect, state)?;
    if let Some(tree) = names::syntax_tree(&mut statement) {
        tree_size::balance_and_check(tree).map_err(|error| refuse(error.to_string()))?;
    }
    Ok(statement)
}

fn refuse(message: String) -> DataFusionError {
    syntax::external(QueryError::Plan(message))
}

fn check_text(sql: &str) -> Result<(), DataFusionError> {
    if sql.len() > MAX_STATEMENT_BYTES {
        let message =
            format!("the statement has {} bytes, {MAX_STATEMENT_BYTES} are allowed", sql.len());
        return Err(refuse(message));
    }
    if longest_subscript_chain(sql) > MAX_SUBSCRIPTS {
        return Err(refuse(format!(
            "the statement has more than {MAX_SUBSCRIPTS} subscripts in a row"
        )));
    }
    Ok(())
}

fn tokenize(sql: &str, dialect: &BoundedDialect) -> Result<Vec<TokenWithSpan>, DataFusionError> {
    let tokens =
        Tokenizer::new(dialect, sql).tokenize_with_location().map_err(ParserError::from)?;
    if is_too_deep(&tokens) {
        return Err(refuse(format!(
            "the statement nests more than {MAX_NESTING} brackets, types or keywords"
        )));
    }
    syntax::tokens::translate(tokens).map_err(syntax::external)
}

fn parse_tokens(
    tokens: Vec<TokenWithSpan>,
    dialect: &BoundedDialect,
    state: &SessionState,
) -> Result<Statement, DataFusionError> {
    let depth = state.config().options().sql_parser.recursion_limit;
    let parser = DFParserBuilder::new(tokens).with_dialect(dialect).with_recursion_limit(depth);
    let statements = parser.build()?.parse_statements();
    // Once the steps have run out, whatever the parser returns is only a consequence of that.
    if dialect.is_exhausted() {
        return Err(refuse(format!(
            "the statement nests more than {depth} expressions, or has an error deep in them"
        )));
    }

    let mut statements = statements?;
    if statements.len() > 1 {
        return not_impl_err!("The context currently only supports a single SQL statement");
    }
    match statements.pop_front() {
        Some(statement) => Ok(statement),
        None => plan_err!("No SQL statements were provided in the query string"),
    }
}

/// The longest chain of `[…]` that hold digits or nothing. Types nest this way, and no visitor sees
/// into them.
fn longest_subscript_chain(sql: &str) -> usize {
    let is_between = |byte: &u8| byte.is_ascii_digit() || byte.is_ascii_whitespace();
    let mut longest = 0;
    let mut brackets = 0;
    for byte in sql.bytes().filter(|byte| !is_between(byte)) {
        let expected = if brackets % 2 == 0 { b'[' } else { b']' };
        if byte == expected {
            brackets += 1;
        } else {
            // The chain ends here, but this byte may open the next one.
            brackets = usize::from(byte == b'[');
        }
        longest = longest.max(brackets / 2);
    }
    longest
}
