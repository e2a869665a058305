//! Statements that change something.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use tidewire_influxql::statement::{Expr, Literal, Measurement, NewPolicy, Op, Statement, Which};
use tidewire_influxql::{Options, QueryError, Source, affected, predicate};
use tidewire_store::deletion::{Deletion, Target, Term, Text};
use tidewire_store::tables::Policy;
use tidewire_store::{DATABASE, POLICY, Rollup, Store, StoreError, TableName, Tables};

use super::Database;
use crate::pool::Pool;
use crate::{Sight, measurement};

/// Carries out a statement. Those that name no database mean `database`, which `source` is. A deletion that names no retention policy
/// means `policy`, or all.
pub(super) fn carry_out(
    store: &Store,
    statement: &Statement,
    (database, policy): (&str, Option<&str>),
    source: &dyn Fn() -> Result<Box<dyn Source>, QueryError>,
    options: &Options,
) -> Result<(), QueryError> {
    // A change is checked against all that was acknowledged before it.
    store.others().inspect(|others| others.catch_up());
    match statement {
        Statement::AlterPolicy { database, policy } => alter_policy(store, database, policy),
        Statement::CreateDatabase { name, policy } => create(store, name, policy.as_ref()),
        Statement::DropDatabase(name) => {
            store.drop_database(name).map_err(refused)?;
            // The default one is always there.
            if name == DATABASE { store.create_database(name).map_err(refused) } else { Ok(()) }
        }
        Statement::CreatePolicy { database, policy } => add_policy(store, database, policy),
        Statement::DropPolicy { database, name } => drop_policy(store, database, name),
        Statement::DropMeasurement(name) => {
            let tables = store.tables();
            Database::new(tables.clone(), database, Default::default())?;
            let (name, is_topic) = meant(store, database, name);
            if is_topic {
                let all = Deletion::of(&TableName::new(name), true, &(i64::MIN..=i64::MAX));
                return store.delete_where(&all).map_err(refused);
            }
            // Tables take their rollups along. Those of this name may be a topic's.
            let has_topic = database == DATABASE && store.has_topic(name);
            let is_meant =
                |table: &&TableName| table.name == *name && !(has_topic && Rollup::is_one(table));
            let mut meant = tables.catalog().tables_of(database).filter(is_meant);
            meant.try_for_each(|table| store.drop_table(table)).map_err(refused)
        }
        Statement::Delete(delete) | Statement::DropSeries(delete) => {
            let mut deletion = deletion(&*source()?, database, statement, options)?;
            let target = |name, from: Option<&Measurement>, (tables, topics)| {
                let named = from.and_then(|from| from.policy.clone());
                let keeps_rollups = named.is_some();
                Target {
                    name,
                    policy: named.or(policy.map(str::to_owned)),
                    tables,
                    topics,
                    keeps_rollups,
                }
            };
            let of = |from: &Measurement| match &from.which {
                Which::Pattern(pattern) => {
                    target(Text::Matches(pattern.regex().into()), Some(from), (true, true))
                }
                Which::Name(name) => {
                    let (name, is_topic) = meant(store, database, name);
                    target(
                        Text::Is(name.into()),
                        Some(from),
                        (
                            !is_topic || from.policy.as_deref().is_some_and(|it| it != POLICY),
                            is_topic,
                        ),
                    )
                }
            };
            deletion.targets = delete.from.iter().map(of).collect();
            if delete.from.is_empty() {
                deletion.targets.push(target(Text::Matches(String::new()), None, (true, true)));
            }
            store.delete_where(&Deletion { now: store.now(), ..deletion }).map_err(refused)
        }
        _ => Err(QueryError::new("this statement changes nothing", "run it as a query")),
    }
}

/// The times and the condition of a statement that deletes, without targets.
fn deletion(
    source: &dyn Source,
    database: &str,
    statement: &Statement,
    options: &Options,
) -> Result<Deletion, QueryError> {
    let (times, tags) = predicate(statement, source, options)?;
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
/// As for [`gone`], or the recording cannot be read.
pub fn deletion_from(
    dir: &Path,
    (table, is_topic): (&TableName, bool),
    statement: &Statement,
) -> Result<Deletion, QueryError> {
    let (pool, options) = (Arc::new(Pool::new(dir.to_owned())), Options::default());
    let snapshot = Pool::snapshot(&pool, &Sight::all());
    let snapshot = Arc::new(snapshot.map_err(|error| QueryError::Read(error.into()))?);
    let source: Box<dyn Source> = match is_topic {
        true => measurement::source(&snapshot, DATABASE, options.most_bytes)
            .map_err(|error| QueryError::Read(error.into()))?,
        false => Box::new(Database::new(snapshot.tables(), &table.database, Arc::default())?),
    };
    let found = deletion(&*source, &table.database, statement, &options)?;
    Ok(Deletion {
        condition: found.condition,
        ..Deletion::of(table, is_topic, &(found.first..=found.last))
    })
}

/// Writes a condition on tags with each operator after its operands.
fn terms(expr: &Expr, out: &mut Vec<Term>) -> Result<(), QueryError> {
    let wrong = || {
        QueryError::new(
            "series are deleted by comparisons of tags with texts",
            "write host = 'a', host != 'a' or host =~ /a/",
        )
    };
    let (op, left, right) = match expr {
        Expr::Literal(Literal::Boolean(constant)) => {
            out.push(Term::Constant(*constant));
            return Ok(());
        }
        Expr::Binary(op, left, right) => (*op, &**left, &**right),
        _ => return Err(wrong()),
    };
    if let Op::And | Op::Or = op {
        terms(left, out).and_then(|()| terms(right, out))?;
        out.push(if op == Op::And { Term::And } else { Term::Or });
        return Ok(());
    }
    let ((Expr::Name(tag), with) | (with, Expr::Name(tag))) = (left, right) else {
        return Err(wrong());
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
        // A text is neither equal to a number, nor less or greater than anything.
        (_, Expr::Literal(_)) => {
            out.push(Term::Constant(false));
            return Ok(());
        }
        _ => return Err(wrong()),
    });
    out.extend(matches!(op, Op::NotEqual | Op::NotMatches).then_some(Term::Not));
    Ok(())
}

/// Rows of a table that a statement deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gone {
    /// The table.
    pub table: TableName,
    /// Numbers of its series, as these tables have them.
    pub series: Vec<u32>,
    /// The first and the last time.
    pub times: RangeInclusive<i64>,
}

/// What a `DELETE` or `DROP SERIES` statement deletes of the tables of a database.
///
/// # Errors
/// If it names fields: series are chosen by their tags and by time.
pub fn gone(
    tables: Tables,
    database: &str,
    statement: &Statement,
    options: &Options,
) -> Result<Vec<Gone>, QueryError> {
    let source = Database::new(tables, database, Default::default())?;
    let found = affected(statement, &source, options)?.into_iter().map(|found| Gone {
        table: source.full(Some(&found.policy), &found.measurement),
        series: found.series.iter().map(|series| *series as u32).collect(),
        times: found.times,
    });
    Ok(found.collect())
}

/// What is called so, and whether that is a topic: a table with the name of a topic has a longer one.
fn meant<'n>(store: &Store, database: &str, name: &'n str) -> (&'n str, bool) {
    match name.strip_prefix(DATABASE).and_then(|rest| rest.strip_prefix('.')) {
        _ if database != DATABASE => (name, false),
        Some(short) if store.has_topic(short) => (short, false),
        _ => (name, store.has_topic(name)),
    }
}

fn refused(error: StoreError) -> QueryError {
    QueryError::Write(Box::new(error))
}

fn create(store: &Store, name: &str, policy: Option<&NewPolicy>) -> Result<(), QueryError> {
    let Some(policy) = policy else { return store.create_database(name).map_err(refused) };
    let own = if policy.name.is_empty() { POLICY } else { &policy.name };
    if let Some(known) = store.catalog().databases.get(name) {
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
    // The policy that is described is the only one.
    if own != POLICY { store.drop_policy(name, POLICY).map_err(refused) } else { Ok(()) }
}

fn add_policy(store: &Store, database: &str, policy: &NewPolicy) -> Result<(), QueryError> {
    let tables = store.tables();
    let Some(known) = tables.catalog().databases.get(database) else {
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

fn alter_policy(store: &Store, database: &str, policy: &NewPolicy) -> Result<(), QueryError> {
    let (catalog, name) = (store.catalog(), &policy.name);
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
    store.set_policy(database, name, policy, default).map_err(refused)
}

fn drop_policy(store: &Store, database: &str, name: &str) -> Result<(), QueryError> {
    let tables = store.tables();
    let Some(known) = tables.catalog().databases.get(database) else {
        return Err(QueryError::NoDatabase(database.to_owned()));
    };
    if known.default == name {
        return Err(QueryError::new(
            format!("`{name}` is the default retention policy of `{database}`"),
            "make another one the default first: ALTER RETENTION POLICY … DEFAULT",
        ));
    }
    store.drop_policy(database, name).map_err(refused)
}
