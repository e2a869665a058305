//! Statements that modify databases, retention policies or data.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use tidewire_influxql::statement::{Expr, Literal, NewPolicy, Op, Statement, Which};
use tidewire_influxql::{Options, QueryError, affected, predicate};
use tidewire_store::deletion::{Deletion, Term, Text};
use tidewire_store::tables::Policy;
use tidewire_store::{DATABASE, POLICY, Store, StoreError, TableName, Tables};

use super::correct::Corrector;
use super::database::Database;
use super::ros_names::resolve_ros_names;
use crate::source::{Catalog, Names, OpenStore, ReadScope, ReaderPool, TableId};

/// Applies a statement to `database`, unless it names another. A `DELETE` that names no retention policy applies to that of the
/// scope, or to all.
pub(super) fn apply(
    open: &OpenStore,
    statement: &Statement,
    (database, scope): (&str, &ReadScope),
    options: &Options,
) -> Result<(), QueryError> {
    let store = &*open.store;
    // A change is checked against all that was acknowledged before it.
    store.replicator().inspect(|others| others.catch_up());
    let names = match statement {
        Statement::CreateDatabase { policy: None, .. } | Statement::DropDatabase(_) => {
            open.own_names()
        }
        _ => open.names().map_err(write_error)?,
    };
    let (names, policy) = (&names, scope.policy());
    let statement = &*resolve_ros_names(statement, &|name| names.ros_topic(database, name, scope));
    match statement {
        Statement::AlterPolicy { database, policy } => alter_policy(store, names, database, policy),
        Statement::CreateDatabase { name, policy } => create(store, names, name, policy.as_ref()),
        Statement::DropDatabase(name) => {
            store.drop_database(name).map_err(write_error)?;
            // The default database always exists.
            if name == DATABASE { store.create_database(name).map_err(write_error) } else { Ok(()) }
        }
        Statement::CreatePolicy { database, policy } => add_policy(store, names, database, policy),
        Statement::DropPolicy { database, name } => drop_policy(store, names, database, name),
        Statement::DropMeasurement(_) if !names.databases().databases.contains_key(database) => {
            Err(QueryError::NoDatabase(database.to_owned()))
        }
        Statement::DropMeasurement(name) => {
            names.drop_measurement(database, name).map_err(write_error)
        }
        Statement::Delete(_)
        | Statement::DropSeries(_)
        | Statement::AlterTable { .. }
        | Statement::Update { .. } => {
            let catalog =
                names.synced_catalog(database).map_err(|error| QueryError::Read(error.into()))?;
            let corrector = Corrector { catalog: &catalog, database, policy, now: options.now };
            if let Some(correction) = corrector.correction(statement)? {
                // The snapshot would keep the old files on the disk.
                drop(catalog);
                return store.correct(&correction).map_err(write_error);
            }
            let (Statement::Delete(delete) | Statement::DropSeries(delete)) = statement else {
                return Ok(());
            };
            let mut deletion = deletion(catalog, database, statement, options)?;
            let target = |from| names.deletion_target(database, policy, from);
            deletion.targets = match &delete.from[..] {
                [] => vec![target(None)],
                all => all.iter().map(Some).map(target).collect(),
            };
            store.delete_where(&Deletion { now: store.now(), ..deletion }).map_err(write_error)
        }
        _ => Err(QueryError::new("this statement changes nothing", "run it as a query")),
    }
}

/// The time range and condition of a `DELETE`, without targets.
fn deletion(
    catalog: Arc<Catalog>,
    database: &str,
    statement: &Statement,
    options: &Options,
) -> Result<Deletion, QueryError> {
    let source = Database::new(catalog, database, options.most_bytes)?;
    let (times, tags) = predicate(statement, &source, options)?;
    let mut condition = Vec::new();
    tags.map_or(Ok(()), |tags| terms(&tags, &mut condition))?;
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
/// As for [`deleted_rows`], or the recording cannot be read.
pub fn deletion_from(
    dir: &Path,
    (table, is_topic): (&TableName, bool),
    statement: &Statement,
) -> Result<Deletion, QueryError> {
    let snapshot = Arc::new(ReaderPool::new(dir.to_owned())).snapshot(&ReadScope::all());
    let catalog = Catalog::new(snapshot.map_err(|error| QueryError::Read(error.into()))?);
    deletion_in(&catalog, &TableId::from_store(table, is_topic), statement)
}

/// The time range and condition of a `DELETE`, applied to one table whatever its `FROM` says.
pub(crate) fn deletion_in(
    catalog: &Catalog,
    id: &TableId,
    statement: &Statement,
) -> Result<Deletion, QueryError> {
    let ((database, name, policy), mut statement) = (id.location(), statement.clone());
    if let Statement::Delete(delete) | Statement::DropSeries(delete) = &mut statement {
        for from in &mut delete.from {
            (from.which, from.policy) = (Which::Name(name.to_owned()), policy.map(str::to_owned));
        }
    }
    let found = deletion(catalog.unshadowed(id).into(), database, &statement, &Options::default())?;
    Ok(Deletion { condition: found.condition, ..id.deletion(&(found.first..=found.last)) })
}

/// Converts a condition on tags to postfix terms.
fn terms(expr: &Expr, out: &mut Vec<Term>) -> Result<(), QueryError> {
    let unsupported = || {
        QueryError::new(
            "series are deleted by comparisons of tags with strings",
            "write host = 'a', host != 'a' or host =~ /a/",
        )
    };
    let (op, left, right) = match expr {
        Expr::Literal(Literal::Boolean(constant)) => {
            out.push(Term::Constant(*constant));
            return Ok(());
        }
        Expr::Binary(op, left, right) => (*op, &**left, &**right),
        _ => return Err(unsupported()),
    };
    if let Op::And | Op::Or = op {
        terms(left, out).and_then(|()| terms(right, out))?;
        out.push(if op == Op::And { Term::And } else { Term::Or });
        return Ok(());
    }
    let ((Expr::Name(tag), with) | (with, Expr::Name(tag))) = (left, right) else {
        return Err(unsupported());
    };
    let tag = tag.name.clone();
    out.push(match (op, with) {
        (Op::Equal | Op::NotEqual, Expr::Literal(Literal::Text(text))) => {
            Term::Tag(tag, Text::Is(text.clone()))
        }
        (Op::Equal | Op::NotEqual, Expr::Name(other)) => Term::Same(tag, other.name.clone()),
        (Op::Matches | Op::NotMatches, Expr::Pattern(pattern)) => {
            Term::Tag(tag, Text::Matches(pattern.regex().into()))
        }
        // A tag is never equal to a number, and has no order.
        (_, Expr::Literal(_)) => {
            out.push(Term::Constant(false));
            return Ok(());
        }
        _ => return Err(unsupported()),
    });
    out.extend(matches!(op, Op::NotEqual | Op::NotMatches).then_some(Term::Not));
    Ok(())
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
    let source = Database::new(Catalog::of_row_tables(tables), database, options.most_bytes)?;
    let found = affected(statement, &source, options)?.into_iter().map(|found| DeletedRows {
        table: TableName::of(database, found.policy, found.measurement),
        series: found.series.iter().map(|series| *series as u32).collect(),
        times: found.times,
    });
    Ok(found.collect())
}

fn write_error(error: StoreError) -> QueryError {
    match error {
        StoreError::Uncorrectable { what, remedy } => {
            QueryError::new(format!("{what}, so nothing is changed"), remedy)
        }
        other => QueryError::Write(Box::new(other)),
    }
}

fn create(
    store: &Store,
    names: &Names<'_>,
    name: &str,
    policy: Option<&NewPolicy>,
) -> Result<(), QueryError> {
    let Some(policy) = policy else { return store.create_database(name).map_err(write_error) };
    let own = if policy.name.is_empty() { POLICY } else { &policy.name };
    if let Some(known) = names.databases().databases.get(name) {
        let described = Policy { duration: policy.duration.unwrap_or(0) };
        if known.default == own && known.policies.get(own) == Some(&described) {
            return Ok(());
        }
        return Err(QueryError::new(
            "retention policy conflicts with an existing policy",
            format!(
                "the database exists; change it with ALTER RETENTION POLICY \"{}\" ON \"{name}\" DURATION …",
                known.default
            ),
        ));
    }
    set_policy(store, name, own, policy, true)?;
    // The new database has the described policy alone.
    if own != POLICY { store.drop_policy(name, POLICY).map_err(write_error) } else { Ok(()) }
}

fn add_policy(
    store: &Store,
    names: &Names<'_>,
    database: &str,
    policy: &NewPolicy,
) -> Result<(), QueryError> {
    let catalog = names.databases();
    let Some(known) = catalog.databases.get(database) else {
        return Err(QueryError::NoDatabase(database.to_owned()));
    };
    let duration = policy.duration.unwrap_or(0);
    if known.policies.get(&policy.name).is_some_and(|known| known.duration != duration) {
        return Err(QueryError::new(
            format!("retention policy `{}` already exists and has another duration", policy.name),
            "change it with ALTER RETENTION POLICY, or choose another name",
        ));
    }
    set_policy(store, database, &policy.name, policy, policy.default)
}

fn alter_policy(
    store: &Store,
    names: &Names<'_>,
    database: &str,
    policy: &NewPolicy,
) -> Result<(), QueryError> {
    let (catalog, name) = (names.databases(), &policy.name);
    let known = catalog
        .databases
        .get(database)
        .ok_or_else(|| QueryError::NoDatabase(database.to_owned()))?;
    let Some(before) = known.policies.get(name) else {
        let names: Vec<&str> = known.policies.keys().map(String::as_str).collect();
        return Err(QueryError::new(
            format!("retention policy not found: {name}"),
            format!("there are: {}", names.join(", ")),
        ));
    };
    let duration = policy.duration.or(Some(before.duration));
    set_policy(store, database, name, &NewPolicy { duration, ..policy.clone() }, policy.default)
}

fn set_policy(
    store: &Store,
    database: &str,
    name: &str,
    policy: &NewPolicy,
    default: bool,
) -> Result<(), QueryError> {
    if store.rollups().iter().any(|rollup| rollup.policy() == name) {
        return Err(QueryError::new(
            format!("`{name}` has rollups"),
            "say how long they are kept with `--rollup`",
        ));
    }
    let policy = Policy { duration: policy.duration.unwrap_or(0) };
    store.set_policy(database, name, policy, default).map_err(write_error)
}

fn drop_policy(
    store: &Store,
    names: &Names<'_>,
    database: &str,
    name: &str,
) -> Result<(), QueryError> {
    let catalog = names.databases();
    let Some(known) = catalog.databases.get(database) else {
        return Err(QueryError::NoDatabase(database.to_owned()));
    };
    if known.default == name {
        return Err(QueryError::new(
            format!("`{name}` is the default retention policy of `{database}`"),
            "make another one the default first: ALTER RETENTION POLICY … DEFAULT",
        ));
    }
    store.drop_policy(database, name).map_err(write_error)
}
