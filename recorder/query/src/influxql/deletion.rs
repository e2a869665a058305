//! Translates a `DELETE` or `DROP SERIES` by tags and time into what the store deletes.
//!
//! A [`Deletion`] has the time range, and the condition as a list of terms in postfix order.
//! Nothing is deleted here. A `DELETE` that tests fields becomes a correction instead: see
//! `correct`.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use tidewire_influxql::statement::{Expr, Literal, Op, Statement, Which};
use tidewire_influxql::{Options, QueryError, affected, predicate};
use tidewire_store::deletion::{Deletion, Term, Text};
use tidewire_store::volumes::TierAccess;
use tidewire_store::{TableName, Tables};

use super::database::DatabaseSource;
use super::errors::read_error;
use crate::source::{Catalog, ReadScope, ReaderPool, TableId};

/// Checks a `DELETE`, and converts its time range and condition. The caller adds the targets: the
/// tables to delete from.
pub(super) fn deletion_without_targets(
    catalog: Arc<Catalog>,
    database: &str,
    statement: &Statement,
    options: &Options,
) -> Result<Deletion, QueryError> {
    let source = DatabaseSource::new(catalog, database, options.most_bytes)?;
    let (times, tags) = predicate(statement, &source, options)?;
    let mut condition = Vec::new();
    if let Some(tags) = tags {
        add_terms(&tags, &mut condition)?;
    }
    let (first, last) = times.into_inner();
    Ok(Deletion {
        database: database.into(),
        targets: Vec::new(),
        condition,
        first,
        last,
        now: options.now,
    })
}

/// What a `DELETE` statement deletes of one table or topic of the recording in a folder.
///
/// # Errors
/// The statement names a field, or the recording cannot be read.
pub fn deletion_from(
    dir: &Path,
    (table, is_topic): (&TableName, bool),
    statement: &Statement,
) -> Result<Deletion, QueryError> {
    let snapshot = Arc::new(ReaderPool::new(dir.to_owned(), TierAccess::default()))
        .snapshot(&ReadScope::all());
    let catalog = Catalog::new(snapshot.map_err(read_error)?);
    deletion_in(&catalog, &TableId::from_store(table, is_topic), statement)
}

/// The time range and condition of a `DELETE`, applied to one table whatever its `FROM` says.
pub(crate) fn deletion_in(
    catalog: &Catalog,
    id: &TableId,
    statement: &Statement,
) -> Result<Deletion, QueryError> {
    let (database, name, policy) = id.location();
    let mut statement = statement.clone();
    if let Statement::Delete(delete) | Statement::DropSeries(delete) = &mut statement {
        for from in &mut delete.from {
            from.which = Which::Name(name.to_owned());
            from.policy = policy.map(str::to_owned);
        }
    }

    // The condition must be checked against this table, even if a topic has the same name.
    let catalog = Arc::new(catalog.unshadowed(id));
    let Deletion { condition, first, last, .. } =
        deletion_without_targets(catalog, database, &statement, &Options::default())?;
    Ok(Deletion { condition, ..id.deletion(&(first..=last)) })
}

/// Appends a condition on tags in postfix order.
fn add_terms(expr: &Expr, terms: &mut Vec<Term>) -> Result<(), QueryError> {
    match expr {
        Expr::Literal(Literal::Boolean(constant)) => terms.push(Term::Constant(*constant)),
        Expr::Binary(op @ (Op::And | Op::Or), left, right) => {
            add_terms(left, terms)?;
            add_terms(right, terms)?;
            terms.push(if *op == Op::And { Term::And } else { Term::Or });
        }
        Expr::Binary(op, left, right) => add_comparison(*op, left, right, terms)?,
        _ => return Err(unsupported()),
    }
    Ok(())
}

fn add_comparison(
    op: Op,
    left: &Expr,
    right: &Expr,
    terms: &mut Vec<Term>,
) -> Result<(), QueryError> {
    let ((Expr::Name(tag), operand) | (operand, Expr::Name(tag))) = (left, right) else {
        return Err(unsupported());
    };
    let tag = tag.name.clone();
    let positive = match (op, operand) {
        (Op::Equal | Op::NotEqual, Expr::Literal(Literal::Text(text))) => {
            Term::Tag(tag, Text::Is(text.clone()))
        }
        (Op::Equal | Op::NotEqual, Expr::Name(other)) => Term::Same(tag, other.name.clone()),
        (Op::Matches | Op::NotMatches, Expr::Pattern(pattern)) => {
            Term::Tag(tag, Text::Matches(pattern.regex().into()))
        }
        // A tag has no order, and cannot be compared with a number. Even `!=` selects nothing.
        (_, Expr::Literal(_)) => {
            terms.push(Term::Constant(false));
            return Ok(());
        }
        _ => return Err(unsupported()),
    };

    terms.push(positive);
    if matches!(op, Op::NotEqual | Op::NotMatches) {
        terms.push(Term::Not);
    }
    Ok(())
}

fn unsupported() -> QueryError {
    QueryError::new(
        "series are deleted by comparisons of tags with strings",
        "write host = 'a', host != 'a' or host =~ /a/",
    )
}

/// Rows of a table that a statement deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedRows {
    pub table: TableName,
    /// Series numbers, valid for the `Tables` that were passed.
    pub series: Vec<u32>,
    pub times: RangeInclusive<i64>,
}

/// What a `DELETE` or `DROP SERIES` statement deletes of the tables of a database.
///
/// # Errors
/// The statement names a field.
pub fn deleted_rows(
    tables: Tables,
    database: &str,
    statement: &Statement,
    options: &Options,
) -> Result<Vec<DeletedRows>, QueryError> {
    let source = DatabaseSource::new(Catalog::of_row_tables(tables), database, options.most_bytes)?;
    let deleted = affected(statement, &source, options)?.into_iter().map(|deleted| DeletedRows {
        table: TableName::of(database, deleted.policy, deleted.measurement),
        series: deleted.series.iter().map(|series| *series as u32).collect(),
        times: deleted.times,
    });
    Ok(deleted.collect())
}
